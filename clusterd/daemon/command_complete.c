#include "clusterd/daemon/command_complete.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "clusterd/core/model/domains/clone_options.h"
#include "clusterd/core/model/domains/model_delete.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/daemon/api/spec_secrets.h"
#include "lib/base/cleanup.h"
#include "lib/base/hash_table.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/cluster/next_spec.h"
#include "lib/pb/secrets.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/spec.h"

#define CLOUD_INIT_PREFIX "cloud_init."
#define REMOVABLE_SECRETS 3 /* that CmdDomainEdit.removed_fields can name */

struct completion {
	const struct model *m;
	struct hash_table macs; /* only the hashes of those in use; empty until one is generated */
	bool lacks_random;
};

/* ---- identifiers */

static void draw_random_bytes(struct completion *x, uint8_t *ret, size_t n)
{
	x->lacks_random |= getrandom(ret, n, 0) != (ssize_t)n;
}

/* Returns false if it is taken already. */
static bool reserve_mac(struct completion *x, const char *mac)
{
	return !hash_table_next_match(&x->macs, hash_string(mac), NULL) && hash_table_add(&x->macs, hash_string(mac));
}

/* spec may be NULL. */
static void reserve_macs_of_spec(struct completion *x, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; spec && i < spec->n_nics; i++)
		reserve_mac(x, spec->nics[i]->mac);
}

/* With 24 random bits, two of 5,000 addresses would more likely be equal than not. */
static void generate_missing_mac(struct completion *x, Gantry__Nic *nic)
{
	const size_t n_domains = x->macs.n ? 0 : x->m->state->n_domains;
	char mac[sizeof(SPEC_MAC_PREFIX ":00:00:00")];
	uint8_t octets[3] = {0};

	if (*nic->mac)
		return;
	for (size_t i = 0; i < n_domains; i++) {
		const Gantry__Domain *d = x->m->state->domains[i];

		reserve_macs_of_spec(x, d->spec);
		reserve_macs_of_spec(x, d->next_spec);
		reserve_macs_of_spec(x, d->change);
	}
	do {
		draw_random_bytes(x, octets, sizeof(octets));
		snprintf(mac, sizeof(mac), SPEC_MAC_PREFIX ":%02x:%02x:%02x", octets[0], octets[1], octets[2]);
	} while (!x->lacks_random && !reserve_mac(x, mac));
	pb_set_string(&nic->mac, mac);
}

static void generate_missing_identifiers(struct completion *x, Gantry__DomainSpec *spec)
{
	char uuid[UUID_CHARS + 1];
	uint8_t random[16] = {0};

	if (!*spec->uuid) {
		draw_random_bytes(x, random, sizeof(random));
		uuid_make(random, uuid);
		pb_set_string(&spec->uuid, uuid);
	}
	for (size_t i = 0; i < spec->n_nics && i < LIMIT_DOMAIN_NICS; i++)
		generate_missing_mac(x, spec->nics[i]);
	spec_fill_defaults(spec, NULL);
}

/* replaced: the NIC in whose place it comes, for which the guest has a driver; NULL: none. */
static void set_default_nic_model(Gantry__Nic *nic, const Gantry__Nic *replaced)
{
	if (!*nic->model && !nic->ioemu)
		pb_set_string(&nic->model, replaced ? replaced->model : "virtio");
}

/* In a subnet of the cluster, a guest has to use the address of its NIC. So the first NIC gets the fixed address of
 * cloud-init, unless the request chooses one. was: before an edit; NULL: the domain is new. */
static void reserve_cloud_init_address(const struct model *m, Gantry__DomainSpec *spec, const Gantry__DomainSpec *was)
{
	const char *wanted = spec->cloud_init ? spec->cloud_init->address : "";
	const Gantry__Network *n = *wanted && spec->n_nics ? model_network(m, spec->nics[0]->bridge) : NULL;

	if (!n || !*n->subnet || (was && was->cloud_init && strcmp(was->cloud_init->address, wanted) == 0))
		return;
	char **ip = &spec->nics[0]->ip;
	_cleanup_free_ char *address = str_printf("%.*s", (int)strcspn(wanted, "/"), wanted);
	bool unchanged = was && was->n_nics && strcmp(was->nics[0]->ip, *ip) == 0 && !strchr(*ip, ' ');

	if ((!**ip || unchanged) && ip_prefix_contains(n->subnet, address))
		pb_set_string(ip, address);
}

/* spec may be NULL. */
static void complete_new_domain(struct completion *x, Gantry__DomainSpec *spec)
{
	if (!spec)
		return;
	domain_fill_defaults(spec, NULL);
	reserve_cloud_init_address(x->m, spec, NULL);
	generate_missing_identifiers(x, spec);
}

