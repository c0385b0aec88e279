/* Latency of a guest's writes of 4 KiB, each followed by a flush: to a file, through gantry-replica alone, and with the
 * other side. All take turns, so that the load of the machine is the same for them.
 *     replica_load [SECONDS] */
#include <sys/stat.h>

#include "storage/replica/disk.h"
#include "tests/unit/storage/replica/replica_pair.h"

#define SIZE (256u << 20)
#define BLOCK 4096
#define ROUND 50 /* writes of one kind in a row */
#define SAMPLES_MAX 1000000

enum { KIND_FILE, KIND_ALONE, KIND_BOTH, KINDS };
static const char *const names[] = {"file", "replica, alone", "replica, both"};
static struct {
	double ms[SAMPLES_MAX];
	size_t n;
} samples[KINDS];

static int by_value(const void *x, const void *y)
{
	double p = *(const double *)x, q = *(const double *)y;

	return (p > q) - (p < q);
}

static void measure(int kind, struct nbd_handle *nbd, int file, const void *block)
{
	for (unsigned i = 0; i < ROUND && samples[kind].n < SAMPLES_MAX; i++) {
		uint64_t offset = (uint64_t)rand() % (SIZE / BLOCK / 8) * BLOCK;
		double began = seconds();
		int rc = nbd ? nbd_pwrite(nbd, block, BLOCK, offset, 0) | nbd_flush(nbd, 0)
			     : (pwrite(file, block, BLOCK, (off_t)offset) != BLOCK) | fdatasync(file);

		if (rc != 0)
			fail_msg("%s", nbd ? nbd_get_error() : strerror(errno));
		samples[kind].ms[samples[kind].n++] = (seconds() - began) * 1000;
	}
}

static void fill(const char *path)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);
	char *part = mem_alloc(PART_BYTES);

	memset(part, 'x', PART_BYTES);
	for (unsigned i = 0; i < SIZE / PART_BYTES; i++)
		assert_int_equal(write(fd, part, PART_BYTES), PART_BYTES);
	assert_int_equal(fsync(fd), 0);
	close(fd);
	free(part);
}

int main(int argc, char **argv)
{
	struct side alone = {.host = "hostC"}, plain = {.host = "hostD"};
	double until = argc > 1 ? atof(argv[1]) : 10;
	struct nbd_handle *one, *two;
	void *block;
	int file;

	signal(SIGPIPE, SIG_IGN);
	pki_set_up(NULL);
	network_start();
	side_files(&a, SIZE);
	side_files(&b, SIZE);
	side_files(&alone, SIZE);
	side_files(&plain, SIZE);
	fill(a.image);
	fill(b.image);
	fill(alone.image);
	fill(plain.image);
	side_start(&a);
	side_start(&b);
	side_start(&alone);
	serve(&b, &a);
	lead_to(&a, &b, (int)b.report->port);
	wait_state(&a, STATE(EQUAL));
	permit(&alone);
	one = guest(&alone);
	two = guest(&a);
	file = open(plain.image, O_RDWR | O_DIRECT | O_CLOEXEC);
	block = aligned_alloc(BLOCK, BLOCK);
	memset(block, 'y', BLOCK);
	until += seconds();
	while (seconds() < until) {
		measure(KIND_FILE, NULL, file, block);
		measure(KIND_ALONE, one, -1, block);
		measure(KIND_BOTH, two, -1, block);
	}
	for (int k = 0; k < KINDS; k++) {
		qsort(samples[k].ms, samples[k].n, sizeof(double), by_value);
		printf("%-16s %6zu writes   median %.3f ms   10 %% below %.3f ms   10 %% above %.3f ms\n", names[k],
		       samples[k].n, samples[k].ms[samples[k].n / 2], samples[k].ms[samples[k].n / 10],
		       samples[k].ms[samples[k].n - samples[k].n / 10]);
	}
	nbd_close(one);
	nbd_close(two);
	side_end(&a, SIGKILL);
	side_end(&b, SIGKILL);
	side_end(&alone, SIGKILL);
	free(block);
	close(file);
	pki_tear_down(NULL);
	return 0;
}
