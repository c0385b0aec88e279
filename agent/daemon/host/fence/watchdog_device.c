#include "agent/daemon/host/fence/watchdog_device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/watchdog.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "agent/core/selffence.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/clock.h"

/* A keepalive that takes this share of the timeout is reported, for SLOW_SHOWN_MS. */
constexpr unsigned SLOW_DIVISOR = 4;
constexpr uint64_t SLOW_SHOWN_MS = 600'000;
constexpr uint64_t STRICT_WAIT_MS = 1000;

struct watchdog_device {
	char *path, *armed_file;
	unsigned timeout_s;
	uv_thread_t thread;
	/* Only the thread uses these. */
	int fd;
	uint64_t slow_at_ms, slow_took_ms;
	/* The lock protects the rest. */
	uv_mutex_t lock;
	uv_cond_t changed;
	uint64_t until_ms;
	bool stopping, armed;
	bool relied_on; /* by other hosts */
	bool lenient;	/* the last keepalive may have been one after which the end of this process disarms it */
	struct err fault;
};

/* What stands for a device in a test has no attributes. */
static bool is_unsupported(int error)
{
	return error == ENOTTY || error == EOPNOTSUPP;
}

static int set_timeout(const struct watchdog_device *w, int fd, struct err *err)
{
	int timeout_s = (int)w->timeout_s;

	if (ioctl(fd, WDIOC_SETTIMEOUT, &timeout_s) < 0 && ioctl(fd, WDIOC_GETTIMEOUT, &timeout_s) < 0)
		return is_unsupported(errno) ? 0
					     : err_set(err, errno, "watchdog %s: its time-out cannot be set: %s",
						       w->path, strerror(errno));
	if (timeout_s * 1000 <= SELFFENCE_WATCHDOG_MS)
		return 0;
	return err_set(err, ERANGE,
		       "watchdog %s cannot be set to %u s, only to %d: it would reset this host later than the others "
		       "wait; use another one",
		       w->path, w->timeout_s, timeout_s);
}

/* The driver of HPE's iLO panics 9 s before the timeout unless it is told not to (hpwdt.rst in Linux). */
static int clear_pretimeout(const struct watchdog_device *w, int fd, struct err *err)
{
	int pretimeout_s = 0;

	(void)ioctl(fd, WDIOC_SETPRETIMEOUT, &pretimeout_s);
	if (ioctl(fd, WDIOC_GETPRETIMEOUT, &pretimeout_s) < 0 || pretimeout_s == 0)
		return 0;
	return err_set(err, ERANGE,
		       "watchdog %s interrupts this host %d s before its time-out, and that cannot be switched off: "
		       "load its driver without a pretimeout, or use another watchdog",
		       w->path, pretimeout_s);
}

/* The magic close (watchdog-api.rst in Linux). Returns whether the device has taken it. */
static bool disarm_and_close(int fd)
{
	bool disarmed = write(fd, "V", 1) == 1;

	close(fd);
	return disarmed;
}

static int open_device(struct watchdog_device *w, struct err *err)
{
	int fd = open(w->path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC), rc;
	struct stat st;

	if (fd < 0)
		return err_set(err, errno,
			       "watchdog %s cannot be opened: %s; load its driver (softdog needs no hardware), and "
			       "make sure that no other program uses it",
			       w->path, strerror(errno));
	if (fstat(fd, &st) < 0 || !(S_ISCHR(st.st_mode) || S_ISFIFO(st.st_mode))) {
		close(fd);
		return err_set(err, EINVAL,
			       "watchdog %s is neither a device nor a FIFO; name a watchdog device in host.yaml",
			       w->path);
	}
	/* Opening has started it, so the pretimeout goes first: it may be due soon after the timeout is shortened. The
	 * file comes before the first keepalive: a restarted agent must know that the device needs more. */
	rc = clear_pretimeout(w, fd, err) ?: set_timeout(w, fd, err) ?: clear_pretimeout(w, fd, err);
	rc = rc ?: atomic_file_write(w->armed_file, w->path, strlen(w->path), 0600, err);
	if (rc < 0)
		disarm_and_close(fd);
	else
		w->fd = fd;
	return rc;
}

