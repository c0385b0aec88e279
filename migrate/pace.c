#include "migrate/pace.h"

#define RATE_BYTES (1u << 20)	 /* a rate over fewer bytes is meaningless, */
#define BUFFERS_BYTES (8u << 20) /* and over what fits into buffers only if it took */
#define BUSY_LEAST_NS 50000000u	 /* at least this time */
#define MEMORY_LEAST_MS 250
#define MEMORY_WINDOW_MS 1000

static uint64_t migration_processed_bytes(const struct pace_sample *s)
{
	return s->data_bytes + s->zero_bytes;
}

static void update_migration_data_rate(struct pace *p, const struct pace_sample *s)
{
	const struct pace_sample *since = &p->data_since;
	uint64_t zeros = s->zero_bytes - since->zero_bytes, bytes = s->sent_bytes - since->sent_bytes,
		 busy = s->busy_ns - since->busy_ns;

	if (zeros >= RATE_BYTES && zeros > s->data_bytes - since->data_bytes)
		p->zeros_until = s->written_bytes + BUFFERS_BYTES;
	if (s->sent_bytes < p->zeros_until) {
		p->data_since = *s;
		return;
	}
	if (s->by_qemu) {
		p->data_rate = s->qemu_rate;
	} else if (busy && bytes >= RATE_BYTES && (bytes >= BUFFERS_BYTES || busy >= BUSY_LEAST_NS)) {
		p->data_rate = (uint64_t)((double)bytes * 1e9 / (double)busy);
		p->data_since = *s;
	}
}

/* By the clock, because QEMU's search for pages to send counts too. QEMU may prepare for seconds before its first page:
 * that does not count. */
static void update_migration_ram_scan_rate(struct pace *p, const struct pace_sample *s)
{
	struct pace_sample *since = p->memory_since;
	uint64_t ms = s->elapsed_ms - since[0].elapsed_ms,
		 bytes = migration_processed_bytes(s) - migration_processed_bytes(&since[0]);

	if (!migration_processed_bytes(s) || p->first_round_over)
		return;
	if (!migration_processed_bytes(&since[0])) {
		since[0] = since[1] = *s;
		return;
	}
	p->first_round_over = s->round > since[0].round;
	if (ms >= MEMORY_LEAST_MS || (p->first_round_over && ms && bytes >= BUFFERS_BYTES))
		p->memory_rate = bytes * 1000 / ms;
	if (s->elapsed_ms - since[1].elapsed_ms >= MEMORY_WINDOW_MS) {
		since[0] = since[1];
		since[1] = *s;
	}
}

void pace_update_migration_rates(struct pace *p, const struct pace_sample *s)
{
	update_migration_data_rate(p, s);
	update_migration_ram_scan_rate(p, s);
}
