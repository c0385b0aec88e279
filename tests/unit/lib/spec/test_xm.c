/* Files of xm, which are Python programs: without --python each of them is an error with its line, and what their
 * program left comes to what xm's keys meant. Programs that are run: test_xlcfg_corpus.c. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/xlcfg.h"

/* What a program left, as clusterctl/import/xm_program.py says it: the warnings, or the error. */
static char *read_text(const char *text, const char *const *args, size_t n_args, Gantry__DomainSpec **ret)
{
	struct xlcfg_warnings w = {0};
	struct buf out = {0};
	struct err err = {0};

	*ret = NULL;
	int rc = xlcfg_parse_xm("f", text, strlen(text), args, n_args, ret, &w, &err);
	for (size_t i = 0; rc == 0 && i < w.n; i++)
		buf_printf(&out, "%s%s", i > 0 ? "\n" : "", w.lines[i]);
	if (rc < 0)
		buf_printf(&out, "%s", err.text);
	char *result = str_dup(buf_str(&out));
	buf_free(&out);
	xlcfg_warnings_free(&w);
	return result;
}

/* Nothing of a program is passed over: a domain would have other disks than its file says. */
static void test_python_code_in_config_is_error_with_line_number(void **state)
{
	static const struct {
		const char *text;
		unsigned line;
	} rows[] = {
		{"disk=['file:/a.img,xvda,w']\ndisk[0]='file:/b.img,xvda,w'", 4},
		{"disk=[]\ndisk.append('file:/a.img,xvda,w')", 4},
		{"if 1:\n  disk=['file:/a.img,xvda,w']", 3},
		{"disk=[]\nfor x in 'ab':\n  disk.append(x)", 4},
		{"memory, vcpus = 1024, 2", 3},
		{"vif=['']\ndel vif", 4},
		{"if name=='a': memory=2048", 3},
		{"extra='%d' % 3", 3},
		{"extra='a' + 'b'", 3},
		{"extra=os.uname()[4]", 3},
		{"localtime=True", 3},
		{"disk=['a%d,xvda,w' % 1]", 3},
		{"import os", 3},
		{"def f(x):\n  return x", 3},
		{"extra=str(3)", 3},
		{"vif=[''] * 2", 3},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__DomainSpec *spec = NULL;
		struct err err = {0};
		_cleanup_free_ char *text = str_printf("name='a'; memory=64\nkernel='/k'\n%s\n", rows[i].text);
		_cleanup_free_ char *place = str_printf("f:%u:", rows[i].line);
		assert_int_equal(xlcfg_parse("f", text, strlen(text), NULL, 0, &spec, NULL, &err), -EINVAL);
		if (strncmp(err.text, place, strlen(place)) != 0 ||
		    !strstr(err.text, "'create --python' runs the file, if you trust it"))
			fail_msg("%s: %s", rows[i].text, err.text);
	}
}

