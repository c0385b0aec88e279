#include "agent/daemon/domain/domain_record.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/pb/pbjson.h"
#include "hypervisor/qemu/qemu_args.h"

static const char *const stage_names[] = {
	[RECORD_STARTING] = "starting", [RECORD_RUNNING] = "running",	[RECORD_INCOMING] = "incoming",
	[RECORD_COMPLETE] = "complete", [RECORD_OUTGOING] = "outgoing", [RECORD_SERVING] = "serving",
};

int domain_record_make_run_dir(const char *uuid, uint32_t uid, struct err *err)
{
	_cleanup_free_ char *dir = domain_run_dir(uuid), *own = str_printf("%s/" QEMU_OWN_DIRECTORY, dir);
	int rc = path_make_dirs(dir, 0700, err);

	if (rc < 0 || uid == 0)
		return rc;
	if ((mkdir(own, 0700) < 0 && errno != EEXIST) || lchown(own, uid, uid) < 0 || chown(dir, 0, uid) < 0 ||
	    chmod(dir, 0710) < 0)
		return err_set(err, errno, "directory %s cannot be given to user %" PRIu32 ": %s", own, uid,
			       strerror(errno));
	return 0;
}

/* Removes the directory of QEMU or swtpm, with what they left in it. */
static void remove_domain_run_subdir(int run_dir, const char *directory)
{
	int fd = openat(run_dir, directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
	struct dirent *e;

	while (dir && (e = readdir(dir)))
		unlinkat(dirfd(dir), e->d_name, 0);
	if (dir)
		closedir(dir);
	unlinkat(run_dir, directory, AT_REMOVEDIR);
}

void domain_record_remove_run_dir(const char *uuid)
{
	_cleanup_free_ char *path = domain_run_dir(uuid);
	DIR *dir = opendir(path);
	struct dirent *e;

	if (!dir)
		return;
	remove_domain_run_subdir(dirfd(dir), QEMU_OWN_DIRECTORY);
	remove_domain_run_subdir(dirfd(dir), QEMU_TPM_DIRECTORY(0));
	remove_domain_run_subdir(dirfd(dir), QEMU_TPM_DIRECTORY(1));
	while ((e = readdir(dir)))
		if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
			unlinkat(dirfd(dir), e->d_name, 0);
	closedir(dir);
	rmdir(path);
}

void domain_record_remove_spare_files(const struct domain *d)
{
	_cleanup_free_ char *dir = domain_run_dir(d->uuid);
	_cleanup_free_ char *tpm = str_printf("%s/%s", dir, QEMU_TPM_DIRECTORY(!d->instance));

	remove_domain_run_subdir(AT_FDCWD, tpm);
	qemu_process_remove_files(dir, QEMU_SUCCESSOR_PREFIX(!d->instance));
}

json_t *domain_record_encode_bytes(const uint8_t *bytes, size_t n)
{
	_cleanup_free_ char *digits = mem_alloc(2 * n + 1);

	credential_bytes_to_hex(bytes, n, digits);
	return json_string(digits);
}

/* pbjson reads bytes, but does not write them. */
static void add_bytes_field(json_t *message, const char *name, ProtobufCBinaryData bytes)
{
	if (bytes.len > 0)
		json_object_set_new(message, name, domain_record_encode_bytes(bytes.data, bytes.len));
}

int domain_record_write_state_file(const struct domain *d, struct err *err)
{
	_cleanup_free_ char *path = str_printf(PATH_DOMAINS "/%s/state.json", d->uuid);
	json_t *taps = json_array(), *note;
	int rc;

	for (char **t = d->taps; t && *t; t++)
		json_array_append_new(taps, json_string(*t));
	note = json_pack("{s:s, s:s, s:I, s:s, s:I, s:b, s:b, s:b, s:I, s:I, s:I, s:o, s:o}", "uuid", d->uuid, "name",
			 d->name, "generation", (json_int_t)d->life.generation, "stage", stage_names[d->life.stage],
			 "task", (json_int_t)d->life.run.task_id, "ha", d->life.ha, "left", d->life.left, "post_copy",
			 d->life.run.post_copy, "uid", (json_int_t)d->uid, "nodes", (json_int_t)d->nodes,
			 "running_since_ms", (json_int_t)d->running_since_ms, "taps", taps, "spec",
			 pbjson_from_message(&d->spec->base, false));
	add_bytes_field(json_object_get(note, "spec"), "tpm_key", d->spec->tpm_key);
	json_object_set_new(note, "run", pbjson_from_message(&d->run->base, false));
	if (d->run->cpu)
		add_bytes_field(json_object_get(json_object_get(note, "run"), "cpu"), "features",
				d->run->cpu->features);
	if (note && d->mirrored_task != 0)
		json_object_set_new(note, "mirrored_task", json_integer((json_int_t)d->mirrored_task));
	if (note && d->reboot_requested)
		json_object_set_new(note, "reboot_requested", json_true());
	if (note && d->run->shared_memory)
		json_object_update_new(note, json_pack("{s:I, s:I, s:b, s:I}", "memory_device",
						       (json_int_t)d->memory_id.device, "memory_inode",
						       (json_int_t)d->memory_id.inode, "instance", d->instance,
						       "updated_task", (json_int_t)d->updated_task));
	if (!note)
		return err_set(err, EINVAL, "domain '%s': its record cannot be put into JSON", d->name);
	char *text = json_dumps(note, JSON_INDENT(1));
	json_decref(note);
	rc = text ? atomic_file_write(path, text, strlen(text), 0600, err)
		  : err_set(err, ENOMEM, "domain '%s': its record cannot be put into JSON", d->name);
	free(text);
	return rc;
}

void domain_record_try_write_state_file(const struct domain *d)
{
	struct err err;

	if (domain_record_write_state_file(d, &err) < 0)
		log_error("domain %s: its record could not be written: %s", d->name, err.text);
}

static int parse_domain_state_file(json_t *json, const char *path, struct domain_record *note, struct err *err)
{
	json_t *spec = NULL, *taps = NULL, *tap;
	json_int_t generation, task, since, uid = 0, nodes = 0, mirrored = 0;
	const char *stage;
	json_error_t at;
	size_t i;
	int ha, left = 0, post_copy = 0, rc;

	if (json_unpack_ex(json, &at, 0, "{s:I, s:s, s:I, s:b, s?b, s?b, s?I, s?I, s?I, s:I, s:o, s:o}", "generation",
			   &generation, "stage", &stage, "task", &task, "ha", &ha, "left", &left, "post_copy",
			   &post_copy, "uid", &uid, "nodes", &nodes, "mirrored_task", &mirrored, "running_since_ms",
			   &since, "taps", &taps, "spec", &spec) != 0)
		return err_set(err, EINVAL, "%s: %s", path, at.text);
	note->generation = (uint64_t)generation;
	note->task_id = (uint64_t)task;
	note->running_since_ms = (uint64_t)since;
	note->ha = ha;
	note->left = left;
	note->post_copy = post_copy;
	note->uid = (uint32_t)uid;
	note->nodes = (uint64_t)nodes;
	note->mirrored_task = (uint64_t)mirrored;
	note->memory_id.device = (uint64_t)json_integer_value(json_object_get(json, "memory_device"));
	note->memory_id.inode = (uint64_t)json_integer_value(json_object_get(json, "memory_inode"));
	note->reboot_requested = json_is_true(json_object_get(json, "reboot_requested"));
	note->instance = json_is_true(json_object_get(json, "instance"));
	note->updated_task = (uint64_t)json_integer_value(json_object_get(json, "updated_task"));
	for (i = 0; i < ARRAY_SIZE(stage_names); i++)
		if (strcmp(stage, stage_names[i]) == 0)
			break;
	if (i == ARRAY_SIZE(stage_names))
		return err_set(err, EINVAL, "%s: unknown stage '%s'", path, stage);
	note->stage = (enum record_stage)i;
	note->taps = mem_alloc((json_array_size(taps) + 1) * sizeof(char *));
	json_array_foreach (taps, i, tap)
		note->taps[i] = str_dup(json_is_string(tap) ? json_string_value(tap) : "");
	rc = pbjson_to_message(spec, &gantry__domain_spec__descriptor, (ProtobufCMessage **)&note->spec, err);
	if (rc == 0 && json_object_get(json, "run"))
		rc = pbjson_to_message(json_object_get(json, "run"), &gantry__run_record__descriptor,
				       (ProtobufCMessage **)&note->run, err);
	return rc < 0 ? err_prefix(err, rc, "%s", path) : 0;
}

int domain_record_read_state_file(const char *uuid, struct domain_record *ret, struct err *err)
{
	_cleanup_free_ char *path = str_printf(PATH_DOMAINS "/%s/state.json", uuid);
	struct domain_record note = {0};
	struct buf text = {0};
	json_error_t at;
	int rc;

	rc = atomic_file_read(path, LIMIT_FRAME_BYTES, &text, err);
	if (rc < 0)
		return rc;
	json_t *json = json_loadb((char *)text.data, text.len, 0, &at);
	buf_free(&text);
	if (!json)
		return err_set(err, EINVAL, "%s: line %d: %s", path, at.line, at.text);
	rc = parse_domain_state_file(json, path, &note, err);
	json_decref(json);
	if (rc == 0 && (strcmp(note.spec->uuid, uuid) != 0 || note.spec->name[0] == '\0'))
		rc = err_set(err, EINVAL, "%s: is the record of another domain", path);
	if (rc < 0) {
		domain_record_free(&note);
		return rc;
	}
	*ret = note;
	return 0;
}

void domain_record_free(struct domain_record *note)
{
	if (note->spec)
		gantry__domain_spec__free_unpacked(note->spec, NULL);
	if (note->run)
		gantry__run_record__free_unpacked(note->run, NULL);
	strv_free(note->taps);
	*note = (struct domain_record){0};
}
