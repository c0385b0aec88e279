/* What is in a firmware store: Secure Boot's keys in the installed OVMF's variables, and the slots of the TPM. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/cluster/firmware_store.h"
#include "hypervisor/firmware/swtpm_file.h"
#include "hypervisor/firmware/tpm_slots.h"
#include "hypervisor/firmware/uefi_keys.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_args.h"

#define LIST_END 0x40000

static uint8_t *vars_of(const char *path)
{
	struct buf content = {0};

	assert_int_equal(atomic_file_read(path, FIRMWARE_VARS_BYTES, &content, NULL), 0);
	uint8_t *exact = mem_dup(content.data, FIRMWARE_VARS_BYTES);
	buf_free(&content);
	return exact;
}

static uint8_t *in_variable(const uint8_t *vars, const char *name, const char *text)
{
	size_t len;
	const uint8_t *value = uefi_keys_get_secure_boot_var(vars, name, &len);

	return value ? memmem(value, len, text, strlen(text)) : NULL;
}

static void assert_keys_of_2023(const uint8_t *vars)
{
	assert_non_null(in_variable(vars, "KEK", "Microsoft Corporation KEK 2K CA 2023"));
	assert_non_null(in_variable(vars, "db", "Windows UEFI CA 2023"));
	assert_non_null(in_variable(vars, "db", "Microsoft UEFI CA 2023"));
	assert_non_null(in_variable(vars, "db", "Microsoft Option ROM UEFI CA 2023"));
	assert_null(in_variable(vars, "db", "KEK 2K"));
}

static void test_empty_uefi_store_enrolls_old_and_new_keys_once(void **state)
{
	_cleanup_free_ uint8_t *vars = vars_of(FIRMWARE_VARS_TEMPLATE), *template = vars_of(UEFI_KEYS_TEMPLATE);

	assert_int_equal(uefi_keys_enroll(vars, template, NULL), 1);
	assert_keys_of_2023(vars);
	assert_non_null(in_variable(vars, "PK", "Debian"));
	assert_non_null(in_variable(vars, "KEK", "Microsoft Corporation KEK CA 2011"));
	assert_non_null(in_variable(vars, "db", "Microsoft Windows Production PCA 2011"));
	assert_non_null(in_variable(vars, "db", "Microsoft Corporation UEFI CA 2011"));

	/* The owner replaces a key. */
	*in_variable(vars, "db", "Windows UEFI CA 2023") = 'X';
	_cleanup_free_ uint8_t *before = mem_dup(vars, FIRMWARE_VARS_BYTES);
	assert_int_equal(uefi_keys_enroll(vars, template, NULL), 0);
	assert_memory_equal(vars, before, FIRMWARE_VARS_BYTES);
}

static void test_custom_secure_boot_keys_are_preserved(void **state)
{
	_cleanup_free_ uint8_t *vars = vars_of(UEFI_KEYS_TEMPLATE), *template = vars_of(UEFI_KEYS_TEMPLATE);

	memcpy(in_variable(vars, "PK", "Debian"), "Owner1", 6);
	memcpy(in_variable(vars, "db", "Production"), "Owner2", 6);
	assert_int_equal(uefi_keys_enroll(vars, template, NULL), 1);
	assert_keys_of_2023(vars);
	assert_non_null(in_variable(vars, "PK", "Owner1"));
	assert_non_null(in_variable(vars, "db", "Owner2"));
}

static void test_secure_boot_key_enrollment_is_safe_on_corrupt_uefi_variables(void **state)
{
	_cleanup_free_ uint8_t *template = vars_of(UEFI_KEYS_TEMPLATE), *vars = vars_of(FIRMWARE_VARS_TEMPLATE);
	unsigned seed = 1;

	memset(vars + 4096, 0, LIST_END - 4096);
	assert_int_equal(uefi_keys_enroll(vars, template, NULL), -ENOSPC);
	memset(vars, 0xff, FIRMWARE_VARS_BYTES);
	assert_int_equal(uefi_keys_enroll(vars, template, NULL), -EBADMSG);
	for (int i = 0; i < 300; i++) {
		memcpy(vars, template, FIRMWARE_VARS_BYTES);
		for (int k = 0; k < 40; k++)
			vars[100 + rand_r(&seed) % 20000] = (uint8_t)rand_r(&seed);
		if (uefi_keys_enroll(vars, template, NULL) == 1)
			assert_int_equal(uefi_keys_enroll(vars, template, NULL), 0);
		assert_memory_equal(vars + LIST_END, template + LIST_END, FIRMWARE_VARS_BYTES - LIST_END);
	}
}

