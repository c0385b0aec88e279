/* An OVA, as anybody may have sent it: no part of it is outside of the file, whatever its headers say. It is read as it
 * is, and once more with the checksums of its headers put right, so that what lies behind them is reached too. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "clusterctl/import/ova_package.h"
#include "clusterctl/import/xva_disks.h"

#define BLOCK 512u
#define SUM_AT 148

static void inspect_package(struct ova_package *p, size_t size, struct err *err)
{
	struct buf text = {0};
	int rc = 0;

	for (size_t i = 0; i < p->n_parts; i++)
		if (p->parts[i].offset > size || p->parts[i].size > size - p->parts[i].offset)
			abort();
	if (xva_is_archive(p)) {
		uint64_t bytes;
		rc = xva_verify_checksums(p, NULL, NULL, err);
		if (rc == 0)
			rc = xva_disk_bytes(p, "Ref:4", &bytes, err);
	}
	/* Without an archive there is nothing to look for beside it. */
	if (rc == 0 && !p->directory) {
		rc = ova_read_envelope(p, NULL, &text, err);
		if (rc == 0)
			rc = ova_verify_checksums(p, NULL, NULL, err);
	}
	if (rc < 0 && err->text[0] == '\0')
		abort();
	buf_free(&text);
}

static void read_all(const uint8_t *data, size_t size)
{
	int fd = memfd_create("fuzz.ova", 0);
	struct ova_package p;
	struct err err = {0};
	char path[40];

	if (fd < 0 || write(fd, data, size) != (ssize_t)size)
		abort();
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	if (ova_open(path, &p, &err) == 0)
		inspect_package(&p, size, &err);
	else if (err.text[0] == '\0')
		abort();
	ova_close(&p);
	close(fd);
}

/* Of each block that stands where a header would, by the sizes that they say. */
static void repair(uint8_t *data, size_t size)
{
	for (size_t at = 0; at + BLOCK <= size;) {
		char *head = (char *)data + at, text[13] = "";
		unsigned sum = 0;

		memcpy(text, head + 124, 12);
		memset(head + SUM_AT, ' ', 8);
		for (size_t i = 0; i < BLOCK; i++)
			sum += (uint8_t)head[i];
		snprintf(head + SUM_AT, 7, "%06o", sum);
		at += BLOCK;
		unsigned long long body = strtoull(text, NULL, 8);
		at += body < size - at ? (size_t)(body + BLOCK - 1) / BLOCK * BLOCK : 0;
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t *copy = mem_dup(data, size);

	read_all(data, size);
	repair(copy, size);
	read_all(copy, size);
	free(copy);
	return 0;
}
