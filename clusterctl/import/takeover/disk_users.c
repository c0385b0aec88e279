#include "clusterctl/import/takeover/disk_users.h"

#include <errno.h>
#include <string.h>

#include "clusterctl/import/takeover/disk_location.h"
#include "lib/base/cleanup.h"

#define ATTEMPTS 3 /* a second apart: udev opens a device for a moment, and a domain's backends end after it */

static const char disk_users_script[] = {
#embed "clusterctl/import/takeover/disk_users_script.sh" suffix(, 0)
};

static void note_configured_path(struct source *s, const struct machine *m, const char *path)
{
	if (!json_object_get(s->configured, path))
		json_object_set_new(s->configured, path, json_object());
	json_object_set_new(json_object_get(s->configured, path), m->id, json_true());
}

static int note_backing_files(struct source *s, const struct machine *m, const char *path)
{
	json_auto_t *chain = NULL;
	int rc = source_ssh_command_json(
		s, ARGV("qemu-img", "info", "-U", "-f", "qcow2", "--backing-chain", "--output=json", path), &chain);

	for (size_t i = 1; i < json_array_size(chain); i++)
		note_configured_path(s, m, source_json_get_string(json_array_get(chain, i), "filename"));
	return rc == -ENOTCONN || rc == -EINTR ? rc : 0;
}

int disk_users_index_configurations(struct source *s)
{
	int rc = 0;

	s->configured = json_object();
	for (size_t i = 0; i < s->n_machines; i++) {
		const struct machine *m = s->machines[i];

		for (size_t k = 0; rc == 0 && m->spec && k < m->spec->n_disks; k++) {
			const Gantry__Disk *disk = m->spec->disks[k];

			if (disk->cdrom || disk->path[0] != '/')
				continue;
			note_configured_path(s, m, disk->path);
			/* On Proxmox only the disks of templates are backing files, and templates are blocked. */
			if (disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2 && !s->kind->is_cluster)
				rc = note_backing_files(s, m, disk->path);
		}
	}
	return rc;
}

static void add_configured_paths(const struct source *s, const struct machine *m, struct live_disks *live)
{
	const char *path, *id;
	json_t *ids, *value;

	json_object_foreach (s->configured, path, ids)
		json_object_foreach (ids, id, value)
			if (strcmp(id, m->id) != 0)
				json_object_set_new(live->others, path, json_sprintf("the machine %s", id));
}

static struct live_disks new_live_disks(void)
{
	return (struct live_disks){json_object(), json_object(), json_object()};
}

static void free_live_disks(struct live_disks *live)
{
	json_decref(live->others);
	json_decref(live->own);
	json_decref(live->own_users);
}
#define _cleanup_live_ __attribute__((cleanup(free_live_disks)))

static int run_search(struct source *s, const struct live_disks *live, const char *address, char **ret)
{
	struct buf paths = {0};
	const char *path;
	json_t *value;

	json_object_foreach (live->others, path, value)
		buf_printf(&paths, "%s\n", path);
	json_object_foreach (live->own, path, value)
		buf_printf(&paths, "%s\n", path);
	_cleanup_free_ char *input = source_buf_to_string(&paths);
	return s->run(s->data, ARGV("sh", "-c", disk_users_script, "sh", address), input, SOURCE_TIMEOUT_S, ret,
		      s->err);
}

/* Removes the disk from live->own. *ret_own_loop: the machine has it through a loop device, which takes no lock. */
static int find_other_user(struct source *s, struct live_disks *live, const char *address, bool *ret_own_loop)
{
	_cleanup_free_ char *out = NULL;
	const char *domain = NULL, *user = NULL;
	bool complete = address[0] != '/';
	int rc = complete ? 0 : run_search(s, live, address, &out);

	FOR_LINES (line, out) {
		const char *kind = strsep(&line, "\t");

		if (line && strcmp(kind, "path") == 0) {
			complete |= strcmp(line, address) == 0;
			domain = domain ?: json_string_value(json_object_get(live->others, line));
			json_object_del(live->own, line);
		} else if (line) {
			const char *key = strsep(&line, "\t");

			if (json_object_get(live->own_users, key))
				*ret_own_loop |= key[0] == '/';
			else
				user = line ?: key;
		}
	}
	if (domain || user)
		return err_set(s->err, EBUSY, "%s is in use by %.150s: stop that, or detach the disk from it", address,
			       domain ?: user);
	return rc == 0 && !complete ? err_set(s->err, EIO, "the source lacks GNU's stat or xargs") : rc;
}

/* Returns true after a pause. Otherwise *rc is final, and doubt counts as use. */
static bool should_check_again(struct source *s, unsigned attempt, int *rc)
{
	if (*rc == 0 || *rc == -ENOTCONN || *rc == -EINTR)
		return false;
	if (attempt < ATTEMPTS)
		return (*rc = source_ssh_command(s, ARGV("sleep", "1"), NULL)) == 0;
	if (*rc != -EBUSY)
		*rc = err_prefix(s->err, -EBUSY, "cannot tell whether its disks are in use");
	return false;
}

/* may_lock: has a flag for each disk, which is set if the machine itself may have its lock. */
static int check_machine_once(struct source *s, const struct machine *m, bool running, bool *may_lock)
{
	_cleanup_live_ struct live_disks live = new_live_disks();

	add_configured_paths(s, m, &live);
	int rc = s->kind->read_live_disks(s, running ? m : NULL, &live);
	for (size_t i = 0; rc == 0 && i < json_array_size(m->disks); i++) {
		bool own_loop = false;

		rc = find_other_user(s, &live, source_json_get_string(json_array_get(m->disks, i), "from"), &own_loop);
		may_lock[i] = running && !own_loop;
	}
	if (rc == 0 && json_object_size(live.own) > 0)
		return err_set(
			s->err, EBUSY,
			"it runs with the disk %.200s, which its configuration lacks: add it there, or detach it",
			json_object_iter_key(json_object_iter(live.own)));
	return rc;
}

int disk_users_check_machine(struct source *s, const struct machine *m, bool running)
{
	_cleanup_free_ bool *may_lock = mem_alloc((json_array_size(m->disks) + 1) * sizeof(*may_lock));
	unsigned attempt = 0;
	int rc;

	do
		rc = check_machine_once(s, m, running, may_lock);
	while (should_check_again(s, ++attempt, &rc));
	for (size_t i = 0; rc == 0 && i < json_array_size(m->disks); i++)
		rc = disk_location_check_locks(s, json_array_get(m->disks, i), may_lock[i]);
	return rc;
}

int disk_users_check_none(struct source *s, const char *address)
{
	unsigned attempt = 0;
	int rc;

	do {
		_cleanup_live_ struct live_disks live = new_live_disks();

		rc = s->kind->read_live_disks(s, NULL, &live) ?: find_other_user(s, &live, address, &(bool){false});
	} while (should_check_again(s, ++attempt, &rc));
	return rc;
}
