/* Single values of requests and configuration files: each text goes through each parser. What is accepted is written
 * as a text that is accepted again. */
#include <assert.h>
#include <stdlib.h>

#include "lib/base/cleanup.h"
#include "lib/base/corosync_conf.h"
#include "lib/base/cpu_mask.h"
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/ceph_location.h"
#include "lib/cluster/device_kind.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/network_kind.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"

/* The next three return the canonical text, or NULL. */
static char *parse_pool(const char *key, const char *text)
{
	Gantry__Pool *pool = PB_NEW(Gantry__Pool, gantry__pool__init);
	struct err err;

	pb_set_string(&pool->name, key);
	char *canonical = pool_kind_parse(text, false, pool, &err) ? NULL : pool_kind_to_string(pool);
	gantry__pool__free_unpacked(pool, NULL);
	return canonical;
}

static char *parse_network(const char *key, const char *text)
{
	Gantry__Network *network = PB_NEW(Gantry__Network, gantry__network__init);
	struct err err;
	char *canonical = network_kind_parse(text, network, &err) ? NULL : network_kind_to_string(network);

	assert(!canonical || network_kind_is_valid(network));
	gantry__network__free_unpacked(network, NULL);
	return canonical;
}

static char *parse_setting(const char *key, const char *text)
{
	Gantry__Setting *setting = NULL;
	struct err err;
	char *canonical = settings_parse_key_value(key, text, &setting, &err) ? NULL : settings_format_value(setting);

	gantry__setting__free_unpacked(setting, NULL);
	return canonical;
}

static void check_round_trip(char *(*parse)(const char *key, const char *text), const char *key, const char *text)
{
	_cleanup_free_ char *canonical = parse(key, text);
	_cleanup_free_ char *again = canonical ? parse(key, canonical) : NULL;

	assert(!canonical || again);
}

static void parse_others(const char *text)
{
	static struct corosync_nodes nodes;
	_cleanup_free_ uint32_t *minutes = NULL, *days = NULL;
	Gantry__BackupKeep *keep = NULL;
	char device[DEVICE_TEXT_BYTES];
	const char *ignored;
	struct err err;
	uint64_t number;
	size_t n;

	backup_retention_parse(text, &keep, &err);
	gantry__backup_keep__free_unpacked(keep, NULL);
	backup_times_parse(text, &minutes, &n, &err);
	backup_weekdays_parse(text, &days, &n, &err);
	ceph_address_parse_rbd_uri(text, &(struct ceph_address){0});
	corosync_conf_parse_nodes(text, &nodes);
	cpu_mask_parse(text, NULL, &(struct cpu_mask){0});
	cpu_request_parse(text, &(struct cpu_request){0}, NULL);
	device_parse_match_rule(text, &(struct device_match){0}, &err);
	device_passthrough_parse(GANTRY__DEVICE_KIND__DEVICE_KIND_PCI, text, device, &ignored, &err);
	device_passthrough_parse(GANTRY__DEVICE_KIND__DEVICE_KIND_USB, text, device, &ignored, &err);
	units_parse_bytes("size", text, true, &number, &err);
	assert(units_parse_seconds("time", text, 1, 86400, &number, &err) || (number >= 1 && number <= 86400));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = str_printf("%.*s", (int)size, size ? (const char *)data : "");

	check_round_trip(parse_pool, "pool", text);
	check_round_trip(parse_network, "network", text);
	for (Gantry__SettingKey key = 1; settings_key_name(key); key++)
		check_round_trip(parse_setting, settings_key_name(key), text);
	parse_others(text);
	return 0;
}
