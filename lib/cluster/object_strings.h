/* How users write rules, fence devices and migration options, on the command line and in the file of `cluster apply`.
 * Pure. */
#pragma once

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* "apart", "together", "hosts", "not-hosts". */
const char *rule_affinity_kind_to_string(Gantry__RuleKind kind);
/* Parses one of these names. -EINVAL: it is unknown. */
int rule_affinity_kind_parse(const char *name, Gantry__RuleKind *ret, struct err *err);
/* Parses "secure" or "direct". -EINVAL: any other text; the error names `what`, and *ret is unchanged. */
int data_plane_mode_parse(const char *what, const char *text, Gantry__DataPlane *ret, struct err *err);
/* Parses "off", "zstd" or "auto". Fails like data_plane_mode_parse(). */
int compression_mode_parse(const char *what, const char *text, Gantry__Compression *ret, struct err *err);
/* Whether a parameter is a password, which must not appear in lists, events or logs. */
bool fence_param_is_secret(const char *key);
/* "a, b, c". Owner: caller. */
char *strings_join_with_commas(char *const *strings, size_t n);
