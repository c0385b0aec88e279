/* image create, list, check, delete: ISO images, which any domain can have in its CD-ROM drive, and the saved memory of
 * domains. An ISO image is a raw volume whose name ends in .iso. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterctl/import/import_client.h"
#include "lib/cluster/image_location.h"
#include "lib/cluster/units.h"
#include "lib/cluster/volume_name.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/import/ova_package.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/view/image_url.h"

static bool is_iso_volume(const Gantry__Volume *v)
{
	return v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW && image_is_iso_name(v->name);
}

/* ---- create ---- */

/* Returns "debian-12.iso" for --name debian-12 or for the file's own name. */
static int iso_volume_name(struct invocation *inv, const char *file, char **ret)
{
	const char *name = invocation_option(inv, "name") ?: basename(file);

	*ret = str_printf("%s%s", name, image_is_iso_name(name) ? "" : IMAGE_ISO_SUFFIX);
	return volume_name_is_valid(*ret) ? 0
					  : err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
							   "invalid volume name '%.60s': use " VOLUME_NAME_RULE
							   "; choose another one with --name",
							   *ret);
}

int cmd_hash_iso_file(const char *file, int fd, char *ret_sum, uint64_t *ret_bytes, struct err *err)
{
	char mark[IMAGE_ISO_MAGIC_BYTES] = "";
	struct stat st;

	if (fstat(fd, &st) < 0)
		return err_set(err, errno, "cannot read %s: %s", file, strerror(errno));
	if (pread(fd, mark, sizeof(mark), IMAGE_ISO_MAGIC_OFFSET) != sizeof(mark) || !image_is_iso_magic(mark))
		return err_set_status(
			err, EINVAL, STATUS(BAD_DATA),
			"%s is not an ISO image (ISO 9660, UDF); to import a disk image use 'clusterctl vol import'",
			file);
	*ret_bytes = (uint64_t)st.st_size;
	return ova_file_sha256(file, fd, *ret_bytes, ret_sum, err);
}

static int run_iso_import_task(struct invocation *inv, const char *pool)
{
	Gantry__CmdImportStart request = GANTRY__CMD_IMPORT_START__INIT;
	_cleanup_free_ char *file = image_url_file_name(inv->args[0]), *name = NULL;
	int rc = iso_volume_name(inv, file, &name);

	request.target = GANTRY__IMPORT_TARGET__IMPORT_TARGET_VOLUME;
	request.pool = (char *)(pool ?: "");
	request.name = name;
	return rc ?: import_run_image(inv, inv->args[0], &request);
}

int cmd_image_create(struct invocation *inv)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	const char *pool = invocation_option(inv, "pool");
	_cleanup_free_ char *name = NULL;
	_cleanup_close_ int fd = -1;
	char sum[65] = "";

	if (import_is_from_url(inv, inv->args[0]) || (pool && inv->no_wait))
		return run_iso_import_task(inv, pool);
	if (!pool)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--pool is missing: it selects the pool for the ISO image");
	int rc = iso_volume_name(inv, inv->args[0], &name);
	if (rc == 0)
		rc = cmd_open_disk_image_file(inv, inv->args[0], &fd);
	if (rc == 0)
		rc = cmd_hash_iso_file(inv->args[0], fd, sum, &volume.sha256_bytes, &inv->err);
	volume.sha256 = sum;
	volume.pool = (char *)pool;
	volume.name = name;
	volume.format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	inv->quiet = true;
	if (rc == 0)
		rc = cmd_volume_from_file(inv, &volume, fd, "raw");
	if (rc != 0 || inv->progress == PROGRESS_JSON)
		return rc;
	if (inv->format == OUTPUT_TABLE)
		printf("%s/%s is added; SHA-256 %s\n", pool, name, sum);
	else
		rc = output_print_object(
			inv->format, json_pack("{s:o, s:s}", "name", json_sprintf("%s/%s", pool, name), "sha256", sum),
			&inv->err);
	return rc;
}

/* ---- list ---- */

/* Returns the domains that use the image, as "web1, web2". Owner: caller. */
static char *format_domains_using_iso(const Gantry__ClusterModel *m, const Gantry__Volume *v)
{
	struct buf users = {0};

	for (size_t i = 0; i < m->n_domains; i++)
		for (size_t k = 0; k < m->domains[i]->spec->n_disks; k++) {
			const Gantry__Disk *disk = m->domains[i]->spec->disks[k];
			if (strcmp(disk->pool, v->pool) == 0 && strcmp(disk->volume, v->name) == 0)
				buf_printf(&users, "%s%s", users.len ? ", " : "", m->domains[i]->spec->name);
		}
	char *text = str_dup(buf_str(&users));
	buf_free(&users);
	return text;
}

