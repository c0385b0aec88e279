/* What a host looks at to tell whether its guest lives: the guest agent's port, a TCP port, the watchdog. See
 * guestwork.h. */
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "tests/lab/support/guest/guestwork.h"

#define AGENT_PORT_NAME "org.qemu.guest_agent.0"
#define AGENT_LINE_BYTES 4096
#define AGENT_SLOW_MS 6000
#define NS_PER_S 1000000000LL

/* "" if it cannot be read. */
static void first_line(const char *path, char *ret, size_t size)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t length = fd < 0 ? 0 : read(fd, ret, size - 1);

	if (fd >= 0)
		close(fd);
	ret[length > 0 ? length : 0] = '\0';
	ret[strcspn(ret, "\n")] = '\0';
}

static bool file_is(const char *path, const char *wanted)
{
	char text[64];

	first_line(path, text, sizeof(text));
	return strcmp(text, wanted) == 0;
}

/* ---- the guest agent: QEMU's protocol, as far as it takes to be found alive ---- */

/* No udev makes /dev/virtio-ports here. */
static int agent_port_open(void)
{
	DIR *directory = opendir("/sys/class/virtio-ports");
	struct dirent *entry;
	char path[320];
	int fd = -1;

	while (directory && fd < 0 && (entry = readdir(directory))) {
		snprintf(path, sizeof(path), "/sys/class/virtio-ports/%s/name", entry->d_name);
		if (!file_is(path, AGENT_PORT_NAME))
			continue;
		snprintf(path, sizeof(path), "/dev/%s", entry->d_name);
		fd = open(path, O_RDWR | O_CLOEXEC);
	}
	if (directory)
		closedir(directory);
	return fd;
}

/* One file system of /proc/mounts; the disk behind it goes by its serial, as with the real agent. */
static int agent_filesystem(char *reply, size_t size, char *mount)
{
	char *device = strtok(mount, " "), *place = strtok(NULL, " "), path[320], serial[64];

	if (!device || !place || strncmp(device, "/dev/vd", 7) != 0)
		return 0;
	snprintf(path, sizeof(path), "/sys/block/%s/serial", device + 5);
	first_line(path, serial, sizeof(serial));
	return snprintf(reply, size, "%s{\"name\": \"%s\", \"mountpoint\": \"%s\", \"disk\": [{\"serial\": \"%s\"}]}",
			reply[-1] == '[' ? "" : ", ", device + 5, place, serial);
}

static void agent_filesystems(int fd)
{
	char reply[AGENT_LINE_BYTES] = "{\"return\": [", mount[512];
	size_t used = strlen(reply);
	FILE *mounts = fopen("/proc/mounts", "r");

	while (mounts && fgets(mount, sizeof(mount), mounts) && used < sizeof(reply) - 1024)
		used += (size_t)agent_filesystem(reply + used, sizeof(reply) - used, mount);
	if (mounts)
		fclose(mounts);
	used += (size_t)snprintf(reply + used, sizeof(reply) - used, "]}\n");
	(void)!write(fd, reply, used);
}

/* One entry for each IPv4 address, including that of the loopback interface. */
static void agent_interfaces(int fd)
{
	char reply[AGENT_LINE_BYTES] = "{\"return\": [", address[INET_ADDRSTRLEN];
	size_t used = strlen(reply);
	struct ifaddrs *all = NULL;

	getifaddrs(&all);
	for (struct ifaddrs *a = all; a && used < sizeof(reply) - 256; a = a->ifa_next) {
		if (!a->ifa_addr || a->ifa_addr->sa_family != AF_INET)
			continue;
		inet_ntop(AF_INET, &((struct sockaddr_in *)a->ifa_addr)->sin_addr, address, sizeof(address));
		used += (size_t)snprintf(reply + used, sizeof(reply) - used,
					 "%s{\"name\": \"%s\", \"ip-addresses\": [{\"ip-address\": \"%s\"}]}",
					 reply[used - 1] == '[' ? "" : ", ", a->ifa_name, address);
	}
	freeifaddrs(all);
	used += (size_t)snprintf(reply + used, sizeof(reply) - used, "]}\n");
	(void)!write(fd, reply, used);
}

/* Freezing takes as long as the record that is being written. */
static bool agent_freezes(struct guest *guest, const char *line)
{
	if (strstr(line, "-freeze\"")) {
		atomic_store(&guest->frozen, true);
		guest_sleep_ms(guest->options.disk_ms);
	} else if (strstr(line, "-thaw\"")) {
		atomic_store(&guest->frozen, false);
	}
	return atomic_load(&guest->frozen);
}

