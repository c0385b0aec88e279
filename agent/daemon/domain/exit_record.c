#include "agent/daemon/domain/exit_record.h"

#include <dirent.h>
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/goals_check.h"
#include "agent/daemon/domain/domain_record.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"

#define FILE_BYTES_MAX (64u << 10)

int exit_record_write_for_domain(const struct domain *d, struct err *err)
{
	_cleanup_free_ char *path = str_printf(PATH_ENDED "/%s", d->uuid), *text = NULL;
	const struct life_ended *ended = &d->life.ended;
	json_t *note = json_pack("{s:s, s:I, s:i, s:s, s:b, s:b, s:b}", "name", d->name, "generation",
				 (json_int_t)ended->generation, "state", (int)ended->state, "reason", ended->reason,
				 "guest_shutdown", ended->guest_shutdown, "guest_reboot", ended->guest_reboot, "hung",
				 ended->hung);

	text = note ? json_dumps(note, JSON_COMPACT) : NULL;
	json_decref(note);
	if (!text)
		return err_set(err, EINVAL, "domain '%s': the record of its end cannot be put into JSON", d->name);
	return atomic_file_write(path, text, strlen(text), 0600, err);
}

static int read_domain_exit_file(struct host *h, const char *uuid, struct err *err)
{
	_cleanup_free_ char *path = str_printf(PATH_ENDED "/%s", uuid);
	struct buf text = {0};
	const char *name, *reason;
	json_int_t generation;
	int state, shutdown, reboot, hung = 0, rc;
	struct domain *d;
	json_error_t at;

	rc = atomic_file_read(path, FILE_BYTES_MAX, &text, err);
	if (rc < 0)
		return rc;
	json_t *json = json_loadb((char *)text.data, text.len, 0, &at);
	buf_free(&text);
	if (!json || json_unpack_ex(json, &at, 0, "{s:s, s:I, s:i, s:s, s:b, s:b, s?b}", "name", &name, "generation",
				    &generation, "state", &state, "reason", &reason, "guest_shutdown", &shutdown,
				    "guest_reboot", &reboot, "hung", &hung) != 0) {
		json_decref(json);
		return err_set(err, EINVAL, "%s: %s", path, at.text);
	}
	rc = host_find_or_add_domain(h, uuid, name, &d, err);
	if (rc == 0) {
		d->life.ended.generation = (uint64_t)generation;
		d->life.ended.state = (Gantry__DomainState)state;
		d->life.ended.guest_shutdown = shutdown;
		d->life.ended.guest_reboot = reboot;
		d->life.ended.hung = hung;
		str_set(&d->life.ended.reason, reason);
	}
	json_decref(json);
	return rc;
}

void exit_record_load_all_domains(struct host *h)
{
	DIR *dir = opendir(PATH_ENDED);
	struct dirent *e;
	struct err err;

	while (dir && (e = readdir(dir)))
		if (goals_uuid_valid(e->d_name) && read_domain_exit_file(h, e->d_name, &err) < 0)
			log_error("the record of how a domain ended is unreadable: %s", err.text);
	if (dir)
		closedir(dir);
}

void exit_record_remove_for_domain(const char *uuid)
{
	_cleanup_free_ char *path = str_printf(PATH_ENDED "/%s", uuid);

	unlink(path);
}
