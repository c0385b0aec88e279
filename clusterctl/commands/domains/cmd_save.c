/* save, restore, migrate --cold. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/domains/image_view.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/pb/secrets.h"

/* Returns the absolute path of a file name such as web1.save or ./web1.save, or NULL for an absolute path or POOL/NAME.
 * Owner: caller. */
static char *absolute_file_path(const char *text)
{
	bool relative =
		text[0] != '\0' && (!strchr(text, '/') || strncmp(text, "./", 2) == 0 || strncmp(text, "../", 3) == 0);
	_cleanup_free_ char *here = relative ? getcwd(NULL, 0) : NULL;

	return here ? str_printf("%s/%s", here, strncmp(text, "./", 2) == 0 ? text + 2 : text) : NULL;
}

int cmd_save(struct invocation *inv)
{
	Gantry__CmdDomainSave body = GANTRY__CMD_DOMAIN_SAVE__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL,
			    *path = inv->n_args > 1 ? absolute_file_path(inv->args[1]) : NULL;
	const char *place = path ? path : inv->n_args > 1 ? inv->args[1] : "";
	int rc = 0;

	if (path && inv->remote)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "a saved domain stays in the cluster: instead of '%.60s' give POOL/NAME, or an "
				      "absolute path on the domain's host",
				      inv->args[1]);
	body.domain = (char *)inv->args[0];
	body.stays_paused = invocation_option(inv, "leave-paused") != NULL;
	body.stays = body.stays_paused || invocation_option(inv, "leave-running");
	if (place[0] == '/') {
		body.path = (char *)place;
	} else if (place[0] != '\0') {
		rc = cmd_split_pool_and_volume(inv, place, &pool, &name);
		body.pool = rc == 0 ? pool : body.pool;
		body.name = rc == 0 ? name : body.name;
	}
	if (rc < 0)
		return rc;
	return task_run(inv, &body.base, NULL);
}

/* ---- which image ---- */

static const Gantry__SavedImage *find_saved_image(const Gantry__CtlModel *m, const char *place)
{
	for (size_t i = 0; i < m->model->n_images; i++)
		if (strcmp(m->model->images[i]->place, place) == 0)
			return m->model->images[i];
	return NULL;
}

/* A path is on the host that answers the command, or on the one where the domain was saved to it. */
static char *resolve_saved_image_location(const Gantry__CtlModel *m, const char *text, bool remote)
{
	_cleanup_free_ char *path = text[0] == '/' ? str_dup(text) : remote ? NULL : absolute_file_path(text);
	_cleanup_free_ char *here = path ? str_printf("%s:%s", m->host, path) : NULL;
	const Gantry__SavedImage *only = here ? find_saved_image(m, here) : NULL;

	for (size_t i = 0; path && !only && i < m->model->n_images; i++)
		if (strcmp(m->model->images[i]->path, path) == 0)
			only = m->model->images[i];
	if (only)
		return str_dup(only->place);
	/* A single word is a domain, unless such a file exists. */
	return here && (strchr(text, '/') || access(path, F_OK) == 0) ? TAKE_PTR(here) : str_dup(text);
}

/* ---- contents of the image ---- */

static void show_saved_image_read_progress(const Gantry__ImageIs *is, uint64_t *shown)
{
	/* Reports the progress after each GiB. */
	if (is->ended || is->memory_bytes >> 30 == *shown)
		return;
	*shown = is->memory_bytes >> 30;
	_cleanup_free_ char *checked = units_format_bytes(is->memory_bytes);
	fprintf(stderr, "%s verified\n", checked);
}

/* Repeats the query until the last answer. Owner of *ret: caller. */
static int query_saved_image_info(struct invocation *inv, const char *place, bool whole, Gantry__ImageIs **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply;
	Gantry__CtlImageRead body = GANTRY__CTL_IMAGE_READ__INIT;
	struct ctl_client *c;
	uint64_t id, shown = 0;
	int rc = invocation_get_ctl_client(inv, &c);

	body.image = (char *)place;
	body.whole = whole;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_IMAGE_READ;
	request.image_read = &body;
	if (rc == 0)
		rc = ctl_connect(c, &inv->err);
	if (rc == 0)
		rc = ctl_send(c, &request, &id, &inv->err);
	while (rc == 0) {
		rc = ctl_receive(c, id, inv->timeout_s ? clock_monotonic_ms() + inv->timeout_s * 1000ull : 0, &reply,
				 &inv->err);
		if (rc < 0)
			break;
		bool is = reply->body_case == GANTRY__CTL_MESSAGE__BODY_IMAGE_IS && reply->image_is->header &&
			  reply->image_is->header->spec;
		if (is)
			show_saved_image_read_progress(reply->image_is, &shown);
		if (is && reply->image_is->ended) {
			*ret = reply->image_is;
			reply->image_is = NULL;
			reply->body_case = GANTRY__CTL_MESSAGE__BODY__NOT_SET;
		}
		gantry__ctl_message__free_unpacked(reply, NULL);
		if (*ret)
			return 0;
	}
	return rc;
}

