#include "clusterd/daemon/storage_request.h"

#include <errno.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/image_location.h"
#include "lib/cluster/volume_name.h"
#include "lib/pb/pb.h"
#include "lib/spec/guest_os.h"
#include "lib/view/image_url.h"

#define FORMAT(x) GANTRY__DISK_FORMAT__DISK_FORMAT_##x
#define DEFAULT_MEMORY_BYTES (UINT64_C(2) << 30)
#define DEFAULT_VCPUS 2

static int choose_only_pool(const struct model *m, const Gantry__User *user, const Gantry__Project *project, char **ret,
			    struct err *err)
{
	const Gantry__Pool *only = NULL;
	size_t n = 0;

	if (project && !access_user_sees_object(m, user, project))
		project = NULL;
	for (size_t i = 0; i < m->state->n_pools; i++) {
		const Gantry__Pool *p = m->state->pools[i];

		if (access_user_sees_object(m, user, p) &&
		    (!project || pb_strings_contain(project->pools, project->n_pools, p->name))) {
			only = p;
			n++;
		}
	}
	if (n != 1)
		return err_set_status(err, EINVAL, STATUS(USAGE), "%s",
				      n ? "there are several pools: choose one with --pool; see 'clusterctl pool list'"
					: "there is no pool for the image; see 'clusterctl pool create'");
	pb_set_string(ret, only->name);
	return 0;
}

/* ---- CmdDomainCreate.storage */

static int check_domain_storage(const Gantry__CmdDomainCreate *c, struct err *err)
{
	const char *const volumes[] = {c->storage->image, c->storage->iso};

	if (c->spec->n_disks || c->n_new_volumes)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "'storage' makes the disks of the domain: leave 'disks' and 'new_volumes' out");
	for (size_t i = 0; i < ARRAY_SIZE(volumes); i++) {
		const char *slash = strchr(volumes[i], '/');

		if (*volumes[i] && (!slash || slash == volumes[i] || !volume_name_is_valid(slash + 1)))
			return err_set_status(
				err, EINVAL, STATUS(BAD_DATA),
				"the image '%.100s' must have the form POOL/VOLUME; see 'clusterctl vol list'",
				volumes[i]);
	}
	if (image_is_iso_name(c->storage->image))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%.100s is an ISO image, and no disk: install from it with --iso",
				      c->storage->image);
	return 0;
}

/* path: POOL/VOLUME, or "". */
static void split_volume_path(const char *path, char **ret_pool, char **ret_name)
{
	size_t len = strcspn(path, "/");
	_cleanup_free_ char *pool = str_printf("%.*s", (int)len, path);

	pb_set_string(ret_pool, pool);
	pb_set_string(ret_name, path[len] ? path + len + 1 : "");
}

/* The domain's name may be that of its image, or of the volume that an earlier domain has left. */
static void choose_volume_name(const struct model *m, const char *domain, Gantry__Volume *v)
{
	pb_set_string(&v->name, domain);
	for (unsigned n = 2; model_volume(m, v->pool, volume_name_sanitize(v->name)); n++) {
		_cleanup_free_ char *name =
			str_printf("%.*s-%u", LIMIT_NAME_CHARS - (int)strlen("-4294967295"), domain, n);

		pb_set_string(&v->name, name);
	}
}

static void add_new_disk(const struct model *m, Gantry__CmdDomainCreate *c)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

	split_volume_path(c->storage->image, &v->copy_from, &v->copy_of);
	pb_set_string(&v->pool, *c->storage->pool ? c->storage->pool : v->copy_from);
	choose_volume_name(m, c->spec->name, v);
	v->size_bytes = c->storage->disk_bytes;
	v->format = disk->format = FORMAT(QCOW2);
	pb_set_string(&disk->vdev, "xvda");
	pb_set_string(&disk->pool, v->pool);
	pb_set_string(&disk->volume, v->name);
	disk->discard = true;
	PB_APPEND(c, new_volumes, v);
	PB_APPEND(c->spec, disks, disk);
}

static void add_cdrom_drive(Gantry__DomainSpec *spec, const char *iso)
{
	Gantry__Disk *drive = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&drive->vdev, "hdc");
	split_volume_path(iso, &drive->pool, &drive->volume);
	drive->cdrom = drive->readonly = true;
	drive->empty = !*iso;
	drive->format = *iso ? FORMAT(RAW) : FORMAT(EMPTY);
	PB_APPEND(spec, disks, drive);
}

static void set_pc_defaults(Gantry__DomainSpec *spec)
{
	Gantry__Display display = GANTRY__DISPLAY__INIT;

	spec->type = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
	spec->memory_bytes = spec->memory_bytes ?: DEFAULT_MEMORY_BYTES;
	spec->vcpus = spec->vcpus ?: DEFAULT_VCPUS;
	display.vnc = display.vnc_unused = true;
	if (!spec->n_displays)
		PB_APPEND(spec, displays, pb_clone(&display));
}

static int complete_domain_storage(const struct model *m, const Gantry__User *user, const Gantry__Project *project,
				   Gantry__CmdDomainCreate *c, struct err *err)
{
	Gantry__NewDomainStorage *s = c->storage;

	if (!s || !c->spec)
		return 0;
	int rc = check_domain_storage(c, err);
	if (rc == 0 && s->disk_bytes && !*s->pool && !*s->image)
		rc = choose_only_pool(m, user, project, &s->pool, err);
	if (rc < 0)
		return rc;
	set_pc_defaults(c->spec);
	if (s->disk_bytes || *s->image)
		add_new_disk(m, c);
	add_cdrom_drive(c->spec, s->iso);
	guest_os_add_virtio_win_cdrom(c->spec);
	gantry__new_domain_storage__free_unpacked(TAKE_PTR(c->storage), NULL);
	return 0;
}

static int complete_import(const struct model *m, const Gantry__User *user, const Gantry__Project *project,
			   Gantry__CmdImportStart *c, struct err *err)
{
	int rc = c->url ? image_url_complete(c->url, err) : 0;

	return rc < 0 || *c->pool || (!c->url && !c->domain) ? rc : choose_only_pool(m, user, project, &c->pool, err);
}

int storage_request_complete(const struct model *m, const Gantry__User *user, Gantry__CtlMessage *request,
			     struct err *err)
{
	Gantry__Command *command =
		request->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE ? request->propose->command : NULL;
	Gantry__CtlUploadBegin *upload =
		request->body_case == GANTRY__CTL_MESSAGE__BODY_UPLOAD_BEGIN ? request->upload_begin : NULL;
	const Gantry__Project *project = command || upload ? project_by_name(m->state, request->project) : NULL;

	if (upload && upload->for_import && !*upload->pool)
		return choose_only_pool(m, user, project, &upload->pool, err);
	if (command && command->body_case == GANTRY__COMMAND__BODY_DOMAIN_CREATE)
		return complete_domain_storage(m, user, project, command->domain_create, err);
	if (command && command->body_case == GANTRY__COMMAND__BODY_IMPORT_START)
		return complete_import(m, user, project, command->import_start, err);
	return 0;
}
