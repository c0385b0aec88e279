#include "lib/cluster/units.h"

#include <errno.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

static int fail_invalid_number_or_unit(struct err *err, const char *what, const char *text, const char *want)
{
	return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_USAGE, "%s '%.60s' must be %s", what, text, want);
}

int units_parse_bytes(const char *what, const char *text, int rate, uint64_t *ret, struct err *err)
{
	static const char letters[] = "KMGTP";
	const char *want = rate ? "a rate such as 100M or 1GiB/s" : "a size such as 512M, 10G or 1TiB";
	const char *p = text;
	uint64_t value;
	unsigned shift = 0;

	if (!str_parse_number(&p, &value))
		return fail_invalid_number_or_unit(err, what, text, want);
	if (*p != '\0' && strchr(letters, *p)) {
		shift = 10 * (unsigned)(strchr(letters, *p) - letters + 1);
		p++;
		if (strncmp(p, "iB", 2) == 0)
			p += 2;
	}
	if (*p == 'B' && p[-1] != 'B')
		p++;
	if (rate && strcmp(p, "/s") == 0)
		p += 2;
	if (*p != '\0')
		return fail_invalid_number_or_unit(err, what, text, want);
	if (shift && value > UINT64_MAX >> shift)
		return fail_invalid_number_or_unit(err, what, text, "smaller");
	*ret = value << shift;
	return 0;
}

int units_parse_number(const char *what, const char *text, uint64_t min, uint64_t max, uint64_t *ret, struct err *err)
{
	const char *p = text;
	uint64_t value;

	if (!str_parse_number(&p, &value) || *p != '\0' || value < min || value > max) {
		_cleanup_free_ char *want = str_printf("a number from %" PRIu64 " to %" PRIu64, min, max);
		return fail_invalid_number_or_unit(err, what, text, want);
	}
	*ret = value;
	return 0;
}

int units_parse_seconds(const char *what, const char *text, uint64_t min, uint64_t max, uint64_t *ret, struct err *err)
{
	static const struct {
		char letter;
		uint64_t seconds;
	} units[] = {{'\0', 1}, {'s', 1}, {'m', 60}, {'h', 3600}, {'d', 86400}};
	const char *p = text;
	uint64_t value;
	bool ok = str_parse_number(&p, &value);
	size_t i = 0;

	while (ok && i < ARRAY_SIZE(units) && units[i].letter != *p)
		i++;
	ok = ok && i < ARRAY_SIZE(units) && (*p == '\0' || p[1] == '\0') && !ckd_mul(&value, value, units[i].seconds);
	if (!ok || value < min || value > max) {
		_cleanup_free_ char *least = units_format_ms(min * 1000), *most = units_format_ms(max * 1000);
		_cleanup_free_ char *want = str_printf("a time such as 90s, 30m or 2h, from %s to %s", least, most);
		return fail_invalid_number_or_unit(err, what, text, want);
	}
	*ret = value;
	return 0;
}

char *units_format_seconds(uint64_t seconds)
{
	uint64_t unit = !seconds || seconds % 60	      ? 1
			: seconds % 3600		      ? 60
			: seconds % 86400 || seconds == 86400 ? 3600
							      : 86400;

	return str_printf("%" PRIu64 "%c", seconds / unit,
			  unit == 1	 ? 's'
			  : unit == 60	 ? 'm'
			  : unit == 3600 ? 'h'
					 : 'd');
}

char *units_format_bytes(uint64_t bytes)
{
	static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
	double value = (double)bytes;
	size_t i = 0;

	for (; value >= 1024 && i + 1 < ARRAY_SIZE(units); i++)
		value /= 1024;
	if (i == 0 || value >= 100 || value == (double)(uint64_t)value)
		return str_printf("%.0f %s", value, units[i]);
	return str_printf("%.1f %s", value, units[i]);
}

char *units_format_ms(uint64_t ms)
{
	uint64_t s = ms / 1000;

	if (ms < 1000)
		return str_printf("%" PRIu64 " ms", ms);
	if (s < 60)
		return str_printf("%" PRIu64 ".%" PRIu64 " s", s, ms % 1000 / 100);
	if (s < 3600)
		return str_printf("%" PRIu64 " min %" PRIu64 " s", s / 60, s % 60);
	if (s < 86400)
		return str_printf("%" PRIu64 " h %" PRIu64 " min", s / 3600, s / 60 % 60);
	return str_printf("%" PRIu64 " d %" PRIu64 " h", s / 86400, s / 3600 % 24);
}
