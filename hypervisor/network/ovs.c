#include "hypervisor/network/ovs.h"

#include <errno.h>
#include <jansson.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/subprocess.h"
#include "hypervisor/network/link_util.h"

#define DATABASE "/run/openvswitch/db.sock"
#define TIMEOUT_MS 10000 /* ovs-vsctl waits until ovs-vswitchd is done */
#define MARK_KEY "gantry"
#define VLAN_IDS 4096
#define LIST_BYTES (16u << 20)

/* ---- bridges */

/* Returns the kernel's kind of the interface; "": there is none. */
static void get_netdev_kind(const char *ifname, char ret[16])
{
	struct rtnl_link *link = NULL;
	struct nl_sock *sock = NULL;

	*ret = '\0';
	if (link_open_netlink(&sock, NULL))
		return;
	if (rtnl_link_get_kernel(sock, 0, ifname, &link) == 0)
		snprintf(ret, 16, "%s", rtnl_link_get_type(link) ? rtnl_link_get_type(link) : "nic");
	rtnl_link_put(link);
	nl_socket_free(sock);
}

static bool is_ovs_running(void)
{
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	const struct sockaddr_un at = {.sun_family = AF_UNIX, .sun_path = DATABASE};

	return fd >= 0 && connect(fd, (const struct sockaddr *)&at, sizeof(at)) == 0;
}

int ovs_bridge_check(const char *bridge, const char *host, struct err *err)
{
	char kind[16];

	if (!is_ovs_running())
		return err_set(err, ENODEV,
			       "Open vSwitch does not run on %s: install openvswitch-switch there, or start it", host);
	get_netdev_kind(bridge, kind);
	if (strcmp(kind, "bridge") == 0)
		return err_set(err, ENODEV, "'%s' of %s is not an Open vSwitch bridge but one of the kernel", bridge,
			       host);
	/* With the userspace datapath the bridge's own port is a tap. */
	if (strcmp(kind, "openvswitch") != 0 && strcmp(kind, "tun") != 0)
		return err_set(err, ENODEV,
			       "%s has no Open vSwitch bridge '%s': create it there ('ovs-vsctl add-br %s'), with a "
			       "NIC in it",
			       host, bridge, bridge);
	return 0;
}

bool ovs_is_userspace(const char *bridge)
{
	char kind[16];

	get_netdev_kind(bridge, kind);
	return strcmp(kind, "tun") == 0;
}

/* ---- ports */

struct port {
	char *tap, *bridge, *trunk;
	uint32_t vlan;
	char *mark; /* tells the port of this very tap from that of an earlier one with its name */
	bool done;
};

struct ovs_ports {
	uv_loop_t *loop;
	struct port *ports;
	size_t n;
	char **gone; /* ports of this program in the database that should not exist */
	bool checked, running, again;
	bool failed; /* since the last listing */
	char *error;
	struct ovs_interface *interfaces; /* of the last listing */
	size_t n_interfaces;
	bool listed;
	void (*on_listed)(void *data);
	void *data;
};

struct ovs_ports *ovs_ports_new(uv_loop_t *loop, void (*on_listed)(void *data), void *data)
{
	struct ovs_ports *o = mem_alloc(sizeof(*o));

	o->loop = loop;
	o->on_listed = on_listed;
	o->data = data;
	return o;
}

const char *ovs_ports_get_error(const struct ovs_ports *o)
{
	return o->error;
}

bool ovs_ports_get_interfaces(const struct ovs_ports *o, const struct ovs_interface **ret, size_t *ret_n)
{
	*ret = o->interfaces;
	*ret_n = o->n_interfaces;
	return o->listed;
}

/* The arguments in ovs-vsctl's form. */
static char *format_ovs_vlan_args(const struct port *p)
{
	const char *at = p->trunk;
	struct buf text = {0};
	uint32_t first, last;
	char *ret;

	if (p->vlan)
		return str_printf("tag=%u", p->vlan);
	while (vlan_trunk_next_range(&at, &first, &last))
		for (uint32_t vlan = first; vlan <= last; vlan++)
			buf_printf(&text, "%s%u", text.len ? "," : "trunks=", vlan);
	ret = str_dup(text.len ? buf_str(&text) : "trunks=[]");
	buf_free(&text);
	return ret;
}

