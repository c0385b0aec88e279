/* gantry-agent: makes this host match its goals. */
#include <errno.h>
#include <getopt.h>
#include <malloc.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_resources.h"
#include "agent/daemon/domain/domain_xenstore.h"
#include "agent/daemon/guest/domain_backup.h"
#include "agent/daemon/guest/guest_thaw.h"
#include "agent/daemon/host/agent_clients.h"
#include "agent/daemon/host/agent_reconcile.h"
#include "agent/daemon/host/agent_state.h"
#include "agent/daemon/host/boot_id.h"
#include "agent/daemon/host/domain_actions.h"
#include "agent/daemon/host/domain_adopt.h"
#include "agent/daemon/host/domain_qemu.h"
#include "agent/daemon/host/goals_record.h"
#include "agent/daemon/host/host_links.h"
#include "agent/daemon/host/fence/host_watchdog.h"
#include "agent/daemon/host/maintenance.h"
#include "agent/daemon/host/private_files.h"
#include "agent/daemon/host/reporter.h"
#include "agent/daemon/host/usage_meter.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/rpc/tick.h"
#include "storage/driver.h"

#define SIGNALS 3
#define BLACKBOX PATH_LOG "/gantry-agent.blackbox"
#define WITHDRAW_MS 20000  /* for a commit on slow disks; below TimeoutStopSec of the unit */
#define STOP_TAKES_MS 1500 /* time for connections to flush; then the process ends anyway */

#define PART(name) &name##_part,
static const struct domain_part *const parts[] = {DOMAIN_PARTS(PART)};

static const char usage[] = "gantry-agent: runs the domains of this host for the cluster\n\n"
			    "usage: gantry-agent [--config FILE] [--debug]\n"
			    "       gantry-agent --test-kvm\n"
			    "  -c, --config FILE  this host's settings (" PATH_HOST_CONFIG ")\n"
			    "  -d, --debug        also log decisions\n"
			    "      --test-kvm     show which accelerator 'accel: auto' chooses, and why\n"
			    "  -h, --help         show this text\n"
			    "  -V, --version      show the version\n\n"
			    "The service manager starts it. SIGTERM ends only the agent: running domains continue,\n"
			    "and the next agent finds them. SIGUSR1 writes the flight recorder to\n" BLACKBOX ".\n";

struct main_options {
	const char *config;
	const char *maintenance; /* internal: runs only the maintenance steps */
	const char *thaw;	 /* internal: thaws a guest's file systems when its parent has ended */
	int debug;
	bool test_kvm;
};

static int parse_agent_options(int argc, char **argv, struct main_options *o)
{
	static const struct option long_options[] = {
		{"config", required_argument, NULL, 'c'}, {"debug", no_argument, NULL, 'd'},
		{"help", no_argument, NULL, 'h'},	  {"maintenance", required_argument, NULL, 'm'},
		{"test-kvm", no_argument, NULL, 'k'},	  {"thaw", required_argument, NULL, 't'},
		{"version", no_argument, NULL, 'V'},	  {NULL, 0, NULL, 0},
	};
	int c;

	while ((c = getopt_long(argc, argv, "c:dhV", long_options, NULL)) != -1) {
		switch (c) {
		case 'c':
			o->config = optarg;
			break;
		case 'd':
			o->debug = 1;
			break;
		case 'k':
			o->test_kvm = true;
			break;
		case 'm':
			o->maintenance = optarg;
			break;
		case 't':
			o->thaw = optarg;
			break;
		case 'h':
			fputs(usage, stdout);
			exit(0);
		case 'V':
			puts("gantry-agent " GANTRY_VERSION);
			exit(0);
		default:
			return STATUS(USAGE);
		}
	}
	if (optind < argc) {
		fprintf(stderr, "gantry-agent: unexpected argument '%s'; see --help\n", argv[optind]);
		return STATUS(USAGE);
	}
	return 0;
}

