/* The bare guest's processor and board: interrupts, timer, clock, power. See bare.h.
 *
 * SeaBIOS puts the registers of ACPI at the same ports on both of QEMU's boards.
 */
#include "hypervisor/bareguest/bare.h"

#define VECTORS 256u
#define FAULTS 32u
#define TIMER_VECTOR 32u
#define CODE_SEGMENT 8u
#define INTERRUPT_GATE 0x8e00u

#define PIC_MASTER 0x20
#define PIC_SLAVE 0xa0
#define PIC_END 0x20
#define PIT_CHANNEL0 0x40
#define PIT_CONTROL 0x43
#define PIT_HZ 1193182u
#define PIT_PERIOD_MS_MAX 50u /* it counts 16 bits */
#define RTC_INDEX 0x70
#define RTC_DATA 0x71

#define ACPI_STATUS 0x600
#define ACPI_ENABLE 0x602 /* what may be reported in the status */
#define ACPI_CONTROL 0x604
#define ACPI_TIMER 0x608
#define ACPI_TIMER_HZ 3579545u
#define ACPI_TIMER_MASK 0xffffffu
#define ACPI_BUTTON 0x100
#define ACPI_SLEEP_S5 0x2000
#define RESET_CONTROL 0xcf9

struct gate {
	uint16_t offset_low;
	uint16_t segment;
	uint16_t type;
	uint16_t offset_middle;
	uint32_t offset_high;
	uint32_t unused;
};

struct gates_pointer {
	uint16_t limit;
	uint64_t base;
} __attribute__((packed));

struct interrupt_frame {
	uint64_t qwords[5]; /* address, segment, flags, stack, its segment; of some faults after a code */
};

static struct gate gates[VECTORS];
static void (*timer_act)(void);
static uint64_t clock_counted; /* of the ACPI timer, which itself begins anew every 4.7 s */
static uint32_t clock_last;

__attribute__((interrupt)) static void on_fault(struct interrupt_frame *frame)
{
	uint64_t address;

	__asm__ volatile("mov %%cr2, %0" : "=r"(address));
	print_line("CRASH BAD fault at %llx/%llx, address %llx", (unsigned long long)frame->qwords[0],
		   (unsigned long long)frame->qwords[1], (unsigned long long)address);
	for (;;)
		__asm__ volatile("cli; hlt");
}

__attribute__((interrupt)) static void on_stray(struct interrupt_frame *frame)
{
}

static void clock_count(void)
{
	uint32_t now = port_read32(ACPI_TIMER) & ACPI_TIMER_MASK;

	clock_counted += (now - clock_last) & ACPI_TIMER_MASK;
	clock_last = now;
}

__attribute__((interrupt)) static void on_timer(struct interrupt_frame *frame)
{
	port_write8(PIC_MASTER, PIC_END);
	clock_count();
	timer_act();
}

static void gate_set(unsigned vector, void (*handler)(struct interrupt_frame *))
{
	uint64_t address = (uint64_t)handler;

	gates[vector] = (struct gate){.offset_low = (uint16_t)address,
				      .segment = CODE_SEGMENT,
				      .type = INTERRUPT_GATE,
				      .offset_middle = (uint16_t)(address >> 16),
				      .offset_high = (uint32_t)(address >> 32)};
}

/* Both controllers: their vectors, how they are connected, and nothing let through but the timer. */
static void pic_start(void)
{
	port_write8(PIC_MASTER, 0x11);
	port_write8(PIC_SLAVE, 0x11);
	port_write8(PIC_MASTER + 1, TIMER_VECTOR);
	port_write8(PIC_SLAVE + 1, TIMER_VECTOR + 8);
	port_write8(PIC_MASTER + 1, 4);
	port_write8(PIC_SLAVE + 1, 2);
	port_write8(PIC_MASTER + 1, 1);
	port_write8(PIC_SLAVE + 1, 1);
	port_write8(PIC_MASTER + 1, 0xfe);
	port_write8(PIC_SLAVE + 1, 0xff);
}

void machine_start(void)
{
	const struct gates_pointer pointer = {sizeof(gates) - 1, (uint64_t)gates};

	for (unsigned vector = 0; vector < VECTORS; vector++)
		gate_set(vector, vector < FAULTS ? on_fault : on_stray);
	gate_set(TIMER_VECTOR, on_timer);
	__asm__ volatile("lidt %0" : : "m"(pointer));
	pic_start();
	port_write16(ACPI_ENABLE, ACPI_BUTTON);
}

void machine_timer_start(unsigned period_ms, void (*act)(void))
{
	unsigned count = PIT_HZ * (period_ms < PIT_PERIOD_MS_MAX ? period_ms : PIT_PERIOD_MS_MAX) / 1000;

	timer_act = act;
	clock_last = port_read32(ACPI_TIMER) & ACPI_TIMER_MASK;
	port_write8(PIT_CONTROL, 0x34); /* channel 0, both bytes, again and again */
	port_write8(PIT_CHANNEL0, (uint8_t)count);
	port_write8(PIT_CHANNEL0, (uint8_t)(count >> 8));
	__asm__ volatile("sti");
}

void machine_wait(void)
{
	__asm__ volatile("hlt" : : : "memory");
}

/* Counted by the interrupt, so that no turn of the ACPI timer is missed; as fine as the timer's period. */
uint64_t machine_clock_ns(void)
{
	uint64_t counted = *(volatile uint64_t *)&clock_counted;

	return counted / ACPI_TIMER_HZ * 1000000000u + counted % ACPI_TIMER_HZ * 1000000000u / ACPI_TIMER_HZ;
}

uint64_t machine_noise(void)
{
	uint64_t noise = __builtin_ia32_rdtsc();

	for (uint8_t field = 0; field < 10; field++) { /* the date and the time */
		port_write8(RTC_INDEX, field);
		noise = (noise ^ port_read8(RTC_DATA)) * 0x9e3779b97f4a7c15u;
		noise ^= __builtin_ia32_rdtsc() ^ noise >> 29;
	}
	return noise;
}

bool machine_button_pressed(void)
{
	return port_read16(ACPI_STATUS) & ACPI_BUTTON;
}

void machine_power_off(void)
{
	port_write16(ACPI_CONTROL, ACPI_SLEEP_S5);
	for (;;)
		machine_wait();
}

void machine_reboot(void)
{
	port_write8(RESET_CONTROL, 0x6);
	for (;;)
		machine_wait();
}

void machine_freeze(void)
{
	print_line("FROZEN");
	port_write8(PIT_CONTROL, 0x30); /* the timer waits for a number; it would wake QEMU's thread for nothing */
	for (;;)
		__asm__ volatile("cli; hlt");
}

/* What the compiler may call; without an operating system there is no library. */
void *memcpy(void *to, const void *from, size_t length)
{
	void *at = to;

	__asm__ volatile("rep movsb" : "+D"(at), "+S"(from), "+c"(length) : : "memory");
	return to;
}

void *memset(void *to, int byte, size_t length)
{
	void *at = to;

	__asm__ volatile("rep stosb" : "+D"(at), "+c"(length) : "a"(byte) : "memory");
	return to;
}