static int verify_saved_image(struct invocation *inv, const char *place)
{
	Gantry__ImageIs *is = NULL;
	int rc = query_saved_image_info(inv, place, true, &is);

	if (rc < 0)
		return rc;
	secrets_redact(is);
	if (inv->format == OUTPUT_TABLE) {
		_cleanup_free_ char *text = image_verify_result_text(place, is, true);
		puts(text);
	} else {
		rc = output_print_object(inv->format, pbjson_from_message(&is->base, true), &inv->err);
	}
	gantry__image_is__free_unpacked(is, NULL);
	return rc;
}

/* ---- restore ---- */

/* Uses the answer's own text if the cluster does not know the image or domain. */
static Gantry__SavedImage *saved_image_from_header(const char *place, const Gantry__ImageHeader *h)
{
	Gantry__SavedImage *image = PB_NEW(Gantry__SavedImage, gantry__saved_image__init);
	const char *slash = strchr(place, '/');
	_cleanup_free_ char *before = str_printf("%.*s", (int)(slash - place), place);
	size_t len = strlen(before);

	pb_set_string(&image->place, place);
	if (len > 0 && before[len - 1] == ':') {
		before[len - 1] = '\0';
		pb_set_string(&image->host, before);
		pb_set_string(&image->path, slash);
	} else {
		pb_set_string(&image->pool, before);
		pb_set_string(&image->name, slash + 1);
		pb_set_string(&image->host, h->host);
	}
	pb_set_string(&image->domain_uuid, h->spec->uuid);
	pb_set_string(&image->domain_name, h->spec->name);
	image->run = h->run ? pb_clone(h->run) : NULL;
	pb_set_string(&image->qemu_version, h->qemu_version);
	pb_set_string(&image->accel, h->accel);
	image->generation = h->generation;
	image->task_id = h->task_id;
	image->created_ms = h->created_ms;
	return image;
}

static int restore_saved_image(struct invocation *inv, Gantry__CmdDomainRestore *body, bool known)
{
	Gantry__ImageIs *is = NULL;
	int rc = known ? 0 : query_saved_image_info(inv, body->image, false, &is);

	if (rc < 0)
		return rc;
	if (is) {
		body->found = saved_image_from_header(body->image, is->header);
		body->spec = is->header->spec;
	}
	rc = task_run(inv, &body->base, NULL);
	if (is) {
		gantry__saved_image__free_unpacked(body->found, NULL);
		gantry__image_is__free_unpacked(is, NULL);
	}
	return rc;
}

int cmd_restore(struct invocation *inv)
{
	Gantry__CmdDomainRestore body = GANTRY__CMD_DOMAIN_RESTORE__INIT;
	const char *host = invocation_option(inv, "host");
	const char *backup = invocation_option(inv, "backup");
	const Gantry__SavedImage *image;
	Gantry__CtlModel *m = NULL;
	int rc;

	if (!backup != (inv->n_args == 1))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "name either a saved domain, an image, or a backup with --backup DOMAIN@TIME");
	if (backup)
		return restore_domain_from_backup(inv, backup);
	rc = cmd_fetch_cluster_state_subset(
		inv, &(struct model_needs){.kinds = NEEDS(DOMAIN) | NEEDS(IMAGE), .brief = true}, &m);

	if (rc < 0)
		return rc;
	image = view_find_saved_image(m, view_find_domain(m, inv->args[0]));
	_cleanup_free_ char *place =
		image ? str_dup(image->place) : resolve_saved_image_location(m, inv->args[0], inv->remote);
	image = find_saved_image(m, place);
	/* A name without a slash is a domain; the cluster reports what is wrong with it. */
	bool known = !strchr(place, '/') || (image && view_find_domain(m, image->domain_uuid));
	gantry__ctl_model__free_unpacked(m, NULL);
	if (invocation_option(inv, "verify"))
		return verify_saved_image(inv, place);
	body.image = place;
	if (host)
		body.host = (char *)host;
	body.paused = invocation_option(inv, "paused") != NULL;
	body.keep = invocation_option(inv, "keep") != NULL;
	body.force = invocation_option(inv, "force") != NULL;
	body.any_vendor = invocation_option(inv, "any-vendor") != NULL;
	body.break_reserve = invocation_option(inv, "break-reserve") != NULL;
	rc = restore_saved_image(inv, &body, known);
	if (rc >= 0 || inv->err.status != STATUS(NO_SUCH) || strchr(place, '/'))
		return rc;
	_cleanup_free_ char *refusal = str_dup(inv->err.text);
	return err_set_status(&inv->err, -rc, STATUS(NO_SUCH),
			      "%s; for a backup use 'clusterctl restore --backup %s%s'", refusal, place,
			      strchr(place, '@') ? "" : "@last");
}

/* ---- migrate --cold ---- */

int migrate_stopped_domain(struct invocation *inv, const char *domain, const char *host,
			   const Gantry__MigrationOptions *options)
{
	Gantry__CmdDomainNextHost body = GANTRY__CMD_DOMAIN_NEXT_HOST__INIT;
	_cleanup_free_ char *done =
		host[0] != '\0'
			? str_printf("%s is stopped and starts on %s next time; nothing had to be copied", domain, host)
			: str_printf("%s is stopped and starts on any host with enough capacity", domain);

	body.domain = (char *)domain;
	body.host = (char *)host;
	return task_run(inv, &body.base, done);
}
