/* The lease protocol, model-checked: hosts' operations interleaved at every single file operation. All orders for two
 * hosts, many seeded ones for three with crashes, lost answers and writes that are carried out late. What must hold in
 * each: never two holders. GANTRY_SEEDS sets how many seeds are run; GANTRY_SEED runs one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/lease_world.h"

/* ---- choosers ---- */

#define PATH_MAX_CHOICES 256

/* Every path through the choices, one after the other (depth first). */
struct paths {
	unsigned taken[PATH_MAX_CHOICES], of[PATH_MAX_CHOICES];
	unsigned depth, at;
};

static unsigned choose_path(void *data, unsigned n)
{
	struct paths *p = data;

	assert_true(p->at < PATH_MAX_CHOICES);
	if (p->at == p->depth) {
		p->taken[p->depth] = 0;
		p->of[p->depth++] = n;
	}
	assert_int_equal(p->of[p->at], n);
	return p->taken[p->at++];
}

static bool next_path(struct paths *p)
{
	while (p->depth > 0 && p->taken[p->depth - 1] + 1 == p->of[p->depth - 1])
		p->depth--;
	if (p->depth == 0)
		return false;
	p->taken[p->depth - 1]++;
	return true;
}

static unsigned choose_random(void *data, unsigned n)
{
	uint64_t *s = data;

	*s ^= *s << 13;
	*s ^= *s >> 7;
	*s ^= *s << 17;
	return (unsigned)(*s * 0x2545f4914f6cdd1dull >> 33) % n;
}

struct totals {
	unsigned long runs, acquired, refused, none, both;
};

/* All orders of the hosts' steps. prepare makes the world before the first step. */
static struct totals run_all_orders(void (*prepare)(struct world *w))
{
	struct totals t = {0};
	struct paths p = {0};

	do {
		struct world *w = calloc(1, sizeof(*w));

		p.at = 0;
		w->choose = choose_path;
		w->choose_data = &p;
		prepare(w);
		world_run(w);
		if (w->most_holders > 1)
			fail_msg("two holders in order %lu", t.runs);
		t.runs++;
		t.acquired += w->acquisitions;
		t.refused += w->refusals;
		t.none += w->acquisitions == 0;
		t.both += w->acquisitions > 1;
		world_free(w);
	} while (next_path(&p));
	return t;
}

/* Puts a record into the pool as it is after a lease was taken long ago. */
static void put_record(struct world *w, const char *host, uint64_t generation, enum lease_state state)
{
	struct lease_record r = {.owner.generation = generation, .incarnation = 7, .state = state, .readable = true};
	struct file *f = &w->files[w->n_files++];
	char name[LEASE_FILE_CHARS + 1];

	strcpy(r.owner.host, host);
	strcpy(r.uuid, "u-1");
	lease_record_file_name(&r, name);
	snprintf(f->name, sizeof(f->name), ".gantry/v/%s", name);
	lease_record_serialize(&r, f->data);
	f->len = LEASE_RECORD_BYTES;
}

/* ---- two hosts, all orders ---- */

static void take_1(struct host *h)
{
	host_acquire(h, 1, NULL);
}

static void take_2(struct host *h)
{
	host_acquire(h, 2, NULL);
}

static void prepare_contest(struct world *w)
{
	world_add(w, "hostA", take_1);
	world_add(w, "hostB", take_2);
}

static void test_lease_is_exclusive_between_racing_generations(void **state)
{
	struct totals t = run_all_orders(prepare_contest);

	assert_true(t.runs > 200);
	assert_int_equal(t.both, 0);
	assert_true(t.acquired > 0 && t.none > 0); /* who sees the other first yields: sometimes both do */
}

static void prepare_same_generation(struct world *w)
{
	world_add(w, "hostA", take_2);
	world_add(w, "hostB", take_2);
}

static void test_lease_is_exclusive_between_hosts_of_same_generation(void **state)
{
	struct totals t = run_all_orders(prepare_same_generation);

	assert_true(t.runs > 200);
	assert_int_equal(t.both, 0);
}

