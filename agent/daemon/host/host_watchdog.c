#include "agent/daemon/host/host_watchdog.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/watchdog.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/daemon/domain/conditions.h"
#include "lib/base/atomic_file.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"

#define ARMED_FILE PATH_RUN "/agent-watchdog"
#define OPEN_AGAIN_MS 1000

void host_watchdog_init(struct agent *a)
{
	a->watchdog.fd = -1;
	if (a->host.conf.watchdog[0] == '\0')
		return;
	/* No keepalive here: whether this host is fenced is known in the first pass. */
	a->watchdog.wanted = access(ARMED_FILE, F_OK) == 0;
}

/* Sets the time-out of a real watchdog and reads back the result; a FIFO has no time-out. */
static int host_watchdog_set_timeout(const struct agent *a, int fd, struct err *err)
{
	const char *path = a->host.conf.watchdog;
	int timeout_s = (int)a->host.conf.watchdog_timeout_s;
	struct stat st;

	if (fstat(fd, &st) < 0 || !(S_ISCHR(st.st_mode) || S_ISFIFO(st.st_mode)))
		return err_set(err, EINVAL,
			       "watchdog %s is neither a device nor a FIFO; name a watchdog device in host.yaml", path);
	if (ioctl(fd, WDIOC_SETTIMEOUT, &timeout_s) == 0 || ioctl(fd, WDIOC_GETTIMEOUT, &timeout_s) == 0) {
		if (timeout_s * 1000 <= SELFFENCE_WATCHDOG_MS)
			return 0;
		return err_set(err, ERANGE,
			       "watchdog %s cannot be set to %u s, only to %d: it would reset this host later than the "
			       "others wait; use another one",
			       path, a->host.conf.watchdog_timeout_s, timeout_s);
	}
	return errno == ENOTTY || errno == EOPNOTSUPP
		       ? 0
		       : err_set(err, errno, "watchdog %s: its time-out cannot be set: %s", path, strerror(errno));
}

static int host_watchdog_open(struct agent *a, struct err *err)
{
	const char *path = a->host.conf.watchdog;
	int fd = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC), rc;

	if (fd < 0)
		return err_set(err, errno,
			       "watchdog %s cannot be opened: %s; load its driver (softdog needs no hardware), and "
			       "make sure that no other program uses it",
			       path, strerror(errno));
	rc = host_watchdog_set_timeout(a, fd, err);
	/* The record comes first: a restarted agent must know that the armed device needs keepalives. */
	if (rc == 0)
		rc = atomic_file_write(ARMED_FILE, path, strlen(path), 0600, err);
	if (rc < 0) {
		(void)!write(fd, "V", 1);
		close(fd);
		return rc;
	}
	a->watchdog.fd = fd;
	log_notice("watchdog %s resets this host after %u s without a keepalive", path,
		   a->host.conf.watchdog_timeout_s);
	return 0;
}

static void close_failed_watchdog_device(struct agent *a)
{
	struct err err;

	err_set(&err, errno, "watchdog %s does not accept a keepalive: %s", a->host.conf.watchdog, strerror(errno));
	host_condition_set(&a->host, CONDITION(HOST_WATCHDOG_UNAVAILABLE), err.text);
	close(a->watchdog.fd);
	a->watchdog.fd = -1;
}

static bool is_ha_disarmed(const struct agent *a)
{
	return a->host.goals && a->host.goals->disarmed;
}

void host_watchdog_arm_and_feed(struct agent *a)
{
	struct host_watchdog *w = &a->watchdog;
	bool starve = a->fenced && !is_ha_disarmed(a);
	uint64_t now = host_now_ms(&a->host);
	struct err err;

	if (a->host.conf.watchdog[0] == '\0')
		host_condition_set(&a->host, CONDITION(HOST_WATCHDOG_UNAVAILABLE), NULL);
	if (a->host.conf.watchdog[0] == '\0' || a->stopping)
		return;
	w->wanted |= a->selffence.ever_quorate;
	if (starve || !w->wanted ||
	    (w->at_ms != 0 && now - w->at_ms < (w->fd >= 0 ? SELFFENCE_FEED_MS : OPEN_AGAIN_MS)))
		return;
	w->at_ms = now;
	if (w->fd < 0 && host_watchdog_open(a, &err) < 0) {
		host_condition_set(&a->host, CONDITION(HOST_WATCHDOG_UNAVAILABLE), err.text);
		return;
	}
	/* A full FIFO counts as a keepalive: what replaces the device in a test may not read for a while. */
	if (write(w->fd, "f", 1) < 0 && errno != EAGAIN && errno != EINTR)
		close_failed_watchdog_device(a);
	else
		host_condition_set(&a->host, CONDITION(HOST_WATCHDOG_UNAVAILABLE), NULL);
}

const char *host_watchdog_device_if_armed(const struct agent *a)
{
	return a->watchdog.fd >= 0 ? a->host.conf.watchdog : "";
}

/* A confirmation by timeout releases all domains of the host, not only the HA domains. */
static bool is_watchdog_needed_without_agent(const struct agent *a)
{
	if (is_ha_disarmed(a))
		return false;
	for (const struct domain *d = a->host.domains; d; d = d->next)
		if (d->life.actual != ACTUAL_ABSENT)
			return true;
	return a->unmanaged;
}

void host_watchdog_shutdown(struct agent *a)
{
	if (a->watchdog.fd < 0)
		return;
	if (is_watchdog_needed_without_agent(a)) {
		log_notice("watchdog %s stays armed: domains are running, and the next agent must continue "
			   "the keepalives",
			   a->host.conf.watchdog);
		close(a->watchdog.fd);
		a->watchdog.fd = -1;
		return;
	}
	/* The magic close (linux/Documentation/watchdog/watchdog-api.rst); a device without it stays armed, and so does
	 * the record. */
	if (write(a->watchdog.fd, "V", 1) == 1)
		unlink(ARMED_FILE);
	close(a->watchdog.fd);
	a->watchdog.fd = -1;
}
