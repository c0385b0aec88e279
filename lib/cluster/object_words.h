/* How users write rules, fence devices and migration options, on the command line and in the file of `cluster apply`.
 * Pure. */
#pragma once

#include <stdbool.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* "apart", "together", "hosts", "not-hosts". */
const char *rule_kind_word(Gantry__RuleKind kind);
int rule_kind_parse(const char *word, Gantry__RuleKind *ret, struct err *err);
/* "secure", "direct"; "off", "zstd", "auto". *ret stays as it was on an error. */
int data_plane_parse(const char *what, const char *text, Gantry__DataPlane *ret, struct err *err);
int compression_parse(const char *what, const char *text, Gantry__Compression *ret, struct err *err);
/* Whether a parameter is a password, which must not appear in lists, events or logs. */
bool fence_param_is_secret(const char *key);
/* "a, b, c". Owner: caller. */
char *words_joined(char *const *words, size_t n);
