/* The bare guest's start, its command line and its main loop. See bareguest.h. */
#include "tests/lab/support/bareguest/bareguest.h"

#define OBSERVER 0xfe00500au /* 10.80.0.254, in the order of the network */

struct bare_guest guest;

static unsigned option_number(const char *line, const char *key, unsigned minimum, unsigned otherwise)
{
	const char *text = text_after(line, key);
	unsigned value = text ? text_read_number(&text) : otherwise;

	return value < minimum ? minimum : value;
}

static uint32_t option_address(const char *line, const char *key, uint32_t otherwise)
{
	const char *text = text_after(line, key);
	uint32_t address = 0;

	if (!text)
		return otherwise;
	for (unsigned i = 0; i < 4; i++) {
		address |= (text_read_number(&text) & 0xff) << 8 * i;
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
		.uuid = option_number(line, "gw.uuid=", 0, 0),
		.unplug = option_number(line, "gw.unplug=", 0, 0),
		.nmi = option_number(line, "gw.nmi=", 0, 1),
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
	if (guest.options.uuid)
		guest.boot_id = (uint64_t)board_uuid_prefix() << 32 | (uint32_t)guest.boot_id;
	if (!guest.options.nmi)
		board_mask_nmi();
	if (!memory_fill(info,
			 (struct memory_load){guest.options.memory_mb, guest.options.rate_mb, guest.options.touch_mb}))
		print_line("MEMORY BAD cannot have %llu MiB", (unsigned long long)guest.options.memory_mb);
	stamps_start();
	machine_timer_start(guest.options.tick_ms, net_start() ? net_tick : nothing);
	print_line("READY boot=%llx", (unsigned long long)guest.boot_id);
	for (;;) {
		machine_wait();
		if (guest.options.unplug)
			board_eject_requested_devices();
		memory_work();
		console_work();
		disk_work();
		stamps_work();
		if (machine_button_pressed()) {
			print_line("POWER button");
			machine_power_off();
		}
	}
}
