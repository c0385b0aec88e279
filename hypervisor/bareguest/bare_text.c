/* Formats and reads text, and prints it on the serial console. See bare.h. */
#include <stdarg.h>

#include "hypervisor/bareguest/bare.h"

#define SERIAL_FIFO (SERIAL + 2)
#define STATUS_CAN_SEND 0x20
#define LINE_BYTES 256u

struct text {
	char *bytes;
	size_t length, size;
};

static void text_append(struct text *text, char byte)
{
	if (text->length + 1 < text->size)
		text->bytes[text->length++] = byte;
}

static void text_append_number(struct text *text, unsigned long long value, unsigned base)
{
	if (value >= base)
		text_append_number(text, value / base, base);
	text_append(text, "0123456789abcdef"[value % base]);
}

static size_t text_vformat(struct text text, const char *format, va_list arguments)
{
	for (; *format; format++) {
		if (*format != '%') {
			text_append(&text, *format);
		} else if (format[1] == 's') {
			for (const char *s = va_arg(arguments, const char *); *s; s++)
				text_append(&text, *s);
			format++;
		} else {
			text_append_number(&text, va_arg(arguments, unsigned long long), format[3] == 'x' ? 16 : 10);
			format += 3;
		}
	}
	text.bytes[text.length] = '\0';
	return text.length;
}

size_t text_format(char *ret, size_t size, const char *format, ...)
{
	va_list arguments;
	size_t length;

	va_start(arguments, format);
	length = text_vformat((struct text){.bytes = ret, .size = size}, format, arguments);
	va_end(arguments);
	return length;
}

const char *text_after(const char *line, const char *key)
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

unsigned text_read_number(const char **text)
{
	unsigned value = 0;

	for (; **text >= '0' && **text <= '9'; (*text)++)
		value = value * 10 + (unsigned)(**text - '0');
	return value;
}

void console_start(void)
{
	port_write8(SERIAL_FIFO, 0x7); /* on, and empty: whole commands arrive at once */
}

void console_put(char byte)
{
	while (!(port_read8(SERIAL_STATUS) & STATUS_CAN_SEND))
		;
	port_write8(SERIAL, (uint8_t)byte);
}

void print_line(const char *format, ...)
{
	char line[LINE_BYTES];
	va_list arguments;

	va_start(arguments, format);
	text_vformat((struct text){.bytes = line, .size = sizeof(line)}, format, arguments);
	va_end(arguments);
	for (const char *at = line; *at; at++)
		console_put(*at);
	console_put('\r');
	console_put('\n');
}
