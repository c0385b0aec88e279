/* The descriptor of a disk on ESXi names no file in another directory, and a delta writes nothing outside of its disk.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "clusterctl/import/vmdk_layer.h"

#define DISK_BYTES (3u << 20) /* of the samples */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int check_write(void *user, uint64_t offset, const void *data, size_t len)
{
	uint64_t *end = user;

	if (len == 0 || offset < *end || offset > DISK_BYTES || len > DISK_BYTES - offset)
		abort();
	*end = offset + len;
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	int fd = memfd_create("delta", 0);
	struct vmdk_descriptor d;
	struct err err = {0};

	if (vmdk_descriptor_read((const char *)data, size, &d, &err) == 0 ? strchr(d.extent, '/') != NULL
									  : err.text[0] == '\0')
		abort();
	if (write(fd, data, size) != (ssize_t)size)
		abort();
	for (enum vmdk_kind kind = VMDK_VMFS_SPARSE; kind <= VMDK_SE_SPARSE; kind++) {
		uint64_t end = 0;
		d = (struct vmdk_descriptor){.kind = kind, .size_bytes = DISK_BYTES};
		err.text[0] = '\0';
		if (vmdk_delta_walk(fd, &d, check_write, &end, &err) < 0 && err.text[0] == '\0')
			abort();
	}
	close(fd);
	return 0;
}