/* ---- clones */

static Gantry__DomainSpec *copy_spec_without_identity(const Gantry__DomainSpec *source)
{
	Gantry__DomainSpec *spec = pb_clone(source);

	pb_set_string(&spec->name, NULL);
	spec_clear_identity(spec);
	pb_set_string(&spec->uefi_vars_of, source->uuid);
	spec->protected_ = false;
	/* The model adds them, with new volumes. */
	while (spec->n_disks)
		PB_REMOVE(spec, disks, spec->n_disks - 1);
	cloud_init_clear_identity(spec);
	return spec;
}

static ProtobufCMessage *new_empty_message(const ProtobufCMessage *like)
{
	ProtobufCMessage *empty = mem_alloc(like->descriptor->sizeof_message);

	protobuf_c_message_init(like->descriptor, empty);
	return empty;
}

/* path: as in CloneOptions.cleared. */
static void clear_spec_field(Gantry__DomainSpec *spec, const char *path)
{
	bool nested = spec->cloud_init && strncmp(path, CLOUD_INIT_PREFIX, strlen(CLOUD_INIT_PREFIX)) == 0;
	ProtobufCMessage *message = nested ? &spec->cloud_init->base : &spec->base, *empty;
	const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(
		message->descriptor, nested ? path + strlen(CLOUD_INIT_PREFIX) : path);

	if (!f)
		return;
	empty = new_empty_message(message);
	pb_field_swap(message, empty, f);
	protobuf_c_message_free_unpacked(empty, NULL);
}

/* Moves the fields that `to` lacks out of `from`. */
static void inherit_empty_fields(ProtobufCMessage *to, ProtobufCMessage *from)
{
	_cleanup_free_ ProtobufCMessage *empty = new_empty_message(to);

	for (unsigned i = 0; i < to->descriptor->n_fields; i++)
		if (pb_field_equal(to, empty, &to->descriptor->fields[i]))
			pb_field_swap(to, from, &to->descriptor->fields[i]);
}

static void complete_clone(struct completion *x, const Gantry__DomainSpec *source, const Gantry__CloneOptions *options,
			   Gantry__DomainSpec *spec)
{
	Gantry__DomainSpec *base = copy_spec_without_identity(source);

	/* A maximum that was not set follows its value, and so does one that would be too low. */
	if (base->max_memory_bytes == base->memory_bytes || base->max_memory_bytes < spec->memory_bytes)
		base->max_memory_bytes = 0;
	if (base->max_vcpus == base->vcpus || base->max_vcpus < spec->vcpus)
		base->max_vcpus = 0;
	for (size_t i = 0; i < options->n_cleared; i++)
		clear_spec_field(base, options->cleared[i]);
	/* With the source's UUID, the rights would be checked as for an edit of the source. */
	if (strcmp(spec->uuid, source->uuid) == 0)
		pb_set_string(&spec->uuid, NULL);
	for (size_t i = 0; i < spec->n_nics; i++)
		set_default_nic_model(spec->nics[i], i < source->n_nics ? source->nics[i] : NULL);
	spec_secrets_fill_displays(base, spec);
	if (spec->cloud_init && base->cloud_init)
		inherit_empty_fields(&spec->cloud_init->base, &base->cloud_init->base);
	inherit_empty_fields(&spec->base, &base->base);
	reserve_cloud_init_address(x->m, spec, NULL);
	generate_missing_identifiers(x, spec);
	gantry__domain_spec__free_unpacked(base, NULL);
}

static void complete_clones(struct completion *x, Gantry__CmdDomainClone *c)
{
	const Gantry__Domain *source = c->n_clones <= LIMIT_CLONES ? model_domain(x->m, c->source) : NULL;

	for (size_t i = 0; source && i < c->n_clones; i++)
		complete_clone(x, source->spec, clone_options_at(c, i), c->clones[i]);
	for (size_t i = 0; i < c->n_options; i++)
		pb_set_string_array(&c->options[i]->cleared, &c->options[i]->n_cleared, NULL, 0);
}

/* ---- edits */

/* wanted: NULL if the edit removes what the secret belongs to. */
static void keep_unseen_secret(const char *current, char **seen, char **wanted)
{
	if (**seen)
		return;
	pb_set_string(seen, current);
	if (wanted && !**wanted)
		pb_set_string(wanted, current);
}

