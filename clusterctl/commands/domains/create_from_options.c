#include "clusterctl/commands/domains/create_from_options.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/domains/describe_domain.h"
#include "clusterctl/commands/domains/new_domain.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/describe.h"
#include "clusterctl/import/cloud_init_options.h"
#include "clusterctl/import/import_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/limits.h"
#include "lib/cluster/image_location.h"
#include "lib/cluster/units.h"
#include "lib/cluster/volume_name.h"
#include "lib/view/domain_summary.h"
#include "lib/view/image_url.h"

#define INSTALLATION_DISK_BYTES (32ull << 30)
#define WINDOWS_DISK_BYTES (64ull << 30)
#define UNREAD_IMAGE_BYTES (1u << 20) /* of the empty volume that stands in for it in a dry run */
#define PLAUSIBLE_MEMORY_MIB 64	      /* a smaller number without a unit was meant as GiB */
#define USAGE(inv, ...) err_set_status(&(inv)->err, EINVAL, STATUS(USAGE), __VA_ARGS__)
#define FIRST_GIVEN(inv, ...) first_given_option(inv, (const char *const[]){__VA_ARGS__, NULL})

/* KEY=VALUE, as in xl.cfg. */
struct settings {
	char **list;
	size_t n_list;
};

static const char *first_given_option(const struct invocation *inv, const char *const *names)
{
	while (*names && !invocation_option(inv, *names))
		names++;
	return *names;
}

const char *create_find_machine_option(const struct invocation *inv)
{
	return FIRST_GIVEN(inv, "template", "image", "iso", "disk", "memory", "max-memory", "vcpus", "max-vcpus",
			   "network", "pool", "firmware", "full", "format", "sha256", "sha512", "ca-file");
}

/* ---- options */

static bool needs_import(const char *source)
{
	return source && (image_url_has_scheme(source) || cmd_argument_is_file(source));
}

static int check_format_option(struct invocation *inv)
{
	const char *format = invocation_option(inv, "format");

	if (format && !needs_import(invocation_option(inv, "image")))
		return USAGE(inv, "--format is only for --image with a URL or an existing file");
	if (format && !image_file_format_is_valid(format))
		return USAGE(inv, "invalid format '%.40s': use " IMAGE_FILE_FORMATS, format);
	return 0;
}

static int check_options(struct invocation *inv)
{
	const char *source = FIRST_GIVEN(inv, "template", "image", "iso", "disk"), *other;

	if (FIRST_GIVEN(inv, "defconfig", "python") || (inv->n_args && cmd_argument_is_file(inv->args[0])))
		return USAGE(
			inv,
			"--%s is for a domain without a file; to override a file use KEY=VALUE, such as memory=2048",
			create_find_machine_option(inv));
	if (!inv->n_args || strchr(inv->args[0], '='))
		return USAGE(inv, "the domain's name is missing: clusterctl create NAME --%s ...",
			     create_find_machine_option(inv));
	if (!source)
		return USAGE(inv,
			     "%.60s needs something to boot: add --image, --template or --iso, or --disk SIZE for an "
			     "empty disk",
			     inv->args[0]);
	if (strcmp(source, "template") == 0)
		other = FIRST_GIVEN(inv, "image", "iso");
	else
		other = strcmp(source, "image") == 0 ? FIRST_GIVEN(inv, "iso", "full") : FIRST_GIVEN(inv, "full");
	if (other)
		return USAGE(inv, "--%s and --%s exclude each other", source, other);
	other = FIRST_GIVEN(inv, "host", "force", "break-reserve", "paused");
	if (other && strcmp(source, "template") == 0)
		return USAGE(
			inv,
			"a clone takes no --%s: create it with --no-start, then give --%s to 'clusterctl start %.60s'",
			other, other, inv->args[0]);
	if (!*invocation_option(inv, source))
		return USAGE(inv, "the value of --%s is empty", source);
	other = FIRST_GIVEN(inv, "sha256", "sha512", "ca-file");
	if (other && !image_url_has_scheme(invocation_option(inv, source)))
		return USAGE(inv, "--%s is only for an image from a URL", other);
	if (strchr(inv->args[0], '[') && strcmp(source, "template") != 0)
		return USAGE(inv, "a range of names needs --template: make one with 'clusterctl template create', or "
				  "create one domain with --no-start and copy it with 'clusterctl clone'");
	for (size_t i = 1; i < inv->n_args; i++)
		if (!strchr(inv->args[i], '=') || strncmp(inv->args[i], "name=", strlen("name=")) == 0)
			return USAGE(inv,
				     "'%.60s' is a second name: for several domains use a range, such as web[1-20], "
				     "with --template",
				     inv->args[i]);
	return check_format_option(inv);
}

