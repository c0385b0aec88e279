/* An error message for users. Owned by the caller (usually on its stack); a function that fails fills it in and returns
 * a negative errno. The text names the object, the reason and the remedy: "volume 'web1': no pool 'fast'; see
 * 'clusterctl pool list'". Libraries never log errors: whoever handles an error logs it once. A NULL err is allowed. */
#pragma once

#include <stdarg.h>
#include <stddef.h>

#define ERR_TEXT_MAX 512
/* STATUS(NOT_FOUND) is a value of enum Status, for files that include proto/model.pb-c.h. */
#define STATUS(x) GANTRY__STATUS__STATUS_##x

struct err {
	int status; /* exit status for the user (enum Gantry__Status); 0: derived from the errno */
	char text[ERR_TEXT_MAX];
};

/* Sets the text and returns -errnum. errnum is positive (EINVAL...). Cannot fail itself. */
int err_set(struct err *err, int errnum, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Like err_set(), with an explicit exit status (Gantry__Status). Cannot fail itself. */
int err_set_status(struct err *err, int errnum, int status, const char *fmt, ...) __attribute__((format(printf, 4, 5)));
/* Puts "prefix: " before the existing text. Returns rc unchanged. Cannot fail itself. */
int err_prefix(struct err *err, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Repairs a text that was made with an empty reason: "web1: " becomes "web1: no reason was given", and "()" is removed.
 * size: of the array. */
void err_text_fix_empty_reason(char *text, size_t size);
/* Returns the exit status for an error: err->status if set, otherwise derived from -rc (ENOENT 105, EEXIST 108, ...).
 * Cannot fail. */
int err_exit_status(const struct err *err, int rc);
