/* Which kernel a guest's menu starts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "tests/unit/lib/boot/text_files.h"

#define CFG "/boot/grub/grub.cfg\n"
#define ENV "\f/boot/grub/grubenv\n# GRUB Environment Block\n"
#define GRUB2                                                                                                          \
	CFG "if [ -s $prefix/grubenv ]; then load_env; fi\n"                                                           \
	    "if [ \"${next_entry}\" ] ; then\n set default=\"${next_entry}\"\nelse\n"                                  \
	    " set default=\"${saved_entry}\"\nfi\nfunction other {\n set default=2\n} # it's not called\n"             \
	    "menuentry 'New {1}' --class os $menuentry_id_option 'new' {\n"                                            \
	    " if [ x$grub_platform = xxen ]; then insmod xzio; fi\n linux /new ro \\\n $unset a=\"b c\"\n"             \
	    " initrd /ucode /new.img\n}\nsubmenu 'More' --id more {\n menuentry A { linux /a; }\n"                     \
	    " menuentry --class os 'Old one' --id=old {\n linux16 /old single\n }\n}\n"                                \
	    "menuentry Xen { multiboot /xen.gz }\n"
#define LEGACY "title A\n kernel /a\ntitle B b\r\n root (hd0,0)\n kernel --type=linux /b ro x=1\r\n initrd /b.img\n"
#define EXTLINUX "LABEL a\n KERNEL /a\nlabel b\n linux b\n append ro initrd=one,/two quiet\n"
#define BLS                                                                                                            \
	"/loader/entries\n.\nm-5.9.conf\nm-5.14-7.el9.conf\nm-5.14-7.1.el9.conf\nREADME\f"                             \
	"/loader/entries/m-5.9.conf\nlinux /9\noptions $kernelopts\ninitrd /9.img $tuned\f"                            \
	"/loader/entries/m-5.14-7.el9.conf\nlinux /14\f"                                                               \
	"/loader/entries/m-5.14-7.1.el9.conf\ntitle T\nlinux /14.1\noptions a\noptions b\f"

/* expected: "KERNEL|INITRDS|ARGS", or a part of the error. */
static void check(const char *files, const char *wanted, const char *expected)
{
	struct boot_entry e = {0};
	struct err err;
	_cleanup_free_ char *got = boot_menu_choose(TEXT_FILES(files), wanted, &e, &err) == 0
					   ? str_printf("%s|%s|%s", e.kernel, e.initrds, e.args)
					   : str_dup(strstr(err.text, expected) ? expected : err.text);

	assert_string_equal(got, expected);
	boot_entry_clear(&e);
}

static void test_grub2_boots_default_or_saved_entry(void **state)
{
	const char *first = "/new|/ucode /new.img|ro \"a=b c\"";

	check(GRUB2, "", first);
	check(GRUB2 ENV "saved_entry=more>old\n####", "", "/old||single");
	check(GRUB2 ENV "saved_entry=More>Old one\n", "", "/old||single");
	check(GRUB2 ENV "saved_entry=1\n", "", "/a||");
	check(GRUB2 ENV "saved_entry=removed\n", "", first);
	check(GRUB2 ENV "next_entry=1\n", "", first);
	check(CFG "if [ -f /x ]; then a=1; elif [ -z \"$a\" -a -f /y ]; then source /y; fi\f/y\nlinux /k", "", "/k||");
}

static void test_entry_option_overrides_default(void **state)
{
	_cleanup_free_ char *entry = boot_option_value("-q --entry=0 --entry 'More>Old one'", "--entry", "");

	check(GRUB2, entry, "/old||single");
	check(GRUB2, "7", "has no entry '7'");
	check(GRUB2, "2", "names no Linux kernel in the entry Xen");
}

static void test_grub_legacy_boots_default_or_saved_entry(void **state)
{
	check("/boot/grub/menu.lst\n# default 1\n" LEGACY, "", "/a||");
	check("/grub/grub.conf\ndefault=1\n" LEGACY, "", "/b|/b.img|ro x=1");
	check("/grub/menu.lst\ndefault saved\n" LEGACY "\f/grub/default\n1\n#", "", "/b|/b.img|ro x=1");
}

static void test_extlinux_paths_are_relative_to_menu(void **state)
{
	check("/boot/extlinux.conf\nDEFAULT menu.c32\n" EXTLINUX "MENU DEFAULT", "", "/boot/b|/boot/one /two|ro quiet");
	check("/extlinux.conf\ndefault b\ninclude more\f/more\n" EXTLINUX, "", "/b|/one /two|ro quiet");
	check("/extlinux.conf\nappend all\n" EXTLINUX, "", "/a||all");
}

static void test_bls_boots_newest_or_saved_entry(void **state)
{
	check(BLS, "", "/14.1||a b");
	check(BLS CFG "load_env; default=$saved_entry; blscfg" ENV "saved_entry=m-5.9\nkernelopts=root=x ro", "",
	      "/9|/9.img|root=x ro");
}

static void test_endless_menus_are_refused(void **state)
{
	check("", "", "no boot menu");
	check(CFG "source $prefix/grub.cfg", "", "too large");
	check(CFG "a=x$a$a$a$a$a$a$a$a; source $prefix/grub.cfg", "", "too large");
	check(CFG "submenu a { configfile $prefix/grub.cfg; }", "", "too large");
	check("/extlinux.conf\ninclude extlinux.conf", "", "too large");
}

static void test_ubuntu_boots_with_its_initrd(void **state)
{
	check(CFG
	      "menuentry U {\nif [ \"${initrdfail}\" = 1 ]; then\nlinux /k\ninitrd /i\nelse\nlinux /k panic=-1\nfi\n}",
	      "", "/k|/i|");
}

static void test_bls_without_grubenv_has_default_options(void **state)
{
	check(BLS CFG "set default_kernelopts=\"root=x ro \"; blscfg", "m-5.9", "/9|/9.img|root=x ro");
}

static void test_menu_without_entries_is_skipped(void **state)
{
	check(CFG "set timeout=5\f/boot/grub/menu.lst\n" LEGACY, "", "/a||");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_grub2_boots_default_or_saved_entry),
		cmocka_unit_test(test_entry_option_overrides_default),
		cmocka_unit_test(test_grub_legacy_boots_default_or_saved_entry),
		cmocka_unit_test(test_extlinux_paths_are_relative_to_menu),
		cmocka_unit_test(test_bls_boots_newest_or_saved_entry),
		cmocka_unit_test(test_endless_menus_are_refused),
		cmocka_unit_test(test_ubuntu_boots_with_its_initrd),
		cmocka_unit_test(test_bls_without_grubenv_has_default_options),
		cmocka_unit_test(test_menu_without_entries_is_skipped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