static void free_ovs_ports(struct ovs_ports *o)
{
	for (size_t i = 0; i < o->n; i++) {
		free(o->ports[i].tap);
		free(o->ports[i].bridge);
		free(o->ports[i].trunk);
		free(o->ports[i].mark);
	}
	free(o->ports);
	o->ports = NULL;
	o->n = 0;
}

static void free_stale_ovs_port_list(struct ovs_ports *o)
{
	for (size_t i = 0; o->gone && o->gone[i]; i++)
		free(o->gone[i]);
	free(o->gone);
	o->gone = NULL;
}

static void reconcile_next_ovs_port(struct ovs_ports *o);

static void record_ovs_error(struct ovs_ports *o, const char *text)
{
	str_set(&o->error, text);
	o->failed = true;
}

/* ---- the database, in the notation of RFC 7047: a set is ["set", [...]] or its only member; a row's ID ["uuid", ID]
 */

enum { BRIDGE_NAME, BRIDGE_PORTS };
enum { ROW_ID, ROW_NAME };
enum { PORT_INTERFACES = 2, PORT_MARKS, PORT_TAG, PORT_TRUNKS };
enum { INTERFACE_TYPE = 2, INTERFACE_STATE };

static const char *ovsdb_text(const json_t *array, size_t i)
{
	return json_string_value(json_array_get(array, i)) ?: "";
}

/* Returns NULL behind the last one. */
static const json_t *ovsdb_set_member(const json_t *set, size_t i)
{
	if (strcmp(ovsdb_text(set, 0), "set") == 0)
		return json_array_get(json_array_get(set, 1), i);
	return i == 0 ? set : NULL;
}

/* Returns the rows of the next table of the output; NULL: it is invalid. Owner: caller. */
static json_t *read_next_ovsdb_table(const char **at)
{
	json_error_t error;
	json_t *table = json_loads(*at, JSON_DISABLE_EOF_CHECK, &error);
	json_t *rows = json_incref(json_object_get(table, "data"));

	*at += table ? error.position : 0;
	json_decref(table);
	return rows;
}

/* The same as an object, with the rows' IDs as keys. */
static json_t *read_next_ovsdb_table_by_id(const char **at)
{
	json_t *rows = read_next_ovsdb_table(at), *by_id = rows ? json_object() : NULL, *row;
	size_t i;

	json_array_foreach (rows, i, row)
		json_object_set(by_id, ovsdb_text(json_array_get(row, ROW_ID), 1), row);
	json_decref(rows);
	return by_id;
}

/* Returns "" for a port that is not of this program. */
static const char *ovs_port_mark(const json_t *port)
{
	const json_t *pairs = json_array_get(json_array_get(port, PORT_MARKS), 1);

	for (size_t i = 0; i < json_array_size(pairs); i++)
		if (strcmp(ovsdb_text(json_array_get(pairs, i), 0), MARK_KEY) == 0)
			return ovsdb_text(json_array_get(pairs, i), 1);
	return "";
}

static bool ovs_port_has_vlans(const json_t *port, const struct port *wanted)
{
	const json_t *tag = json_array_get(port, PORT_TAG), *trunks = json_array_get(port, PORT_TRUNKS), *vlan;
	const char *at = wanted->trunk;
	bool allowed[VLAN_IDS] = {0};
	uint32_t first, last;
	size_t n = 0, i;

	while (wanted->vlan == 0 && vlan_trunk_next_range(&at, &first, &last)) {
		for (; first <= last && first < VLAN_IDS; first++) {
			n += !allowed[first];
			allowed[first] = true;
		}
	}
	for (i = 0; (vlan = ovsdb_set_member(trunks, i)); i++)
		if (!allowed[(uint64_t)json_integer_value(vlan) % VLAN_IDS])
			return false;
	return i == n && json_integer_value(tag) == wanted->vlan;
}