static void send_keepalive(struct watchdog_device *w, bool lenient, struct err *fault)
{
	uint64_t began_ms = clock_boot_ms(), ended_ms;

	if (w->fd < 0 && open_device(w, fault) < 0)
		return;
	/* A full FIFO counts as a keepalive: what replaces the device in a test may not read for a while. */
	if (write(w->fd, lenient ? "V" : "f", 1) < 0 && errno != EAGAIN && errno != EINTR) {
		err_set(fault, errno, "watchdog %s does not accept a keepalive: %s", w->path, strerror(errno));
		close(w->fd);
		w->fd = -1;
		return;
	}
	ended_ms = clock_boot_ms();
	if (ended_ms - began_ms >= w->timeout_s * 1000 / SLOW_DIVISOR) {
		w->slow_at_ms = ended_ms;
		w->slow_took_ms = ended_ms - began_ms;
	}
	if (w->slow_at_ms && ended_ms < w->slow_at_ms + SLOW_SHOWN_MS)
		err_set(fault, ETIMEDOUT,
			"watchdog %s took %.1f s for a keepalive, and resets this host after %u s: use one that does "
			"not depend on the BMC, such as iTCO_wdt, sp5100_tco or softdog",
			w->path, (double)w->slow_took_ms / 1000, w->timeout_s);
}

static void feed_in_thread(void *data)
{
	struct watchdog_device *w = data;

	uv_mutex_lock(&w->lock);
	while (!w->stopping) {
		const bool lenient = !w->relied_on;

		if (clock_boot_ms() < w->until_ms) {
			struct err fault = {};

			w->lenient |= lenient;
			uv_mutex_unlock(&w->lock);
			send_keepalive(w, lenient, &fault);
			uv_mutex_lock(&w->lock);
			w->armed = w->fd >= 0;
			w->lenient = lenient;
			w->fault = fault;
			uv_cond_broadcast(&w->changed);
		}
		if (!w->stopping && lenient != w->relied_on)
			(void)uv_cond_timedwait(&w->changed, &w->lock, SELFFENCE_FEED_MS * 1'000'000ULL);
	}
	uv_mutex_unlock(&w->lock);
}

struct watchdog_device *watchdog_device_start(const char *path, unsigned timeout_s, const char *armed_file)
{
	struct watchdog_device *w = mem_alloc(sizeof(*w));

	*w = (struct watchdog_device){
		.path = str_dup(path), .armed_file = str_dup(armed_file), .timeout_s = timeout_s, .fd = -1};
	if (uv_mutex_init(&w->lock) < 0 || uv_cond_init(&w->changed) < 0 ||
	    uv_thread_create(&w->thread, feed_in_thread, w) < 0)
		abort(); /* as when memory runs out */
	return w;
}

void watchdog_device_feed_until(struct watchdog_device *w, uint64_t until_ms)
{
	uint64_t now_ms = clock_boot_ms();

	uv_mutex_lock(&w->lock);
	if (w->until_ms <= now_ms && until_ms > now_ms)
		uv_cond_signal(&w->changed);
	w->until_ms = until_ms;
	uv_mutex_unlock(&w->lock);
}

void watchdog_device_set_relied_on(struct watchdog_device *w, bool relied_on)
{
	uint64_t end_ms = clock_boot_ms() + STRICT_WAIT_MS, now_ms;

	uv_mutex_lock(&w->lock);
	if (w->relied_on != relied_on) {
		w->relied_on = relied_on;
		uv_cond_broadcast(&w->changed);
		while (relied_on && w->lenient && (now_ms = clock_boot_ms()) < end_ms)
			(void)uv_cond_timedwait(&w->changed, &w->lock, (end_ms - now_ms) * 1'000'000);
	}
	uv_mutex_unlock(&w->lock);
}

bool watchdog_device_is_armed(struct watchdog_device *w, struct err *ret_fault)
{
	bool armed;

	uv_mutex_lock(&w->lock);
	armed = w->armed && !(w->relied_on && w->lenient);
	*ret_fault = w->fault;
	uv_mutex_unlock(&w->lock);
	return armed;
}

void watchdog_device_stop(struct watchdog_device *w, bool disarm)
{
	uv_mutex_lock(&w->lock);
	w->stopping = true;
	uv_cond_signal(&w->changed);
	uv_mutex_unlock(&w->lock);
	uv_thread_join(&w->thread);
	if (w->fd >= 0 && !disarm)
		close(w->fd);
	else if (w->fd >= 0 && disarm_and_close(w->fd))
		unlink(w->armed_file);
	uv_cond_destroy(&w->changed);
	uv_mutex_destroy(&w->lock);
	free(w->path);
	free(w->armed_file);
	free(w);
}
