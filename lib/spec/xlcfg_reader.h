/* The state that the parts of the xl.cfg reader share: the file, the new specification, warnings. Internal to the
 * reader. Pure. Returned values are borrowed from the file. Errors of all functions: -EINVAL if a setting is invalid or
 * missing, with the text in r->err. */
#pragma once

#include <stdint.h>

#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg_file.h"
#include "lib/spec/xlcfg_warnings.h"

struct xlcfg_reader {
	struct xlcfg_file file;
	Gantry__DomainSpec *spec;
	struct xlcfg_warnings *warnings; /* may be NULL */
	size_t warnings_dropped;
	struct err *err;
};

/* Returns the position offset bytes after the opening quote of an item. */
struct xlcfg_pos xlcfg__source_pos_in_string(const struct xlcfg_item *item, size_t offset);
void xlcfg__warn(struct xlcfg_reader *r, const struct xlcfg_pos *pos, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
const struct xlcfg_setting *xlcfg__find_key(const struct xlcfg_reader *r, const char *key);

/* These functions leave *ret as it is if the key is not set. A list in place of a single value is an error. */
int xlcfg__read_string(struct xlcfg_reader *r, const char *key, const char **ret);
/* Reads a number from min to max, which may be quoted. */
int xlcfg__read_number(struct xlcfg_reader *r, const char *key, int64_t min, int64_t max, int64_t *ret);
/* Reads a flag: any number but 0 is true. */
int xlcfg__read_bool(struct xlcfg_reader *r, const char *key, int64_t *ret);
/* Reads a list of texts; a single value is an error. */
int xlcfg__read_list(struct xlcfg_reader *r, const char *key, const struct xlcfg_setting **ret);
/* Sets *ret to the index of the value in words, which end with NULL; "" is not one of them. The error lists them. */
int xlcfg__read_choice(struct xlcfg_reader *r, const char *key, const char *const *choices, int64_t *ret);
/* Returns whether the whole text is a number, as strtoll() reads it with base 0. */
bool xlcfg__parse_integer(const char *text, int64_t *ret);

/* ---- the parts, in the order in which they are called ---- */
int xlcfg__read_domain_type(struct xlcfg_reader *r);
/* Whether the key has an effect on the domain. */
bool xlcfg__key_has_effect(const char *name);
/* Warns of keys that are unknown or have no effect. A probable misspelling is an error. */
int xlcfg__check_unsupported_keys(struct xlcfg_reader *r);
/* Reads the fields that are one flag, number, word or text (fields.h). */
int xlcfg__read_simple_spec_fields(struct xlcfg_reader *r);
int xlcfg__default_memory_vcpus(struct xlcfg_reader *r);
int xlcfg__read_cpu_pinning(struct xlcfg_reader *r);
int xlcfg__read_boot(struct xlcfg_reader *r);
/* viridian. */
int xlcfg__read_viridian(struct xlcfg_reader *r);
int xlcfg__read_display(struct xlcfg_reader *r);
/* Reads `usb`. Call it after the display, on which it depends. */
int xlcfg__warn_if_usb_key_ignored(struct xlcfg_reader *r);
int xlcfg__read_disks(struct xlcfg_reader *r);
int xlcfg__read_virtiofs_shares(struct xlcfg_reader *r);
int xlcfg__read_smbios(struct xlcfg_reader *r);
int xlcfg__read_nics(struct xlcfg_reader *r);
int xlcfg__read_cloud_init(struct xlcfg_reader *r);
/* pci, usbdev, usbctrl and usbdevice. */
int xlcfg__read_passthrough(struct xlcfg_reader *r);
/* Applies the defaults of the guest's operating system, after the firmware and the disks. */
int xlcfg__apply_os_defaults(struct xlcfg_reader *r);
