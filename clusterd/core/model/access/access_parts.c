/* Devices of a domain need more than the right to change or create it: files, programs and bridges of the hosts need a
 * right on the cluster, a volume on its pool, a network on that network. Devices that the domain already has are not
 * checked again. */
#include <errno.h>

#include "lib/cluster/device_kind.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/network_kind.h"
#include "lib/cluster/next_spec.h"
#include "clusterd/core/model/access/access_internal.h"
#include "lib/base/cleanup.h"
#include "lib/spec/spec.h"

struct parts {
	const struct model *m;
	const Gantry__User *user;
	enum right right;
	const Gantry__DomainSpec *had[2]; /* the domain's specification now and after its next start; NULL: none */
	struct err *err;
};

static int check_host_file(const struct parts *p, const char *what, const char *name)
{
	struct err why = {0};

	if (access__check_cluster(p->m, p->user, RIGHT_CLUSTER, &why) == 0)
		return 0;
	return err_set_status(p->err, EACCES, STATUS(PERMISSION),
			      "%s '%.200s' belongs to the hosts, not to the cluster: %s", what, name, why.text);
}

/* ---- disks --------------------------------------------------------------------- */

/* Returns whether both have the same place and format. The format matters because a guest can write data that refers to
 * other files when it is read in another format. */
static bool same_disk(const Gantry__Disk *a, const Gantry__Disk *b)
{
	Gantry__Disk one = *a;

	one.vdev = b->vdev;
	one.discard = b->discard;
	one.limits = b->limits;
	one.direct_io_safe = b->direct_io_safe;
	return pb_equal(&one, b);
}

static bool had_disk(const struct parts *p, const Gantry__Disk *disk)
{
	for (size_t i = 0; i < ARRAY_SIZE(p->had); i++)
		for (size_t k = 0; p->had[i] && k < p->had[i]->n_disks; k++)
			if (same_disk(disk, p->had[i]->disks[k]))
				return true;
	return false;
}

static int check_disk(const struct parts *p, const Gantry__Disk *disk)
{
	if (had_disk(p, disk))
		return 0;
	if (*disk->path || *disk->script)
		return check_host_file(p, *disk->path ? "the file" : "the program",
				       *disk->path ? disk->path : disk->script);
	return *disk->pool ? access__check_pool(p->m, p->user, p->right, disk->pool, p->err) : 0;
}

/* ---- shared folders ------------------------------------------------------------- */

static int check_share(const struct parts *p, const Gantry__Share *share)
{
	for (size_t i = 0; i < ARRAY_SIZE(p->had); i++)
		for (size_t k = 0; p->had[i] && k < p->had[i]->n_shares; k++)
			if (pb_equal(share, p->had[i]->shares[k]))
				return 0;
	return check_host_file(p, "the folder", share->path);
}

/* ---- network cards -------------------------------------------------------------- */

/* Returns whether both have the same access to the same network. */
static bool same_card(const Gantry__Nic *a, const Gantry__Nic *b)
{
	Gantry__Nic one = *a;

	one.model = b->model;
	one.ioemu = b->ioemu;
	one.mtu = b->mtu;
	one.number = b->number;
	return pb_equal(&one, b);
}

static bool had_card(const struct parts *p, const Gantry__Nic *nic)
{
	for (size_t i = 0; i < ARRAY_SIZE(p->had); i++)
		for (size_t k = 0; p->had[i] && k < p->had[i]->n_nics; k++)
			if (same_card(nic, p->had[i]->nics[k]))
				return true;
	return false;
}

/* Checks a name that may be a network of the cluster or a bridge of the host. Users who may not see networks do not
 * learn which ones exist. */
static int check_network(const struct parts *p, const char *name)
{
	const struct access_part network = {.network = name};
	bool known = model_network(p->m, name);

	if (access__may(p->m, p->user, RIGHT_CLUSTER, &(struct access_part){0}) ||
	    (known && access__may(p->m, p->user, RIGHT_NETWORK, &network)))
		return 0;
	if (!access__may(p->m, p->user, RIGHT_VIEW, known ? &network : &(struct access_part){0}))
		return err_set_status(p->err, ENOENT, STATUS(NO_SUCH), "no network '%s'; see 'clusterctl net list'",
				      name);
	return known ? access__refuse(p->user, RIGHT_NETWORK, "network", name, p->err)
		     : check_host_file(p, "the bridge", name);
}

