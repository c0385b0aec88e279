/* Which addresses, keys and accounts a repository for backups can have. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "lib/cluster/repository_kind.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

static void test_repository_urls_are_parsed(void **state)
{
	static const struct {
		const char *url;
		enum repository_kind kind;
	} rows[] = {
		{"dir:/srv/backup", REPOSITORY_DIR},
		{"nfs://192.0.2.9/backup", REPOSITORY_NFS},
		{"nfs://[2001:db8::9]/backup/cluster-1", REPOSITORY_NFS},
		{"s3://s3.example.com/gantry", REPOSITORY_S3},
		{"s3://192.0.2.9:9000/gantry/cluster_1", REPOSITORY_S3},
		{"", REPOSITORY_NONE},
		{"/srv/backup", REPOSITORY_NONE},
		{"dir:srv", REPOSITORY_NONE},
		{"dir:/", REPOSITORY_NONE},
		{"dir:/srv/../etc", REPOSITORY_NONE},
		{"dir:/srv/a b", REPOSITORY_NONE},
		{"dir:/srv\n", REPOSITORY_NONE},
		{"dir://srv", REPOSITORY_NONE},
		{"nfs://192.0.2.9", REPOSITORY_NONE},
		{"nfs://192.0.2.9/", REPOSITORY_NONE},
		{"nfs:///backup", REPOSITORY_NONE},
		{"nfs://-v/backup", REPOSITORY_NONE},
		{"nfs://192.0.2.9/backup?uid=0", REPOSITORY_NONE},
		{"s3://s3.example.com", REPOSITORY_NONE},
		{"s3://s3.example.com/ab", REPOSITORY_NONE},
		{"s3://s3.example.com/Bucket", REPOSITORY_NONE},
		{"s3://user@s3.example.com/gantry", REPOSITORY_NONE},
		{"s3://s3.example.com/gantry/../other", REPOSITORY_NONE},
		{"https://s3.example.com/gantry", REPOSITORY_NONE},
	};
	_cleanup_free_ char *name = mem_alloc(LIMIT_PATH_CHARS + 1), *is_long = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (repository_kind_from_url(rows[i].url) != rows[i].kind)
			fail_msg("'%s'", rows[i].url);
	memset(name, 'a', LIMIT_PATH_CHARS);
	is_long = str_printf("dir:/%s", name);
	assert_int_equal(repository_kind_from_url(is_long), REPOSITORY_NONE);
	is_long[LIMIT_PATH_CHARS] = '\0';
	assert_int_equal(repository_kind_from_url(is_long), REPOSITORY_DIR);
}

/* Checks a repository with one field changed. words NULL: it is valid. */
static void check(const char *url, char **field, const char *value, Gantry__Repository *r, const char *expected)
{
	char *was = *field;
	struct err err = {0};

	r->url = (char *)url;
	*field = (char *)value;
	if (repository_check_config(r, &err) != (expected ? -EINVAL : 0))
		fail_msg("%s with '%s': %s", url, value, err.text);
	if (expected && !strstr(err.text, expected))
		fail_msg("'%s' is not in: %s", expected, err.text);
	*field = was;
}

static void test_repository_keys_and_credentials_are_validated(void **state)
{
	const char *const s3 = "s3://s3.example.com/gantry", *const dir = "dir:/srv";
	Gantry__Repository r = GANTRY__REPOSITORY__INIT;
	uint8_t key[REPOSITORY_KEY_BYTES] = {0};

	r.key = (ProtobufCBinaryData){sizeof(key) - 1, key};
	check(dir, &r.region, "", &r, "31 bytes instead of 32");
	r.key.len++;
	check(dir, &r.region, "", &r, NULL);
	check(dir, &r.region, "eu-central-1", &r, "only a repository in S3");
	check("dir:/homes", &r.region, "", &r, NULL);
	check("dir:/root", &r.region, "", &r, "no access to /root; use another directory");
	check("dir:/var/cache/gantry/a", &r.region, "", &r, "cannot hold data");
	check("dir:/home/a", &r.region, "", &r, "no access to /home");
	check(dir, &r.access_key, "a", &r, "only a repository in S3");
	check(dir, &r.id, "1", &r, "no id of a repository");
	check(s3, &r.region, "", &r, "access key is missing");
	r.access_key = (char *)"AKIA";
	check(s3, &r.region, "", &r, "secret key is missing");
	r.secret_key = (char *)"a/b+c=";
	check(s3, &r.region, "eu-central-1", &r, NULL);
	check(s3, &r.region, "eu\r\nx-amz-acl: public", &r, "invalid region");
	check(s3, &r.access_key, "a\r\nb", &r, "access key");
}

static void test_repository_accepts_nfs_source_as_mount_writes_it(void **state)
{
	static const char *const rows[][2] = {
		{"nas:/export/backup", "nfs://nas/export/backup"},
		{"[2001:db8::9]:/backup", "nfs://[2001:db8::9]/backup"},
		{"nfs://nas/backup", "nfs://nas/backup"},
		{"dir:/srv/backup", "dir:/srv/backup"},
		{"/srv/backup", "dir:/srv/backup"},
		{"s3:/bucket", "s3:/bucket"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__Repository *r = PB_NEW(Gantry__Repository, gantry__repository__init);

		pb_set_string(&r->url, rows[i][0]);
		repository_normalize_url(r);
		assert_string_equal(r->url, rows[i][1]);
		gantry__repository__free_unpacked(r, NULL);
	}
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_repository_urls_are_parsed),
		cmocka_unit_test(test_repository_keys_and_credentials_are_validated),
		cmocka_unit_test(test_repository_accepts_nfs_source_as_mount_writes_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
