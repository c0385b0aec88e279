/* The bare guest's checked memory: the pages of guest_pattern.h. See bare.h.
 *
 * Pages are rewritten, and touched, one after the other and then from the first again. So what each page must hold
 * follows from how far that has come, and all of the memory can be noise: no table of versions is kept.
 */
#include "hypervisor/bareguest/bare.h"
#include "hypervisor/bareguest/guest_pattern.h"

#define PAGES ((uint64_t *)(UINT64_C(1) << 39))
#define CHECKED_PER_S 400u  /* read back besides those that are rewritten */
#define SLICE_US_MAX 20000u /* a rate that cannot be kept is not caught up with later */
#define FAULTS_PRINTED_MAX 10u

/* A way over all pages, again and again. */
struct cursor {
	size_t next;
	uint64_t rounds;
	uint64_t owed; /* pages x microseconds */
};

static struct cursor rewritten, touched, checked;
static struct memory_load load;
static volatile uint64_t errors; /* the interrupt may read it */
static size_t page_count;
static uint64_t worked_us; /* the clock at the last slice */

static uint64_t cursor_visits(const struct cursor *cursor, size_t page)
{
	return cursor->rounds + (page < cursor->next);
}

static size_t cursor_step(struct cursor *cursor)
{
	size_t page = cursor->next++;

	if (cursor->next == page_count) {
		cursor->next = 0;
		cursor->rounds++;
	}
	return page;
}

/* How many pages are due after so many microseconds. */
static size_t cursor_share(struct cursor *cursor, uint64_t pages_per_s, uint64_t us)
{
	uint64_t count;

	cursor->owed += pages_per_s * us;
	count = cursor->owed / 1000000;
	cursor->owed %= 1000000;
	return count;
}

static void page_write(size_t page)
{
	guest_page_write(PAGES + page * PAGE_QWORDS, page, cursor_visits(&rewritten, page),
			 cursor_visits(&touched, page));
}

/* A bad page is counted and said once, then repaired: the next count is the next fault. */
static bool page_check(size_t page)
{
	const uint64_t *qwords = PAGES + page * PAGE_QWORDS;

	if (guest_page_is_good(qwords, page, cursor_visits(&rewritten, page), cursor_visits(&touched, page)))
		return true;
	if (errors++ < FAULTS_PRINTED_MAX)
		print_line("MEMORY BAD page=%llu version=%llu found=%llu/%llu", (unsigned long long)page,
			   (unsigned long long)cursor_visits(&rewritten, page), (unsigned long long)qwords[0],
			   (unsigned long long)qwords[1]);
	page_write(page);
	return false;
}

size_t memory_pages(void)
{
	return page_count;
}

uint64_t memory_pages_rewritten(void)
{
	return rewritten.rounds * page_count + rewritten.next;
}

bool memory_fill(const struct multiboot_info *info, struct memory_load wanted)
{
	uint64_t bytes = (uint64_t)wanted.mb << 20;

	if (paging_take(info, (uint64_t)PAGES, bytes) < bytes)
		return false;
	load = wanted;
	page_count = bytes / PAGE_BYTES;
	for (size_t page = 0; page < page_count; page++)
		page_write(page);
	checked.next = page_count / 2;
	worked_us = machine_clock_ns() / 1000;
	return true;
}

size_t memory_verify(void)
{
	size_t bad = 0;

	for (size_t page = 0; page < page_count; page++)
		bad += !page_check(page);
	return bad;
}

uint64_t memory_errors(void)
{
	return errors;
}

uint64_t *memory_page(size_t page)
{
	return PAGES + page * PAGE_QWORDS;
}

void memory_work(void)
{
	uint64_t now_us = machine_clock_ns() / 1000, us = now_us - worked_us;

	worked_us = now_us;
	if (page_count == 0)
		return;
	if (us > SLICE_US_MAX)
		us = SLICE_US_MAX;
	for (size_t left = cursor_share(&rewritten, load.rate_mb * PAGES_PER_MB, us); left > 0; left--) {
		page_check(rewritten.next);
		page_write(cursor_step(&rewritten));
	}
	for (size_t left = cursor_share(&touched, load.touch_mb * PAGES_PER_MB, us); left > 0; left--) {
		uint64_t *qword = PAGES + touched.next * PAGE_QWORDS + TOUCHED_QWORD;

		if (*qword != touched.rounds)
			page_check(touched.next);
		cursor_step(&touched);
		(*qword)++;
	}
	for (size_t left = cursor_share(&checked, CHECKED_PER_S, us); left > 0; left--)
		page_check(cursor_step(&checked));
}
