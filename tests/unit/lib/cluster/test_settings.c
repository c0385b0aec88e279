/* The table of the cluster's settings: each value comes back as it was set, each limit is kept. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/cluster/settings.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

static const struct {
	const char *name, *text, *shown;
	const char *bad, *limits;
} samples[] = {
	{"fence-share", "30", "30", "101", "a number from 1 to 100"},
	{"cpu-baseline", "tcg:Nehalem,+aes", "tcg:Nehalem,+aes", "Nehalem,+md-claer",
	 "a CPU model with known features"},
	{"cpu-baseline", "Nehalem,phys-bits=40", "Nehalem,phys-bits=40", "host", "a CPU model with known features"},
	{"infrastructure", "10.0.9.0/24,fd00::9", "10.0.9.0/24,fd00::9", "nas", "addresses or subnets"},
	{"fence-grace", "0s", "0s", "2h", "to 1h"},
	{"fence-power-on", "off", "off", "yes", "one of off|on"},
	{"host-boot-wait", "20m", "1200s", "3h", "to 2h"},
	{"evacuate-after", "never", "never", "4s", "from 5s to 24h, or never"},
	{"pool-timeout", "never", "never", "9s", "from 10s to 24h, or never"},
	{"host-probation", "off", "off", "2d", "from 5s to 24h, or off"},
	{"live-update", "on", "on", "yes", "one of off|on"},
	{"require-mfa", "local", "local", "on", "local"},
	{"cpu-baseline", "tcg:Nehalem Penryn", "tcg:Nehalem Penryn", "tcg:Nehalem tcg:Penryn",
	 "a CPU model with known features"},
	{"on-host-stop", "save", "save", "default", "one of migrate|save|shutdown"},
	{"migration-plane", "secure", "secure", "fast", "one of secure|direct"},
	{"migration-compression", "zstd", "zstd", "", "one of off|zstd|auto"},
	{"migration-trusted", "yes", "yes", "1", "one of no|yes"},
	{"migration-concurrent", "auto", "auto", "33", "a number from 1 to 32, or auto"},
	{"migration-concurrent", "5", "5", "many", "a number from 1 to 32, or auto"},
	{"migration-bandwidth", "1G", "1024M", "5K", "a rate such as 100M, at least 1M, or 0"},
	{"migration-bandwidth", "0", "0", "1M/m", "a rate such as 100M, at least 1M, or 0"},
	{"migration-bandwidth", "2000000", "2000000", "-1", "a rate such as 100M, at least 1M, or 0"},
	{"host-return", "1h", "3600s", "59", "a time such as 90s, 30m or 2h, from 1m to 7d"},
	{"reserve-hosts", "0", "0", "4", "a number from 0 to 3"},
	{"balance", "pack", "pack", "default", "one of rules|even|pack|off"},
	{"balance-mode", "advise", "advise", "on", "one of auto|advise"},
	{"balance-power", "on", "on", "yes", "one of off|on"},
	{"balance-at-once", "16", "16", "17", "a number from 1 to 16"},
	{"balance-rest", "7d", "604800s", "8d", "a time such as 90s, 30m or 2h, from 1m to 7d"},
	{"balance-never", "web1,@tier=db", "web1,@tier=db", "web1,,web2", "at most 64 domains or labels"},
	{"balance-never", "", "", ",", "such as web1,@tier=db"},
	{"balance-hours", "web1:22-6,@tier=db:3-24", "web1:22-6,@tier=db:3-0", "web1:6-6", "full hours of UTC"},
	{"balance-hours", "web1:0-1", "web1:0-1", "web1", "such as web1:22-6,@tier=db:1-5"},
	{"balance-hours", "", "", "web1:1-25", "at most 64 domains or labels"},
	{"backup-per-host", "4", "4", "0", "a number from 1 to 32"},
	{"backup-per-repository", "32", "32", "257", "a number from 1 to 256"},
	{"backup-start-within", "90m", "5400s", "59", "a time such as 90s, 30m or 2h, from 1m to 7d"},
	{"backup-bandwidth", "50M", "50M", "5K", "a rate such as 100M, at least 1M, or 0"},
	{"time-zone", "Europe/Berlin", "Europe/Berlin", "+01:00", "a time zone such as Europe/Berlin or UTC"},
	{"backup-verify-every", "7d", "604800s", "5m", "a time such as 90s, 30m or 2h, from 1h to 366d, or never"},
	{"replica-verify-every", "7d", "604800s", "9", "a time such as 90s, 30m or 2h, from 10s to 366d, or never"},
	{"replica-auto-repair", "on", "on", "yes", "one of off|on"},
	{"notify-after", "5m", "300s", "0", "a time such as 90s, 30m or 2h, from 1s to 24h"},
	{"balance-warmup", "1m", "60s", "11m", "a time such as 90s, 30m or 2h, from 5s to 10m"},
	{"replica-timeout", "2h", "7200s", "29", "a time such as 90s, 30m or 2h, from 30s to 7d"},
};

static void test_every_setting_round_trips(void **state)
{
	Gantry__ClusterModel *m = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init);
	struct err err = {0};
	Gantry__Setting *s;

	for (size_t i = 0; i < ARRAY_SIZE(samples); i++) {
		if (settings_parse_key_value(samples[i].name, samples[i].text, &s, &err) < 0 ||
		    settings_validate_value(s, &err) < 0)
			fail_msg("%s", err.text);
		settings_store_in_model(m, s);
		_cleanup_free_ char *shown = settings_current_value_string(m, s->key);
		assert_string_equal(shown, samples[i].shown);
	}
	/* No row was left out, and all are in order. */
	for (size_t i = 0; i < m->n_settings; i++)
		assert_int_equal(m->settings[i]->key, i + 1);
	assert_null(settings_key_name((Gantry__SettingKey)m->n_settings + 1));
	gantry__cluster_model__free_unpacked(m, NULL);
}

