/* Parsing the targets of pools, and how the model stores them. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lib/cluster/ceph_location.h"
#include "lib/cluster/iscsi_lun.h"
#include "lib/cluster/pool_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

#define TYPE(x) GANTRY__POOL_TYPE__POOL_TYPE_##x

static void test_pool_targets_round_trip(void **state)
{
	static const struct {
		const char *text, *target;
		Gantry__PoolType type;
		bool shared;
	} cases[] = {
		{"dir:/srv/vm", "/srv/vm", TYPE(DIR), false},
		{"nfs://10.0.0.9/export/vm", "nfs://10.0.0.9/export/vm", TYPE(NFS), true},
		{"nfs4://10.0.0.9/export/vm", "nfs4://10.0.0.9/export/vm", TYPE(NFS4), true},
		{"nfs4://[fd00::9]/", "nfs4://[fd00::9]/", TYPE(NFS4), true},
		{"lvm:vg0", "/dev/vg0", TYPE(LVM), false},
		{"lvm-shared:san", "/dev/san", TYPE(LVM_SHARED), true},
		{"rbd:vms@10.0.0.9", "rbd:vms@10.0.0.9", TYPE(CEPH), true},
		{"rbd:a.b-c@10.0.0.9:6789,[fd00::9]:3300,[fd00::a]", "rbd:a.b-c@10.0.0.9:6789,[fd00::9]:3300,[fd00::a]",
		 TYPE(CEPH), true},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		Gantry__Pool pool = GANTRY__POOL__INIT;
		_cleanup_free_ char *text = NULL;
		struct err err;

		assert_int_equal(pool_kind_parse(cases[i].text, false, &pool, &err), 0);
		assert_string_equal(pool.target, cases[i].target);
		assert_int_equal(pool.type, cases[i].type);
		assert_int_equal(pool.shared, cases[i].shared);
		assert_true(pool_kind_target_is_valid(pool_kind(pool.type), pool.target));
		text = pool_kind_to_string(&pool);
		assert_string_equal(text, cases[i].text);
		free(pool.target);
	}
}

static void test_only_local_pools_can_have_replicas(void **state)
{
	static const struct {
		const char *target, *text, *why; /* NULL: it is accepted */
		uint32_t replicas;
	} cases[] = {
		{"lvm:vg0", "2", NULL, 2},
		{"dir:/srv/vm", "1", NULL, 0},
		{"dir:/srv/vm", "3", "too many", 0},
		{"dir:/srv/vm", "4294967298", "too many", 0},
		{"dir:/srv/vm", "-2", "use 1 or 2", 0},
		{"dir:/srv/vm", "2x", "use 1 or 2", 0},
		{"nfs://10.0.0.9/export/vm", "2", "all hosts share it", 0},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		Gantry__Pool pool = GANTRY__POOL__INIT;
		struct err err;

		assert_int_equal(pool_kind_parse(cases[i].target, false, &pool, &err), 0);
		if (cases[i].why) {
			assert_int_equal(pool_kind_parse_replica_count(cases[i].text, &pool, &err), -EINVAL);
			assert_non_null(strstr(err.text, cases[i].why));
		} else {
			assert_int_equal(pool_kind_parse_replica_count(cases[i].text, &pool, &err), 0);
			assert_int_equal(pool.replicas, cases[i].replicas);
		}
		free(pool.target);
	}
}

static void test_export_may_be_written_as_for_mount(void **state)
{
	static const char *const cases[][2] = {{"nas.example:/export/vm", "nfs://nas.example/export/vm"},
					       {"[fd00::9]:/", "nfs://[fd00::9]/"}};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		Gantry__Pool parsed = GANTRY__POOL__INIT, sent = GANTRY__POOL__INIT;

		assert_int_equal(pool_kind_parse(cases[i][0], false, &parsed, NULL), 0);
		sent.target = str_dup(cases[i][0]);
		pool_kind_normalize_target(&sent);
		assert_string_equal(parsed.target, cases[i][1]);
		assert_string_equal(sent.target, cases[i][1]);
		assert_true(parsed.type == TYPE(NFS) && sent.type == TYPE(NFS));
		free(parsed.target);
		free(sent.target);
	}
}