/* A port of this program is either right, or to be removed. */
static void compare_own_ovs_port(struct ovs_ports *o, const char *bridge, const json_t *port)
{
	const char *name = ovsdb_text(port, ROW_NAME);
	size_t n = 0;

	for (struct port *p = o->ports; p && p < o->ports + o->n; p++) {
		if (strcmp(p->tap, name) == 0 && strcmp(p->bridge, bridge) == 0 &&
		    strcmp(p->mark, ovs_port_mark(port)) == 0 && ovs_port_has_vlans(port, p)) {
			p->done = true;
			return;
		}
	}
	while (o->gone && o->gone[n])
		n++;
	o->gone = mem_realloc(o->gone, (n + 2) * sizeof(*o->gone));
	o->gone[n] = str_dup(name);
	o->gone[n + 1] = NULL;
}

static void record_foreign_ovs_port(struct ovs_ports *o, const char *bridge, const json_t *port,
				    const json_t *interfaces)
{
	const json_t *id;

	for (size_t i = 0; (id = ovsdb_set_member(json_array_get(port, PORT_INTERFACES), i)); i++) {
		const json_t *row = json_object_get(interfaces, ovsdb_text(id, 1));
		struct ovs_interface found = {.carrier = strcmp(ovsdb_text(row, INTERFACE_STATE), "up") == 0};

		if (!row || strcmp(ovsdb_text(row, INTERFACE_TYPE), "internal") == 0)
			continue;
		snprintf(found.bridge, sizeof(found.bridge), "%s", bridge);
		snprintf(found.name, sizeof(found.name), "%s", ovsdb_text(row, ROW_NAME));
		o->interfaces = mem_realloc(o->interfaces, (o->n_interfaces + 1) * sizeof(*o->interfaces));
		o->interfaces[o->n_interfaces++] = found;
	}
}

/* Returns false if the output is not that of list_ovs_ports(). */
static bool diff_ovs_ports(struct ovs_ports *o, const char *output)
{
	json_t *bridges = read_next_ovsdb_table(&output), *ports = read_next_ovsdb_table_by_id(&output);
	json_t *interfaces = read_next_ovsdb_table_by_id(&output), *bridge;
	const json_t *id;
	size_t i;

	o->listed = bridges && ports && interfaces;
	o->n_interfaces = 0;
	json_array_foreach (bridges, i, bridge) {
		for (size_t k = 0; (id = ovsdb_set_member(json_array_get(bridge, BRIDGE_PORTS), k)); k++) {
			const json_t *port = json_object_get(ports, ovsdb_text(id, 1));

			if (*ovs_port_mark(port))
				compare_own_ovs_port(o, ovsdb_text(bridge, BRIDGE_NAME), port);
			else
				record_foreign_ovs_port(o, ovsdb_text(bridge, BRIDGE_NAME), port, interfaces);
		}
	}
	json_decref(bridges);
	json_decref(ports);
	json_decref(interfaces);
	return o->listed;
}

/* ---- ovs-vsctl */

static void on_ovs_ports_listed(void *data, const struct subprocess_result *result)
{
	struct ovs_ports *o = data;
	struct err err;

	o->running = false;
	if (subprocess_check_exit(result, "ovs-vsctl", &err) < 0) {
		record_ovs_error(o, err.text);
		return;
	}
	if (!diff_ovs_ports(o, result->out)) {
		record_ovs_error(o, "ovs-vsctl has listed the ports in an unknown format");
		return;
	}
	o->checked = true;
	o->on_listed(o->data);
	reconcile_next_ovs_port(o);
}

static void on_ovs_port_changed(void *data, const struct subprocess_result *result)
{
	struct ovs_ports *o = data;
	struct err err;

	o->running = false;
	if (subprocess_check_exit(result, "ovs-vsctl", &err) < 0)
		record_ovs_error(o, err.text);
	reconcile_next_ovs_port(o);
}

