/* The files of a host and of its domains. */
#include <string.h>

#include "agent/daemon/domain/domain_record.h"
#include "clusterd/daemon/worker_config.h"
#include "hypervisor/firmware/tpm_slots.h"
#include "lib/base/atomic_file.h"
#include "lib/base/hostconf.h"
#include "lib/base/paths.h"
#include "lib/cluster/firmware_store.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/xlcfg.h"
#include "migrate/image.h"
#include "tests/compat/sample_tool.h"

int __real_atomic_file_read(const char *path, size_t max, struct buf *ret, struct err *err);
int __wrap_atomic_file_read(const char *path, size_t max, struct buf *ret, struct err *err);

/* Makes the working directory the run directory of every domain. */
int __wrap_atomic_file_read(const char *path, size_t max, struct buf *ret, struct err *err)
{
	return __real_atomic_file_read(strstr(path, PATH_DOMAINS) ? basename(path) : path, max, ret, err);
}

static json_t *read_agent_record(void)
{
	const char *uuid = json_string_value(json_object_get(json_load_file("state.json", 0, NULL), "uuid"));
	struct domain_record r;

	MUST(domain_record_read_state_file, uuid, &r);
	return json_pack("{s:o, s:o, s:I, s:b, s:b, s:I, s:I, s:s}", "spec", sample_message(r.spec), "run",
			 sample_message(r.run), "generation", (json_int_t)r.generation, "running",
			 r.stage == RECORD_RUNNING, "ha", r.ha, "uid", (json_int_t)r.uid, "since",
			 (json_int_t)r.running_since_ms, "tap", r.taps[0]);
}

/* With the defaults that decide what guests get. */
static json_t *read_host_config(void)
{
	struct hostconf c;

	MUST(hostconf_read, "host.yaml", &c);
	return json_pack("{s:s, s:s, s:s, s:s, s:s, s:i, s:I, s:i}", "name", c.name, "address", c.address, "bridge",
			 c.bridge, "uplink", c.uplink, "accel", c.accel, "memory_reserve_mib", c.memory_reserve_mib,
			 "qemu_uid_first", (json_int_t)c.qemu_uid_first, "watchdog_timeout_s", c.watchdog_timeout_s);
}

static json_t *read_worker_config(void)
{
	json_t *members = json_array();
	struct worker_file file = {0};

	MUST(worker_config_parse, (char *)sample_read_file("worker").data, &file);
	for (size_t i = 0; i < file.n_members; i++)
		json_array_append_new(members, sample_message(file.members[i]));
	return json_pack("{s:i, s:o}", "node_id", file.node_id, "members", members);
}

static json_t *read_domain_file(void)
{
	struct buf text = sample_read_file("domain.cfg");
	Gantry__DomainSpec *spec;

	MUST(xlcfg_parse, "domain.cfg", (char *)text.data, text.len, NULL, 0, &spec, &(struct xlcfg_warnings){0});
	return pbjson_from_message(&spec->base, false);
}

static ssize_t read_from_file(void *file, void *into, size_t max, struct err *err)
{
	return (ssize_t)fread(into, 1, max, file);
}

static int write_to_buffer(void *buffer, const void *bytes, size_t len, struct err *err)
{
	buf_append(buffer, bytes, len);
	return 0;
}

static struct image_reader *open_saved_image(void)
{
	struct buf file = sample_read_file("saved.image");
	struct image_reader *reader;

	MUST(image_reader_open_save_file, read_from_file, fmemopen(file.data, file.len, "r"), &reader);
	return reader;
}

/* Keeps the header of the real image, but replaces QEMU's stream, which is large and contains its firmware. The short
 * chunk stays uncompressed. */
static void shrink_saved_image(void)
{
	struct buf file = {0}, stream = sample_pattern(1 << 16);
	struct image_writer *writer;

	MUST(image_writer_begin_save_file, image_reader_save_file_header(open_saved_image()), true, write_to_buffer,
	     &file, &writer);
	MUST(image_writer_add_vmstate_chunk, writer, stream.data, stream.len);
	MUST(image_writer_add_vmstate_chunk, writer, stream.data, 16);
	MUST(image_writer_end_save_file, writer);
	MUST(atomic_file_write, "saved.image", file.data, file.len, 0644);
}

static json_t *read_saved_image(void)
{
	struct image_reader *reader = open_saved_image();
	const Gantry__ImageHeader *header = image_reader_save_file_header(reader);
	struct buf stream = {0};
	const uint8_t *chunk;
	size_t len;

	MUST(image_header_check_domain, header, header->spec, header->run, false);
	while (MUST(image_reader_next_vmstate_chunk, reader, &chunk, &len))
		buf_append(&stream, chunk, len);
	return json_pack("{s:o, s:o}", "header", sample_message(header), "stream",
			 sample_digest(stream.data, stream.len));
}

/* Fills both slots. */
static void write_tpm_state(void)
{
	uint8_t *store = mem_alloc(FIRMWARE_STORE_BYTES);
	struct buf key = sample_read_file("key"), older = sample_pattern(3000), newer = sample_pattern(5000);
	size_t at, len;

	MUST(tpm_slots_encode_state, store, (char *)key.data, &older, &at, &len);
	MUST(tpm_slots_encode_state, store, (char *)key.data, &newer, &at, &len);
	MUST(atomic_file_write, "firmware.uefi", store, FIRMWARE_STORE_BYTES, 0644);
}

static json_t *read_tpm_state(void)
{
	struct buf store = sample_read_file("firmware.uefi"), state = {0};

	if (store.len == FIRMWARE_STORE_BYTES)
		MUST(tpm_slots_read_state, store.data, (char *)sample_read_file("key").data, &state);
	return json_pack("{s:I, s:o}", "bytes", (json_int_t)state.len, "state", sample_digest(state.data, state.len));
}

const struct sample_format samples_host[] = {
	{"agent-record", read_agent_record},
	{"host-config", read_host_config},
	{"worker-config", read_worker_config},
	{"domain-file", read_domain_file},
	{"saved-image", read_saved_image, shrink_saved_image},
	{"tpm-state", read_tpm_state, write_tpm_state},
	{0},
};
