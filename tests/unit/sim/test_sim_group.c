/* The simulated corosync by itself: what a host is told of those that left the ring. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "tests/sim/sim.h"

#define HOSTS 4
#define SECOND 1000000ull

static unsigned reported;   /* how often host 1 was told of a ring of two */
static uint32_t ended_mask; /* who had left in an orderly way, as it was told each time */

bool host_clusterd_is_responsive(const struct sim_host *h)
{
	return true;
}

void host_on_view(struct sim *s, struct sim_host *h, uint64_t id, const uint32_t *members, size_t n)
{
}

void host_on_ring(struct sim *s, struct sim_host *h, const uint32_t *nodes, size_t n, const uint32_t *ended,
		  size_t n_ended)
{
	uint32_t mask = 0;

	if (h->id != 1 || n != HOSTS - 2)
		return;
	for (size_t i = 0; i < n_ended; i++)
		mask |= 1u << ended[i];
	ended_mask = reported++ ? ended_mask & mask : mask;
}

void host_on_message(struct sim *s, struct sim_host *h, uint32_t sender, const uint8_t *data, size_t len,
		     const Gantry__ClogMessage *read)
{
}

/* clusterd hears of a ring a little later than corosync: the first of two rings may be over by then. */
static void test_clean_corosync_shutdown_is_still_reported_after_next_ring_change(void **state)
{
	struct sim_result r = {0};
	struct sim *s = mem_alloc(sizeof(*s));

	s->r = &r;
	s->o.hosts = HOSTS;
	s->o.seed = 1;
	group_new(s);
	for (unsigned i = 1; i <= HOSTS; i++) {
		s->host[i].sim = s;
		s->host[i].id = i;
		s->host[i].powered = true;
		group_port_new(&s->host[i]);
		group_set_corosync_running(s, &s->host[i], true);
	}
	group_changed(s, 0);
	sim_run_until(s, SECOND);
	for (unsigned i = HOSTS; i > HOSTS - 2; i--) {
		group_stop_corosync(s, &s->host[i]);
		group_changed(s, 0);
		sim_run_until(s, s->now_us + 1);
	}
	assert_int_equal(reported, 0);
	sim_run_until(s, 2 * SECOND);
	assert_true(reported > 0);
	assert_int_equal(ended_mask, 1u << HOSTS | 1u << (HOSTS - 1));
	sim_events_drop(s);
	group_free(s);
	free(s);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_clean_corosync_shutdown_is_still_reported_after_next_ring_change),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