/* Returns where it was written. */
static size_t put(uint8_t *store, const char *text)
{
	size_t at, len;

	assert_int_equal(
		tpm_slots_encode_state(store, "key", &(struct buf){(uint8_t *)text, strlen(text)}, &at, &len, NULL), 0);
	assert_true(at >= FIRMWARE_VARS_BYTES && at % 4096 == 0 && len == 4096);
	return at;
}

static void assert_state(const uint8_t *store, const char *key, int rc, const char *text)
{
	struct buf state = {0};

	assert_int_equal(tpm_slots_read_state(store, key, &state, NULL), rc);
	assert_string_equal(buf_str(&state), text);
	buf_free(&state);
}

static void test_torn_tpm_write_keeps_previous_state(void **state)
{
	_cleanup_free_ uint8_t *store = mem_alloc(FIRMWARE_STORE_BYTES);

	assert_state(store, "key", 0, "");
	store[put(store, "lost")] ^= 1;
	assert_state(store, "key", 0, "");
	put(store, "one");
	size_t second = put(store, "two");
	assert_state(store, "key", 0, "two");
	store[put(store, "three") + 96] ^= 1;
	assert_state(store, "key", 0, "two");
	size_t last = put(store, "four");
	assert_state(store, "key", 0, "four");

	/* Neither of these may pass for a new TPM. */
	assert_state(store, "other", -EKEYREJECTED, "");
	store[second] ^= 1;
	store[last] ^= 1;
	assert_state(store, "key", -EBADMSG, "");
}

static void test_oversized_tpm_state_is_rejected(void **state)
{
	_cleanup_free_ uint8_t *store = mem_alloc(FIRMWARE_STORE_BYTES), *big = mem_alloc(FIRMWARE_TPM_SLOT_BYTES);
	size_t at, len;

	assert_int_equal(
		tpm_slots_encode_state(store, "k", &(struct buf){big, FIRMWARE_TPM_SLOT_BYTES}, &at, &len, NULL),
		-EFBIG);
	assert_int_equal(
		tpm_slots_encode_state(store, "k", &(struct buf){big, FIRMWARE_TPM_SLOT_BYTES - 96}, &at, &len, NULL),
		0);
	assert_int_equal(at + len, FIRMWARE_STORE_BYTES);
}

static void test_variables_of_older_ovmf_build_are_converted(void **state)
{
	_cleanup_free_ uint8_t *vars = vars_of(FIRMWARE_VARS_TEMPLATE), *enrolled = vars_of(UEFI_KEYS_TEMPLATE);
	struct buf old = {0};
	size_t len, expected;

	/* Debian 13 no longer has the 2M build. Its chip has 128 KiB, and a shorter list whose size is at offset 88. */
	buf_append(&old, enrolled, 128 << 10);
	memcpy(old.data + 88, &(uint32_t){0xdfb8}, sizeof(uint32_t));
	assert_int_equal(uefi_keys_import_vars(vars, old.data, 4096, NULL), -ENOTSUP);
	assert_int_equal(uefi_keys_import_vars(vars, old.data, old.len, NULL), 0);
	const uint8_t *db = uefi_keys_get_secure_boot_var(vars, "db", &len),
		      *usual = uefi_keys_get_secure_boot_var(enrolled, "db", &expected);
	assert_int_equal(len, expected);
	assert_memory_equal(db, usual, len);
	buf_free(&old);
}

/* test_takeover.py has the states of a real swtpm. */
static void test_unsupported_swtpm_state_is_rejected(void **state)
{
	static const struct {
		size_t at;
		uint8_t value;
		int rc;
	} cases[] = {{0, 2, 0},		{5, 1, -ENOTSUP},  {18, 0, -ENOTSUP},
		     {23, 4, -ENOTSUP}, {9, 25, -EBADMSG}, {3, 20, -EBADMSG}};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		uint8_t file[] = {2, 1, 0, 10, 0, 0, 0, 0, 0, 24, 0, 1, 0, 0, 0, 8, 0, 3, 0xab, 0x36, 0x47, 0x23, 0, 3};
		struct buf found = {0};
		file[cases[i].at] = cases[i].value;
		assert_int_equal(swtpm_file_extract_state(file, sizeof(file), &found, NULL), cases[i].rc);
		assert_int_equal(found.len, cases[i].rc == 0 ? 8 : 0);
		buf_free(&found);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_empty_uefi_store_enrolls_old_and_new_keys_once),
		cmocka_unit_test(test_custom_secure_boot_keys_are_preserved),
		cmocka_unit_test(test_secure_boot_key_enrollment_is_safe_on_corrupt_uefi_variables),
		cmocka_unit_test(test_torn_tpm_write_keeps_previous_state),
		cmocka_unit_test(test_oversized_tpm_state_is_rejected),
		cmocka_unit_test(test_variables_of_older_ovmf_build_are_converted),
		cmocka_unit_test(test_unsupported_swtpm_state_is_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
