/* What a guest without an operating system needs. The self-test's guest and one of the lab are built on it.
 *
 * It uses one vCPU, and polls its devices. Only the timer interrupts. Nothing is ever freed. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* What the boot loader tells, as far as it is used: Multiboot Specification 0.6.96, 3.3. */
struct multiboot_info {
	uint32_t flags;
	uint32_t unused[3];
	uint32_t command_line;
	uint32_t modules[2];
	uint32_t symbols[4];
	uint32_t map_bytes;
	uint32_t map;
};

/* Each guest has its own. The command line may lie in memory that memory_fill() takes. */
void bare_main(const struct multiboot_info *info);

/* bare_machine.c: the processor and the board. */
static inline void port_write8(uint16_t port, uint8_t value)
{
	__asm__ volatile("outb %0, %1" : : "a"(value), "Nd"(port));
}

static inline uint8_t port_read8(uint16_t port)
{
	uint8_t value;

	__asm__ volatile("inb %1, %0" : "=a"(value) : "Nd"(port));
	return value;
}

static inline void port_write16(uint16_t port, uint16_t value)
{
	__asm__ volatile("outw %0, %1" : : "a"(value), "Nd"(port));
}

static inline uint16_t port_read16(uint16_t port)
{
	uint16_t value;

	__asm__ volatile("inw %1, %0" : "=a"(value) : "Nd"(port));
	return value;
}

static inline void port_write32(uint16_t port, uint32_t value)
{
	__asm__ volatile("outl %0, %1" : : "a"(value), "Nd"(port));
}

static inline uint32_t port_read32(uint16_t port)
{
	uint32_t value;

	__asm__ volatile("inl %1, %0" : "=a"(value) : "Nd"(port));
	return value;
}

void machine_start(void);
void machine_timer_start(unsigned period_ms, void (*act)(void)); /* act runs in the interrupt */
void machine_wait(void);					 /* until the next interrupt */
uint64_t machine_clock_ns(void); /* since the timer's start; stands still while the domain does */
uint64_t machine_noise(void);	 /* another number at each boot */
bool machine_button_pressed(void);
[[noreturn]] void machine_power_off(void);
[[noreturn]] void machine_reboot(void);
/* No interrupt reaches it any more. */
[[noreturn]] void machine_freeze(void);

/* bare_paging.c: 2 MiB of physical memory at a virtual address; false when there is no capacity for tables. */
#define MAP_BYTES (UINT64_C(2) << 20)
bool paging_map(uint64_t virtual_address, uint64_t physical_address);
uint64_t paging_take(const struct multiboot_info *info, uint64_t virtual_address, uint64_t bytes); /* bytes it got */

/* bare_text.c: the serial console, and the kernel's command line. */
#define SERIAL 0x3f8
#define SERIAL_STATUS (SERIAL + 5)
void console_start(void);
void console_put(char byte);
/* Both know only %s, %llu and %llx. text_format() cuts what does not fit, and returns the length. */
void print_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
size_t text_format(char *ret, size_t size, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Returns what follows the first `key` in the line, or NULL. */
const char *text_after(const char *line, const char *key);
/* Reads a decimal number, and moves *text behind it. */
unsigned text_read_number(const char **text);

/* bare_memory.c: the checked pages. */
struct memory_load {
	unsigned mb;
	unsigned rate_mb;  /* rewritten per second */
	unsigned touch_mb; /* dirtied per second by one word a page */
};
/* Takes the memory and writes every page. Returns false, and has none, if there is less. */
bool memory_fill(const struct multiboot_info *info, struct memory_load load);
/* Does what the rates ask for since the last call. */
void memory_work(void);
size_t memory_pages(void);
uint64_t memory_pages_rewritten(void);
size_t memory_verify(void);   /* checks all pages, and returns the number of bad ones */
uint64_t memory_errors(void); /* all bad pages so far */
uint64_t *memory_page(size_t page);
