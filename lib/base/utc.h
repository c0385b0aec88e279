/* Points in time as users read them. Pure: the model puts them into the messages of conditions. */
#pragma once

#include <stdint.h>

#include "lib/base/buf.h"

struct utc_date {
	unsigned year, month, day; /* month and day begin at 1 */
};

/* Returns the date in the Gregorian calendar so many days after 1970-01-01. */
static inline struct utc_date utc_date_of_day(uint64_t days)
{
	static const unsigned lengths[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
	const uint64_t cycle_days = 146097; /* the calendar repeats after 400 years */
	struct utc_date date = {1970 + (unsigned)(days / cycle_days) * 400, 1, (unsigned)(days % cycle_days) + 1};

	for (;;) {
		bool leap = date.year % 4 == 0 && (date.year % 100 != 0 || date.year % 400 == 0);
		unsigned length = lengths[date.month - 1] + (leap && date.month == 2);

		if (date.day <= length)
			return date;
		date.day -= length;
		date.year += date.month == 12;
		date.month = date.month % 12 + 1;
	}
}

/* Returns "2026-12-22T02:00:05Z" for milliseconds since 1970. Owner: caller. */
static inline char *utc_to_string(uint64_t ms)
{
	struct utc_date date = utc_date_of_day(ms / 86400000);
	unsigned s = (unsigned)(ms / 1000 % 86400);

	return str_printf("%u-%02u-%02uT%02u:%02u:%02uZ", date.year, date.month, date.day, s / 3600, s / 60 % 60,
			  s % 60);
}