static void test_setting_defaults_are_valid(void **state)
{
	static const Gantry__ClusterModel none = GANTRY__CLUSTER_MODEL__INIT;
	struct err err = {0};
	Gantry__Setting *s;

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		_cleanup_free_ char *unset = settings_current_value_string(&none, key);

		if (settings_parse_key_value(settings_key_name(key), unset, &s, &err) < 0)
			fail_msg("%s", err.text);
		assert_int_equal(s->number, settings_get_number(&none, key));
		gantry__setting__free_unpacked(s, NULL);
	}
}

static void test_invalid_setting_error_names_its_limits(void **state)
{
	struct err err;
	Gantry__Setting *s;

	for (size_t i = 0; i < ARRAY_SIZE(samples); i++) {
		_cleanup_free_ char *begin = str_printf("%s '%s' must be ", samples[i].name, samples[i].bad);

		err = (struct err){0};
		assert_int_equal(settings_parse_key_value(samples[i].name, samples[i].bad, &s, &err), -EINVAL);
		assert_int_equal(err.status, STATUS(USAGE));
		if (strncmp(err.text, begin, strlen(begin)) != 0 || !strstr(err.text, samples[i].limits))
			fail_msg("%s", err.text);
	}
	assert_int_equal(settings_parse_key_value("colour", "red", &s, &err), -EINVAL);
	assert_non_null(strstr(err.text, "no setting 'colour'"));
}

/* Programs may send what no text means. */
static void test_setting_limits_are_enforced_server_side(void **state)
{
	static const char *const refused[] = {
		"",
		"{}",
		"{'key': 'fence_share'}",
		"{'key': 'fence_share', 'number': 101}",
		"{'key': 'fence_share', 'number': 5, 'names': ['web1']}",
		"{'key': 'migration_bandwidth', 'number': 1000}",
		"{'key': 'balance', 'number': 5}",
		"{'key': 'balance_never', 'names': ['@a,b']}",
		"{'key': 'balance_hours', 'names': ['@a']}",
		"{'key': 'balance_hours', 'names': ['@a'], 'hours': [5]}",
		"{'key': 'balance_hours', 'names': ['@a'], 'hours': [5, 24]}",
		"{'key': 'balance_rest', 'number': 60}, {'key': 'reserve_hosts', 'number': 4}",
	};
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
		_cleanup_free_ char *text = str_printf("{'cluster_set': {'settings': [%s]}}", refused[i]);
		fixture_refused(&f, STATUS(BAD_DATA), i > 1 ? " must be " : "no setting", text);
	}
	assert_int_equal(SETTING(f.m.state, RESERVE_HOSTS), 1);
	fixture_ok(&f, "{'cluster_set': {'settings': [{'key': 'reserve_hosts'}, {'key': 'migration_trusted', 'number': "
		       "1}, {'key': 'migration_plane', 'number': 2}]}}");
	assert_int_equal(SETTING(f.m.state, RESERVE_HOSTS), 0);
	fixture_refused(&f, STATUS(CONSTRAINT), "migration-trusted=yes",
			"{'cluster_set': {'settings': [{'key': 'migration_trusted'}]}}");
	fixture_end(&f);
}

static void test_each_setting_is_described_with_values_that_it_accepts(void **state)
{
	const Gantry__ClusterModel m = GANTRY__CLUSTER_MODEL__INIT;

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		Gantry__SettingDescription *d = settings_describe(&m, key);

		assert_true(*d->group && *d->title && *d->type);
		assert_string_equal(d->value, d->default_value);
		assert_int_equal(d->n_choices > 1, strcmp(d->type, "choice") == 0);
		for (size_t i = 0; i <= d->n_choices; i++) {
			const char *text = i < d->n_choices ? d->choices[i] : d->value;
			Gantry__Setting *s;

			assert_int_equal(settings_parse_key_value(d->name, text, &s, &(struct err){0}), 0);
			gantry__setting__free_unpacked(s, NULL);
		}
		gantry__setting_description__free_unpacked(d, NULL);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_each_setting_is_described_with_values_that_it_accepts),
		cmocka_unit_test(test_every_setting_round_trips),
		cmocka_unit_test(test_setting_defaults_are_valid),
		cmocka_unit_test(test_invalid_setting_error_names_its_limits),
		cmocka_unit_test(test_setting_limits_are_enforced_server_side),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