static void test_invalid_pool_target_is_rejected(void **state)
{
	static const char *const texts[] = {"nfs4://",
					    "nfs4:///x",
					    "nfs4://a",
					    "nfs4://a/../../etc",
					    "nfs4://a/b c",
					    "",
					    "/srv",
					    "dir:srv",
					    "nfs://",
					    "nfs:///x",
					    "lvm:",
					    "lvm:a/b",
					    "nfs4://-oexec:/x",
					    "lvm:-a",
					    "lvm:.",
					    "lvm-shared:/dev/a",
					    "rbd:",
					    "rbd:vms",
					    "rbd:vms@",
					    "rbd:@10.0.0.9"};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		Gantry__Pool pool = GANTRY__POOL__INIT;
		struct err err;

		assert_int_equal(pool_kind_parse(texts[i], false, &pool, &err), -EINVAL);
		assert_non_null(strstr(err.text, "lvm-shared:VG"));
	}
}

/* What is left of these texts goes into a file for librados, and into addresses for QEMU. */
static void test_ceph_target_rejects_special_characters(void **state)
{
	static const char *const texts[] = {
		"vms@ceph.example.com",
		"vms@10.0.0.9,",
		"vms@,10.0.0.9",
		"vms@10.0.0.9:",
		"vms@10.0.0.9:x",
		"vms@10.0.0.9\nkey = x",
		"v/s@10.0.0.9",
		"v:s@10.0.0.9",
		"-v@10.0.0.9",
		"vms@10.0.0.9 ",
		"vms@[fd00::9",
		"vms@1.1.1.1,1.1.1.2,1.1.1.3,1.1.1.4,1.1.1.5,1.1.1.6,1.1.1.7,1.1.1.8,1.1.1.9,"
		"1.1.1.10"};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		assert_false(ceph_location_is_valid(texts[i]));
	assert_true(ceph_location_same_pool("vms@10.0.0.9", "vms@10.0.0.8,10.0.0.9"));
	assert_true(ceph_location_same_pool("vms@10.0.0.7,10.0.0.9:6789", "vms@10.0.0.9"));
	assert_false(ceph_location_same_pool("vms@10.0.0.9", "vms@10.0.0.99,10.0.0.9:6790"));
	assert_false(ceph_location_same_pool("vms@10.0.0.9", "vm@10.0.0.9"));
}

static void test_ceph_user_and_key_are_validated(void **state)
{
	static const char key[] = "AQCn/gdnL0dEJBAAyG3k8B0ZkTmUPO5tPKqk+Q==";

	assert_true(ceph_account_is_valid("gantry", key));
	assert_false(ceph_account_is_valid("", key));
	assert_false(ceph_account_is_valid("gantry", ""));
	assert_false(ceph_account_is_valid("a]\n[client.b", key));
	assert_false(ceph_account_is_valid("gantry:conf=/x", key));
	assert_false(ceph_account_is_valid("gantry", "AQCn/gdnL0dEJBAAyG3k8B0ZkTmUPO5tPKqk+Q=\n"));
	assert_false(ceph_account_is_valid("gantry", "AQCn/gdnL0dEJBAAyG3k8B0ZkTmUPO5tPKqk===="));
	assert_false(ceph_account_is_valid("gantry", "AQCn/gdnL0dEJBAAyG3k8B0ZkTmUPO5tPKqk+Q="));
}

static void test_only_ceph_pool_accepts_ceph_credentials(void **state)
{
	Gantry__Pool pool = GANTRY__POOL__INIT;

	assert_true(pool_kind_ceph_account_is_valid(&pool));
	pool.ceph_user = (char *)"gantry";
	pool.ceph_key = (char *)"AQCn/gdnL0dEJBAAyG3k8B0ZkTmUPO5tPKqk+Q==";
	assert_false(pool_kind_ceph_account_is_valid(&pool));
	pool.type = TYPE(CEPH);
	assert_true(pool_kind_ceph_account_is_valid(&pool));
	assert_false(pool_kind_can_change_target(&pool));
	pool.ceph_key = (char *)"";
	assert_false(pool_kind_ceph_account_is_valid(&pool));
}

