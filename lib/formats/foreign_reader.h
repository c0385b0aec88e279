/* What all readers share: their state, errors and notes. Internal to them.
 *
 * No setting is dropped silently. The accessors of xmlfile_reader.h and foreign_settings.h mark what a reader has
 * understood. In the end each other setting gives a note, unless the reader's table of irrelevant ones has it. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/formats/foreign_extras.h"
#include "lib/spec/guest_os.h"
#include "lib/spec/xlcfg_warnings.h"

#define FOREIGN_PATH_CHARS 200 /* more of a path or value is neither compared nor shown */

/* Settings that need no note. A table ends with an empty row. */
struct irrelevant {
	const char *reason;
	/* PATH or PATH=VALUE, separated by blanks: patterns of fnmatch(3) with @(a|b), in any case. */
	const char *patterns;
};

struct _xmlNode;

struct foreign_reader {
	const char *name;
	Gantry__DomainSpec *spec;
	struct foreign_extras extras;
	struct guest_os_import was;
	struct xlcfg_warnings *warnings; /* may be NULL */
	struct err *err;
	bool no_lines; /* the user has no file in which to look a line up */
	const struct irrelevant *irrelevant;
	/* Returns what stands for an element in paths; "": nothing; NULL: its name. Owner: caller. */
	char *(*path_step)(const struct _xmlNode *element);
};

/* Collects the unread settings of one subject, such as "disk vda", into as few notes as stay readable. Without a
 * subject each line gets its own. */
struct unread {
	struct foreign_reader *r;
	const char *subject;
	long line;
	size_t n;
	struct buf list;
};

bool foreign__is_irrelevant(const struct irrelevant *table, const char *path, const char *value);
void foreign__unread_add(struct unread *u, long line, const char *path, const char *value);
/* Writes the last note. */
void foreign__unread_flush(struct unread *u);

/* line 0: the note is about the whole machine. */
void foreign__note(struct foreign_reader *r, long line, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Sets r->err to "name:line: text" with status 65; returns -EINVAL. */
int foreign__fail(struct foreign_reader *r, long line, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* -EINVAL: the text has more than LIMIT_XLCFG_BYTES or a zero byte, or is not UTF-8. */
int foreign__check_text(const char *name, const char *text, size_t len, struct err *err);
/* Hands the results to the caller if rc is 0, and else frees them. ret_extras may be NULL. Returns rc. Cannot fail. */
int foreign__return(struct foreign_reader *r, int rc, Gantry__DomainSpec **ret, struct foreign_extras *ret_extras);