/* The source hands over, and takes back at once: ABORT came. The destination comes too, though it should not. */
static void hand_over_and_take_back(struct host *h)
{
	struct lease_id id = host_id(h, 1);

	host_leave(h);
	assert_int_equal(lease_hand_over_volume(&h->fs, &id, "hostB", 2, NULL), 0);
	host_acquire(h, 1, NULL);
}

static void prepare_abort_race(struct world *w)
{
	put_record(w, "hostA", 1, LEASE_HELD);
	world_add(w, "hostA", hand_over_and_take_back);
	world_add(w, "hostB", take_2);
	w->hosts[0].holds = true;
	w->holders = 1;
}

static void test_lease_is_exclusive_when_handover_races_with_revert(void **state)
{
	struct totals t = run_all_orders(prepare_abort_race);

	assert_true(t.runs > 1000);
	assert_int_equal(t.both, 0);
	assert_true(t.acquired > 0);
}

/* The old owner stopped writing, as was confirmed, but is still there and asks: once the new one holds, it is told so.
 */
static void retry_acquire(struct host *h)
{
	struct lease_id id = host_id(h, 1);
	bool over = h->world->hosts[1].holds;
	int rc = lease_renew_on_volume(&h->fs, &id, NULL);

	assert_true(rc == 0 || rc == -ESTALE);
	if (over)
		assert_int_equal(rc, -ESTALE);
	over = h->world->hosts[1].holds;
	rc = over ? lease_acquire_on_volume(&h->fs, &id, NULL, NULL) : lease_renew_on_volume(&h->fs, &id, NULL);
	if (over)
		assert_int_equal(rc, -ESTALE);
}

static void take_2_by_confirmation(struct host *h)
{
	host_acquire(h, 2, &(struct lease_break){.host = "hostA", .generation = 1, .confirmation = "off"});
}

static void prepare_stale_owner(struct world *w)
{
	put_record(w, "hostA", 1, LEASE_HELD);
	world_add(w, "hostA", retry_acquire);
	world_add(w, "hostB", take_2_by_confirmation);
}

static void test_stale_owner_detects_lost_lease(void **state)
{
	struct totals t = run_all_orders(prepare_stale_owner);

	assert_true(t.runs > 500);
	assert_int_equal(t.both, 0);
	assert_true(t.acquired > 0);
}

/* ---- three hosts, seeds ---- */

static void do_migrate(struct host *h)
{
	struct world *w = h->world;
	struct host *to = &w->hosts[((unsigned)h->index + 1 + choose(w, 2)) % 3];
	struct lease_id id = host_id(h, h->generation);
	int rc;

	host_leave(h); /* paused at pre-switchover */
	rc = lease_hand_over_volume(&h->fs, &id, to->name, h->generation + 1, NULL);
	if (h->dead || w->owner != h->index || w->generation != h->generation)
		return;
	if (rc == 0 && choose(w, 2) == 0) { /* COMMIT */
		w->owner = to->index;
		w->generation++;
		w->brk = (struct lease_break){0};
		if (choose(w, 2) == 0 && !w->log_is_wrong)
			w->brk = (struct lease_break){
				.host = h->name, .generation = h->generation, .confirmation = "migrated"};
	} else { /* ABORT: taken back, perhaps after trying often */
		for (int i = 0;
		     i < 3 && !h->holds && !h->dead && w->owner == h->index && w->generation == h->generation; i++)
			host_acquire(h, h->generation, NULL);
	}
}

static void do_held(struct host *h)
{
	struct world *w = h->world;
	struct lease_id id = host_id(h, h->generation);

	switch (choose(w, 6)) {
	case 0:
		host_leave(h);
		lease_release_on_volume(&h->fs, &id, NULL);
		return;
	case 1:
	case 2:
		do_migrate(h);
		return;
	case 3: /* the agent is started anew and takes what it has; the guest runs meanwhile */
		if (lease_acquire_on_volume(&h->fs, &id, NULL, NULL) == -ESTALE)
			host_leave(h);
		return;
	default:
		if (lease_renew_on_volume(&h->fs, &id, NULL) == -ESTALE)
			host_leave(h);
	}
}