static void keep_unseen_secrets(const Gantry__DomainSpec *current, Gantry__CmdDomainEdit *c)
{
	Gantry__CloudInit *seen = c->seen->cloud_init, *wanted = c->spec->cloud_init;

	for (size_t i = 0; i < current->n_displays && i < c->seen->n_displays; i++)
		keep_unseen_secret(current->displays[i]->vnc_password, &c->seen->displays[i]->vnc_password,
				   i < c->spec->n_displays ? &c->spec->displays[i]->vnc_password : NULL);
	if (!current->cloud_init || !seen)
		return;
	keep_unseen_secret(current->cloud_init->user_data, &seen->user_data, wanted ? &wanted->user_data : NULL);
	keep_unseen_secret(current->cloud_init->password_hash, &seen->password_hash,
			   wanted ? &wanted->password_hash : NULL);
}

static void remove_named_secret(const struct secret *s, void *data)
{
	const Gantry__CmdDomainEdit *c = data;

	if (s->field->type == PROTOBUF_C_TYPE_STRING &&
	    pb_strings_contain(c->removed_fields, c->n_removed_fields, s->field->name))
		pb_set_string(s->slot, NULL);
}

/* A NIC that is only connected to another network is the same NIC to the guest. */
static void complete_edited_nics(struct completion *x, const Gantry__DomainSpec *seen, Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_nics && spec->n_nics <= LIMIT_DOMAIN_NICS; i++) {
		const Gantry__Nic *replaced = i < seen->n_nics ? seen->nics[i] : NULL;

		if (*spec->nics[i]->mac)
			continue;
		if (replaced && next_spec_find_nic(spec, replaced->mac) < spec->n_nics)
			replaced = NULL;
		set_default_nic_model(spec->nics[i], replaced);
		pb_set_string(&spec->nics[i]->mac, replaced ? replaced->mac : NULL);
		generate_missing_mac(x, spec->nics[i]);
	}
}

static void complete_edit(struct completion *x, Gantry__CmdDomainEdit *c)
{
	const Gantry__Domain *d = model_domain(x->m, c->domain);
	Gantry__DomainSpec *current;

	if (!d || !c->seen || !c->spec)
		return;
	current = next_spec_of_domain(d);
	keep_unseen_secrets(current, c);
	gantry__domain_spec__free_unpacked(current, NULL);
	complete_edited_nics(x, c->seen, c->spec);
	reserve_cloud_init_address(x->m, c->spec, c->seen);
	cloud_init_fill_defaults(c->spec);
	cloud_init_renew_instance_id(c->spec, c->seen);
	/* Last, so that the guest does not run cloud-init again only because its data were forgotten. */
	if (c->n_removed_fields <= REMOVABLE_SECRETS)
		secrets_for_each(c->spec, remove_named_secret, c);
}

static void complete_drain(const struct model *m, Gantry__CmdHostMode *c)
{
	if (c->mode != GANTRY__HOST_MODE__HOST_MODE_DRAINING)
		return;
	if (!c->drain)
		c->drain = PB_NEW(Gantry__HostDrain, gantry__host_drain__init);
	model_adapt_drain_to_level(m, c->drain, c->until_boot);
}

int command_complete(const struct model *m, Gantry__Command *command, struct err *err)
{
	struct completion x = {.m = m};

	switch (command->body_case) {
	case GANTRY__COMMAND__BODY_DOMAIN_CREATE:
		complete_new_domain(&x, command->domain_create->spec);
		break;
	case GANTRY__COMMAND__BODY_TEMPLATE_CREATE:
		complete_new_domain(&x, command->template_create->spec);
		if (!*command->template_create->name && model_domain(m, command->template_create->domain))
			pb_set_string(&command->template_create->name,
				      model_domain(m, command->template_create->domain)->spec->name);
		break;
	case GANTRY__COMMAND__BODY_BACKUP_RESTORE:
		if (command->backup_restore->spec)
			generate_missing_identifiers(&x, command->backup_restore->spec);
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_CLONE:
		complete_clones(&x, command->domain_clone);
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_UNDEFINE:
		model_list_volumes_to_delete(m, command->domain_undefine);
		break;
	case GANTRY__COMMAND__BODY_HOST_MODE:
		complete_drain(m, command->host_mode);
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_EDIT:
		complete_edit(&x, command->domain_edit);
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_CHANGE:
		if (command->domain_change->what_case != GANTRY__CMD_DOMAIN_CHANGE__WHAT_ATTACH_NIC)
			break;
		set_default_nic_model(command->domain_change->attach_nic, NULL);
		generate_missing_mac(&x, command->domain_change->attach_nic);
		break;
	default:
		break;
	}
	hash_table_free(&x.macs);
	return x.lacks_random
		       ? err_set_status(err, EIO, STATUS(FAILED), "no random numbers for a UUID or a MAC address")
		       : 0;
}
