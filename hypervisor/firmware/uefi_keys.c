#include "hypervisor/firmware/uefi_keys.h"

#include <errno.h>
#include <string.h>

#include "lib/cluster/firmware_store.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define VOLUME_HEADER_BYTES 72
#define LIST_BEGIN FIRMWARE_VARS_LIST_AT
#define LIST_END 0x40000 /* the rest of the chip serves the firmware's fault-tolerant writes */
#define START_ID 0x55aa
/* A flash chip can only clear bits: each step in a variable's life clears one more. */
#define STATE_ADDED 0x3f
#define STATE_REPLACED 0x3e /* still valid, unless its successor is complete */
#define STATE_DELETED 0x3c
#define FOR_FIRMWARE_ONLY 0x3 /* attributes: non-volatile, and visible before the operating system starts */
#define NAME_CHARS 32
#define MARK "GantryKeys2023"

/* All numbers are little-endian, like all supported hosts. */
struct guid {
	uint32_t a;
	uint16_t b, c;
	uint8_t d[8];
} __attribute__((packed));

static const struct guid
	authenticated_list = {0xaaf32c78, 0x947b, 0x439a, {0xa1, 0x80, 0x2e, 0x14, 0x4e, 0xc3, 0x77, 0x92}},
	global_variable = {0x8be4df61, 0x93ca, 0x11d2, {0xaa, 0x0d, 0x00, 0xe0, 0x98, 0x03, 0x2b, 0x8c}},
	security_database = {0xd719b2cb, 0x3d3a, 0x4596, {0xa3, 0xbc, 0xda, 0xd0, 0x0e, 0x67, 0x65, 0x6f}},
	x509 = {0xa5c059a1, 0x94e4, 0x4aa7, {0x87, 0xb5, 0xab, 0x15, 0x5c, 0x2b, 0xf0, 0x72}},
	microsoft = {0x77fa9abd, 0x0359, 0x4d32, {0xbd, 0x60, 0x28, 0xf4, 0xe7, 0x8f, 0x78, 0x4b}},
	gantry = {0x6f1c0b52, 0x8d47, 0x4c3e, {0x9a, 0x15, 0x3e, 0x7b, 0xd2, 0x60, 0xc4, 0x89}};

/* The name in UCS-2 and the value follow. */
struct variable {
	uint16_t start_id;
	uint8_t state, reserved;
	uint32_t attributes;
	uint8_t count[8], time[16], key_index[4];
	uint32_t name_bytes, value_bytes;
	struct guid vendor;
} __attribute__((packed));

/* A signature list with one entry. Its certificate follows. */
struct signature_list {
	struct guid type;
	uint32_t list_bytes, header_bytes, entry_bytes;
	struct guid owner;
} __attribute__((packed));

static const struct guid *uefi_vendor_guid(const char *name)
{
	return strcmp(name, MARK) == 0 ? &gantry : name[0] == 'd' ? &security_database : &global_variable;
}

/* Returns the number of bytes, with the closing NUL. */
static size_t to_utf16(const char *name, uint16_t ret[NAME_CHARS])
{
	for (size_t i = 0; i <= strlen(name); i++)
		ret[i] = (uint8_t)name[i];
	return 2 * (strlen(name) + 1);
}

static const uint8_t *uefi_variable_data(const struct variable *v)
{
	return (const uint8_t *)(v + 1) + v->name_bytes;
}

static uint64_t uefi_variable_size(const struct variable *v)
{
	return (sizeof(*v) + (uint64_t)v->name_bytes + v->value_bytes + 3) / 4 * 4;
}

/* Returns the variable at this offset, or NULL at the end of the list. */
static const struct variable *uefi_variable_at_offset(const uint8_t *vars, size_t at)
{
	const struct variable *v = (const void *)(vars + at);

	return at + sizeof(*v) <= LIST_END && v->start_id == START_ID && uefi_variable_size(v) <= LIST_END - at ? v
														: NULL;
}

static const struct variable *find_uefi_variable(const uint8_t *vars, const char *name)
{
	const struct variable *v, *replaced = NULL;
	uint16_t wide[NAME_CHARS];
	size_t bytes = to_utf16(name, wide);

	for (size_t at = LIST_BEGIN; (v = uefi_variable_at_offset(vars, at)); at += uefi_variable_size(v)) {
		if (v->name_bytes != bytes || memcmp(v + 1, wide, bytes) != 0 ||
		    memcmp(&v->vendor, uefi_vendor_guid(name), sizeof(v->vendor)) != 0)
			continue;
		if (v->state == STATE_ADDED)
			return v;
		if (v->state == STATE_REPLACED)
			replaced = v;
	}
	return replaced;
}

const uint8_t *uefi_keys_get_secure_boot_var(const uint8_t *vars, const char *name, size_t *ret_len)
{
	const struct variable *v = find_uefi_variable(vars, name);

	*ret_len = v ? v->value_bytes : 0;
	return v ? uefi_variable_data(v) : NULL;
}