static long long agent_get_time_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return now.tv_sec * NS_PER_S + now.tv_nsec;
}

static long long agent_read_rtc_ns(void)
{
	char text[32];

	first_line("/sys/class/rtc/rtc0/since_epoch", text, sizeof(text));
	return strtoll(text, NULL, 10) * NS_PER_S;
}

/* Without a time it takes that of the RTC. The file /tmp/slow-agent delays one such command. */
static bool agent_set_time(const char *line)
{
	const char *given = strstr(line, "\"time\":");
	long long ns = given ? strtoll(given + strlen("\"time\":"), NULL, 10) : agent_read_rtc_ns();

	if (unlink("/tmp/slow-agent") == 0)
		guest_sleep_ms(AGENT_SLOW_MS);
	return clock_settime(CLOCK_REALTIME, &(struct timespec){ns / NS_PER_S, ns % NS_PER_S}) == 0;
}

static void agent_reply(struct guest *guest, int fd, const char *line)
{
	const char *id = strstr(line, "\"id\":");
	char reply[128];
	int length;

	if (strstr(line, "\"guest-get-fsinfo\"")) {
		agent_filesystems(fd);
		return;
	}
	if (strstr(line, "\"guest-network-get-interfaces\"")) {
		agent_interfaces(fd);
		return;
	}
	if (strstr(line, "\"guest-sync-delimited\"") && id)
		length = snprintf(reply, sizeof(reply), "\xff{\"return\": %lld}\n",
				  strtoll(id + strlen("\"id\":"), NULL, 10));
	else if (strstr(line, "\"guest-sync\"") && id)
		length = snprintf(reply, sizeof(reply), "{\"return\": %lld}\n",
				  strtoll(id + strlen("\"id\":"), NULL, 10));
	else if (strstr(line, "\"guest-fsfreeze-"))
		length = snprintf(reply, sizeof(reply),
				  strstr(line, "-status\"") ? "{\"return\": \"%s\"}\n" : "{\"return\": 1}\n",
				  agent_freezes(guest, line) ? "frozen" : "thawed");
	else if (strstr(line, "\"guest-get-time\""))
		length = snprintf(reply, sizeof(reply), "{\"return\": %lld}\n", agent_get_time_ns());
	else if (strstr(line, "\"guest-ping\"") || (strstr(line, "\"guest-set-time\"") && agent_set_time(line)))
		length = snprintf(reply, sizeof(reply), "{\"return\": {}}\n");
	else
		length = snprintf(reply, sizeof(reply),
				  "{\"error\": {\"class\": \"CommandNotFound\", \"desc\": \"not known\"}}\n");
	(void)!write(fd, reply, (size_t)length);
}

static void agent_serve(struct guest *guest, int fd)
{
	char line[AGENT_LINE_BYTES];
	size_t used = 0;
	unsigned char byte;

	for (;;) {
		ssize_t length = read(fd, &byte, 1);

		if (length < 0 && errno != EINTR)
			return;
		if (length <= 0) { /* nobody is connected at the host's end */
			guest_sleep_ms(100);
			continue;
		}
		if (byte == 0xff) {
			used = 0;
		} else if (byte != '\n') {
			used += used < sizeof(line) - 1;
			line[used - 1] = (char)byte;
		} else {
			line[used] = '\0';
			if (!atomic_load(&guest->agent_hangs))
				agent_reply(guest, fd, line);
			used = 0;
		}
	}
}

void *guest_agent_run(void *argument)
{
	for (;;) {
		int fd = agent_port_open();

		if (fd >= 0) {
			agent_serve(argument, fd);
			close(fd);
		}
		guest_sleep_ms(1000);
	}
	return NULL;
}

/* ---- a port that says that the service is there ----
 * What somebody says there is said back to him, one caller at a time. */

static void guest_echo(int peer)
{
	char text[256];
	ssize_t n;

	while ((n = read(peer, text, sizeof(text))) > 0)
		if (write(peer, text, (size_t)n) != n)
			break;
	close(peer);
}

void *guest_listen_run(void *argument)
{
	const struct guest *guest = argument;
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)guest->options.listen_port)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (bind(fd, (const struct sockaddr *)&address, sizeof(address)) < 0 || listen(fd, 8) < 0) {
		guest_print("LISTEN BAD %s", strerror(errno));
		return NULL;
	}
	guest_print("LISTEN port=%u", guest->options.listen_port);
	for (;;) {
		int peer = accept(fd, NULL, NULL);

		if (peer >= 0)
			guest_echo(peer);
		else
			guest_sleep_ms(100);
	}
	return NULL;
}