static void print_accelerator(void *data, int rc, const struct accel_info *info, const struct err *err)
{
	*(int *)data = rc < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
	if (rc < 0)
		fprintf(stderr, "gantry-agent: %s\n", err->text);
	else
		printf("%s: %s\n", info->accel, info->why);
}

/* Also works on a machine that is no host yet. Returns the exit status. */
static int test_kvm(const char *config)
{
	struct hostconf conf = {0};
	const char *binary = hostconf_read(config, &conf, NULL) == 0 ? conf.qemu_binary : "qemu-system-x86_64";
	int status = EXIT_FAILURE;
	struct err err;
	int rc = accel_probe(uv_default_loop(), binary, "auto", false, print_accelerator, &status, &err);

	if (rc < 0)
		print_accelerator(&status, rc, NULL, &err);
	uv_run(uv_default_loop(), UV_RUN_DEFAULT);
	hostconf_free(&conf);
	return status;
}

static void on_systemd_watchdog(uv_timer_t *timer)
{
	sd_notify(0, "WATCHDOG=1");
}

/* The service manager restarts an agent whose loop hangs, and the next one finds the QEMUs. This happens before the
 * host's own watchdog would reset the host (WatchdogSec in debian/systemd/gantry-agent.service). */
static void start_systemd_watchdog(uv_loop_t *loop, uv_timer_t *timer)
{
	uint64_t interval_us = 0;

	uv_timer_init(loop, timer);
	if (sd_watchdog_enabled(0, &interval_us) > 0 && interval_us > 3000)
		uv_timer_start(timer, on_systemd_watchdog, 0, interval_us / 3000);
}

static void on_agent_shutdown_deadline(uv_timer_t *timer)
{
	uv_stop(timer->loop);
}

static void stop_agent_if_due(struct agent *a)
{
	if (!a->stop_by_ms || (host_now_ms(&a->host) < a->stop_by_ms && host_watchdog_withdraw(a)))
		return;
	a->stopping = true;
	host_watchdog_shutdown(a);
	agent_clients_close(a);
	uv_timer_start(&a->tick, on_agent_shutdown_deadline, a->n_clients > 0 ? STOP_TAKES_MS : 0, 0);
}

static void reconcile_agent_on_tick(uv_timer_t *timer)
{
	agent_reconcile(timer->data);
	tick_yield_if_overdue(timer);
	stop_agent_if_due(timer->data);
}

static void stop_agent_on_signal(uv_signal_t *signal, int number)
{
	struct agent *a = signal->data;

	if (a->stop_by_ms)
		return;
	log_notice("signal %d: the agent ends, the domains continue", number);
	sd_notify(0, "STOPPING=1");
	a->stop_by_ms = host_now_ms(&a->host) + WITHDRAW_MS;
	stop_agent_if_due(a);
}

static void dump_log_blackbox_on_signal(uv_signal_t *signal, int number)
{
	log_dump_blackbox();
}

static int install_signal_handlers(struct agent *a, uv_signal_t *signals)
{
	static const struct {
		int number;
		uv_signal_cb cb;
	} wanted[SIGNALS] = {{SIGTERM, stop_agent_on_signal},
			     {SIGINT, stop_agent_on_signal},
			     {SIGUSR1, dump_log_blackbox_on_signal}};

	for (size_t i = 0; i < SIGNALS; i++) {
		uv_signal_init(a->host.loop, &signals[i]);
		signals[i].data = a;
		if (uv_signal_start(&signals[i], wanted[i].cb, wanted[i].number) < 0)
			return -EINVAL;
	}
	return 0;
}

