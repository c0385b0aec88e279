/* The bare guest's serial console: the lines and commands of the Linux guest. See bareguest.h. */
#include "tests/lab/support/bareguest/bareguest.h"

#define STATUS_RECEIVED 0x01
#define LINE_BYTES_MAX 64u
#define PROMPT "gw> "

static char line[LINE_BYTES_MAX];
static size_t line_length;

static void put_text(const char *text)
{
	while (*text)
		console_put(*text++);
}

/* Does what Windows does at a blue screen (Hyper-V's Top-Level Functional Specification, "Guest Crash
 * Enlightenment"). Needs hv-crash. */
static void report_crash(void)
{
	/* HV_X64_MSR_CRASH_P0 to P4, and CRASH_CTL with its bit CrashNotify. */
	static const uint64_t values[] = {0xd1, 0xffffb00c2a4f7010, 2, 0, 0xfffff80312e51981, UINT64_C(1) << 63};

	print_line("CRASHING");
	for (uint32_t i = 0; i < sizeof(values) / sizeof(values[0]); i++)
		__asm__ volatile("wrmsr"
				 :
				 : "c"(0x40000100 + i), "a"((uint32_t)values[i]), "d"((uint32_t)(values[i] >> 32)));
}

static void print_verify_result(void)
{
	unsigned long long bad = memory_verify(), pages = memory_pages();

	if (memory_errors() == 0)
		print_line("VERIFY ok pages=%llu", pages);
	else
		print_line("VERIFY BAD pages=%llu bad=%llu errors=%llu", pages, bad,
			   (unsigned long long)memory_errors());
}

static void print_status(void)
{
	print_line("STATUS boot=%llx uptime_ms=%llu ticks=%llu pages=%llu rewritten=%llu verify_errors=%llu "
		   "disk_mb=%llu",
		   (unsigned long long)guest.boot_id, (unsigned long long)(machine_clock_ns() / 1000000),
		   (unsigned long long)guest.ticks, (unsigned long long)memory_pages(),
		   (unsigned long long)memory_pages_rewritten(), (unsigned long long)memory_errors(),
		   (unsigned long long)disk_done_mb());
}

/* Prints LEAF:EAX:EBX:ECX:EDX for the leaves with the model, the features, the address width and Hyper-V's features. */
static void print_cpuid(void)
{
	static const uint32_t leaves[] = {0, 1, 7, 0x40000003, 0x40000004, 0x80000001, 0x80000008};

	put_text("CPUID");
	for (size_t i = 0; i < sizeof(leaves) / sizeof(leaves[0]); i++) {
		unsigned long long a = leaves[i], b, c = 0, d;
		char text[64];

		__asm__ volatile("cpuid" : "+a"(a), "=b"(b), "+c"(c), "=d"(d));
		text_format(text, sizeof(text), " %llx:%llx:%llx:%llx:%llx", (unsigned long long)leaves[i], a, b, c, d);
		put_text(text);
	}
	put_text("\r\n");
}

/* Flips one bit, so that a test can see that a fault is found. */
static void damage_memory(void)
{
	if (memory_pages())
		memory_page(memory_pages() / 3)[100] ^= 1;
}

static bool line_is(const char *command)
{
	size_t i = 0;

	while (command[i] && command[i] == line[i])
		i++;
	return command[i] == line[i];
}

static void line_act(void)
{
	if (line_is("verify"))
		print_verify_result();
	else if (line_is("status"))
		print_status();
	else if (line_is("cpuid"))
		print_cpuid();
	else if (line_is("damage"))
		damage_memory();
	else if (line_is("fill"))
		disk_fill();
	else if (line_is("check"))
		disk_check();
	else if (line_is("measure"))
		disk_measure();
	else if (line_is("poweroff"))
		machine_power_off();
	else if (line_is("reboot"))
		machine_reboot();
	else if (line_is("crash"))
		report_crash();
	else if (line_is("freeze"))
		machine_freeze();
	else if (line[0])
		print_line("%s: unknown; there are verify, status, cpuid, damage, fill, check, measure, poweroff, "
			   "reboot, crash, freeze",
			   line);
}

/* Take what was typed since the last call. */
void console_work(void)
{
	while (port_read8(SERIAL_STATUS) & STATUS_RECEIVED) {
		char byte = (char)port_read8(SERIAL);

		if (byte != '\r' && byte != '\n') {
			console_put(byte);
			if (line_length < LINE_BYTES_MAX - 1)
				line[line_length++] = byte;
			continue;
		}
		put_text("\r\n");
		line[line_length] = '\0';
		line_length = 0;
		line_act();
		put_text(PROMPT);
	}
}
