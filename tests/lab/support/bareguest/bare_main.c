/* The bare guest's start, its command line and its main loop. See bareguest.h. */
#include "tests/lab/support/bareguest/bareguest.h"

#define OBSERVER 0xfe00500au /* 10.80.0.254, in the order of the network */

struct bare_guest guest;

void bare_main(const struct multiboot_info *info);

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

/* What stands behind `key`, which begins a word; NULL if it is not there. */
static const char *option_find(const char *line, const char *key)
{
	for (; *line; line++) {
		size_t i = 0;

		while (key[i] && line[i] == key[i])
			i++;
		if (!key[i])
			return line + i;
	}
	return NULL;
}

static unsigned number_read(const char **text)
{
	unsigned value = 0;

	for (; **text >= '0' && **text <= '9'; (*text)++)
		value = value * 10 + (unsigned)(**text - '0');
	return value;
}

static unsigned option_number(const char *line, const char *key, unsigned minimum, unsigned otherwise)
{
	const char *text = option_find(line, key);
	unsigned value = text ? number_read(&text) : otherwise;

	return value < minimum ? minimum : value;
}

static uint32_t option_address(const char *line, const char *key, uint32_t otherwise)
{
	const char *text = option_find(line, key);
	uint32_t address = 0;

	if (!text)
		return otherwise;
	for (unsigned i = 0; i < 4; i++) {
		address |= (number_read(&text) & 0xff) << 8 * i;
		text += *text == '.';
	}
	return address;
}

static void options_read(const char *line)
{
	guest.options = (struct bare_options){
		.address = option_address(line, "gw.ip=", 0),
		.observer = option_address(line, "gw.observer=", OBSERVER),
		.observer_port = option_number(line, "gw.port=", 1, 7900),
		.ipv6 = option_number(line, "gw.ipv6=", 0, 0),
		.memory_mb = option_number(line, "gw.mb=", 1, 16),
		.rate_mb = option_number(line, "gw.rate=", 0, 1),
		.touch_mb = option_number(line, "gw.touch=", 0, 0),
		.tick_ms = option_number(line, "gw.tick_ms=", 1, 10),
		.disk_rate_mb = option_number(line, "gw.disk_rate=", 1, 4),
	};
}

static void nothing(void)
{
}

/* The command line may lie where the pages will be: it is read first. */
void bare_main(const struct multiboot_info *info)
{
	options_read((const char *)(uint64_t)info->command_line);
	console_start();
	machine_start();
	guest.boot_id = machine_noise();
	if (!memory_fill(info))
		print_line("MEMORY BAD cannot have %llu MiB", (unsigned long long)guest.options.memory_mb);
	machine_timer_start(guest.options.tick_ms, net_start() ? net_tick : nothing);
	print_line("READY boot=%llx", (unsigned long long)guest.boot_id);
	for (;;) {
		machine_wait();
		memory_work();
		console_work();
		disk_work();
		if (machine_button_pressed()) {
			print_line("POWER button");
			machine_power_off();
		}
	}
}