static void test_rbd_image_address_round_trips(void **state)
{
	_cleanup_free_ char *text = ceph_address_to_rbd_uri("vms", "web1.raw", "gantry", "/run/gantry/ceph/fast.conf");
	_cleanup_free_ char *keyring = ceph_keyring_path("/run/gantry/ceph/fast.conf");
	struct ceph_address at;

	assert_string_equal(text, "rbd:vms/web1.raw:id=gantry:conf=/run/gantry/ceph/fast.conf");
	assert_string_equal(keyring, "/run/gantry/ceph/fast.keyring");
	assert_true(ceph_address_parse_rbd_uri(text, &at));
	assert_int_equal(at.pool_len, 3);
	assert_int_equal(strncmp(at.image, "web1.raw:", 9), 0);
	assert_int_equal(at.image_len, 8);
	assert_int_equal(strncmp(at.user, "gantry:", 7), 0);
	assert_int_equal(at.user_len, 6);
	assert_string_equal(at.conf, "/run/gantry/ceph/fast.conf");
	assert_false(ceph_address_parse_rbd_uri("nfs://10.0.0.1/a", &at));
	assert_false(ceph_address_parse_rbd_uri("rbd:vms/a", &at));
}

static void test_local_lvm_pool_cannot_be_shared(void **state)
{
	Gantry__Pool pool = GANTRY__POOL__INIT;
	struct err err;

	assert_int_equal(pool_kind_parse("lvm:vg0", true, &pool, &err), -EINVAL);
	assert_non_null(strstr(err.text, "lvm-shared:vg0"));
}

static void test_iscsi_pool_maps_to_shared_volume_group(void **state)
{
	static const struct {
		const char *text, *group, *again;
	} cases[] = {
		{"iscsi://10.0.0.1/iqn.2020-01.com.example:a", "/dev/san",
		 "iscsi://10.0.0.1/iqn.2020-01.com.example:a/0"},
		{"iscsi://10.0.0.1:3261,[fd00::1]:3260/iqn.2020-01.a:b/12?vg=fast", "/dev/fast",
		 "iscsi://10.0.0.1:3261,[fd00::1]:3260/iqn.2020-01.a:b/12?vg=fast"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_free_ char *text = NULL;
		Gantry__Pool pool = GANTRY__POOL__INIT;
		struct err err;

		pool.name = (char *)"san";
		assert_int_equal(pool_kind_parse(cases[i].text, false, &pool, &err), 0);
		assert_int_equal(pool.type, TYPE(LVM_SHARED));
		assert_true(pool.shared);
		assert_string_equal(pool.target, cases[i].group);
		text = pool_kind_to_string(&pool);
		assert_string_equal(text, cases[i].again);
		free(pool.target);
		free(pool.lun);
	}
}

static void test_invalid_iscsi_target_is_rejected(void **state)
{
	static const char *const texts[] = {
		"iscsi://",
		"iscsi:///iqn.2020-01.a:b",
		"iscsi://san.example.com/iqn.2020-01.a:b",
		"iscsi://10.0.0.1",
		"iscsi://10.0.0.1,/iqn.2020-01.a:b",
		"iscsi://10.0.0.1:x/iqn.2020-01.a:b",
		"iscsi://[fd00::1/iqn.2020-01.a:b",
		"iscsi://10.0.0.1/disk",
		"iscsi://10.0.0.1/iqn.2020-01.a:b/",
		"iscsi://10.0.0.1/iqn.2020-01.a:b/x",
		"iscsi://10.0.0.1/iqn.2020-01.a:b/1/2",
		"iscsi://10.0.0.1/iqn.2020-01.a:b/16384",
		"iscsi://10.0.0.1/iqn.2020-01.a:b/1?vg=-x",
		"iscsi://1.1.1.1,1.1.1.2,1.1.1.3,1.1.1.4,1.1.1.5/iqn.2020-01.a:b",
	};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		Gantry__Pool pool = GANTRY__POOL__INIT;
		struct err err;

		pool.name = (char *)"san";
		assert_int_equal(pool_kind_parse(texts[i], false, &pool, &err), -EINVAL);
	}
}

static void test_same_lun_is_recognized_through_other_portals(void **state)
{
	assert_true(iscsi_lun_equal("iscsi://10.0.0.1,10.0.1.1/iqn.2020-01.a:b/1",
				    "iscsi://10.0.1.1:3260/iqn.2020-01.a:b/1"));
	assert_false(iscsi_lun_equal("iscsi://10.0.0.1/iqn.2020-01.a:b/1", "iscsi://10.0.0.1/iqn.2020-01.a:b/2"));
	assert_false(iscsi_lun_equal("iscsi://10.0.0.1/iqn.2020-01.a:b/1", "iscsi://10.0.0.1/iqn.2020-01.a:c/1"));
	assert_false(iscsi_lun_equal("", ""));
}

