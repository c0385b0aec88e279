/* The devices of a domain that hotplug scripts provide: a plug for each. domain_hotplug.h runs the scripts. The plugs
 * are on record in the domain's run directory, so that the next agent can remove what this one has added. */
#pragma once

#include "agent/daemon/domain/domain.h"

enum plug_state {
	PLUG_NEW,   /* no script has run */
	PLUG_BEGUN, /* a script has begun to add or to remove the device, or has failed to add it */
	PLUG_ADDED,
};

struct plug {
	struct plug *next;
	char *key;	/* a disk's vdev, or a NIC's MAC address */
	char *script;	/* its path */
	char *tap;	/* "": it is a disk */
	uint32_t domid; /* with `number`: its directories in XenStore */
	uint32_t number;
	json_t *given; /* the nodes of the backend that the script is given: texts by their keys */
	json_t *left;  /* those that were there when it had added the device */
	enum plug_state state;
	bool wanted;
};

static inline bool hotplug_dev_is_disk(const struct plug *p)
{
	return !*p->tap;
}
/* Returns the text of a node of `given` or `left`; "": there is none. */
const char *hotplug_xenstore_value(const json_t *nodes, const char *key);

/* Returns the first of the domain's plugs, in the order in which they were wanted. */
struct plug *hotplug_devs_of_domain(const struct domain *d);
/* Returns the wanted plug with this key, or NULL. */
const struct plug *hotplug_devs_find(const struct domain *d, const char *key);
/* Returns the name of the tap of a NIC that a script connects, vifDOMID.N as in Xen unless it has a vifname; NULL: the
 * agent connects it. Owner: caller. */
char *hotplug_devs_tap_name(const struct domain *d, const Gantry__DomainSpec *spec, size_t nic);

/* Requests a plug for a disk with a script, and keeps one that is the same. -ENOENT, -EPERM: this host does not have
 * the script, or may not run it. -EINVAL: the target cannot be passed to a script. */
int hotplug_devs_add_disk(struct domain *d, const Gantry__DomainSpec *spec, size_t disk, struct err *err);
/* The same for a NIC. Fails like hotplug_devs_check_script(). */
int hotplug_devs_add_nic(struct domain *d, const Gantry__DomainSpec *spec, size_t nic, const char *tap,
			 const char *bridge, struct err *err);
/* Wants the plug with this key no longer; NULL: none at all. */
void hotplug_devs_mark_for_removal(struct domain *d, const char *key);
/* Returns the device that the script has made for a disk; NULL: none. Owner: caller. */
char *hotplug_devs_block_dev_path(const struct domain *d, const char *vdev);
/* Checks that a script is an executable file that only root can change. -ENOENT: it is missing; -EPERM: it is not such
 * a file. */
int hotplug_devs_check_script(const struct domain *d, const char *path, struct err *err);

/* Frees the plug. */
void hotplug_devs_remove(struct domain *d, struct plug *p);
/* Writes the record of the domain's plugs. -ENOMEM: it cannot be encoded. Also fails like atomic_file_write(). */
int hotplug_devs_save(const struct domain *d, struct err *err);
/* Reads the record of an earlier agent. What that had only begun is not wanted. */
void hotplug_devs_load(struct domain *d);
