/* Keys with values, which remember whether they were read (foreign_reader.h): the lines of a file, or the options of a
 * device. Keys and compared values may be in any case. Of two equal keys the last one counts. Internal to the readers.
 */
#pragma once

#include "lib/formats/foreign_reader.h"

struct foreign_setting {
	char *key, *value;
	long line;
	bool read;
};

struct foreign_settings {
	struct foreign_setting *v;
	size_t n;
};
#define _cleanup_settings_ __attribute__((cleanup(settings__clear)))

void settings__add(struct foreign_settings *s, long line, const char *key, const char *value);
void settings__clear(struct foreign_settings *s);
/* Returns the setting without marking it, or NULL. Valid until the next settings__add(). */
struct foreign_setting *settings__find(const struct foreign_settings *s, const char *key);
/* Returns the value, or "", without marking it. */
const char *settings__peek(const struct foreign_settings *s, const char *key);
/* Returns the value, or "". */
const char *settings__text(struct foreign_settings *s, const char *key);
/* These two mark the setting only if they return true. */
bool settings__is(struct foreign_settings *s, const char *key, const char *value);
bool settings__number(struct foreign_settings *s, const char *key, uint64_t min, uint64_t max, uint64_t *ret);
/* Reads a number from 1 to max, if the key is there. -EINVAL: it has another value. */
int settings__count(struct foreign_reader *r, struct foreign_settings *s, const char *key, uint64_t max, uint64_t *ret);
/* Notes those that are neither read nor irrelevant. With a subject, their paths in the table are SUBJECT.KEY. */
void settings__note_unread(struct foreign_reader *r, const struct irrelevant *table, const struct foreign_settings *s,
			   const char *subject);
