/* The load of `tools/bench network`, in network namespaces of its own (root): how long a port with rules takes to be
 * attached to a bridge beside others that have some, and what the rules cost: TCP from a guest's namespace to another
 * over the bridge, with and without them in turn. Prints one JSON line. */
#include <arpa/inet.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "lib/buf.h"
#include "network/bridge.h"
#include "network/nft_table.h"
#include "network/port_guard.h"

#define BRIDGE "pbr0"
#define OTHERS 20 /* ports of other domains */
#define ATTACHED 25
#define TURNS 150
#define SETTLE_US 5000
#define TURN_US 50000
#define PORT 5001
#define GUEST_MAC "02:16:3e:00:00:05"

static struct nft_table table = {.family = "bridge", .name = "gantry"};
static struct port_guard ports[OTHERS + 1];
static _Atomic uint64_t *arrived;

static void die(const char *what)
{
	perror(what);
	exit(1);
}

static void run(const char *command)
{
	if (system(command) != 0)
		die(command);
}

static void must(int rc, const struct err *err)
{
	if (rc >= 0)
		return;
	fprintf(stderr, "%s\n", err->text);
	exit(1);
}

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int compare(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

static double median(double *list, size_t n)
{
	qsort(list, n, sizeof(*list), compare);
	return list[n / 2];
}

/* As the agent does when a domain starts. */
static void attach(size_t i)
{
	struct err err = {0};
	char *text;

	must(bridge_ensure(BRIDGE, NULL, &err), &err);
	must(tap_create(ports[i].ifname, BRIDGE, 0, 1, &err), &err);
	text = port_guard_text(ports, i + 1, GUARD_BRIDGE);
	must(nft_table_set(&table, text, &err), &err);
	free(text);
}

static double attach_ms(void)
{
	double took[ATTACHED];
	struct err err = {0};

	for (size_t i = 0; i <= OTHERS; i++) {
		ports[i] = (struct port_guard){.ifname = str_printf("vif%zu.0", i),
					       .mac = str_printf("02:16:3e:00:01:%02zx", i),
					       .ip = str_printf("10.9.1.%zu 2001:db8::%zu", i + 1, i + 1),
					       .rate_bytes_per_s = 1000000};
		if (i < OTHERS)
			attach(i);
	}
	for (size_t i = 0; i < ATTACHED; i++) {
		double since = now();
		char *text;

		attach(OTHERS);
		took[i] = (now() - since) * 1000;
		must(tap_delete(ports[OTHERS].ifname, &err), &err);
		text = port_guard_text(ports, OTHERS, GUARD_BRIDGE);
		must(nft_table_set(&table, text, &err), &err);
		free(text);
	}
	return median(took, ATTACHED);
}

/* The end of a cable, in a namespace of its own; returns its socket to the other. */
static int in_namespace(const char *address, bool connects, const int ready[2], const int go[2])
{
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(PORT)};
	char command[200], byte = 0;
	int fd;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (unshare(CLONE_NEWNET) < 0 || write(ready[1], &byte, 1) != 1 || read(go[0], &byte, 1) != 1)
		die("a namespace");
	snprintf(command, sizeof(command), "ip addr add %s/24 dev end && ip link set end up", address);
	run(command);
	fd = socket(AF_INET, SOCK_STREAM, 0);
	inet_pton(AF_INET, "10.9.0.1", &at.sin_addr);
	if (connects) {
		while (connect(fd, (struct sockaddr *)&at, sizeof(at)) < 0)
			usleep(100000);
		return fd;
	}
	if (bind(fd, (struct sockaddr *)&at, sizeof(at)) < 0 || listen(fd, 1) < 0)
		die("listen");
	return accept(fd, NULL, NULL);
}

/* One end of the connection; the host's end of its cable is `port`. */
static pid_t begin(const char *port, const char *address, const char *mac, bool sends)
{
	static char data[1 << 18];
	char command[300], byte = 0;
	int ready[2], go[2];
	pid_t pid;

	if (pipe(ready) < 0 || pipe(go) < 0 || (pid = fork()) < 0)
		die("fork");
	if (pid == 0) {
		int fd = in_namespace(address, sends, ready, go);
		ssize_t n;

		while ((n = sends ? write(fd, data, sizeof(data)) : read(fd, data, sizeof(data))) > 0)
			if (!sends)
				atomic_fetch_add(arrived, (uint64_t)n);
		_exit(0);
	}
	if (read(ready[0], &byte, 1) != 1)
		die("a namespace");
	snprintf(command, sizeof(command),
		 "ip link add %s type veth peer name end address %s netns %d && ip link set %s master " BRIDGE " up",
		 port, mac, (int)pid, port);
	run(command);
	if (write(go[1], &byte, 1) != 1)
		die("a namespace");
	return pid;
}

static double bytes_per_s(const char *text)
{
	struct err err = {0};
	uint64_t before;
	double since;

	must(nft_table_set(&table, text, &err), &err);
	usleep(SETTLE_US);
	before = atomic_load(arrived);
	since = now();
	usleep(TURN_US);
	return (double)(atomic_load(arrived) - before) / (now() - since);
}

int main(void)
{
	const struct port_guard guest = {.ifname = "vifguest", .mac = GUEST_MAC, .ip = "10.9.0.2 2001:db8::2"};
	double with[TURNS], without[TURNS], attached, fast, faster;
	char *rules = port_guard_text(&guest, 1, GUARD_BRIDGE);
	pid_t ends[2];

	if (unshare(CLONE_NEWNET) < 0)
		die("a network namespace");
	arrived = mmap(NULL, sizeof(*arrived), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	attached = attach_ms();
	ends[0] = begin("outside", "10.9.0.1", "02:16:3e:00:00:01", false);
	ends[1] = begin(guest.ifname, "10.9.0.2", GUEST_MAC, true);
	for (int i = 0; i < 100 && atomic_load(arrived) == 0; i++)
		usleep(100000);
	if (atomic_load(arrived) == 0)
		die("nothing arrives");
	for (size_t i = 0; i < TURNS; i++) {
		/* Each is as often the first. */
		if (i % 2)
			without[i] = bytes_per_s(NULL);
		with[i] = bytes_per_s(rules);
		if (i % 2 == 0)
			without[i] = bytes_per_s(NULL);
	}
	for (size_t i = 0; i < 2; i++)
		kill(ends[i], SIGKILL);
	fast = median(with, TURNS);
	faster = median(without, TURNS);
	printf("{\"attach_ms\": %.2f, \"rules_cost\": %.4f, \"with_mib_s\": %.0f, \"without_mib_s\": %.0f}\n", attached,
	       1 - fast / faster, fast / (1 << 20), faster / (1 << 20));
	return 0;
}
