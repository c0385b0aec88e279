/* cloud-init data: from options and files to the specification, and from there to the disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterctl/import/cloud_init_options.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"
#include "hypervisor/qemu/cloud_init_seed.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/spec.h"
#include "tests/unit/temp_dir.h"

#define KEY "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIE me@desk"
#define UUID "00000000-0000-4000-8000-000000000000"

static Gantry__DomainSpec *spec_with(const char *const *settings)
{
	static const uint8_t zeros[64];
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	struct err err = {0};

	pb_set_string(&spec->name, "web_1");
	spec->memory_bytes = 64 << 20;
	PB_APPEND(spec, nics, PB_NEW(Gantry__Nic, gantry__nic__init));
	spec->cloud_init = PB_NEW(Gantry__CloudInit, gantry__cloud_init__init);
	for (size_t i = 0; settings[i]; i++)
		if (cloud_init_parse_option(spec->cloud_init, settings[i], &err) < 0)
			fail_msg("%s", err.text);
	spec_fill_defaults(spec, zeros);
	return spec;
}

static void test_cloud_init_fields_are_validated(void **state)
{
	static const struct {
		const char *setting, *want; /* NULL: it is right */
	} rows[] = {
		{"hostname=web1.example.org", NULL},
		{"hostname=web 1", "hostname 'web 1' may have letters"},
		{"hostname=-web", "begin and end"},
		{"ssh_key=" KEY, NULL},
		{"ssh_key=restrict,command=\"true\" ecdsa-sha2-nistp256 AAAA", NULL},
		{"ssh_key=-----BEGIN OPENSSH PRIVATE KEY-----", "id_ed25519.pub"},
		{"user=admin", NULL},
		{"user=1st", "not a user name"},
		{"password=$6$salt$hash", NULL},
		{"password=secret", "openssl passwd -6"},
		{"password=$y$j9T$salt$hash", "openssl passwd -6"},
		{"ip=192.0.2.7/24", NULL},
		{"ip=2001:db8::7/64", NULL},
		{"ip=192.0.2.7", "must have the form 192.0.2.7/24"},
		{"gateway=192.0.2.1", "need an ip"},
		{"instance_id=a b", "instance_id may have"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__DomainSpec *spec = spec_with((const char *const[]){rows[i].setting, NULL});
		struct err err = {0};
		int rc = spec_check(spec, &err);
		if (rc != (rows[i].want ? -EINVAL : 0) || (rc < 0 && !strstr(err.text, rows[i].want)))
			fail_msg("%s: %d %s", rows[i].setting, rc, err.text);
		gantry__domain_spec__free_unpacked(spec, NULL);
	}
}

static void test_cloud_init_network_and_total_size_are_validated(void **state)
{
	Gantry__DomainSpec *spec = spec_with((const char *const[]){"ip=192.0.2.7/24", "gateway=192.0.3.1", NULL});
	_cleanup_free_ char *text = mem_alloc(LIMIT_CLOUD_INIT_BYTES + 1);
	struct err err = {0};

	assert_int_equal(spec_check(spec, &err), -EINVAL);
	assert_non_null(strstr(err.text, "gateway 192.0.3.1 is not in the network of 192.0.2.7/24"));
	pb_set_string(&spec->cloud_init->gateway, "192.0.2.1");
	assert_int_equal(spec_check(spec, &err), 0);
	PB_REMOVE(spec, nics, 0);
	assert_int_equal(spec_check(spec, &err), -EINVAL);
	assert_non_null(strstr(err.text, "add a vif"));
	pb_set_string(&spec->cloud_init->address, NULL);
	pb_set_string(&spec->cloud_init->gateway, NULL);
	memset(text, '#', LIMIT_CLOUD_INIT_BYTES);
	pb_set_string(&spec->cloud_init->user_data, text);
	assert_int_equal(spec_check(spec, &err), -EINVAL);
	assert_non_null(strstr(err.text, "the limit is 65536"));
	gantry__domain_spec__free_unpacked(spec, NULL);
}

