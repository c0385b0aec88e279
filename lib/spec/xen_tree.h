/* The nodes that describe a domain in XenStore, in the places in which `xl` puts them (Xen's xenstore-paths document).
 * Pure. The domain's own part is not among them (lib/cluster/domain_data.h), only its empty directories. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/limits.h"
#include "proto/domain.pb-c.h"

/* The states of Xen's devices that are used here. */
enum xen_device_state { XEN_INITIALISING = 1, XEN_CONNECTED = 4, XEN_CLOSED = 6 };

/* What only the host knows. Texts are borrowed. */
struct xen_domain_state {
	uint32_t domid;
	const char *name;
	enum xen_device_state state; /* of all devices */
	int pid;		     /* of QEMU; 0: none */
	uint64_t start_ms;	     /* wall clock; 0: the guest has not run yet */
	const char *vnc;	     /* "address:port"; NULL: none */
	struct {
		unsigned handle; /* from 0 on */
		char tap[16], bridge[16];
		bool without_script; /* it has one, but the agent connects it */
	} nics[LIMIT_DOMAIN_NICS];   /* in the order of the spec */
};

struct xen_node {
	char *path;
	char *value;	   /* NULL: it is only created, because others write to it */
	char *permissions; /* "n0 r3"; NULL: those of its parent */
};
/* Sorted by path, so a parent comes before its children. */
struct xen_tree {
	struct xen_node *nodes;
	size_t n;
};

/* Returns the tree of a domain. Free it with xen_tree_free_xenstore_nodes(). */
struct xen_tree xen_tree_build_domain_xenstore(const Gantry__DomainSpec *spec, const struct xen_domain_state *facts);
/* Returns the tree of domain 0, and the directories that all domains share. */
struct xen_tree xen_tree_build_dom0_xenstore(uint64_t memory_bytes);
/* Returns the directories whose removal leaves nothing of a domain. */
struct xen_tree xen_tree_domain_root_paths(uint32_t domid, const char *uuid);
void xen_tree_free_xenstore_nodes(struct xen_tree *tree);
/* Calls fn for each node that differs, in the order of the paths. was NULL: the node is new; is NULL: it is gone. */
void xen_tree_diff_xenstore_keys(const struct xen_tree *before, const struct xen_tree *after,
				 void (*fn)(void *data, const struct xen_node *was, const struct xen_node *is),
				 void *data);

/* Returns the directory of a device's backend, which Xen's hotplug scripts get as XENBUS_PATH without the leading
 * "/local/domain/0/". kind: "vif" with a NIC's handle, or "vbd" with vdev_xenstore_number(). Owner: caller. */
char *xen_tree_device_backend_path(uint32_t domid, const char *kind, uint32_t device);
