#include "agent/daemon/domain/domain_nfs.h"

#include <inttypes.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/log.h"

#define CHECK_EVERY_MS 1000
#define RESERVED_PORTS "665-1023" /* those of the kernel's client */

static bool disk_needs_reserved_port(const struct host *h, const Gantry__Disk *disk)
{
	if (disk->empty || *disk->script)
		return false;
	return *disk->pool ? storage_needs_reserved_port(h->storage, disk->pool) : !strncmp(disk->path, "nfs://", 6);
}

static bool domain_needs_reserved_port(const struct domain *d)
{
	if (!domain_has_qemu(d) || !d->spec || d->uid == 0)
		return false;
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (disk_needs_reserved_port(d->host, d->spec->disks[i]))
			return true;
	return d->adds_nfs_disk;
}

/* Only a SYN begins a translation: connections that are older than the rule must keep their ports. */
static int update_reserved_port_rule(struct host *h, struct err *err)
{
	struct buf uids = {0}, text = {0};
	bool mended;
	int rc;

	for (const struct domain *d = h->domains; d; d = d->next)
		if (domain_needs_reserved_port(d))
			buf_printf(&uids, "%s%" PRIu32, uids.len ? ", " : "", d->uid);
	buf_printf(&text,
		   "chain reserved_ports {\ntype nat hook postrouting priority srcnat - 1;\n"
		   "meta skuid { %s } tcp flags & (syn | ack) == syn snat to :" RESERVED_PORTS " random\n}\n",
		   buf_str(&uids));
	h->nfs_ports.family = "inet";
	h->nfs_ports.name = "gantry_nfs";
	rc = nft_table_replace(&h->nfs_ports, uids.len ? buf_str(&text) : NULL, err)
		     ?: nft_table_repair(&h->nfs_ports, &mended, err);
	buf_free(&uids);
	buf_free(&text);
	return rc < 0 ? err_prefix(err, rc, "QEMU gets no port below 1024 for its NFS server; install nfs-common") : 0;
}

int domain_nfs_prepare_hotplug(struct domain *d, const Gantry__Disk *disk, struct err *err)
{
	if (!disk_needs_reserved_port(d->host, disk))
		return 0;
	d->adds_nfs_disk = true;
	return update_reserved_port_rule(d->host, err);
}

void domain_nfs_reconcile_host(struct host *h)
{
	bool stuck = false, failed;
	struct err err;

	/* Without goals the pools are unknown: the rule of the previous agent stays. */
	if (!h->goals || host_now_ms(h) < h->nfs_check_ms)
		return;
	h->nfs_check_ms = host_now_ms(h) + CHECK_EVERY_MS;
	for (struct domain *d = h->domains; d; d = d->next) {
		d->adds_nfs_disk &= d->change || d->mirror;
		stuck |= domain_has_qemu(d) && d->life.actual == ACTUAL_STOPPING && d->life.run.killed;
	}
	if (stuck)
		storage_abort_io_of_lost_pools(h->storage);
	failed = update_reserved_port_rule(h, &err) < 0;
	if (failed && !h->nfs_ports_failed)
		log_error("%s", err.text);
	h->nfs_ports_failed = failed;
}
