#include "hypervisor/qemu/cloud_init_seed.h"

#include <jansson.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

/* Writes JSON, which cloud-init reads as YAML. It is unambiguous: an instance-id of digits stays a text. */
static char *dump_cloud_init_json(const char *begin, json_t *json)
{
	char *text = json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS), *whole = str_printf("%s%s\n", begin, text);

	free(text);
	json_decref(json);
	return whole;
}

static json_t *strings_to_json_array(char *const *texts, size_t n)
{
	json_t *list = json_array();

	for (size_t i = 0; i < n; i++)
		json_array_append_new(list, json_string(texts[i]));
	return list;
}

static char *build_cloud_init_meta_data(const Gantry__DomainSpec *spec)
{
	const Gantry__CloudInit *c = spec->cloud_init;

	return dump_cloud_init_json("", json_pack("{s:s, s:s, s:o}", "instance-id", c->instance_id, "local-hostname",
						  c->hostname, "public-keys",
						  strings_to_json_array(c->ssh_keys, c->n_ssh_keys)));
}

static char *build_cloud_init_user_data(const Gantry__DomainSpec *spec)
{
	return str_dup(spec->cloud_init->user_data);
}

/* Uses version 1 of the network configuration: with version 2 this release of cloud-init takes the key for the NIC's
 * name. The NIC is found by its MAC address and named eth0. */
static char *build_cloud_init_net_config(const Gantry__DomainSpec *spec)
{
	const Gantry__CloudInit *c = spec->cloud_init;
	json_t *subnet, *config;

	if (c->address[0] == '\0' || spec->n_nics == 0)
		return NULL;
	subnet = json_pack("{s:s, s:s}", "type", "static", "address", c->address);
	if (c->gateway[0] != '\0')
		json_object_set_new(subnet, "gateway", json_string(c->gateway));
	config = json_pack("[{s:s, s:s, s:s, s:[o]}]", "type", "physical", "name", "eth0", "mac_address",
			   spec->nics[0]->mac, "subnets", subnet);
	if (c->n_dns > 0)
		json_array_append_new(config, json_pack("{s:s, s:o}", "type", "nameserver", "address",
							strings_to_json_array(c->dns, c->n_dns)));
	return dump_cloud_init_json("", json_pack("{s:i, s:o}", "version", 1, "config", config));
}

/* Runs early in each boot. cloud-init makes new host keys for a new instance, but keeps the machine-id of the machine
 * that the disk was copied from: DHCP servers would take both for one. The directory of an earlier instance shows that
 * it is a copy. */
static const char new_machine_id[] = "#!/bin/sh\n"
				     "[ \"$(ls /var/lib/cloud/instances | wc -l)\" -gt 1 ] || exit 0\n"
				     "exec cloud-init-per instance gantry-machine-id sh -c '\n"
				     "rm -f /etc/machine-id /var/lib/dbus/machine-id\n"
				     "systemd-machine-id-setup\n"
				     "[ ! -d /var/lib/dbus ] || ln -s /etc/machine-id /var/lib/dbus/machine-id\n"
				     "systemctl --no-block try-restart systemd-journald systemd-networkd'\n";

/* Defaults that user-data can override. */
static char *build_cloud_init_vendor_data(const Gantry__DomainSpec *spec)
{
	const Gantry__CloudInit *c = spec->cloud_init;
	json_t *config = json_object();

	if (c->user[0] != '\0')
		json_object_set_new(config, "user", json_pack("{s:s}", "name", c->user));
	if (c->password_hash[0] != '\0') {
		json_object_set_new(config, "password", json_string(c->password_hash));
		json_object_set_new(config, "chpasswd", json_pack("{s:b}", "expire", 0));
	}
	_cleanup_free_ char *text = dump_cloud_init_json("#cloud-config\n", config);
	return dump_cloud_init_json("#cloud-config-archive\n",
				    json_pack("[{s:s, s:s}, {s:s, s:s}]", "type", "text/cloud-boothook", "content",
					      new_machine_id, "type", "text/cloud-config", "content", text));
}

static const struct {
	const char *name;
	char *(*text)(const Gantry__DomainSpec *spec);
} files[] = {
	{"meta-data", build_cloud_init_meta_data},
	{"network-config", build_cloud_init_net_config},
	{"user-data", build_cloud_init_user_data},
	{"vendor-data", build_cloud_init_vendor_data},
};

const char *cloud_init_seed_file_name(size_t i)
{
	return i < ARRAY_SIZE(files) ? files[i].name : NULL;
}

char *cloud_init_seed_file_content(const Gantry__DomainSpec *spec, size_t i)
{
	return files[i].text(spec);
}
