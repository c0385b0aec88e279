#include "clusterctl/hosts/host_rejoin.h"

#include <errno.h>
#include <glob.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/hostconf.h"
#include "lib/base/paths.h"
#include "proto/model.pb-c.h"

#define PID_MAX_BYTES 32

static bool is_process_running(const char *pid_path)
{
	struct buf text = {0};
	long pid = 0;

	if (atomic_file_read(pid_path, PID_MAX_BYTES, &text, NULL) == 0)
		pid = strtol(buf_str(&text), NULL, 10);
	buf_free(&text);
	return pid > 0 && (kill((pid_t)pid, 0) == 0 || errno == EPERM);
}

/* Returns the domain's name from the agent's note beside the pid file, or its directory's name, which is the UUID. */
static char *domain_name_of_pid_file(const char *pid_path)
{
	_cleanup_free_ char *directory = strndup(pid_path, (size_t)(strrchr(pid_path, '/') - pid_path));
	_cleanup_free_ char *path = str_printf("%s/state.json", directory);
	json_t *note = json_load_file(path, 0, NULL);
	const char *name = json_string_value(json_object_get(note, "name"));
	char *ret = str_dup(name ? name : strrchr(directory, '/') + 1);

	json_decref(note);
	return ret;
}

static int check_no_running_domain(struct err *err)
{
	glob_t found = {0};
	int rc = 0;

	if (glob(PATH_DOMAINS "/*/pid", 0, NULL, &found) == 0)
		for (size_t i = 0; rc == 0 && i < found.gl_pathc; i++) {
			if (!is_process_running(found.gl_pathv[i]))
				continue;
			_cleanup_free_ char *name = domain_name_of_pid_file(found.gl_pathv[i]);
			rc = err_set_status(
				err, EBUSY, STATUS(NEEDS_FORCE),
				"domain '%s' still runs on this host, which was removed from the cluster, and joining "
				"would stop it: shut it down in the guest, or use --force to stop it",
				name);
		}
	globfree(&found);
	return rc;
}

static void keep_previous_host_setting(struct invocation *inv, const char *option, const char *was, char **setting)
{
	if (invocation_option(inv, option) || !was)
		return;
	free(*setting);
	*setting = str_dup(was);
}

int host_rejoin_prepare(struct invocation *inv, struct host_setup *s)
{
	struct hostconf was = {0};
	int rc = s->force ? 0 : check_no_running_domain(&inv->err);

	if (rc < 0)
		return rc;
	if (hostconf_read(PATH_HOST_CONFIG, &was, NULL) == 0) {
		keep_previous_host_setting(inv, "host-name", was.name, &s->name);
		keep_previous_host_setting(inv, "address", was.address, &s->address);
		keep_previous_host_setting(inv, "migration-address", was.migration_address, &s->migration_address);
		keep_previous_host_setting(inv, "bridge", was.bridge, &s->bridge);
		keep_previous_host_setting(inv, "uplink", was.uplink, &s->uplink);
		keep_previous_host_setting(inv, "watchdog", was.watchdog, &s->watchdog);
		keep_previous_host_setting(inv, "accel", was.accel, &s->accel);
	}
	hostconf_free(&was);
	s->set_aside = true;
	return 0;
}
