/* The table of a domain's fields: one row is enough to read, write and document a simple field. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/spec/fields.h"
#include "lib/spec/xlcfg.h"

/* A value of the field other than its default. Owner: caller; NULL: a text of a form that has none here. */
static char *value_of(const struct spec_field *f)
{
	if (f->choices)
		return str_dup(f->choices[1]);
	if (f->form)
		return f->form->is("a") ? str_dup("a") : f->form->is("/a") ? str_dup("/a") : NULL;
	return str_printf("%lld", f->flags & FIELD_ON ? 0 : f->max ? (long long)f->max : 1);
}

static void test_simple_config_keys_round_trip(void **state)
{
	for (const struct spec_field *f = spec_fields; f->key; f++) {
		_cleanup_free_ char *value = f->flags & FIELD_COMPOSED ? NULL : value_of(f);
		Gantry__DomainSpec *spec = NULL;
		struct err err = {0};

		if (!value)
			continue;
		_cleanup_free_ char *text =
			str_printf("name='b'\ntype='hvm'\nmemory=64\nfirmware='uefi'\n%s='%s'\n", f->key, value);
		if (xlcfg_parse("f", text, strlen(text), NULL, 0, &spec, NULL, &err) < 0)
			fail_msg("%s", err.text);
		_cleanup_free_ char *written = xlcfg_write(spec), *plain = str_printf("\n%s = %s\n", f->key, value),
				    *quoted = str_printf("%s = \"%s\"\n", f->key, value);
		if (!strstr(written, plain) && !strstr(written, quoted))
			fail_msg("%s = %s is not written:\n%s", f->key, value, written);
		gantry__domain_spec__free_unpacked(spec, NULL);
	}
}

static void expect_keys(const char *path, char quote)
{
	char page[32768];
	FILE *f = fopen(path, "r");

	assert_non_null(f);
	page[fread(page, 1, sizeof(page) - 1, f)] = '\0';
	fclose(f);
	for (const struct spec_field *field = spec_fields; field->key; field++) {
		_cleanup_free_ char *key = str_printf("%c%s%c", quote, field->key, quote);
		if (strncmp(field->key, "gantry_", 7) == 0 && !strstr(page, key))
			fail_msg("%s does not explain %s", path, key);
	}
}

/* xl's own keys are in xl.cfg(5). */
static void test_gantry_config_keys_are_documented(void **state)
{
	expect_keys(XL_CFG_PAGE, '`');
	expect_keys(XL_CFG_MAN, '*');
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_simple_config_keys_round_trip),
		cmocka_unit_test(test_gantry_config_keys_are_documented),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
