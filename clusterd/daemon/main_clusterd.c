/* clusterd: options, signals, the service manager. The rest is in daemon_subsystems.c. */
#include <errno.h>
#include <getopt.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>
#include <uv.h>

#include "clusterd/daemon/daemon_subsystems.h"
#include "clusterd/daemon/auth/oidc_client.h"
#include "clusterd/daemon/auth/pam_check.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/fault.h"
#include "lib/base/hostconf.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/time_zone.h"

#define STOP_TIMEOUT_S 5 /* a disk or corosync that hangs must not keep the service manager waiting */

struct program {
	uv_loop_t loop;
	struct hostconf conf;
	struct daemon_parts *parts;
	uv_signal_t term, interrupt, dump;
	uv_timer_t watchdog;
	bool stopping; /* the parts */
	bool ending;   /* otherwise they start anew */
	int status;
};

static const char usage[] =
	"Usage: clusterd [OPTION]...\n"
	"Keeps this host in its Gantry cluster: membership, the replicated state, decisions.\n"
	"\n"
	"  -c, --config FILE  this host's settings (default " PATH_HOST_CONFIG ")\n"
	"  -d, --debug        log more\n"
	"  -h, --help         show this and end\n"
	"  -V, --version      show the version and end\n"
	"\n"
	"SIGTERM leaves the group and ends it; domains keep running. SIGUSR1 writes the flight recorder to\n" PATH_LOG
	"/clusterd.blackbox. See clusterd(8).\n";

static void close_uv_handle(uv_handle_t *handle)
{
	if (!uv_is_closing(handle))
		uv_close(handle, NULL);
}

static int start_clusterd(struct program *p);

static void on_clusterd_stopped(void *data)
{
	struct program *p = data;

	p->parts = NULL;
	if (!p->ending) {
		alarm(0);
		p->stopping = false;
		start_clusterd(p);
		return;
	}
	close_uv_handle((uv_handle_t *)&p->term);
	close_uv_handle((uv_handle_t *)&p->interrupt);
	close_uv_handle((uv_handle_t *)&p->dump);
	close_uv_handle((uv_handle_t *)&p->watchdog);
}

/* Ends clusterd at once. For the log on disk this is like a power failure, and for the group like a crash. */
static void on_clusterd_stop_timeout(int signum)
{
	static const char text[] = "clusterd: the disk or corosync hangs: ending without them\n";

	if (write(STDERR_FILENO, text, sizeof(text) - 1) < 0)
		_exit(2);
	_exit(1);
}

static void stop_clusterd(struct program *p)
{
	if (p->stopping)
		return;
	p->stopping = true;
	signal(SIGALRM, on_clusterd_stop_timeout);
	alarm(STOP_TIMEOUT_S);
	daemon_subsystems_stop(p->parts, on_clusterd_stopped, p);
}

static void restart_clusterd(void *data)
{
	stop_clusterd(data);
}

/* After an error the loop ends. */
static int start_clusterd(struct program *p)
{
	struct err err = {0};
	int rc = daemon_subsystems_start(&p->loop, &p->conf, restart_clusterd, p, &p->parts, &err);

	if (rc == 0)
		return 0;
	log_error("clusterd does not start: %s", err.text);
	p->status = 1;
	p->ending = true;
	if (p->parts)
		stop_clusterd(p);
	else
		on_clusterd_stopped(p);
	return rc;
}

static void stop_clusterd_on_signal(uv_signal_t *handle, int signum)
{
	struct program *p = handle->data;

	p->ending = true;
	log_notice("signal %d: leaving the group", signum);
	sd_notify(0, "STOPPING=1\nSTATUS=leaving the group");
	stop_clusterd(p);
}

static void dump_blackbox_on_signal(uv_signal_t *handle, int signum)
{
	log_dump_blackbox();
}

static void ping_systemd_watchdog(uv_timer_t *timer)
{
	sd_notify(0, "WATCHDOG=1");
}

static void start_systemd_watchdog(struct program *p)
{
	uint64_t interval_us = 0;

	if (sd_watchdog_enabled(0, &interval_us) > 0 && interval_us > 3000)
		uv_timer_start(&p->watchdog, ping_systemd_watchdog, 0, interval_us / 3000);
}

