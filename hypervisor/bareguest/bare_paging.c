/* The bare guest's page tables. bare_entry.S makes the first ones, for the lowest 4 GiB. See bare.h. */
#include "hypervisor/bareguest/bare.h"

#define ENTRIES 512u
#define TABLES_MAX 64u /* one for each GiB, and two above */
#define PRESENT_WRITABLE 0x3u
#define LARGE 0x80u
#define ADDRESS_MASK UINT64_C(0x000ffffffffff000)
#define MEMORY_USABLE 1u

/* What int 15h, e820 answered; the size does not count itself. */
struct memory_range {
	uint32_t size;
	uint64_t base;
	uint64_t length;
	uint32_t type;
} __attribute__((packed));

extern char image_end[];

alignas(4096) uint64_t paging_top[ENTRIES];
alignas(4096) static uint64_t tables[TABLES_MAX][ENTRIES];
static unsigned tables_used;

static uint64_t *table_below(uint64_t *entry)
{
	if (!*entry) {
		if (tables_used == TABLES_MAX)
			return NULL;
		*entry = (uint64_t)tables[tables_used++] | PRESENT_WRITABLE;
	}
	return (uint64_t *)(*entry & ADDRESS_MASK);
}

bool paging_map(uint64_t virtual_address, uint64_t physical_address)
{
	uint64_t *third = table_below(&paging_top[virtual_address >> 39 & (ENTRIES - 1)]);
	uint64_t *second = third ? table_below(&third[virtual_address >> 30 & (ENTRIES - 1)]) : NULL;

	if (!second)
		return false;
	second[virtual_address >> 21 & (ENTRIES - 1)] = (physical_address & -MAP_BYTES) | LARGE | PRESENT_WRITABLE;
	return true;
}

/* Map usable memory that nothing else is in, in one piece from `virtual_address` on. */
uint64_t paging_take(const struct multiboot_info *info, uint64_t virtual_address, uint64_t bytes)
{
	uint64_t at = info->map, taken = 0;

	while (at < (uint64_t)info->map + info->map_bytes) {
		const struct memory_range *range = (const void *)at;
		uint64_t begin = range->base > (uint64_t)image_end ? range->base : (uint64_t)image_end;

		at += range->size + sizeof(range->size);
		if (range->type != MEMORY_USABLE)
			continue;
		begin = (begin + MAP_BYTES - 1) & -MAP_BYTES;
		for (; begin + MAP_BYTES <= range->base + range->length && taken < bytes; begin += MAP_BYTES) {
			if (!paging_map(virtual_address + taken, begin))
				return taken;
			taken += MAP_BYTES;
		}
	}
	return taken;
}