/* option: with its dashes. A number without a unit is MiB, as in xl.cfg. */
static int add_memory_setting(struct invocation *inv, const char *option, const char *key, struct settings *s)
{
	const char *text = invocation_option(inv, option + 2);
	uint64_t n;

	if (!text)
		return 0;
	bool has_unit = text[strspn(text, "0123456789")] != '\0';
	int rc = units_parse_bytes(option, text, 0, &n, &inv->err);
	if (rc < 0)
		return rc;
	if (has_unit ? n >> 20 == 0 : n < PLAUSIBLE_MEMORY_MIB)
		return USAGE(inv, "%s %.20s is too little: give a size such as 512M or 2G", option, text);
	PB_APPEND(s, list, str_printf("%s=%" PRIu64, key, has_unit ? n >> 20 : n));
	return 0;
}

static int add_vcpu_setting(struct invocation *inv, const char *option, const char *key, struct settings *s)
{
	const char *text = invocation_option(inv, option + 2);
	uint64_t n;
	int rc = text ? units_parse_number(option, text, 1, LIMIT_DOMAIN_VCPUS, &n, &inv->err) : 0;

	if (text && rc == 0)
		PB_APPEND(s, list, str_printf("%s=%" PRIu64, key, n));
	return rc;
}

static bool is_network_or_bridge(const Gantry__CtlModel *m, const char *name)
{
	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];

		if (pb_strings_contain(h->bridges, h->n_bridges, name) || strcmp(h->default_bridge, name) == 0)
			return true;
	}
	return view_find_network(m, name);
}

/* For an unknown name the hosts would create a bridge that leads nowhere. */
static int add_network_setting(struct invocation *inv, const Gantry__CtlModel *m, struct settings *s)
{
	const char *given = invocation_option(inv, "network");
	_cleanup_free_ char *names = str_dup(given && strcmp(given, "none") != 0 ? given : "");
	struct buf nics = {0};
	char *rest = NULL;
	int rc = 0;

	if (!given && invocation_option(inv, "template"))
		return 0;
	if (!given && m->model->n_networks == 1)
		buf_printf(&nics, "'bridge=%s'", m->model->networks[0]->name);
	else if (!given)
		buf_printf(&nics, "''");
	for (char *name = strtok_r(names, ",", &rest); name && rc == 0; name = strtok_r(NULL, ",", &rest)) {
		buf_printf(&nics, "%s'bridge=%s'", nics.len ? "," : "", name);
		if (!is_network_or_bridge(m, name))
			rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
					    "no network '%.60s'; see 'clusterctl net list'", name);
	}
	PB_APPEND(s, list, str_printf("vif=[%s]", buf_str(&nics)));
	buf_free(&nics);
	return rc;
}

static int collect_settings(struct invocation *inv, const Gantry__CtlModel *m, struct settings *s)
{
	const char *firmware = invocation_option(inv, "firmware");
	int rc = add_memory_setting(inv, "--memory", "memory", s);

	rc = rc ?: add_memory_setting(inv, "--max-memory", "maxmem", s);
	rc = rc ?: add_vcpu_setting(inv, "--vcpus", "vcpus", s);
	rc = rc ?: add_vcpu_setting(inv, "--max-vcpus", "maxvcpus", s);
	rc = rc ?: add_network_setting(inv, m, s);
	if (firmware && strcmp(firmware, "bios") != 0 && strcmp(firmware, "uefi") != 0)
		return USAGE(inv, "invalid --firmware '%.40s': use bios or uefi", firmware);
	if (firmware)
		PB_APPEND(s, list, str_printf("firmware='%s'", firmware));
	for (size_t i = 1; i < inv->n_args; i++)
		PB_APPEND(s, list, str_dup(inv->args[i]));
	return rc;
}

/* ---- from an image, an ISO image or nothing */

/* Returns the name under which a downloaded or uploaded image stays in its pool. Owner: caller. */
static char *volume_name_of_image(const char *source, bool iso)
{
	static const char *const formats[] = {".qcow2", ".raw", ".img", ".vmdk", ".vhd", ".vhdx", ".vdi"};
	_cleanup_free_ char *name = image_url_file_name(source);
	char *suffix = strrchr(name, '.');

	if (suffix && pb_strings_contain((char *const *)formats, ARRAY_SIZE(formats), suffix))
		*suffix = '\0';
	for (char *p = name; *p; p++)
		if (!isalnum((unsigned char)*p) && (p == name || !strchr(".-", *p)))
			*p = '_';
	return str_printf("%s%s", name, iso && !image_is_iso_name(name) ? IMAGE_ISO_SUFFIX : "");
}