/* ---- the watchdog ----
 * Driven from here, through sysfs: Debian's cloud kernel has no i6300esb module. Registers: Intel 6300ESB I/O
 * Controller Hub Datasheet, chapter "Watchdog Timer": two stages, each of `preload` times 2^15 PCI clocks (about 1 ms);
 * the second one fires. */

#define ESB_VENDOR "0x8086"
#define ESB_DEVICE "0x25ab"
#define ESB_CONFIG 0x60 /* in configuration space, 16 bits */
#define ESB_LOCK 0x68	/* in configuration space, 8 bits */
#define ESB_LOCK_ENABLE 0x02
#define ESB_TIMER1 0x00 /* in memory, from here on */
#define ESB_TIMER2 0x04
#define ESB_RELOAD 0x0c
#define ESB_RELOAD_NOW 0x100
#define ESB_STAGE_MS 1000
#define ESB_FEED_MS 300

static bool esb_find(char *ret_directory, size_t size)
{
	DIR *directory = opendir("/sys/bus/pci/devices");
	struct dirent *entry;
	bool found = false;
	char path[320];

	while (directory && !found && (entry = readdir(directory))) {
		snprintf(path, sizeof(path), "/sys/bus/pci/devices/%s/vendor", entry->d_name);
		found = file_is(path, ESB_VENDOR);
		snprintf(path, sizeof(path), "/sys/bus/pci/devices/%s/device", entry->d_name);
		found = found && file_is(path, ESB_DEVICE);
		snprintf(ret_directory, size, "/sys/bus/pci/devices/%s", entry->d_name);
	}
	if (directory)
		closedir(directory);
	return found;
}

static int esb_write(const char *directory, const char *name, const void *data, size_t length, off_t at)
{
	char path[384];
	ssize_t written;
	int fd;

	snprintf(path, sizeof(path), "%s/%s", directory, name);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	written = pwrite(fd, data, length, at);
	close(fd);
	return written == (ssize_t)length ? 0 : -EIO;
}

/* Each write to a register must be preceded by these two. */
static void esb_unlock(volatile uint8_t *registers)
{
	*(volatile uint16_t *)(registers + ESB_RELOAD) = 0x80;
	*(volatile uint16_t *)(registers + ESB_RELOAD) = 0x86;
}

static volatile uint8_t *esb_start(const char *directory)
{
	const uint16_t config = 0x0003; /* no interrupt at the first stage, the reset is not disabled, 1 kHz */
	const uint8_t lock = ESB_LOCK_ENABLE;
	volatile uint8_t *registers;
	char path[384];
	int fd;

	snprintf(path, sizeof(path), "%s/resource0", directory);
	fd = open(path, O_RDWR | O_SYNC | O_CLOEXEC);
	if (fd < 0 || esb_write(directory, "enable", "1", 1, 0) < 0 ||
	    esb_write(directory, "config", &config, sizeof(config), ESB_CONFIG) < 0)
		return NULL;
	registers = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	if (registers == MAP_FAILED)
		return NULL;
	esb_unlock(registers);
	*(volatile uint32_t *)(registers + ESB_TIMER1) = ESB_STAGE_MS;
	esb_unlock(registers);
	*(volatile uint32_t *)(registers + ESB_TIMER2) = ESB_STAGE_MS;
	return esb_write(directory, "config", &lock, sizeof(lock), ESB_LOCK) < 0 ? NULL : registers;
}

static void *watchdog_run(void *argument)
{
	struct guest *guest = argument;
	volatile uint8_t *registers = NULL;
	char directory[320];

	if (esb_find(directory, sizeof(directory)))
		registers = esb_start(directory);
	guest_print(registers ? "WATCHDOG started" : "WATCHDOG BAD none, or it cannot be driven");
	while (registers) {
		guest_sleep_ms(ESB_FEED_MS);
		if (!atomic_load(&guest->watchdog_fed))
			continue;
		esb_unlock(registers);
		*(volatile uint16_t *)(registers + ESB_RELOAD) = ESB_RELOAD_NOW;
	}
	return NULL;
}

void guest_watchdog_start(struct guest *guest)
{
	pthread_t thread;

	if (!atomic_exchange(&guest->watchdog_fed, true))
		pthread_create(&thread, NULL, watchdog_run, guest);
}