/* Returns what of a card lets its owner get around the firewall, or NULL. The addresses of a card count as its
 * domain's in all rules that name domains, so he must not choose those of a router or of another guest. In its own
 * subnets the cluster sees to that; other devices do not have MAC addresses of the kind that it generates. */
static const char *evades_firewall(const struct model *m, const Gantry__Nic *nic)
{
	const Gantry__Network *n = model_network(m, nic->bridge);
	bool used = false, groups = false;

	for (size_t i = 0; i < m->state->n_firewall_sets; i++) {
		const Gantry__FirewallSet *set = m->state->firewall_sets[i];

		used = used || set->n_who;
		for (size_t k = 0; set->n_who && !groups && k < set->n_rules; k++)
			groups = firewall_is_domains(set->rules[k]->peer);
	}
	if (used && n && network_is_sriov(n))
		return "the firewall cannot filter a card in an SR-IOV network";
	if (groups && *nic->ip && !(n && *n->subnet))
		return "the firewall trusts the ip= of a card in a network without a subnet of the cluster";
	if (groups && *nic->mac && strncmp(nic->mac, SPEC_MAC_PREFIX, strlen(SPEC_MAC_PREFIX)) != 0)
		return "the firewall trusts a card's mac=, and this one does not begin with " SPEC_MAC_PREFIX;
	return NULL;
}

static int check_firewall(const struct parts *p, const Gantry__Nic *nic)
{
	const char *what = evades_firewall(p->m, nic);
	struct err why = {0};

	if (!what || access__check_cluster(p->m, p->user, RIGHT_CLUSTER, &why) == 0)
		return 0;
	return err_set_status(p->err, EACCES, STATUS(PERMISSION), "%s: %s", what, why.text);
}

static int check_nic(const struct parts *p, const Gantry__Nic *nic)
{
	const struct {
		const char *what, *name;
	} own[] = {{"the program", nic->script},
		   {"the device", nic->gatewaydev},
		   {"the VLAN", nic->vlan},
		   {"the interface", nic->ifname}};
	int rc;

	if (had_card(p, nic))
		return 0;
	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		if (*own[i].name)
			return check_host_file(p, own[i].what, own[i].name);
	/* Without a name it is the default bridge, which the hosts' administrators have configured. */
	rc = *nic->bridge ? check_network(p, nic->bridge) : access__check_cluster(p->m, p->user, RIGHT_NETWORK, p->err);
	return rc ? rc : check_firewall(p, nic);
}

/* ---- devices of the hosts --------------------------------------------------------- */

/* An address can name anything that a host has, such as a disk with the data of others. */
static int check_device(const struct parts *p, const char *item)
{
	const struct access_part device = {.device = item};

	if (!device_is_name(item))
		return check_host_file(p, "the device", item);
	if (access__may(p->m, p->user, RIGHT_CLUSTER, &(struct access_part){0}) ||
	    access__may(p->m, p->user, RIGHT_DEVICES, &device))
		return 0;
	return access__refuse(p->user, RIGHT_DEVICES, "device", item, p->err);
}

static size_t count_device(const Gantry__DomainSpec *spec, const char *item)
{
	size_t n = 0;

	for (size_t i = 0; i < spec->n_pci + spec->n_usb; i++)
		n += model_is(i < spec->n_pci ? spec->pci[i] : spec->usb[i - spec->n_pci], item);
	return n;
}

/* like: the domain that is edited or cloned. Only what it would have at its next start counts, and not for a clone,
 * which would get further devices. The same address on another host is another device. */
static int check_devices(const struct parts *p, const Gantry__DomainSpec *spec, const Gantry__Domain *like)
{
	Gantry__DomainSpec *had = like && model_is(like->spec->uuid, spec->uuid) ? next_spec_of(like) : NULL;
	int rc = 0;

	if (spec->n_pci + spec->n_usb > LIMIT_DOMAIN_DEVICES)
		rc = err_set_status(p->err, EINVAL, STATUS(BAD_DATA), "a domain can have at most %d devices",
				    LIMIT_DOMAIN_DEVICES);
	for (size_t i = 0; !rc && i < spec->n_pci + spec->n_usb; i++) {
		const char *item = i < spec->n_pci ? spec->pci[i] : spec->usb[i - spec->n_pci];

		if (!had || count_device(had, item) < count_device(spec, item))
			rc = check_device(p, item);
	}
	/* An edit changes single fields, so this one may reach addresses that `spec` does not show. */
	if (!rc && had && *spec->device_host && !model_is(had->device_host, spec->device_host))
		rc = check_host_file(p, "the choice of devices on", spec->device_host);
	gantry__domain_spec__free_unpacked(had, NULL);
	return rc;
}