static int run_clusterd(struct program *p)
{
	int rc;

	uv_loop_init(&p->loop);
	uv_signal_init(&p->loop, &p->term);
	uv_signal_init(&p->loop, &p->interrupt);
	uv_signal_init(&p->loop, &p->dump);
	uv_timer_init(&p->loop, &p->watchdog);
	p->term.data = p->interrupt.data = p->dump.data = p->watchdog.data = p;
	if (start_clusterd(p) == 0) {
		atomic_file_delete_leftovers("/etc/corosync," PATH_CONFIG "," PATH_CONFIG "/pki," PATH_STATE);
		uv_signal_start(&p->term, stop_clusterd_on_signal, SIGTERM);
		uv_signal_start(&p->interrupt, stop_clusterd_on_signal, SIGINT);
		uv_signal_start(&p->dump, dump_blackbox_on_signal, SIGUSR1);
		start_systemd_watchdog(p);
		sd_notify(0, "READY=1");
		log_notice("clusterd %s on host %s", GANTRY_VERSION, p->conf.name);
	}
	uv_run(&p->loop, UV_RUN_DEFAULT);
	rc = uv_loop_close(&p->loop);
	if (rc < 0)
		log_warning("the loop still holds handles at the end: %s", uv_strerror(rc));
	return p->status;
}

/* Returns -1 to continue, or the exit status. */
static int parse_clusterd_options(int argc, char **argv, const char **config, bool *debug)
{
	static const struct option options[] = {{"config", required_argument, NULL, 'c'},
						{"debug", no_argument, NULL, 'd'},
						{"help", no_argument, NULL, 'h'},
						{"version", no_argument, NULL, 'V'},
						{0}};
	int c;

	while ((c = getopt_long(argc, argv, "c:dhV", options, NULL)) != -1) {
		switch (c) {
		case 'c':
			*config = optarg;
			break;
		case 'd':
			*debug = true;
			break;
		case 'h':
			fputs(usage, stdout);
			return 0;
		case 'V':
			puts("clusterd " GANTRY_VERSION);
			return 0;
		default:
			fputs("Try 'clusterd --help'.\n", stderr);
			return 64;
		}
	}
	if (optind < argc) {
		fprintf(stderr, "clusterd: '%s' is one argument too many; try 'clusterd --help'\n", argv[optind]);
		return 64;
	}
	return -1;
}

int main(int argc, char **argv)
{
	struct program *p;
	const char *config = PATH_HOST_CONFIG;
	struct err err = {0};
	bool debug = false;
	int status;

	if (argc == 2 && strcmp(argv[1], PAM_CHECK_ARGUMENT) == 0)
		return pam_check_main();
	if (argc == 2 && strcmp(argv[1], OIDC_CLIENT_ARGUMENT) == 0)
		oidc_client_main();
	status = parse_clusterd_options(argc, argv, &config, &debug);
	if (status >= 0)
		return status;
	/* Closed connections and exceeded disk quotas are handled as errors of write(), not as signals. */
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN);
	fault_injection_init();
	/* Writing to disk, connecting to corosync, leaving it and querying votequorum can hang, and must not block
	 * each other. They take up to 4 threads, even if the audit log, the usage history, the transfers, a new
	 * password and LIMIT_API_LOGINS logins have one each. */
	setenv("UV_THREADPOOL_SIZE", "16", 0);
	/* With an arena for each thread, glibc would keep the largest buffer that each of them has ever freed. */
	mallopt(M_ARENA_MAX, 1);
	time_zone_select("");
	p = mem_alloc(sizeof(*p));
	if (hostconf_read(config, &p->conf, &err) < 0) {
		fprintf(stderr, "clusterd: %s\n", err.text);
		hostconf_free(&p->conf);
		free(p);
		return 1;
	}
	log_open("clusterd", debug, PATH_LOG "/clusterd.blackbox");
	status = run_clusterd(p);
	log_notice("clusterd ended");
	log_close();
	hostconf_free(&p->conf);
	free(p);
	return status;
}
