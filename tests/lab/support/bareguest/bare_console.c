/* The bare guest's serial console: the lines and commands of the Linux guest. See bareguest.h. */
#include <stdarg.h>

#include "tests/lab/support/bareguest/bareguest.h"

#define SERIAL 0x3f8
#define SERIAL_FIFO (SERIAL + 2)
#define SERIAL_STATUS (SERIAL + 5)
#define STATUS_RECEIVED 0x01
#define STATUS_CAN_SEND 0x20
#define LINE_BYTES_MAX 64u
#define PROMPT "gw> "

static char line[LINE_BYTES_MAX];
static size_t line_length;

static void put(char byte)
{
	while (!(port_read8(SERIAL_STATUS) & STATUS_CAN_SEND))
		;
	port_write8(SERIAL, (uint8_t)byte);
}

static void put_text(const char *text)
{
	while (*text)
		put(*text++);
}

static void put_number(unsigned long long value, unsigned base)
{
	char digits[24];
	size_t at = sizeof(digits);

	digits[--at] = '\0';
	do {
		digits[--at] = "0123456789abcdef"[value % base];
		value /= base;
	} while (value);
	put_text(digits + at);
}

void print_line(const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	for (; *format; format++) {
		if (*format != '%') {
			put(*format);
		} else if (format[1] == 's') {
			put_text(va_arg(arguments, const char *));
			format++;
		} else { /* %llu, %llx */
			put_number(va_arg(arguments, unsigned long long), format[3] == 'x' ? 16 : 10);
			format += 3;
		}
	}
	va_end(arguments);
	put_text("\r\n");
}

static void print_verify_result(void)
{
	unsigned long long bad = memory_verify(), pages = memory_pages();

	if (guest.verify_errors == 0)
		print_line("VERIFY ok pages=%llu", pages);
	else
		print_line("VERIFY BAD pages=%llu bad=%llu errors=%llu", pages, bad,
			   (unsigned long long)guest.verify_errors);
}

static void print_status(void)
{
	print_line("STATUS boot=%llx uptime_ms=%llu ticks=%llu pages=%llu rewritten=%llu verify_errors=%llu "
		   "disk_mb=%llu",
		   (unsigned long long)guest.boot_id, (unsigned long long)(machine_clock_ns() / 1000000),
		   (unsigned long long)guest.ticks, (unsigned long long)memory_pages(),
		   (unsigned long long)memory_pages_rewritten(), (unsigned long long)guest.verify_errors,
		   (unsigned long long)disk_done_mb());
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
	else if (line_is("damage"))
		memory_damage();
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
	else if (line_is("freeze"))
		machine_freeze();
	else if (line[0])
		print_line(
			"%s: unknown; there are verify, status, damage, fill, check, measure, poweroff, reboot, freeze",
			line);
}

void console_start(void)
{
	port_write8(SERIAL_FIFO, 0x7); /* on, and empty: whole commands arrive at once */
}

/* Take what was typed since the last call. */
void console_work(void)
{
	while (port_read8(SERIAL_STATUS) & STATUS_RECEIVED) {
		char byte = (char)port_read8(SERIAL);

		if (byte != '\r' && byte != '\n') {
			put(byte);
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