/* Appends the variable with the attributes and the time of `like`, and deletes its old value. */
static int set_uefi_variable(uint8_t *vars, const char *name, const struct variable *like, const struct buf *value,
			     struct err *err)
{
	struct variable new = *like, *old = (struct variable *)find_uefi_variable(vars, name);
	const struct variable *v;
	uint16_t wide[NAME_CHARS];
	size_t at = LIST_BEGIN, end;

	new.start_id = START_ID;
	new.state = STATE_ADDED;
	new.vendor = *uefi_vendor_guid(name);
	new.name_bytes = (uint32_t)to_utf16(name, wide);
	new.value_bytes = (uint32_t)value->len;
	while ((v = uefi_variable_at_offset(vars, at)))
		at += uefi_variable_size(v);
	for (end = at; end < LIST_END && vars[end] == 0xff;)
		end++;
	if (uefi_variable_size(&new) > end - at)
		return err_set(err, ENOSPC, "its UEFI variables have no space for %s", name);
	memcpy(vars + at, &new, sizeof(new));
	memcpy(vars + at + sizeof(new), wide, new.name_bytes);
	memcpy(vars + at + sizeof(new) + new.name_bytes, value->data, value->len);
	if (old)
		old->state = STATE_DELETED;
	return 0;
}

static void add_secure_boot_certs(const char *name, struct buf *value)
{
	for (const struct uefi_certificate *c = uefi_certificates; c->variable; c++) {
		struct signature_list list = {.type = x509,
					      .list_bytes = (uint32_t)(sizeof(list) + c->len),
					      .entry_bytes = (uint32_t)(sizeof(list.owner) + c->len),
					      .owner = microsoft};

		if (strcmp(c->variable, name) != 0 || (value->len && memmem(value->data, value->len, c->der, c->len)))
			continue;
		buf_append(value, &list, sizeof(list));
		buf_append(value, c->der, c->len);
	}
}

static int enroll_secure_boot_certs(uint8_t *vars, const uint8_t *template, const char *name, bool has_owner,
				    struct err *err)
{
	const struct variable *own = find_uefi_variable(vars, name), *usual = find_uefi_variable(template, name);
	const struct variable *from = own || has_owner ? own : usual;
	struct buf value = {0};
	int rc = 0;

	if (!usual)
		return err_set(err, EBADMSG, UEFI_KEYS_TEMPLATE " has no variable %s: install the package ovmf again",
			       name);
	if (from)
		buf_append(&value, uefi_variable_data(from), from->value_bytes);
	add_secure_boot_certs(name, &value);
	if (value.len != (own ? own->value_bytes : 0))
		rc = set_uefi_variable(vars, name, from ?: usual, &value, err);
	buf_free(&value);
	return rc;
}

int uefi_keys_enroll(uint8_t *vars, const uint8_t *template, struct err *err)
{
	static const char *const names[] = {"db", "dbx", "KEK", "PK"};
	bool has_owner = find_uefi_variable(vars, "PK");
	int rc = 0;

	if (memcmp(vars + VOLUME_HEADER_BYTES, &authenticated_list, sizeof(authenticated_list)) != 0)
		return err_set(err, EBADMSG, "its UEFI variables are not in the format of OVMF");
	if (find_uefi_variable(vars, MARK))
		return 0;
	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(names); i++)
		rc = enroll_secure_boot_certs(vars, template, names[i], has_owner, err);
	if (rc == 0)
		rc = set_uefi_variable(vars, MARK, &(struct variable){.attributes = FOR_FIRMWARE_ONLY},
				       &(struct buf){.data = (uint8_t[]){1}, .len = 1}, err);
	return rc < 0 ? rc : 1;
}

int uefi_keys_import_vars(uint8_t *vars, const uint8_t *chip, size_t len, struct err *err)
{
	uint32_t list_bytes = 0; /* with the list's own header */

	if (len >= LIST_BEGIN && memcmp(chip + VOLUME_HEADER_BYTES, &authenticated_list, sizeof(struct guid)) == 0)
		memcpy(&list_bytes, chip + VOLUME_HEADER_BYTES + sizeof(struct guid), sizeof(list_bytes));
	uint64_t end = VOLUME_HEADER_BYTES + (uint64_t)list_bytes;
	if (end < LIST_BEGIN || end > LIST_END || end > len)
		return err_set(err, ENOTSUP, "it is not in the format of OVMF");
	memcpy(vars + LIST_BEGIN, chip + LIST_BEGIN, end - LIST_BEGIN);
	memset(vars + end, 0xff, LIST_END - end);
	return 0;
}

void uefi_keys_list_valid_vars(const uint8_t *vars, struct buf *out)
{
	const struct variable *v;

	for (size_t at = LIST_BEGIN; (v = uefi_variable_at_offset(vars, at)); at += uefi_variable_size(v))
		if (v->state == STATE_ADDED || v->state == STATE_REPLACED)
			buf_append(out, v, uefi_variable_size(v));
}
