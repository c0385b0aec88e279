/* LD_PRELOAD for Xen's xenstored, the baseline of tools/bench xenstore: it stands in for the hypervisor. Every domain
 * exists, and none ever speaks. All share one ring, which therefore does not count as the daemon's memory. */
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

enum { PAGE = 4096, DOMAIN_FLAGS_BYTES = 8 };

static _Alignas(PAGE) char ring[PAGE];

void *xc_interface_open(void)
{
	return ring;
}

void *xenevtchn_open(void) __attribute__((alias("xc_interface_open")));
void *xengnttab_open(void) __attribute__((alias("xc_interface_open")));
void *xengnttab_map_grant_ref(void) __attribute__((alias("xc_interface_open")));

int xenevtchn_notify(void)
{
	return 0;
}

int xengnttab_set_max_grants(void) __attribute__((alias("xenevtchn_notify")));
int xengnttab_unmap(void) __attribute__((alias("xenevtchn_notify")));
int xengnttab_close(void) __attribute__((alias("xenevtchn_notify")));
int xenevtchn_unbind(void) __attribute__((alias("xenevtchn_notify")));
int xc_interface_close(void) __attribute__((alias("xenevtchn_notify")));

int xenevtchn_bind_virq(void)
{
	static int port;

	return ++port;
}

int xenevtchn_bind_interdomain(void) __attribute__((alias("xenevtchn_bind_virq")));

int xenevtchn_fd(void)
{
	static int silent;

	return silent = silent ?: eventfd(0, 0);
}

/* info begins with the domain's id; its flags follow. */
int xc_domain_getinfo(void *handle, uint32_t domid, unsigned most, uint32_t *info)
{
	info[0] = domid;
	memset(info + 1, 0, DOMAIN_FLAGS_BYTES);
	return 1;
}

/* The files of /proc/xen have the event channel of domain 0 and its ring. */
int open(const char *path, int flags, ...)
{
	va_list arguments;
	int fd;

	if (!strncmp(path, "/proc/xen/", strlen("/proc/xen/"))) {
		fd = memfd_create("xen", 0);
		return ftruncate(fd, PAGE) < 0 || (strstr(path, "port") && pwrite(fd, "1", 1, 0) < 0) ? -1 : fd;
	}
	va_start(arguments, flags);
	fd = openat(AT_FDCWD, path, flags, flags & O_CREAT ? va_arg(arguments, int) : 0);
	va_end(arguments);
	return fd;
}
