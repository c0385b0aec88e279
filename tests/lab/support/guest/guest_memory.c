/* The lab guest's checked memory: the pages of guest_pattern.h, their versions kept apart. See guestwork.h. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "hypervisor/bareguest/guest_pattern.h"
#include "tests/lab/support/guest/guestwork.h"

#define SLICE_MS 10u
#define SLICES_AT_ONCE_MAX 5u
#define CHECK_PAGES_PER_SLICE 4u /* read back besides those that are rewritten */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static uint64_t *pages;
static uint32_t *versions;
static uint64_t *touches; /* what each page's last word counts */
static size_t page_count;

static void page_write(size_t page)
{
	guest_page_write(pages + page * PAGE_QWORDS, page, versions[page], touches[page]);
}

/* A bad page is counted and said once, then repaired: the next count is the next fault. */
static bool page_check(struct guest *guest, size_t page)
{
	uint64_t *qwords = pages + page * PAGE_QWORDS;

	if (guest_page_is_good(qwords, page, versions[page], touches[page]))
		return true;
	if (atomic_fetch_add(&guest->verify_errors, 1) < 10)
		guest_print("MEMORY BAD page=%zu version=%u found=%llu/%llu", page, versions[page],
			    (unsigned long long)qwords[0], (unsigned long long)qwords[1]);
	page_write(page);
	return false;
}

size_t guest_memory_pages(void)
{
	return page_count;
}

/* Take the memory and write every page for the first time. Only the main thread, before all others. */
int guest_memory_fill(struct guest *guest)
{
	size_t count = (size_t)guest->options.memory_mb * PAGES_PER_MB;
	void *area = mmap(NULL, count * PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (area == MAP_FAILED)
		return -errno;
	versions = calloc(count, sizeof(*versions));
	touches = calloc(count, sizeof(*touches));
	if (!versions || !touches) {
		munmap(area, count * PAGE_BYTES);
		return -ENOMEM;
	}
	pages = area;
	page_count = count;
	for (size_t page = 0; page < count; page++)
		page_write(page);
	return 0;
}

size_t guest_memory_verify_all(struct guest *guest)
{
	size_t bad = 0;

	pthread_mutex_lock(&lock);
	for (size_t page = 0; page < page_count; page++)
		bad += !page_check(guest, page);
	pthread_mutex_unlock(&lock);
	return bad;
}

void guest_memory_set_ballast(struct guest *guest, unsigned mb)
{
	static uint64_t *ballast, version;
	static size_t count;
	size_t bad = 0;

	for (size_t page = 0; page < count; page++)
		bad += !guest_page_is_good(ballast + page * PAGE_QWORDS, page, version, 0);
	atomic_fetch_add(&guest->verify_errors, bad);
	if (count)
		munmap(ballast, count * PAGE_BYTES);
	count = (size_t)mb * PAGES_PER_MB;
	ballast = mmap(NULL, count * PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (ballast == MAP_FAILED)
		count = 0;
	version++;
	for (size_t page = 0; page < count; page++)
		guest_page_write(ballast + page * PAGE_QWORDS, page, version, 0);
	guest_print("BALLAST mb=%zu bad=%zu", count / PAGES_PER_MB, bad);
}

/* Flip one bit, so that a test can see that a fault is found. */
void guest_memory_damage(void)
{
	pthread_mutex_lock(&lock);
	if (page_count)
		pages[page_count / 3 * PAGE_QWORDS + 100] ^= 1;
	pthread_mutex_unlock(&lock);
}

/* One slice of work: rewrite `count` pages from `*next` on, each checked before, and check a few far from there. */
static void slice_run(struct guest *guest, size_t count, size_t *next, size_t *next_check)
{
	pthread_mutex_lock(&lock);
	for (size_t i = 0; i < count; i++) {
		page_check(guest, *next);
		versions[*next]++;
		page_write(*next);
		*next = (*next + 1) % page_count;
	}
	for (size_t i = 0; i < CHECK_PAGES_PER_SLICE; i++) {
		page_check(guest, *next_check);
		*next_check = (*next_check + 1) % page_count;
	}
	pthread_mutex_unlock(&lock);
	atomic_fetch_add(&guest->pages_rewritten, count);
}

/* A page is dirty after one word as after all of them: this is how a guest under TCG dirties a gigabyte a second. */
static void slice_touch(struct guest *guest, size_t count, size_t *next)
{
	pthread_mutex_lock(&lock);
	for (size_t i = 0; i < count; i++) {
		uint64_t *qword = pages + *next * PAGE_QWORDS + TOUCHED_QWORD;

		if (*(volatile uint64_t *)qword != touches[*next])
			page_check(guest, *next);
		*qword = ++touches[*next];
		*next = (*next + 1) % page_count;
	}
	pthread_mutex_unlock(&lock);
}

/* How many pages of this rate a slice has to do; what is not whole is kept for the next one. */
static size_t slice_share(unsigned rate_mb, uint64_t *due_ms)
{
	size_t count;

	*due_ms += (uint64_t)rate_mb * PAGES_PER_MB * SLICE_MS;
	count = *due_ms / 1000;
	*due_ms %= 1000;
	return count;
}

void *guest_memory_run(void *argument)
{
	struct guest *guest = argument;
	uint64_t due_ms = 0, touch_due_ms = 0; /* pages x ms that the rates owe */
	size_t next = 0, next_touch = 0, next_check;
	/* A guest that ticks rarely is meant to cost its host little, so it wakes no more often for its memory. */
	unsigned slices = MIN(MAX(guest->options.tick_ms / SLICE_MS, 1), SLICES_AT_ONCE_MAX);

	if (page_count == 0)
		return NULL;
	next_check = page_count / 2;
	for (;;) {
		guest_sleep_ms(slices * SLICE_MS);
		for (unsigned i = 0; i < slices; i++) {
			slice_run(guest, slice_share(guest->options.rate_mb, &due_ms), &next, &next_check);
			slice_touch(guest, slice_share(guest->options.touch_mb, &touch_due_ms), &next_touch);
		}
	}
	return NULL;
}