/* A guest looks at its data once for each instance-id. */
static void test_instance_id_changes_with_cloud_init_data(void **state)
{
	Gantry__DomainSpec *was = spec_with((const char *const[]){"ssh_key=" KEY, NULL}), *now = pb_clone(was);

	assert_string_equal(was->cloud_init->instance_id, UUID);
	assert_string_equal(was->cloud_init->hostname, "web-1");
	cloud_init_renew_instance_id(now, was);
	assert_string_equal(now->cloud_init->instance_id, UUID);
	pb_set_string(&now->cloud_init->user, "admin");
	cloud_init_renew_instance_id(now, was);
	assert_string_equal(now->cloud_init->instance_id, UUID "-2");

	/* The same file again says no id, as before, and is no change. */
	Gantry__DomainSpec *file = pb_clone(now);
	pb_set_string(&file->cloud_init->instance_id, UUID);
	cloud_init_renew_instance_id(file, now);
	assert_string_equal(file->cloud_init->instance_id, UUID "-2");
	pb_set_string(&file->cloud_init->user, "root");
	cloud_init_renew_instance_id(file, now);
	assert_string_equal(file->cloud_init->instance_id, UUID "-3");
	pb_set_string(&file->cloud_init->instance_id, "mine");
	cloud_init_renew_instance_id(file, now);
	assert_string_equal(file->cloud_init->instance_id, "mine");

	/* One without a word about it leaves all as it is. */
	gantry__cloud_init__free_unpacked(file->cloud_init, NULL);
	file->cloud_init = NULL;
	cloud_init_inherit_unset_fields(file, now);
	assert_true(pb_equal(file->cloud_init, now->cloud_init));
	gantry__domain_spec__free_unpacked(file, NULL);
	gantry__domain_spec__free_unpacked(now, NULL);
	gantry__domain_spec__free_unpacked(was, NULL);
}

