/* Lets the destination's QEMU keep up with the source. If the source has allocated all of the guest's memory, it
 * does so in advance if there is time for that. For a nearly full guest in `direct` mode it is woken for large batches
 * of data, not for each packet.
 *
 * The source is also kept from getting too far ahead. A page of zeros is 9 bytes on the wire: the
 * buffers between the two QEMUs hold more than a GiB of an empty guest's memory. The source's QEMU processes such
 * memory ten times as fast as the destination's, and completes an idle guest's last rounds within a ms or two; the
 * guest would then be paused until the destination has processed all of it. So while its QEMU is the bottleneck, the
 * destination limits how far the source may go: as far as that QEMU gets in BEHIND_MS. Real data arrive slower than
 * QEMU reads them, and are never delayed.
 *
 * There is no such limit in `direct` mode, where the source's agent cannot hold QEMU back. */
#include <inttypes.h>
#include <unistd.h>

#include "migrate/engine_internal.h"
#include "migrate/qemu_channel.h"
#include "hypervisor/qemu/qemu_args.h"

#define BEHIND_MS 10
#define BEHIND_LEAST_BYTES (UINT64_C(64) << 10)
#define POLL_MS 2
#define POLL_DIRECT_MS 4
#define RATE_MS 8 /* QEMU reads 32 KiB at once: its rate is measured over several of them */
#define NO_LIMIT UINT64_MAX

/* ---- destination ---- */

/* Returns the byte up to which the source may go. */
static uint64_t migration_send_window_limit(struct engine *en)
{
	struct data_channel *data_channel = en->channels[0].data_channel; /* the other channels carry only data */
	uint64_t now = uv_now(en->loop), taken = data_channel ? data_channel_bytes_read_by_qemu(data_channel) : 0,
		 ms = now - en->taken_since_ms;

	if (!data_channel || taken == data_channel_payload_bytes(data_channel)) {
		en->taken_since_ms = now;
		en->taken_then = taken;
		en->taken_rate = 0;
		return NO_LIMIT;
	}
	if (ms >= RATE_MS) {
		en->taken_rate = (taken > en->taken_then ? taken - en->taken_then : 0) / ms +
				 1; /* the limit is an estimate, and may decrease */
		en->taken_since_ms = now;
		en->taken_then = taken;
	}
	if (!en->taken_rate)
		return NO_LIMIT;
	return taken +
	       (en->taken_rate * BEHIND_MS > BEHIND_LEAST_BYTES ? en->taken_rate * BEHIND_MS : BEHIND_LEAST_BYTES);
}

static void send_migration_window_update(struct engine *en)
{
	Gantry__MigrationAhead ahead = GANTRY__MIGRATION_AHEAD__INIT;

	ahead.up_to_bytes = en->state == ENGINE_COPYING ? migration_send_window_limit(en) : NO_LIMIT;
	if (ahead.up_to_bytes == en->allowed_bytes)
		return;
	en->allowed_bytes = ahead.up_to_bytes;
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_AHEAD, &ahead);
}

/* Not before the stream has begun: its first command makes QEMU release all memory, in case of post-copy. */
static void preallocate_guest_memory(struct engine *en)
{
	en->slow_start = false;
	engine__send_qmp(
		en, "qom-set",
		json_pack("{s:s, s:s, s:b}", "path", "/objects/" QEMU_RAM_ID, "property", "prealloc", "value", 1),
		NULL);
}

static uint64_t set_migration_receive_batching(struct engine *en, bool wanted)
{
	return qemu_channel_set_recv_batching(en->channels[0].net_fd, wanted, &en->received_bytes);
}

static void on_flow_control_poll(uv_timer_t *timer)
{
	struct engine *en = timer->data;
	uint64_t arrived;

	if (!en->direct)
		send_migration_window_update(en);
	if (en->state != ENGINE_COPYING) {
		uv_timer_stop(timer);
		return;
	}
	arrived = en->direct ? set_migration_receive_batching(en, true) : engine_channels__ram_stream_bytes(en);
	if (arrived && en->allocated && en->slow_start)
		preallocate_guest_memory(en);
}

void engine_flow_control__begin(struct engine *en)
{
	uint64_t ms = en->direct ? POLL_DIRECT_MS : POLL_MS;

	en->allowed_bytes = NO_LIMIT;
	if (en->direct && !en->full)
		return;
	if (en->direct) {
		qemu_channel_grow_recv_buffer(en->channels[0].net_fd);
		set_migration_receive_batching(en, false); /* the greeting is no data */
	}
	uv_timer_start(&en->poll_timer, on_flow_control_poll, ms, ms);
}

void engine_flow_control__on_guest_paused(struct engine *en)
{
	struct engine_channel *c = &en->channels[0];

	if (!en->direct || c->net_fd < 0)
		return;
	set_migration_receive_batching(en, false);
	close(c->net_fd);
	c->net_fd = -1;
}

/* ---- source ---- */

void engine_flow_control__on_window_update(struct engine *en, const Gantry__MigrationAhead *ahead)
{
	bool free = en->state != ENGINE_COPYING || en->post_copy_requested || en->stopped_ns;

	if (!engine__is_incoming_migration(en) && en->channels[0].data_channel)
		data_channel_set_send_limit(en->channels[0].data_channel, free ? NO_LIMIT : ahead->up_to_bytes);
}

void engine_flow_control__end(struct engine *en)
{
	if (en->channels[0].data_channel)
		data_channel_set_send_limit(en->channels[0].data_channel, NO_LIMIT);
}