/* All that xm's own keys can change, in one line. */
static char *summary(const Gantry__DomainSpec *s)
{
	struct buf out = {0};

	buf_printf(&out, "%s %d %d%d%d", s->name, (int)(s->memory_bytes >> 20), s->on_poweroff, s->on_reboot,
		   s->on_crash);
	for (size_t i = 0; i < s->n_disks; i++)
		buf_printf(&out, " %s=%s%s%s%s", s->disks[i]->vdev, s->disks[i]->path,
			   s->disks[i]->readonly ? "(r)" : "", s->disks[i]->cdrom ? "(cd)" : "", s->disks[i]->backend);
	buf_printf(&out, " nics%zu cpus%s cap%u%s%s %s", s->n_nics, s->n_cpus ? s->cpus[0] : "-", s->cap_percent,
		   s->localtime ? " local" : "", s->autostart ? " auto" : "", s->cmdline);
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

static void test_xm_config_keys_are_translated(void **state)
{
	static const struct {
		const char *text, *want;
	} rows[] = {
		{"", "f 128 122 nics0 cpus- cap0 "},
		{"name='a'\nmemory='64'", "a 64 122 nics0 cpus- cap0 "},
		{"restart='always'", "f 128 222 nics0 cpus- cap0 "},
		{"restart='never'", "f 128 111 nics0 cpus- cap0 "},
		{"restart='onreboot'", "f 128 121 nics0 cpus- cap0 "},
		{"on_crash='preserve'", "f 128 124 nics0 cpus- cap0 "},
		{"nics=2", "f 128 122 nics2 cpus- cap0 "},
		{"nics=1\nvif=['','']", "f 128 122 nics2 cpus- cap0 "},
		{"cpu=2\ncpu_cap=50", "f 128 122 nics0 cpus2 cap50 "},
		{"cpu='-1'\nlocaltime='yes'\non_xend_start='start'", "f 128 122 nics0 cpus- cap0 local auto "},
		{"localtime='y'\non_xend_start='ignore'", "f 128 122 nics0 cpus- cap0 local "},
		{"disk=['phy:vg/a,sda1,w','file:/b,hdc:cdrom,r']",
		 "f 128 122 sda1=/dev/vg/a hdc=/b(r)(cd) nics0 cpus- cap0 "},
		{"disk=['/b,ioemu:hda,w!']", "f 128 122 hda=/b nics0 cpus- cap0 "},
		{"disk=['phy:sda7,sda1,r,dom1,x86_64-abi']", "f 128 122 sda1=/dev/sda7(r)dom1 nics0 cpus- cap0 "},
		{"disk=['/b,qcow2,xvda,r']", "f 128 122 xvda=/b(r) nics0 cpus- cap0 "},
		{"dhcp='dhcp'\nroot='/dev/sda1 ro'\nextra='4'",
		 "f 128 122 nics0 cpus- cap0 ip=:127.0.255.255::::eth0:dhcp root=/dev/sda1 ro 4"},
		{"ip='1.2.3.4'\nnetmask='255.0.0.0'\ngateway='1.1.1.1'\nhostname='h'\ninterface='eth1'",
		 "f 128 122 nics0 cpus- cap0 ip=1.2.3.4:127.0.255.255:1.1.1.1:255.0.0.0:h:eth1:off"},
		{"nfs_server='9.9.9.9'\nnfs_root='/r'\ndhcp='dhcp'\nextra='x'",
		 "f 128 122 nics0 cpus- cap0 ip=:9.9.9.9::::eth0:dhcp root=/dev/nfs nfsroot=9.9.9.9:/r x"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__DomainSpec *spec;
		_cleanup_free_ char *text = str_printf("kernel='/k'\nbuilder='linux'\n%s\n", rows[i].text);
		_cleanup_free_ char *output = read_text(text, NULL, 0, &spec);
		if (!spec)
			fail_msg("%s: %s", rows[i].text, output);
		_cleanup_free_ char *got = summary(spec);
		assert_string_equal(got, rows[i].want);
		gantry__domain_spec__free_unpacked(spec, NULL);
	}
}

/* A name that the program reads is its own; one that nobody reads was meant as a key. */
static void test_xm_arguments_override_config_keys_and_unknown_keys_warn(void **state)
{
	static const char *const args[] = {"vmid=3", "memory=256", "frob=1"};
	Gantry__DomainSpec *spec;
	_cleanup_free_ char *output =
		read_text("kernel='/k'\nmemory=64; base='/srv'\nname='vm3'; colour='red'\nxm_read=['vmid','base']\n",
			  args, ARRAY_SIZE(args), &spec);

	assert_non_null(spec);
	assert_string_equal(
		output, "f:3: unknown key 'colour' is ignored\nargument 'frob=1':1:1: unknown key 'frob' is ignored");
	assert_string_equal(spec->name, "vm3");
	assert_int_equal(spec->memory_bytes >> 20, 256);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_xm_value_errors_name_line(void **state)
{
	static const struct {
		const char *text, *want;
	} rows[] = {
		{"\ndisk=['/a,sda1']", "f:3: disk '/a,sda1' has fewer than 3 fields; a file of xm has "
				       "TARGET,DEVICE,MODE[,BACKEND[,PROTOCOL]]"},
		{"disk=[[]]", "f:2: item 1 of 'disk' is a list; it must be a quoted text"},
		{"restart='x'", "f:2: 'restart' is 'x', but must be onreboot, always or never"},
		{"nfs_root='/x'", "f:2: 'nfs_root' needs 'nfs_server', the address of the NFS server"},
		{"builder='netbsd'", "f:2: 'builder' is 'netbsd', but must be linux or hvm"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__DomainSpec *spec;
		_cleanup_free_ char *text = str_printf("kernel='/k'\n%s\n", rows[i].text);
		_cleanup_free_ char *output = read_text(text, NULL, 0, &spec);
		assert_string_equal(output, rows[i].want);
	}
}

/* One key that is left over from xm does not make a file of xl one of xm. */
static void test_stray_xm_key_does_not_change_config_dialect(void **state)
{
	static const char text[] = "name='a'\nmemory=64\nkernel='/k'\nhostname='a'\ndisk=['/a.img,raw,xvda,rw']\n";
	struct xlcfg_warnings w = {0};
	Gantry__DomainSpec *spec = NULL;
	struct err err = {0};

	assert_int_equal(xlcfg_parse("f", text, strlen(text), NULL, 0, &spec, &w, &err), 0);
	assert_int_equal(w.n, 1);
	assert_string_equal(w.lines[0], "f:4:1: key 'hostname' belongs to xm's files and has no effect in xl's; "
					"'create --python' reads the file as xm did");
	assert_string_equal(spec->disks[0]->path, "/a.img");
	xlcfg_warnings_free(&w);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_python_code_in_config_is_error_with_line_number),
		cmocka_unit_test(test_xm_config_keys_are_translated),
		cmocka_unit_test(test_xm_arguments_override_config_keys_and_unknown_keys_warn),
		cmocka_unit_test(test_xm_value_errors_name_line),
		cmocka_unit_test(test_stray_xm_key_does_not_change_config_dialect),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
