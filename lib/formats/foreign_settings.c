#include "lib/formats/foreign_settings.h"

#include <strings.h>

#include "lib/base/cleanup.h"
#include "lib/formats/foreign_text.h"

void settings__add(struct foreign_settings *s, long line, const char *key, const char *value)
{
	s->v = mem_realloc(s->v, mem_round_up_array_capacity(s->n + 1) * sizeof(*s->v));
	s->v[s->n++] = (struct foreign_setting){str_dup(key), str_dup(value), line};
}

void settings__clear(struct foreign_settings *s)
{
	for (size_t i = 0; i < s->n; i++) {
		free(s->v[i].key);
		free(s->v[i].value);
	}
	free(s->v);
	*s = (struct foreign_settings){0};
}

struct foreign_setting *settings__find(const struct foreign_settings *s, const char *key)
{
	for (size_t i = s->n; i-- > 0;)
		if (strcasecmp(s->v[i].key, key) == 0)
			return &s->v[i];
	return NULL;
}

const char *settings__peek(const struct foreign_settings *s, const char *key)
{
	const struct foreign_setting *found = settings__find(s, key);

	return found ? found->value : "";
}

const char *settings__text(struct foreign_settings *s, const char *key)
{
	struct foreign_setting *found = settings__find(s, key);

	if (!found)
		return "";
	found->read = true;
	return found->value;
}

bool settings__is(struct foreign_settings *s, const char *key, const char *value)
{
	return strcasecmp(settings__peek(s, key), value) == 0 && settings__text(s, key);
}

bool settings__number(struct foreign_settings *s, const char *key, uint64_t min, uint64_t max, uint64_t *ret)
{
	return foreign_text_to_number(settings__peek(s, key), min, max, ret) && settings__text(s, key);
}

int settings__count(struct foreign_reader *r, struct foreign_settings *s, const char *key, uint64_t max, uint64_t *ret)
{
	const struct foreign_setting *found = settings__find(s, key);

	if (!found || settings__number(s, key, 1, max, ret))
		return 0;
	return foreign__fail(r, found->line, "%s: '%.100s' is not a number from 1 to %llu", key, found->value,
			     (unsigned long long)max);
}

void settings__note_unread(struct foreign_reader *r, const struct irrelevant *table, const struct foreign_settings *s,
			   const char *subject)
{
	struct unread u = {r, subject};

	for (size_t i = 0; i < s->n; i++) {
		_cleanup_free_ char *path = subject ? str_printf("%s.%s", subject, s->v[i].key) : str_dup(s->v[i].key);

		if (!s->v[i].read && !foreign__is_irrelevant(table, path, s->v[i].value))
			foreign__unread_add(&u, s->v[i].line, s->v[i].key, s->v[i].value);
	}
	foreign__unread_flush(&u);
}