static void add_iso_image_table_row(struct output_table *t, const Gantry__ClusterModel *m, const Gantry__Volume *v)
{
	char *users = format_domains_using_iso(m, v), *place = str_printf("%s/%s", v->pool, v->name);
	json_t *json = json_pack("{s:s, s:s, s:I, s:s, s:s}", "place", place, "domain_name", users, "size_bytes",
				 (json_int_t)v->size_bytes, "state", "iso", "sha256", v->sha256);
	char *const cells[] = {
		place, users, units_format_bytes(v->size_bytes),
		str_dup(v->state == GANTRY__VOLUME_STATE__VOLUME_STATE_READY ? "ISO image" : "ISO image, busy"),
		str_dup("-")};

	output_table_add_row(t, cells, json);
}

static void add_saved_image_row(struct output_table *t, const Gantry__SavedImage *image)
{
	char *const cells[] = {
		str_dup(image->place),
		str_dup(image->domain_name),
		units_format_bytes(image->size_bytes),
		/* The memory of a snapshot matches the snapshot's disks, whatever has run since. */
		str_dup(image->snapshot[0] != '\0'
				? "snapshot"
				: pbjson_enum_to_string(&gantry__image_state__descriptor, image->state)),
		cmd_format_time(image->created_ms),
	};

	output_table_add_row(t, cells, pbjson_from_message(&image->base, true));
}

int cmd_image_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Image", .rows = "images"}, {"Domain", false}, {"Size", true}, {"State", false}, {"Saved", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(IMAGE) | NEEDS(VOLUME) | NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_volumes; i++)
		if (is_iso_volume(m->model->volumes[i]))
			add_iso_image_table_row(t, m->model, m->model->volumes[i]);
	for (size_t i = 0; i < m->model->n_images; i++)
		add_saved_image_row(t, m->model->images[i]);
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* ---- check ---- */

static const Gantry__Volume *find_iso_volume(const Gantry__ClusterModel *m, const char *place)
{
	for (size_t i = 0; i < m->n_volumes; i++) {
		_cleanup_free_ char *own = str_printf("%s/%s", m->volumes[i]->pool, m->volumes[i]->name);
		if (is_iso_volume(m->volumes[i]) && strcmp(own, place) == 0)
			return m->volumes[i];
	}
	return NULL;
}

/* Copies the volume to a file, because only QEMU's tools can read some pools. */
static int compute_iso_volume_sha256(struct invocation *inv, const Gantry__Volume *v, char *ret_sum)
{
	Gantry__CtlExportBegin what = GANTRY__CTL_EXPORT_BEGIN__INIT;
	struct file_target t = {.fd = -1};
	_cleanup_close_ int fd = -1;
	int rc = file_target_open(inv, NULL, false, &t);

	what.pool = v->pool;
	what.name = v->name;
	what.format = "raw";
	inv->quiet = true;
	if (rc == 0)
		rc = cmd_export_to_target(inv, &what, &t);
	if (rc == 0 && (fd = open(t.file, O_RDONLY | O_CLOEXEC)) < 0)
		rc = file_target_set_errno_error(inv, "read", t.file);
	if (rc == 0)
		rc = ova_file_sha256(v->name, fd, v->sha256_bytes, ret_sum, &inv->err);
	file_target_clear(&t);
	return rc;
}

int cmd_image_check(struct invocation *inv)
{
	const char *place = inv->args[0];
	const Gantry__Volume *v;
	Gantry__CtlModel *m = NULL;
	char sum[65] = "";
	int rc = cmd_fetch_objects(inv, NEEDS(VOLUME), &m);

	if (rc < 0)
		return rc;
	v = find_iso_volume(m->model, place);
	if (!v)
		rc = err_set_status(
			&inv->err, ENOENT, STATUS(NO_SUCH),
			"no ISO image '%.200s'; to check the image of a saved domain use 'clusterctl restore --verify'",
			place);
	else if (v->sha256[0] == '\0')
		rc = err_set_status(&inv->err, ENODATA, STATUS(CONSTRAINT),
				    "%s has no checksum, because it was not created by 'image create'; add it again "
				    "with that command",
				    place);
	else
		rc = compute_iso_volume_sha256(inv, v, sum);
	if (rc == 0 && strcmp(sum, v->sha256) != 0)
		rc = err_set_status(&inv->err, EBADMSG, STATUS(BAD_DATA),
				    "%s is corrupt: its SHA-256 is %s instead of %s; delete it and add it again", place,
				    sum, v->sha256);
	else if (rc == 0 && inv->format == OUTPUT_TABLE)
		printf("%s is intact; SHA-256 %s\n", place, sum);
	else if (rc == 0)
		rc = output_print_object(inv->format, json_pack("{s:s, s:s}", "name", place, "sha256", sum), &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* ---- delete ---- */

int cmd_image_delete(struct invocation *inv)
{
	Gantry__CmdSavedImageDelete body = GANTRY__CMD_SAVED_IMAGE_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("%s is deleted", inv->args[0]);
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(VOLUME), &m);

	if (rc < 0)
		return rc;
	bool iso = find_iso_volume(m->model, inv->args[0]) != NULL;
	gantry__ctl_model__free_unpacked(m, NULL);
	if (iso)
		return cmd_vol_delete(inv);
	body.place = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}