static void test_clone_drops_cloud_init_identity(void **state)
{
	Gantry__DomainSpec *spec = spec_with((const char *const[]){
		"ssh_key=" KEY, "ip=192.0.2.7/24", "gateway=192.0.2.1", "dns=192.0.2.1", "instance_id=old", NULL});
	static const uint8_t zeros[64];

	pb_set_string(&spec->name, "web2");
	cloud_init_clear_identity(spec);
	spec_fill_defaults(spec, zeros);
	assert_string_equal(spec->cloud_init->instance_id, spec->uuid);
	assert_string_equal(spec->cloud_init->hostname, "web2");
	assert_string_equal(spec->cloud_init->address, "");
	assert_int_equal(spec->cloud_init->n_ssh_keys, 1);
	assert_int_equal(spec_check(spec, NULL), 0);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

/* The i-th file's text behind `begin`, as JSON. */
static json_t *seed_json(const Gantry__DomainSpec *spec, const char *name, const char *begin)
{
	for (size_t i = 0; cloud_init_seed_file_name(i); i++) {
		if (strcmp(cloud_init_seed_file_name(i), name) != 0)
			continue;
		_cleanup_free_ char *text = cloud_init_seed_file_content(spec, i);
		if (!text)
			return NULL;
		assert_int_equal(strncmp(text, begin, strlen(begin)), 0);
		return json_loads(text + strlen(begin), 0, NULL);
	}
	fail_msg("no file %s", name);
	return NULL;
}

static void check_json(json_t *have, const char *want)
{
	_cleanup_free_ char *text = json_dumps(have, JSON_COMPACT | JSON_SORT_KEYS);

	assert_string_equal(text, want);
	json_decref(have);
}

static void test_cloud_init_drive_has_expected_files(void **state)
{
	Gantry__DomainSpec *spec = spec_with((const char *const[]){"ssh_key=" KEY, "instance_id=007", NULL});

	check_json(seed_json(spec, "meta-data", ""),
		   "{\"instance-id\":\"007\",\"local-hostname\":\"web-1\",\"public-keys\":[\"" KEY "\"]}");
	assert_null(seed_json(spec, "network-config", ""));
	pb_set_string(&spec->cloud_init->address, "192.0.2.7/24");
	pb_set_string(&spec->cloud_init->gateway, "192.0.2.1");
	pb_string_append(&spec->cloud_init->dns, &spec->cloud_init->n_dns, "192.0.2.53");
	check_json(
		seed_json(spec, "network-config", ""),
		"{\"config\":[{\"mac_address\":\"00:16:3e:00:00:00\",\"name\":\"eth0\",\"subnets\":[{\"address\":"
		"\"192.0.2.7/24\",\"gateway\":\"192.0.2.1\",\"type\":\"static\"}],\"type\":\"physical\"},{\"address\":"
		"[\"192.0.2.53\"],\"type\":\"nameserver\"}],\"version\":1}");
	pb_set_string(&spec->cloud_init->user, "admin");
	pb_set_string(&spec->cloud_init->password_hash, "$6$a$b");
	json_t *parts = seed_json(spec, "vendor-data", "#cloud-config-archive\n");
	assert_string_equal(json_string_value(json_object_get(json_array_get(parts, 1), "content")),
			    "#cloud-config\n{\"chpasswd\":{\"expire\":false},\"password\":\"$6$a$b\",\"user\":"
			    "{\"name\":\"admin\"}}\n");
	json_decref(parts);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_cloud_init_user_data_syntax_is_checked(void **state)
{
	static const struct {
		const char *text, *want; /* NULL: it is right */
	} rows[] = {
		{"", NULL},
		{"#!/bin/sh\necho {[", NULL},
		{"#cloud-config\npackages: [nginx]\n", NULL},
		{"#cloud-config\n", NULL},
		{"#cloud-config\npackages: [nginx\nruncmd: []\n", "f:3:7: invalid YAML"},
		{"#cloud-config\n- nginx\n", "f:2:1: a #cloud-config consists of lines"},
		{"packages: [nginx]\n", "f:1:1: the first line must be #cloud-config, or that of a script"},
		{"#cloud-configs\na: b\n", "f:1:1: the first line"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct err err = {0};
		int rc = cloud_init_check_user_data("f", rows[i].text, &err);
		if (rc != (rows[i].want ? -EINVAL : 0) || (rc < 0 && !strstr(err.text, rows[i].want)))
			fail_msg("%s: %d %s", rows[i].text, rc, err.text);
	}
}

/* `clusterctl cloud-init web1 WORDS...` on a specification that has an address. */
static int apply(const char *const *settings, Gantry__DomainSpec **ret, struct err *err)
{
	char *argv[8] = {(char *)"cloud-init", (char *)"web1"};
	struct invocation inv = {0};
	int argc = 2;

	while (settings[argc - 2]) {
		argv[argc] = (char *)settings[argc - 2];
		argc++;
	}
	assert_int_equal(command_parse_argv(argc, argv, &inv, err), 0);
	*ret = spec_with((const char *const[]){"ip=192.0.2.7/24", "ssh_key=ssh-rsa old", NULL});
	int rc = cloud_init_options_apply(&inv, *ret);
	*err = inv.err;
	invocation_clear(&inv);
	return rc;
}

static void test_cloud_init_options_are_parsed(void **state)
{
	char directory[100];
	Gantry__DomainSpec *spec;
	struct err err = {0};

	temp_dir_make(directory, sizeof(directory));
	_cleanup_free_ char *keys = str_printf("%s/keys", directory);
	FILE *f = fopen(keys, "w");
	fprintf(f, "# mine\n\n" KEY "\r\nssh-rsa BBBB other");
	fclose(f);
	assert_int_equal(apply((const char *const[]){"--ssh-key", keys, "--hostname", "new", NULL}, &spec, &err), 0);
	assert_int_equal(spec->cloud_init->n_ssh_keys, 2);
	assert_string_equal(spec->cloud_init->ssh_keys[0], KEY);
	assert_string_equal(spec->cloud_init->hostname, "new");
	assert_string_equal(spec->cloud_init->address, "192.0.2.7/24");
	gantry__domain_spec__free_unpacked(spec, NULL);

	assert_int_equal(
		apply((const char *const[]){"--ip", "10.0.0.2/8,gateway=10.0.0.1,dns=10.0.0.1,dns=10.0.0.3", NULL},
		      &spec, &err),
		0);
	assert_string_equal(spec->cloud_init->gateway, "10.0.0.1");
	assert_int_equal(spec->cloud_init->n_dns, 2);
	gantry__domain_spec__free_unpacked(spec, NULL);
	assert_int_equal(apply((const char *const[]){"--ip", "dhcp", NULL}, &spec, &err), 0);
	assert_string_equal(spec->cloud_init->address, "");
	gantry__domain_spec__free_unpacked(spec, NULL);
	assert_int_equal(apply((const char *const[]){"--ip", "10.0.0.2/8,user=root", NULL}, &spec, &err), -EINVAL);
	assert_non_null(strstr(err.text, "'user=root': use gateway="));
	gantry__domain_spec__free_unpacked(spec, NULL);
	assert_int_equal(apply((const char *const[]){"--user-data", keys, NULL}, &spec, &err), -EINVAL);
	assert_non_null(strstr(err.text, "/keys:1:1: the first line must be"));
	gantry__domain_spec__free_unpacked(spec, NULL);
	f = fopen(keys, "w");
	fprintf(f, "#!/bin/sh\necho \xe4\n");
	fclose(f);
	assert_int_equal(apply((const char *const[]){"--user-data", keys, NULL}, &spec, &err), -EINVAL);
	assert_non_null(strstr(err.text, "not UTF-8 text"));
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_cloud_init_secrets_are_redacted(void **state)
{
	Gantry__DomainSpec *spec = spec_with((const char *const[]){"password=$6$a$b", "ssh_key=" KEY, NULL});

	pb_set_string(&spec->cloud_init->user_data, "#!/bin/sh\n");
	secrets_redact(spec);
	assert_string_equal(spec->cloud_init->password_hash, "");
	assert_string_equal(spec->cloud_init->user_data, "");
	assert_int_equal(spec->cloud_init->n_ssh_keys, 1);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_cloud_init_fields_are_validated),
		cmocka_unit_test(test_cloud_init_network_and_total_size_are_validated),
		cmocka_unit_test(test_instance_id_changes_with_cloud_init_data),
		cmocka_unit_test(test_clone_drops_cloud_init_identity),
		cmocka_unit_test(test_cloud_init_drive_has_expected_files),
		cmocka_unit_test(test_cloud_init_user_data_syntax_is_checked),
		cmocka_unit_test(test_cloud_init_options_are_parsed),
		cmocka_unit_test(test_cloud_init_secrets_are_redacted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
