/* How fast one thread stores and reads the chunks of a disk image, in MB per second of the processor's time and of the
 * clock: repo_load URL IMAGE. With dir:/dev/shm/X the storage hardly counts. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "storage/backup/repo.h"

static uint8_t *image;
static size_t image_bytes;
static struct chunk_name *names;
static struct err err;

static void check(int rc)
{
	if (rc < 0) {
		fprintf(stderr, "%s\n", err.text);
		exit(1);
	}
}

static double seconds(clockid_t id)
{
	struct timespec t;

	clock_gettime(id, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void measure(const char *what, struct repo *repo, int (*act)(struct repo *repo, size_t at, size_t len))
{
	uint32_t chunk = repo_get_header(repo)->chunk_bytes;
	double mb = (double)image_bytes / 1e6, cpu = seconds(CLOCK_PROCESS_CPUTIME_ID),
	       clock = seconds(CLOCK_MONOTONIC);

	for (size_t at = 0; at < image_bytes; at += chunk)
		check(act(repo, at, image_bytes - at < chunk ? image_bytes - at : chunk));
	cpu = seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu;
	clock = seconds(CLOCK_MONOTONIC) - clock;
	printf("%-6s %6.0f %6.0f\n", what, mb / cpu, mb / clock);
}

static uint64_t stored;

static int put(struct repo *repo, size_t at, size_t len)
{
	return repo_put_chunk(repo, image + at, len, &names[at / repo_get_header(repo)->chunk_bytes], &stored, &err);
}

static int get(struct repo *repo, size_t at, size_t len)
{
	static uint8_t *into;

	if (!into)
		into = malloc(repo_get_header(repo)->chunk_bytes);
	return repo_get_chunk(repo, &names[at / repo_get_header(repo)->chunk_bytes], into, len, &err);
}

int main(int argc, char **argv)
{
	Gantry__Repository r = GANTRY__REPOSITORY__INIT;
	uint8_t key[32] = {1};
	struct repo *repo;
	struct stat st;
	int fd = argc == 3 ? open(argv[2], O_RDONLY) : -1;

	if (fd < 0 || fstat(fd, &st) < 0) {
		fprintf(stderr, "usage: repo_load URL IMAGE\n");
		return 2;
	}
	image_bytes = (size_t)st.st_size;
	image = malloc(image_bytes);
	names = calloc(image_bytes / 4096 + 1, sizeof(*names));
	if (read(fd, image, image_bytes) != (ssize_t)image_bytes)
		return 1;
	r.name = (char *)"bench";
	r.url = argv[1];
	r.key = (ProtobufCBinaryData){.data = key, .len = sizeof(key)};
	check(repo_open(&r, true, &repo, &err));
	check(repo_session_begin(repo, "bench", &err));
	measure("fresh", repo, put);
	printf("       %.2f to 1\n", (double)image_bytes / (double)stored);
	check(repo_session_end(repo, &err)); /* forgets which chunks are known */
	check(repo_session_begin(repo, "bench", &err));
	measure("known", repo, put);
	measure("read", repo, get);
	memset(image, 0, image_bytes);
	measure("zero", repo, put);
	check(repo_session_end(repo, &err));
	repo_close(repo);
	return 0;
}