/* A line end in one would be a setting of its own in open-iscsi's record. */
static void test_iscsi_chap_credentials_are_validated(void **state)
{
	assert_true(iscsi_account_is_valid("", ""));
	assert_true(iscsi_account_is_valid("gantry", "a#b=c\"'"));
	assert_false(iscsi_account_is_valid("gantry", ""));
	assert_false(iscsi_account_is_valid("", "secret"));
	assert_false(iscsi_account_is_valid("gantry", "secret\nnode.startup = manual"));
	assert_false(iscsi_account_is_valid("gantry", " secret"));
}

static void test_secrets_of_a_pool_are_hidden(void **state)
{
	Gantry__Pool *pool = PB_NEW(Gantry__Pool, gantry__pool__init);

	pb_set_string(&pool->chap_user, "gantry");
	assert_false(secrets_present_in_message(pool));
	pb_set_string(&pool->chap_secret, "one");
	pb_set_string(&pool->chap_mutual_secret, "two");
	pb_set_string(&pool->ceph_user, "gantry");
	pb_set_string(&pool->ceph_key, "three");
	assert_true(secrets_present_in_message(pool));
	secrets_redact(pool);
	assert_false(secrets_present_in_message(pool));
	assert_string_equal(pool->chap_user, "gantry");
	assert_string_equal(pool->chap_secret, "");
	assert_string_equal(pool->chap_mutual_secret, "");
	assert_string_equal(pool->ceph_user, "gantry");
	assert_string_equal(pool->ceph_key, "");
	gantry__pool__free_unpacked(pool, NULL);
}

/* ---- the table in docs/admin/storage.md, from the predicates that the model's refusals use ---- */

enum row { SNAPSHOTS, LINKED_CLONES, MOVE_LIVE, MOVE_SNAPSHOTS, RECEIVE, LIVE_RESTORE, ASYNC_REPLICAS, ROWS };

static const char *feature_cell(const Gantry__Pool *pool, enum row row)
{
	const char *with_snapshots =
		pool_kind_has_snapshots(pool, GANTRY__DISK_FORMAT__DISK_FORMAT_RAW) ? "yes" : "qcow2";

	switch (row) {
	case SNAPSHOTS:
		return with_snapshots;
	case LINKED_CLONES:
		return pool_supports(pool, POOL_LINKED_CLONES) ? "yes" : "no";
	case MOVE_LIVE:
		return pool_supports(pool, POOL_MOVES_LIVE) ? "yes" : "no";
	case MOVE_SNAPSHOTS:
		return pool_supports(pool, POOL_MOVES_SNAPSHOTS) ? "yes" : "no";
	case RECEIVE:
		return !pool_supports(pool, POOL_MOVES_LIVE) ? "no" : pool_kind_is_block(pool) ? "raw" : "yes";
	case LIVE_RESTORE:
		return pool_supports(pool, POOL_LIVE_RESTORE) ? with_snapshots : "no";
	default:
		return pool_supports(pool, POOL_ASYNC_REPLICAS) ? "yes" : "no";
	}
}

#define POOL(kind, ...)                                                                                                \
	{                                                                                                              \
		.type = TYPE(kind), __VA_ARGS__                                                                        \
	}

static void print_feature_table(struct buf *table)
{
	static const char *const rows[ROWS] = {
		[SNAPSHOTS] = "snapshots",
		[LINKED_CLONES] = "linked clones",
		[MOVE_LIVE] = "moving a running domain's disk in or out",
		[MOVE_SNAPSHOTS] = "moving a stopped domain's disk with its snapshots",
		[RECEIVE] = "receiving disks with a migration",
		[LIVE_RESTORE] = "live restore",
		[ASYNC_REPLICAS] = "asynchronous replicas",
	};
	static const struct {
		const char *title;
		Gantry__Pool pools[3]; /* they have to agree */
	} columns[] = {
		{"NFS, shared `dir`",
		 {POOL(NFS, .shared = true), POOL(NFS4, .shared = true), POOL(DIR, .shared = true)}},
		{"SAN", {POOL(LVM_SHARED, .shared = true)}},
		{"local `dir`", {POOL(DIR)}},
		{"local LVM", {POOL(LVM)}},
		{"`--replicas 2`", {POOL(DIR, .replicas = 2), POOL(LVM, .replicas = 2)}},
		{"Ceph", {POOL(CEPH, .shared = true)}},
	};

	buf_printf(table, "\n\n| |");
	for (size_t c = 0; c < ARRAY_SIZE(columns); c++)
		buf_printf(table, " %s |", columns[c].title);
	buf_printf(table, "\n|---|");
	for (size_t c = 0; c < ARRAY_SIZE(columns); c++)
		buf_printf(table, "---|");
	for (enum row row = 0; row < ROWS; row++) {
		buf_printf(table, "\n| %s |", rows[row]);
		for (size_t c = 0; c < ARRAY_SIZE(columns); c++) {
			const Gantry__Pool *pools = columns[c].pools;

			for (size_t i = 1; i < ARRAY_SIZE(columns[c].pools) && pools[i].type; i++)
				assert_string_equal(feature_cell(&pools[i], row), feature_cell(pools, row));
			buf_printf(table, " %s |", feature_cell(pools, row));
		}
	}
	buf_printf(table, "\n\n");
}

