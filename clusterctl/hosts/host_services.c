#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/ctl_client.h"
#include "clusterctl/hosts/host_setup.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/base/subprocess.h"
#include "proto/model.pb-c.h"

#define SYSTEMCTL_TIMEOUT_MS 60000

struct run {
	int rc;
	struct err err;
	bool ended;
};

static void on_systemctl_exit(void *data, const struct subprocess_result *result)
{
	struct run *run = data;

	run->rc = subprocess_check_exit(result, "systemctl", &run->err);
	run->ended = true;
}

static int run_systemctl(struct invocation *inv, const char *const *argv)
{
	struct subprocess_options options = {
		.argv = argv, .timeout_ms = inv->timeout_s ? inv->timeout_s * 1000 : SYSTEMCTL_TIMEOUT_MS};
	struct run run = {0};
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0)
		rc = subprocess_run(ctl_client_get_event_loop(c), &options, on_systemctl_exit, &run, NULL, &inv->err);
	if (rc < 0)
		return rc;
	while (!run.ended)
		uv_run(ctl_client_get_event_loop(c), UV_RUN_ONCE);
	if (run.rc < 0)
		return err_set_status(&inv->err, EIO, STATUS(UNAVAILABLE),
				      "this host is configured, but its services do not start: %.200s; see 'journalctl "
				      "-u corosync -u gantry-agent -u clusterd'",
				      run.err.text);
	return 0;
}

int host_services_start(struct invocation *inv, bool no_start)
{
	/* Restarts the services instead of 'enable --now'. After its installation Debian's corosync already runs with
	 * another corosync.conf and node ID; clusterd and the agent may run with another host.yaml. corosync needs no
	 * enabling, because clusterd starts it at boot, and enabling it makes systemd read all units three times. On a
	 * worker it has no configuration, so the restart only stops it (debian/systemd/corosync-drop-in.conf). */
	static const char *const steps[][8] = {
		{"systemctl", "enable", "--no-reload", "gantry-agent", "clusterd", "gantry-domains", "gantry-httpd",
		 NULL},
		{"systemctl", "restart", "corosync", "gantry-agent", "clusterd", NULL},
		{"systemctl", "start", "gantry-domains", NULL},
		/* The cluster works without this service, so its start is not awaited. */
		{"systemctl", "restart", "--no-block", "gantry-httpd", NULL},
	};
	int rc = 0;

	if (!no_start && access(PATH_SYSTEMD, F_OK) == 0) {
		for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(steps); i++)
			rc = run_systemctl(inv, steps[i]);
		return rc;
	}
	fprintf(stderr,
		"clusterctl: %s: start %sgantry-agent and clusterd with the host's own service manager; "
		"waiting for clusterd\n",
		no_start ? "--no-start" : "systemd is not running", access(PATH_WORKER, F_OK) == 0 ? "" : "corosync, ");
	return 0;
}

int host_services_restart(struct invocation *inv)
{
	static const char *const argv[] = {"systemctl", "restart", "corosync", "gantry-agent", "clusterd", NULL};

	if (access(PATH_SYSTEMD, F_OK) == 0)
		return run_systemctl(inv, argv);
	fprintf(stderr, "clusterctl: systemd is not running: restart %sgantry-agent and clusterd yourself\n",
		access(PATH_WORKER, F_OK) == 0 ? "" : "corosync, ");
	return 0;
}