/* Returns the domain as the cluster would create it, with its new disk first. Owner of *ret: caller. */
static int try_request(struct invocation *inv, Gantry__CmdDomainCreate body, Gantry__DomainSpec **ret)
{
	Gantry__NewDomainStorage storage = *body.storage;
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;

	if (!storage.disk_bytes && !*storage.image)
		storage.disk_bytes = UNREAD_IMAGE_BYTES;
	body.storage = &storage;
	int rc = invocation_get_ctl_client(inv, &c) ?: ctl_dry_run_command(c, &body.base, &result, &inv->err);
	if (rc == 0 && result->spec && result->spec->n_disks)
		*ret = TAKE_PTR(result->spec);
	else if (rc == 0)
		rc = err_set_status(&inv->err, EPROTO, STATUS(FAILED), "the cluster's reply lacks the domain's disk");
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

static int print_dry_run(struct invocation *inv, Gantry__DomainSpec *spec, bool image_unread)
{
	if (inv->format != OUTPUT_TABLE)
		return domain_file_print(inv, spec);
	json_t *page = json_object();
	printf("%s would be created; nothing was changed%s\n", spec->name,
	       image_unread ? ", and the image was not read" : "");
	describe_domain_hardware(page, NULL, spec);
	return output_print_object(OUTPUT_TABLE, page, &inv->err);
}

static int import_and_create(struct invocation *inv, const char *source, char *pool, Gantry__CmdDomainCreate *body,
			     bool dry_run)
{
	Gantry__CmdImportStart request = GANTRY__CMD_IMPORT_START__INIT;
	_cleanup_free_ char *name = volume_name_of_image(source, invocation_option(inv, "iso"));
	struct ctl_client *c;

	if (invocation_option(inv, "image") && image_is_iso_name(name))
		return USAGE(inv, "%.100s is an ISO image, and no disk: install from it with --iso", name);
	request.target = GANTRY__IMPORT_TARGET__IMPORT_TARGET_VOLUME;
	request.pool = pool;
	request.name = name;
	request.format = (char *)(invocation_option(inv, "format") ?: "");
	request.domain = body;
	/* The task checks this too, but only after the upload. */
	int rc =
		invocation_get_ctl_client(inv, &c) ?: import_dry_run_volume(c, &request, UNREAD_IMAGE_BYTES, &inv->err);
	if (rc == 0 && dry_run && image_url_has_scheme(source))
		rc = import_dry_run_url(inv, source, &request);
	return rc < 0 || dry_run ? rc : import_run_image(inv, source, &request);
}

static int send_request(struct invocation *inv, Gantry__DomainSpec *spec, const struct domain_file_way *way)
{
	const char *iso = invocation_option(inv, "iso"), *source = iso ?: invocation_option(inv, "image");
	const char *size = invocation_option(inv, "disk");
	bool imports = needs_import(source);
	Gantry__CmdDomainCreate body = domain_file_create_request(spec, way);
	Gantry__NewDomainStorage storage = GANTRY__NEW_DOMAIN_STORAGE__INIT;
	int rc = size ? cmd_parse_volume_size(inv, size, &storage.disk_bytes) : 0;

	if (rc < 0)
		return rc;
	if (source && !imports && (!strchr(source, '/') || strchr("/.~", *source)))
		return err_set_status(
			&inv->err, ENOENT, STATUS(NO_SUCH),
			"there is no file '%.100s': --%s takes a file, a URL, or POOL/NAME from 'clusterctl vol list'",
			source, iso ? "iso" : "image");
	if (iso && !size)
		storage.disk_bytes =
			spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS ? WINDOWS_DISK_BYTES : INSTALLATION_DISK_BYTES;
	if (source && !imports)
		*(iso ? &storage.iso : &storage.image) = (char *)source;
	storage.pool = (char *)(invocation_option(inv, "pool") ?: "");
	body.storage = &storage;
	if (!imports && !way->dry_run)
		return task_run(inv, &body.base, NULL);
	Gantry__DomainSpec *planned = NULL;
	rc = try_request(inv, body, &planned);
	/* The image goes to the pool that the cluster has chosen for the disk. */
	if (planned && imports)
		rc = import_and_create(inv, source, planned->disks[0]->pool, &body, way->dry_run);
	if (planned && rc == 0 && way->dry_run)
		rc = print_dry_run(inv, planned, imports);
	gantry__domain_spec__free_unpacked(planned, NULL);
	return rc;
}

static int create_with_new_disk(struct invocation *inv, const Gantry__CtlModel *m, const struct settings *s,
				const struct domain_file_way *way)
{
	static const char defaults[] = "name = 'new'\ntype = 'hvm'\nmemory = 2048\nvcpus = 2\n";
	Gantry__DomainSpec *spec = NULL;
	int rc = new_domain_parse_settings(inv, inv->args[0], defaults, (const char *const *)s->list, s->n_list, &spec);

	if (rc == 0) {
		pb_set_string(&spec->name, inv->args[0]);
		/* The drive for the drivers of Windows: clusterd adds it after the disk. */
		if (spec->n_disks == 1 && spec->disks[0]->empty)
			PB_REMOVE(spec, disks, 0);
		cmd_warn_if_bridge_lacks_uplink(inv, m, spec);
		rc = cloud_init_options_apply(inv, spec) ?: send_request(inv, spec, way);
	}
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

/* ---- what to do next */

static void add_ssh_hint(json_t *page, const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	/* Only configured addresses: a guest must not choose a part of a command that the user will paste. */
	json_t *addresses = domain_summary_addresses(d, NULL);
	const Gantry__CloudInit *c = d->spec->cloud_init;
	const char *address = *c->address ? c->address : json_string_value(json_array_get(addresses, 0));
	const Gantry__Network *n = view_find_network(m, d->spec->nics[0]->bridge);
	bool behind_nat = n && n->type == GANTRY__NETWORK_TYPE__NETWORK_TYPE_NAT && *n->gateway;

	describe_add_line(page, "Log in", "ssh%s%s %s@%.*s", behind_nat ? " -J root@" : "",
			  behind_nat ? n->gateway : "", *c->user ? c->user : "USER",
			  (int)strcspn(address ?: "ADDRESS", "/"), address ?: "ADDRESS");
	if (n && n->type == GANTRY__NETWORK_TYPE__NETWORK_TYPE_ISOLATED)
		describe_add_line(page, "Log in", "Only other domains in the isolated network %s reach it.", n->name);
	if (!*c->user)
		describe_add_line(page, "Log in", "USER is that of the image, such as debian or ubuntu.");
	if (!address)
		describe_add_line(
			page, "Log in",
			"ADDRESS is from your DHCP server, for the MAC %s. Cloud images print it on their console.",
			d->spec->nics[0]->mac);
	json_decref(addresses);
}

/* The domain exists, so a failure here is none of the command. */
static void print_how_to_log_in(struct invocation *inv, const struct domain_file_way *way)
{
	const char *name = inv->args[0];
	Gantry__CtlModel *m = NULL;
	const Gantry__Domain *d = cmd_fetch_domain_state(inv, name, &m) == 0 ? view_find_domain(m, name) : NULL;
	json_t *page = json_object();

	if (!way->start)
		describe_add_line(page, "Start", "clusterctl start %s", name);
	if (d && d->spec->n_nics && d->spec->cloud_init && d->spec->cloud_init->n_ssh_keys)
		add_ssh_hint(page, m, d);
	if (d && invocation_option(inv, "iso"))
		describe_add_line(page, "Install",
				  "on its display: in the web console, or with 'clusterctl vnc %s --listen 5900'",
				  name);
	else if (d)
		describe_add_line(page, "Console", "clusterctl console %s", name);
	describe_add_line(page, "Details", "clusterctl %s %s", d ? "show" : "list", name);
	output_print_object(OUTPUT_TABLE, page, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
}

int create_from_options(struct invocation *inv, const struct domain_file_way *way)
{
	struct clone_order order = {.source = invocation_option(inv, "template"),
				    .disk_size = invocation_option(inv, "disk"),
				    .pool = invocation_option(inv, "pool"),
				    .ha = invocation_option(inv, "ha"),
				    .dry_run = way->dry_run};
	struct settings s = {0};
	Gantry__CtlModel *m = NULL;
	int rc = check_options(inv) ?: cmd_fetch_objects(inv, NEEDS(HOST), &m) ?: collect_settings(inv, m, &s);

	if (rc == 0 && order.source) {
		order.names = inv->args[0];
		order.settings = (const char *const *)s.list;
		order.n_settings = s.n_list;
		rc = new_domain_clone(inv, &order);
	} else if (rc == 0) {
		rc = create_with_new_disk(inv, m, &s, way);
	}
	if (rc == 0 && !way->dry_run && !inv->no_wait && !inv->quiet && inv->format == OUTPUT_TABLE &&
	    inv->progress != PROGRESS_JSON)
		print_how_to_log_in(inv, way);
	pb_set_string_array(&s.list, &s.n_list, NULL, 0);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