/* A clusterd or an agent that errs. */
static void do_wrong(struct host *h)
{
	struct world *w = h->world;

	w->log_is_wrong = true;
	w->brk = (struct lease_break){0};
	switch (choose(w, 3)) {
	case 0: /* a new generation though the old one may run */
		w->generation++;
		w->owner = h->index;
		host_acquire(h, w->generation, NULL);
		return;
	case 1:
		host_acquire(h, w->generation, NULL); /* the same generation, not ours */
		return;
	default:
		host_acquire(h, h->generation ? h->generation : 1, NULL); /* our own old one */
	}
}

/* What a host does that does not hold: rightful, stale or plainly wrong. */
static void do_idle(struct host *h)
{
	struct world *w = h->world;
	struct lease_id id = host_id(h, h->generation ? h->generation : 1);
	struct host *owner = &w->hosts[w->owner];

	if (w->owner == h->index) {
		host_acquire(h, w->generation, &w->brk);
		return;
	}
	if (owner->dead && !w->log_is_wrong) { /* failover to us, by confirmation */
		w->brk = (struct lease_break){
			.host = owner->name, .generation = w->generation, .confirmation = "fenced"};
		w->generation++;
		w->owner = h->index;
		host_acquire(h, w->generation, &w->brk);
		return;
	}
	/* A confirmation is taken at its word, so what errs below comes without any, before and after. */
	if (w->breaking == 0 && choose(w, 2) == 0) {
		do_wrong(h);
		return;
	}
	if (choose(w, 2) == 0)
		lease_renew_on_volume(&h->fs, &id, NULL);
	else
		lease_release_on_volume(&h->fs, &id, NULL);
}
static void live_a_while(struct host *h)
{
	for (int i = 0; i < 7 && !h->dead; i++) {
		if (choose(h->world, 14) == 0) {
			host_leave(h);
			h->dead = true;
		} else if (h->holds) {
			do_held(h);
		} else {
			do_idle(h);
		}
		host_yield(h);
	}
	host_leave(h);
}

static void run_seed(uint64_t seed, struct totals *t)
{
	uint64_t random = seed * 0x9e3779b97f4a7c15ull + 1;
	struct world *w = calloc(1, sizeof(*w));

	w->choose = choose_random;
	w->choose_data = &random;
	w->faults = seed % 4 != 0;
	w->trace = getenv("GANTRY_TRACE") != NULL;
	w->generation = 1;
	world_add(w, "hostA", live_a_while);
	world_add(w, "hostB", live_a_while);
	world_add(w, "hostC", live_a_while);
	world_run(w);
	if (w->most_holders > 1)
		fail_msg("two holders with seed %llu (GANTRY_SEED=%llu)", (unsigned long long)seed,
			 (unsigned long long)seed);
	t->runs++;
	t->acquired += w->acquisitions;
	t->refused += w->refusals;
	t->both += w->acquisitions > 1;
	world_free(w);
}

static void test_lease_is_exclusive_among_three_hosts_with_faults(void **state)
{
	const char *one = getenv("GANTRY_SEED"), *many = getenv("GANTRY_SEEDS");
	uint64_t seeds = many ? strtoull(many, NULL, 10) : 2000;
	struct totals t = {0};

	if (one) {
		run_seed(strtoull(one, NULL, 10), &t);
		return;
	}
	for (uint64_t seed = 1; seed <= seeds; seed++)
		run_seed(seed, &t);
	print_message("%lu seeds: %lu times taken, %lu refused\n", t.runs, t.acquired, t.refused);
	assert_true(t.acquired > t.runs); /* the protocol lets somebody work */
	assert_true(t.refused > t.runs / 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_lease_is_exclusive_between_racing_generations),
		cmocka_unit_test(test_lease_is_exclusive_between_hosts_of_same_generation),
		cmocka_unit_test(test_lease_is_exclusive_when_handover_races_with_revert),
		cmocka_unit_test(test_stale_owner_detects_lost_lease),
		cmocka_unit_test(test_lease_is_exclusive_among_three_hosts_with_faults),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