static void run_ovs_vsctl(struct ovs_ports *o, const char *const *argv, subprocess_cb cb)
{
	const struct subprocess_options options = {.argv = argv, .timeout_ms = TIMEOUT_MS, .output_bytes = LIST_BYTES};
	struct err err;

	o->running = subprocess_run(o->loop, &options, cb, o, NULL, &err) == 0;
	if (!o->running)
		record_ovs_error(o, err.text);
}

static void list_ovs_ports(struct ovs_ports *o)
{
	/* clang-format off */
	static const char *const argv[] = {
		"ovs-vsctl", "--format=json",
		"--", "--columns=name,ports", "list", "Bridge",
		"--", "--columns=_uuid,name,interfaces,external_ids,tag,trunks", "list", "Port",
		"--", "--columns=_uuid,name,type,link_state", "list", "Interface", NULL};
	/* clang-format on */

	o->again = o->failed = false;
	for (size_t i = 0; i < o->n; i++)
		o->ports[i].done = false;
	run_ovs_vsctl(o, argv, on_ovs_ports_listed);
}

static void remove_stale_ovs_ports(struct ovs_ports *o)
{
	const char **argv;
	size_t n = 0, at = 0;

	while (o->gone[n])
		n++;
	argv = mem_alloc((n * 4 + 2) * sizeof(*argv));
	argv[at++] = "ovs-vsctl";
	for (size_t i = 0; i < n; i++) {
		argv[at++] = "--";
		argv[at++] = "--if-exists";
		argv[at++] = "del-port";
		argv[at++] = o->gone[i];
	}
	run_ovs_vsctl(o, argv, on_ovs_port_changed);
	free(argv);
	free_stale_ovs_port_list(o);
}

static void add_ovs_port(struct ovs_ports *o, struct port *p)
{
	_cleanup_free_ char *mark = str_printf("external_ids:" MARK_KEY "=%s", p->mark),
			    *vlans = format_ovs_vlan_args(p);
	const char *const argv[] = {"ovs-vsctl", "--",	    "--if-exists", "del-port", p->tap, "--",
				    "add-port",	 p->bridge, p->tap,	   vlans,      mark,   NULL};

	p->done = true;
	run_ovs_vsctl(o, argv, on_ovs_port_changed);
}

/* Each command runs by itself: a port that fails does not prevent the others. */
static void reconcile_next_ovs_port(struct ovs_ports *o)
{
	if (o->again || !o->checked) {
		free_stale_ovs_port_list(o);
		list_ovs_ports(o);
		return;
	}
	if (o->gone) {
		remove_stale_ovs_ports(o);
		return;
	}
	for (size_t i = 0; i < o->n; i++) {
		if (!o->ports[i].done) {
			add_ovs_port(o, &o->ports[i]);
			return;
		}
	}
	if (!o->failed)
		str_set(&o->error, NULL);
}

void ovs_ports_set_desired(struct ovs_ports *o, const struct ovs_port *ports, size_t n, bool list)
{
	/* Without ports, now and before, the database need not be read. */
	if (n == 0 && o->n == 0 && ((o->checked && !o->gone && !list) || !is_ovs_running())) {
		str_set(&o->error, NULL);
		return;
	}
	free_ovs_ports(o);
	o->ports = mem_alloc((n + 1) * sizeof(*o->ports));
	for (; o->n < n; o->n++) {
		const struct ovs_port *p = &ports[o->n];
		_cleanup_free_ char *all = str_printf("%s %u %s", p->bridge, p->vlan, p->trunk);

		o->ports[o->n] = (struct port){
			.tap = str_dup(p->tap),
			.bridge = str_dup(p->bridge),
			.trunk = str_dup(p->trunk),
			.vlan = p->vlan,
			.mark = str_printf("%u.%08x", if_nametoindex(p->tap), str_hash(all)),
		};
	}
	o->again = true;
	if (!o->running)
		reconcile_next_ovs_port(o);
}
