/* The files of a pool that a compromised QEMU or host can write, and that the agent reads as root: the header of a
 * qcow2 image, the state of a TPM, and the record of a lease. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/firmware/tpm_slots.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/firmware_store.h"
#include "storage/lease_record.h"
#include "storage/qcow2_header.h"

static void read_qcow2(const uint8_t *data, size_t size)
{
	char path[] = "/var/tmp/gantry-fuzz-XXXXXX"; /* direct I/O needs a disk */
	uint64_t bytes, snapshots;
	int fd;

	if (!qcow2_parse_sizes(data, size, &bytes, &snapshots))
		return;
	fd = mkstemp(path);
	if (write(fd, data, size) != (ssize_t)size || ftruncate(fd, 4 << 20) < 0)
		abort();
	free(qcow2_read_backing_file_name(path));
	unlink(path);
	qcow2_find_end_offset(fd, &bytes);
	close(fd);
}

/* Whatever a slot has, the next state is stored and read again. */
static void read_tpm_state(const uint8_t *data, size_t size)
{
	_cleanup_free_ uint8_t *store = mem_alloc(FIRMWARE_STORE_BYTES);
	struct buf state = {0}, again = {0};
	size_t at, len;

	memcpy(store + FIRMWARE_STORE_BYTES - FIRMWARE_TPM_SLOT_BYTES, data, size);
	tpm_slots_read_state(store, "key", &state, NULL);
	buf_append(&state, "x", 1);
	assert(tpm_slots_encode_state(store, "key", &state, &at, &len, NULL) == 0 && at + len <= FIRMWARE_STORE_BYTES);
	assert(tpm_slots_read_state(store, "key", &again, NULL) == 0 && again.len == state.len);
	buf_free(&state);
	buf_free(&again);
}

/* The first line is the file's name. */
static void read_lease(const uint8_t *data, size_t size)
{
	const uint8_t *end = memchr(data, '\n', size);
	_cleanup_free_ char *name = str_printf("%.*s", end ? (int)(end - data) : 0, (const char *)data);
	struct lease_record r = {0}, again;
	char sector[LEASE_RECORD_BYTES];

	if (!lease_record_parse_file_name(name, &r))
		return;
	size -= (size_t)(++end - data);
	lease_record_parse(end, size, &r);
	assert(r.readable || r.state == LEASE_CLAIM);
	/* No name of a domain can change the other lines. */
	snprintf(r.domain_name, sizeof(r.domain_name), "%.*s", (int)size, (const char *)end);
	r.state = LEASE_HELD;
	lease_record_serialize(&r, sector);
	again = r;
	lease_record_parse(sector, sizeof(sector), &again);
	assert(again.readable && again.state == LEASE_HELD);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (!size || size > FIRMWARE_TPM_SLOT_BYTES)
		return 0;
	read_qcow2(data, size);
	read_tpm_state(data, size);
	read_lease(data, size);
	return 0;
}
