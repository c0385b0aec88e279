#include "agent/daemon/domain/domain_logs.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "hypervisor/qemu/qemu_log.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/sandbox/log_writer.h"

#define LOGS_LINK "logs" /* in the run directory, because an agent adopts a QEMU before it knows the domain's ID */
#define CHECK_MS 5000

struct logs {
	uint64_t check_ms;
	uint64_t lines_paid_ms; /* when the guest's lines so far no longer count */
};

DOMAIN_PART_DATA(struct logs, logs_of, domain_logs)

static char *run_file_path(const struct domain *d, const char *name)
{
	return str_printf(PATH_DOMAINS "/%s/%s", d->uuid, name);
}

char *domain_logs_path(const struct domain *d, const char *log)
{
	return str_printf(PATH_DOMAINS "/%s/" LOGS_LINK "/%s.log", d->uuid, log);
}

static int replace_symlink(const char *target, const char *path, struct err *err)
{
	unlink(path);
	return symlink(target, path) < 0 ? err_set(err, errno, "link %s: %s", path, strerror(errno)) : 0;
}

/* Only people use the link with the domain's name. */
static int create_log(const struct domain *d, const char *directory, const char *log, const char *fifo, struct err *err)
{
	_cleanup_free_ char *path = run_file_path(d, fifo), *by_name = str_printf(PATH_LOG "/%s-%s.log", log, d->name);
	_cleanup_free_ char *target = str_printf("%s/%s.log", directory + strlen(PATH_LOG "/"), log);

	(void)replace_symlink(target, by_name, NULL);
	unlink(path);
	if (mkfifo(path, 0600) < 0 || (d->uid && chown(path, d->uid, (gid_t)-1) < 0))
		return err_set(err, errno, "FIFO %s: %s", path, strerror(errno));
	return 0;
}

static int open_log_fifo(const struct domain *d, const char *fifo, int flags)
{
	_cleanup_free_ char *path = run_file_path(d, fifo);

	return open(path, flags | O_CLOEXEC);
}

/* Returns a descriptor that keeps it running. It is a writer of the console's FIFO itself, as QEMU opens that later. */
static int start_log_writer(const struct domain *d, struct err *err)
{
	_cleanup_free_ char *qemu_log = domain_logs_path(d, "qemu"), *console_log = domain_logs_path(d, "console");
	_cleanup_close_ int qemu = open_log_fifo(d, QEMU_LOG_FIFO, O_RDONLY | O_NONBLOCK);
	_cleanup_close_ int writer = qemu < 0 ? -1 : open_log_fifo(d, QEMU_LOG_FIFO, O_WRONLY);
	_cleanup_close_ int console = writer < 0 ? -1 : open_log_fifo(d, QEMU_CONSOLE_FIFO, O_RDWR);
	const struct log_stream streams[] = {{qemu, qemu_log}, {console, console_log}};

	if (console < 0)
		return err_set(err, errno, "cannot open the FIFOs of its logs: %s", strerror(errno));
	return log_writer_start(streams, ARRAY_SIZE(streams), err) ?: TAKE_FD(writer);
}

int domain_logs_open(const struct domain *d, struct err *err)
{
	_cleanup_free_ char *directory = str_printf(PATH_DOMAIN_LOGS "/%u-%s", domain_cluster_id(d), d->uuid);
	_cleanup_free_ char *link = run_file_path(d, LOGS_LINK);
	int rc = path_make_dirs(directory, 0700, err) ?: replace_symlink(directory, link, err);

	rc = rc ?: create_log(d, directory, "qemu", QEMU_LOG_FIFO, err);
	rc = rc ?: create_log(d, directory, "console", QEMU_CONSOLE_FIFO, err);
	return rc ?: start_log_writer(d, err);
}

/* While a FIFO has no reader, QEMU drops its output. */
static void restart_lost_log_writer(struct domain *d)
{
	_cleanup_close_ int fd = -1;
	struct err err;

	if (!domain_is_alive(d) || host_now_ms(d->host) < logs_of(d)->check_ms)
		return;
	logs_of(d)->check_ms = host_now_ms(d->host) + CHECK_MS;
	fd = open_log_fifo(d, QEMU_LOG_FIFO, O_WRONLY | O_NONBLOCK);
	if (fd < 0 && errno == ENXIO && (fd = start_log_writer(d, &err)) < 0)
		log_guest(d, warning, "domain %s: its logs are not written: %s", d->name, err.text);
}

bool domain_logs_admit_line(const struct domain *d)
{
	uint64_t now = host_now_ms(d->host), *paid = &logs_of(d)->lines_paid_ms;

	if (*paid >= now + LIMIT_GUEST_LOG_LINES * LIMIT_GUEST_LOG_LINE_MS)
		return false;
	*paid = (*paid > now ? *paid : now) + LIMIT_GUEST_LOG_LINE_MS;
	return true;
}

const struct domain_part domain_logs_part = {.size = sizeof(struct logs), .reconcile = restart_lost_log_writer};