static int init_agent(struct agent *a, const char *config, struct err *err)
{
	int rc = hostconf_read(config, &a->host.conf, err);

	if (rc == 0)
		rc = path_make_dirs(PATH_DOMAINS, 0711, err) ?: path_make_dirs(PATH_REPLICAS, 0711, err);
	if (rc == 0)
		rc = path_make_dirs(PATH_ENDED, 0700, err);
	if (rc == 0)
		rc = path_make_dirs(PATH_LOG, 0755, err);
	if (rc == 0)
		rc = goals_record_load_version(a, err);
	if (rc == 0)
		rc = boot_id_load_or_create(a->boot, err);
	if (rc < 0)
		return rc;
	private_files_repair();
	if (strcmp(a->host.conf.nfs_mount, "off") != 0 && !pool_drivers_enable_nfs_mounts())
		log_info("nfs:// pools use libnfs: this host lacks nfs-common, or its kernel lacks NFS");
	rc = storage_new(a->host.loop, a->host.conf.name, &a->host.storage);
	if (rc < 0)
		return err_set(err, -rc, "storage: %s", strerror(-rc));
	goals_record_load_self_fence(a);
	a->reporter = reporter_new(a);
	a->usage = usage_meter_new();
	agent_set_reconcile_cb(a, agent_reconcile);
	uv_timer_init(a->host.loop, &a->tick);
	a->tick.data = a;
	/* Two agents would compete for every QEMU: the socket is taken before anything else is touched. */
	rc = agent_clients_listen_unix(a, err);
	if (rc == 0) {
		host_watchdog_init(a);
		host_links_init(a);
		a->host.act = domain_actions_run_lifecycle_step;
		a->host.qemu_callbacks = &domain_qemu_callbacks;
		a->host.parts = parts;
		domain_resources_init_host(&a->host);
		domain_xenstore_init(&a->host);
	}
	return rc;
}

/* Of backups of stopped domains, which have ended with the previous agent. */
static void remove_backup_directories(void)
{
	glob_t found = {0};

	if (glob(OFFLINE_BACKUP_DIR_PREFIX "*{/sock,/pid,}", GLOB_BRACE | GLOB_NOSORT, NULL, &found) == 0)
		for (size_t i = 0; i < found.gl_pathc; i++)
			(void)remove(found.gl_pathv[i]);
	globfree(&found);
}

int main(int argc, char **argv)
{
	struct main_options options = {.config = PATH_HOST_CONFIG};
	uv_signal_t signals[SIGNALS];
	uv_timer_t alive;
	struct agent a = {0};
	struct err err;
	int rc = parse_agent_options(argc, argv, &options);

	if (rc != 0)
		return rc;
	if (options.maintenance)
		return maintenance_hook_runner_main(options.maintenance);
	if (options.thaw)
		return guest_thaw_helper_main(options.thaw);
	/* If a peer closes its socket, only that write fails, and not the agent. */
	signal(SIGPIPE, SIG_IGN);
	if (options.test_kvm)
		return test_kvm(options.config);
	/* libuv reads this once, at its first use. Pools have threads of their own (storage/pool_work.h). */
	setenv("UV_THREADPOOL_SIZE", "16", 0);
	/* With an arena for each thread, glibc would keep the largest buffer that each of them has ever freed. */
	mallopt(M_ARENA_MAX, 1);
	log_open("gantry-agent", options.debug, BLACKBOX);
	if (fault_injection_init())
		log_notice("fault injection is enabled by the environment");
	a.host.loop = uv_default_loop();
	rc = init_agent(&a, options.config, &err);
	if (rc == 0 && install_signal_handlers(&a, signals) < 0)
		rc = err_set(&err, EINVAL, "signals cannot be handled");
	if (rc < 0) {
		log_error("%s", err.text);
		fprintf(stderr, "gantry-agent: %s\n", err.text);
		return err_exit_status(&err, rc);
	}
	atomic_file_delete_leftovers(PATH_STATE "," PATH_RUN);
	remove_backup_directories();
	log_notice("gantry-agent " GANTRY_VERSION " on host %s: %u domains found", a.host.conf.name,
		   domain_adopt_all(&a));
	uv_timer_start(&a.tick, reconcile_agent_on_tick, 0, AGENT_TICK_MS);
	start_systemd_watchdog(a.host.loop, &alive);
	sd_notify(0, "READY=1");
	uv_run(a.host.loop, UV_RUN_DEFAULT);
	/* All state is on disk or in the QEMUs. No return: libuv would wait for a thread that is blocked by a dead NFS
	 * server. */
	log_close();
	_exit(0);
}
