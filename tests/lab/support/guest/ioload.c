/* Keeps disks or the network of the lab's Linux guest busy, and prints "LOAD OPERATIONS BYTES MICROSECONDS". It does
 * little else, so that the host's side counts even without KVM.
 *
 *   ioload read|write BLOCK_BYTES DEPTH MS DEVICE...   direct I/O at random places, a thread for each device
 *   ioload send ADDRESS PORT STREAMS MS                TCP, a thread for each stream
 *   ioload discard|zero DEVICE OFFSET BYTES            one request */
#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/fs.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define THREADS_MAX 16
#define DEPTH_MAX 128
#define PAGE_BYTES 4096
#define SEND_BYTES (256 << 10)

struct load {
	const char *target;
	bool writes;
	uint64_t block, depth, port, until_us;
	uint64_t operations, bytes;
};

static void must(bool done, const char *what)
{
	if (done)
		return;
	printf("LOAD BAD %s: %m\n", what);
	exit(1);
}

static uint64_t now_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* All requests share one buffer: nobody looks at the data. */
static void *load_disk(void *data)
{
	struct load *l = data;
	struct iocb requests[DEPTH_MAX], *ready[DEPTH_MAX];
	struct io_event ended[DEPTH_MAX];
	int fd = open(l->target, O_RDWR | O_DIRECT);
	void *buffer = aligned_alloc(PAGE_BYTES, l->block);
	uint64_t size = 0;
	unsigned seed = 1;
	aio_context_t context = 0;
	long n = (long)l->depth, away = 0;

	must(fd >= 0 && buffer && ioctl(fd, BLKGETSIZE64, &size) == 0, l->target);
	must(l->depth <= DEPTH_MAX && syscall(SYS_io_setup, l->depth, &context) == 0, "io_setup");
	memset(buffer, 0x5a, l->block);
	for (long i = 0; i < n; i++) {
		requests[i] = (struct iocb){.aio_lio_opcode = l->writes ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD,
					    .aio_fildes = (uint32_t)fd,
					    .aio_buf = (uintptr_t)buffer,
					    .aio_nbytes = l->block};
		ready[i] = &requests[i];
	}
	do {
		n = l->operations == 0 || now_us() < l->until_us ? n : 0;
		for (long i = 0; i < n; i++)
			ready[i]->aio_offset = (int64_t)((uint64_t)rand_r(&seed) % (size / l->block) * l->block);
		must(n == 0 || syscall(SYS_io_submit, context, n, ready) == n, "io_submit");
		away += n;
		n = away ? syscall(SYS_io_getevents, context, 1, l->depth, ended, NULL) : 0;
		must(n >= 0, "io_getevents");
		for (long i = 0; i < n; i++) {
			must(ended[i].res == (int64_t)l->block, "a request");
			ready[i] = (struct iocb *)(uintptr_t)ended[i].obj;
		}
		away -= n;
		l->operations += (uint64_t)n;
	} while (n > 0);
	l->bytes = l->operations * l->block;
	return NULL;
}

static void *load_network(void *data)
{
	static char buffer[SEND_BYTES];
	struct load *l = data;
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)l->port)};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	char end;

	must(inet_pton(AF_INET, l->target, &to.sin_addr) == 1 && connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0,
	     l->target);
	while (l->operations == 0 || now_us() < l->until_us) {
		ssize_t n = send(fd, buffer, sizeof(buffer), 0);

		must(n > 0, "send");
		l->operations++;
		l->bytes += (uint64_t)n;
	}
	/* The receiver closes its end when it has everything. */
	must(shutdown(fd, SHUT_WR) == 0 && read(fd, &end, 1) == 0, "the end of a stream");
	return NULL;
}

static uint64_t number(const char *text)
{
	return strtoull(text, NULL, 10);
}

static void clear(char **argv)
{
	uint64_t range[2] = {number(argv[3]), number(argv[4])}, began = now_us();
	int fd = open(argv[2], O_RDWR);

	must(fd >= 0 && ioctl(fd, strcmp(argv[1], "zero") == 0 ? BLKZEROOUT : BLKDISCARD, range) == 0 && fsync(fd) == 0,
	     argv[2]);
	printf("LOAD 1 %llu %llu\n", (unsigned long long)range[1], (unsigned long long)(now_us() - began));
}

int main(int argc, char **argv)
{
	struct load loads[THREADS_MAX];
	pthread_t threads[THREADS_MAX];
	unsigned long long operations = 0, bytes = 0, began = now_us();

	must(argc >= 5, "too few arguments");
	if (argc == 5) {
		clear(argv);
		return 0;
	}
	bool sends = strcmp(argv[1], "send") == 0;
	size_t n = sends ? number(argv[4]) : (size_t)argc - 5;

	must(n <= THREADS_MAX, "too many threads");
	for (size_t i = 0; i < n; i++) {
		loads[i] = sends ? (struct load){.target = argv[2], .port = number(argv[3])}
				 : (struct load){.target = argv[5 + i],
						 .writes = strcmp(argv[1], "write") == 0,
						 .block = number(argv[2]),
						 .depth = number(argv[3])};
		loads[i].until_us = began + 1000 * number(argv[sends ? 5 : 4]);
		must(pthread_create(&threads[i], NULL, sends ? load_network : load_disk, &loads[i]) == 0, "a thread");
	}
	for (size_t i = 0; i < n; i++) {
		pthread_join(threads[i], NULL);
		operations += loads[i].operations;
		bytes += loads[i].bytes;
	}
	printf("LOAD %llu %llu %llu\n", operations, bytes, now_us() - began);
	return 0;
}
