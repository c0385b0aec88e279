#include "hypervisor/network/ovs.h"

#include <errno.h>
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
#include "lib/base/log.h"
#include "lib/base/subprocess.h"
#include "hypervisor/network/link_util.h"

#define DATABASE "/run/openvswitch/db.sock"
#define TIMEOUT_MS 10000 /* ovs-vsctl waits until ovs-vswitchd is done */
#define LIST_BYTES (1u << 20)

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
	char *tap, *bridge, *vlans;
	char *mark; /* the port is in the database, for this very tap and with all its settings */
	bool done;
};

struct ovs_ports {
	uv_loop_t *loop;
	struct port *ports;
	size_t n;
	char **gone; /* ports of this program in the database that should not exist */
	bool checked, running, again;
	char *error;
};

struct ovs_ports *ovs_ports_new(uv_loop_t *loop)
{
	struct ovs_ports *o = mem_alloc(sizeof(*o));

	o->loop = loop;
	return o;
}

/* The arguments in ovs-vsctl's form. */
static char *format_ovs_vlan_args(const struct ovs_port *p)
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
		free(o->ports[i].vlans);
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
	if (!o->error || strcmp(o->error, text) != 0)
		log_error("Open vSwitch ports: %s", text);
	str_set(&o->error, text);
}

/* Finds the ports that are right, and those to remove. A record is a line with the name, and one with the marks of all
 * programs that set some. */
static void diff_ovs_ports(struct ovs_ports *o, const char *output)
{
	_cleanup_free_ char *text = str_dup(output);
	char *rest = NULL, *name, *marks;
	size_t n = 0;

	while ((name = strtok_r(rest ? NULL : text, "\n", &rest)) && (marks = strtok_r(NULL, "\n", &rest))) {
		bool right = false;

		for (size_t i = 0; i < o->n && !right; i++) {
			right = strcmp(o->ports[i].tap, name) == 0 && strstr(marks, o->ports[i].mark);
			o->ports[i].done |= right;
		}
		if (right)
			continue;
		o->gone = mem_realloc(o->gone, (n + 2) * sizeof(*o->gone));
		o->gone[n++] = str_dup(name);
		o->gone[n] = NULL;
	}
}

static void on_ovs_ports_listed(void *data, const struct subprocess_result *result)
{
	struct ovs_ports *o = data;
	struct err err;

	o->running = false;
	if (subprocess_check_exit(result, "ovs-vsctl", &err) < 0) {
		record_ovs_error(o, err.text);
		return;
	}
	diff_ovs_ports(o, result->out);
	o->checked = true;
	reconcile_next_ovs_port(o);
}

static void on_ovs_port_changed(void *data, const struct subprocess_result *result)
{
	struct ovs_ports *o = data;
	struct err err;

	o->running = false;
	if (subprocess_check_exit(result, "ovs-vsctl", &err) < 0)
		record_ovs_error(o, err.text);
	else
		str_set(&o->error, NULL);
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
	static const char *const argv[] = {"ovs-vsctl", "--bare", "--columns=name,external_ids",
					   "find",	"Port",	  "external_ids:gantry!=\"\"",
					   NULL};

	o->again = false;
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
	_cleanup_free_ char *mark = str_printf("external_ids:%s", p->mark);
	const char *const argv[] = {"ovs-vsctl", "--",	    "--if-exists", "del-port", p->tap, "--",
				    "add-port",	 p->bridge, p->tap,	   p->vlans,   mark,   NULL};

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
}

void ovs_ports_set_desired(struct ovs_ports *o, const struct ovs_port *ports, size_t n)
{
	/* Without ports, now and before, the database need not be read. */
	if (n == 0 && o->n == 0 && ((o->checked && !o->gone) || !is_ovs_running()))
		return;
	free_ovs_ports(o);
	o->ports = mem_alloc((n + 1) * sizeof(*o->ports));
	for (; o->n < n; o->n++) {
		const struct ovs_port *p = &ports[o->n];
		_cleanup_free_ char *all = str_printf("%s %u %s", p->bridge, p->vlan, p->trunk);

		o->ports[o->n] = (struct port){
			.tap = str_dup(p->tap),
			.bridge = str_dup(p->bridge),
			.vlans = format_ovs_vlan_args(p),
			.mark = str_printf("gantry=%u.%08x", if_nametoindex(p->tap), str_hash(all)),
		};
	}
	o->again = true;
	if (!o->running)
		reconcile_next_ovs_port(o);
}
