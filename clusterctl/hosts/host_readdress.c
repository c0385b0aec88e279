#include "clusterctl/hosts/host_readdress.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/hosts/host_setup.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/corosync_file.h"
#include "lib/base/hostconf.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/local_address.h"
#include "lib/base/paths.h"
#include "lib/cluster/cluster_link.h"

static int check_new_addresses(const Gantry__CmdLinkSet *change, const char *own, struct err *err)
{
	for (size_t i = 0; i < change->n_addresses; i++) {
		const Gantry__LinkAddress *a = change->addresses[i];

		if (cluster_link_check_address(a->host, a->address, err) < 0)
			return -EINVAL;
		if (!strcmp(a->host, own) && !local_address_is_assigned(a->address))
			return err_set_status(err, EINVAL, STATUS(CONSTRAINT),
					      "no interface of this host has the address %s: configure it first",
					      a->address);
		for (size_t k = 0; k < i; k++)
			if (ip_prefix_contains(change->addresses[k]->address, a->address))
				return err_set_status(err, EINVAL, STATUS(USAGE), "%s is given twice", a->address);
	}
	return 0;
}

/* Appends the worker's file with another address of a member: "member ID NAME ADDRESS,..." has one for each link.
 * -ENOENT, without appending anything: it has no such member or link. */
static int edit_address_in_worker_file(const char *old, const char *name, unsigned link, const char *address,
				       struct buf *out)
{
	for (const char *line = old; *line; line += strcspn(line, "\n"), line += *line == '\n') {
		char member[COROSYNC_VALUE_BYTES];
		int start = 0;
		const char *at;

		if (sscanf(line, "member %*u %63s %n", member, &start) != 1 || strcmp(member, name) != 0)
			continue;
		for (at = line + start; link && at[strcspn(at, ",\n")] == ','; link--)
			at += strcspn(at, ",\n") + 1;
		if (link)
			break;
		buf_printf(out, "%.*s%s%s", (int)(at - old), old, address, at + strcspn(at, ",\n"));
		return 0;
	}
	return -ENOENT;
}

/* `corosync -t` accepts two nodes with the same address. */
static int check_members_have_distinct_addresses(const char *text, unsigned link, struct err *err)
{
	struct corosync_nodes nodes;

	corosync_conf_parse_nodes(text, &nodes);
	for (const struct corosync_node *a = nodes.node; a < nodes.node + nodes.n; a++)
		for (const struct corosync_node *b = nodes.node; b < a; b++)
			if (corosync_addresses_equal(a->addresses[link], b->addresses[link]))
				return err_set_status(err, EEXIST, STATUS(EXISTS), "%s and %s would both have %s",
						      b->name, a->name, a->addresses[link]);
	return 0;
}

/* The same list serves all hosts, so it may name workers, which neither file has. */
static int edit_addresses_of_members(const Gantry__CmdLinkSet *change, const char *own, struct err *err)
{
	const char *worker = hostconf_find_worker_file(), *path = worker ?: PATH_COROSYNC_CONF;
	struct buf text = {0};
	size_t changed = 0;
	int rc = atomic_file_read(path, COROSYNC_CONF_MAX, &text, err);

	for (size_t i = 0; rc == 0 && i < change->n_addresses; i++) {
		const Gantry__LinkAddress *a = change->addresses[i];
		struct buf next = {0};

		if ((worker ? edit_address_in_worker_file : corosync_conf_edit_address)(
			    buf_str(&text), a->host, change->link, a->address, &next) == 0) {
			buf_free(&text);
			text = next;
			changed++;
		} else if (worker && !strcmp(a->host, own)) {
			changed++;
		} else {
			fprintf(stderr, "clusterctl: %s has no member %.60s on link %u; skipped\n", path, a->host,
				change->link);
		}
	}
	if (rc == 0 && !changed)
		rc = err_set_status(err, ENOENT, STATUS(NO_SUCH), "%s has none of these hosts on link %u", path,
				    change->link);
	if (rc == 0 && !worker)
		rc = check_members_have_distinct_addresses(buf_str(&text), change->link, err);
	if (rc == 0)
		rc = worker ? atomic_file_write(path, text.data, text.len, 0644, err)
			    : corosync_file_install(path, text.data, text.len, err);
	buf_free(&text);
	return rc;
}

int host_readdress_offline(struct invocation *inv, const Gantry__CmdLinkSet *change)
{
	struct hostconf conf = {0};
	int rc = invocation_require_local(inv, "host link set --offline") ?: host_setup_require_root(&inv->err);

	if (rc == 0 && inv->host)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--offline changes local files: run it on %s",
				    inv->host);
	if (rc == 0)
		rc = hostconf_read(PATH_HOST_CONFIG, &conf, &inv->err);
	if (rc == 0)
		rc = check_new_addresses(change, conf.name, &inv->err);
	if (rc == 0)
		rc = edit_addresses_of_members(change, conf.name, &inv->err);
	for (size_t i = 0; rc == 0 && change->link == 0 && i < change->n_addresses; i++)
		if (!strcmp(change->addresses[i]->host, conf.name))
			rc = hostconf_set_address(PATH_HOST_CONFIG, change->addresses[i]->address, &inv->err);
	if (rc == 0)
		rc = host_services_restart(inv);
	if (rc == 0 && !inv->quiet && inv->format == OUTPUT_TABLE)
		printf("The files of %s have the new addresses. Repeat this on each host without a quorum, and run the "
		       "command once without --offline on a host that has one.\n",
		       conf.name);
	hostconf_free(&conf);
	return rc;
}