static void test_documented_pool_features_match_code(void **state)
{
	static char page[1 << 17];
	FILE *file = fopen(DOCS "/admin/storage.md", "re");
	struct buf table = {0};

	assert_non_null(file);
	page[fread(page, 1, sizeof(page) - 1, file)] = '\0';
	fclose(file);
	print_feature_table(&table);
	if (!strstr(page, buf_str(&table)))
		fail_msg("docs/admin/storage.md should have this table:%s", buf_str(&table));
	buf_free(&table);
}

static void test_directories_that_a_purge_empties_are_reserved(void **state)
{
	char script[4096], *list;
	FILE *file = fopen(DOCS "/../debian/gantry.postrm", "re");
	size_t n = 0;

	assert_non_null(file);
	script[fread(script, 1, sizeof(script) - 1, file)] = '\0';
	fclose(file);
	list = strstr(script, "for directory in ");
	assert_non_null(list);
	list[strcspn(list, ";")] = '\0';
	for (char *entry = strtok(strchr(list, '/'), " \t\n\\"); entry; entry = strtok(NULL, " \t\n\\"), n++) {
		_cleanup_free_ char *path =
			str_printf("%s%s", *entry == '$' ? "/var/lib/gantry" : "", strchr(entry, '/'));

		if (pool_kind_check_directory(path, NULL) != -EINVAL)
			fail_msg("a purge would delete a pool in %s", path);
	}
	assert_true(n > 10);
}

static void test_reserved_directory_is_recognized_in_each_spelling(void **state)
{
	assert_int_equal(pool_kind_check_directory("/var/lib/gantry/pools/ssd", NULL), -EINVAL);
	assert_int_equal(pool_kind_check_directory("//var/./lib/gantry/pools/", NULL), -EINVAL);
	assert_int_equal(pool_kind_check_directory("/../srv/../var/log/gantry", NULL), -EINVAL);
	assert_int_equal(pool_kind_check_directory("/var/lib/gantry/pools2", NULL), 0);
	assert_int_equal(pool_kind_check_directory("/var/lib/gantry/images", NULL), 0);
	assert_int_equal(pool_kind_check_directory("/", NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pool_targets_round_trip),
		cmocka_unit_test(test_only_local_pools_can_have_replicas),
		cmocka_unit_test(test_export_may_be_written_as_for_mount),
		cmocka_unit_test(test_invalid_pool_target_is_rejected),
		cmocka_unit_test(test_ceph_target_rejects_special_characters),
		cmocka_unit_test(test_ceph_user_and_key_are_validated),
		cmocka_unit_test(test_only_ceph_pool_accepts_ceph_credentials),
		cmocka_unit_test(test_rbd_image_address_round_trips),
		cmocka_unit_test(test_local_lvm_pool_cannot_be_shared),
		cmocka_unit_test(test_same_lun_is_recognized_through_other_portals),
		cmocka_unit_test(test_iscsi_chap_credentials_are_validated),
		cmocka_unit_test(test_secrets_of_a_pool_are_hidden),
		cmocka_unit_test(test_iscsi_pool_maps_to_shared_volume_group),
		cmocka_unit_test(test_invalid_iscsi_target_is_rejected),
		cmocka_unit_test(test_directories_that_a_purge_empties_are_reserved),
		cmocka_unit_test(test_reserved_directory_is_recognized_in_each_spelling),
		cmocka_unit_test(test_documented_pool_features_match_code),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