/* ---- specifications --------------------------------------------------------------- */

static bool had_text(const struct parts *p, size_t offset, const char *text)
{
	for (size_t i = 0; i < ARRAY_SIZE(p->had); i++)
		if (p->had[i] && model_is(*(char *const *)((const char *)p->had[i] + offset), text))
			return true;
	return false;
}

static int check_files(const struct parts *p, const Gantry__DomainSpec *spec)
{
	static const struct {
		const char *what;
		size_t offset;
		bool may_be_word;
	} files[] = {{"the kernel", offsetof(Gantry__DomainSpec, kernel), false},
		     {"the ramdisk", offsetof(Gantry__DomainSpec, ramdisk), false},
		     {"the bootloader", offsetof(Gantry__DomainSpec, bootloader), false},
		     {"the firmware", offsetof(Gantry__DomainSpec, firmware), true},
		     {"the file", offsetof(Gantry__DomainSpec, uefi_vars), false}};
	bool own_store = p->had[0] && model_is(p->had[0]->uuid, spec->uefi_vars_of);
	int rc = 0;

	for (size_t i = 0; !rc && i < ARRAY_SIZE(files); i++) {
		const char *text = *(char *const *)((const char *)spec + files[i].offset);

		if (*text && (!files[i].may_be_word || strchr(text, '/')) && !had_text(p, files[i].offset, text))
			rc = check_host_file(p, files[i].what, text);
	}
	if (!rc && *spec->uefi_vars_of && !own_store &&
	    !had_text(p, offsetof(Gantry__DomainSpec, uefi_vars_of), spec->uefi_vars_of))
		rc = check_host_file(p, "the UEFI variable store of", spec->uefi_vars_of);
	return rc;
}

/* Saved images of a domain can be used by any domain with its uuid. Those of a deleted domain belong to the cluster. */
static int check_uuid(const struct parts *p, const char *uuid)
{
	const Gantry__ClusterModel *s = p->m->state;
	struct err why = {0};
	bool saved = false;

	for (size_t i = 0; !saved && i < s->n_images; i++)
		saved = model_is(s->images[i]->domain_uuid, uuid) &&
			s->images[i]->state != GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING;
	if (!saved || model_domain_by_uuid(p->m, uuid) ||
	    access__check_cluster(p->m, p->user, RIGHT_CLUSTER, &why) == 0)
		return 0;
	return err_set_status(p->err, EACCES, STATUS(PERMISSION),
			      "the memory of a domain that was undefined is saved, and uuid %.36s is its: take another "
			      "one: %s",
			      uuid, why.text);
}

int access__check_parts(const struct model *m, const Gantry__User *user, enum right right,
			const struct access_object *on, struct err *err)
{
	const Gantry__Domain *like = model_empty(on->like) ? NULL : model_domain(m, on->like);
	const struct parts p = {
		m, user, right, {like ? like->spec : NULL, like ? like->next_spec : NULL}, err,
	};
	int rc = on->disk ? check_disk(&p, on->disk) : 0;

	if (!rc && on->nic)
		rc = check_nic(&p, on->nic);
	if (!rc && on->device)
		rc = check_device(&p, on->device);
	for (size_t i = 0; !rc && i < on->n_specs; i++) {
		const Gantry__DomainSpec *spec = on->specs[i];

		rc = check_uuid(&p, spec->uuid);
		if (!rc)
			rc = check_files(&p, spec);
		if (!rc)
			rc = check_devices(&p, spec, like);
		for (size_t k = 0; !rc && k < spec->n_disks; k++)
			rc = check_disk(&p, spec->disks[k]);
		for (size_t k = 0; !rc && k < spec->n_shares; k++)
			rc = check_share(&p, spec->shares[k]);
		for (size_t k = 0; !rc && k < spec->n_nics; k++)
			rc = check_nic(&p, spec->nics[k]);
	}
	return rc;
}
