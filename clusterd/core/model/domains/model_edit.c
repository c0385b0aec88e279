/* Changes of a domain's name and specification. Changes that a running QEMU (or the memory in a saved image) cannot
 * take are in next_spec until the domain has ended; Domain.pending lists them. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/cleanup.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/device_kind.h"
#include "lib/cluster/domain_etag.h"
#include "lib/cluster/next_spec.h"
#include "clusterd/core/model/hosts/cpu_conditions.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/spec/fields.h"
#include "lib/spec/spec.h"

/* Returns the name by which users know a field of DomainSpec: its key in a domain's file and in `clusterctl edit`. */
static const char *setting_name(const ProtobufCFieldDescriptor *f)
{
	const struct spec_field *field = spec_field_at_offset(&gantry__domain_spec__descriptor, f->offset);

	return field ? field->key : f->name;
}

static void discard_pending_edits(Gantry__Domain *d)
{
	while (d->n_pending)
		free(d->pending[--d->n_pending]);
	free(d->pending);
	d->pending = NULL;
	if (d->next_spec)
		gantry__domain_spec__free_unpacked(d->next_spec, NULL);
	d->next_spec = NULL;
}

static void on_disks_edited(struct model_apply *a, Gantry__Domain *d)
{
	model__mark_backups_outdated(d);
	a->clones_changed = true; /* a live restore may have lost its disk */
}

static bool spec_has_disk(const Gantry__DomainSpec *spec, const Gantry__Disk *disk)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (!spec->disks[i]->cdrom && model_str_equal(spec->disks[i]->pool, disk->pool) &&
		    model_str_equal(spec->disks[i]->volume, disk->volume) &&
		    model_str_equal(spec->disks[i]->path, disk->path))
			return true;
	return false;
}

static int check_pending_tpm(struct model_apply *a, const Gantry__Domain *d)
{
	return model__tpm_check(a, d->next_spec, d);
}

/* Since the edit, a volume may have been lost with its host, and others moved or detached. */
static int check_pending_disks(struct model_apply *a, const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->next_spec->n_disks; i++) {
		const Gantry__Disk *disk = d->next_spec->disks[i];
		const Gantry__Volume named = {.pool = disk->pool, .name = disk->volume};

		if (*disk->volume && !model_volume(a->m, disk->pool, disk->volume) &&
		    !derived_disk_of_volume(d->spec, &named))
			return model__refuse(a, STATUS(NO_SUCH), "volume '%s/%s' no longer exists", disk->pool,
					     disk->volume);
	}
	if (!model__any_host_has_all_volumes(a->m, d->next_spec) && model__any_host_has_all_volumes(a->m, d->spec))
		return model__refuse(a, STATUS(CONSTRAINT), "no host would have all its volumes");
	return check_pending_tpm(a, d);
}

/* A restart with the present value of the field is better than none. */
static void discard_pending_edit_if_invalid(struct model_apply *a, Gantry__Domain *d, const char *field,
					    int (*check)(struct model_apply *a, const Gantry__Domain *d))
{
	if (!pb_strings_contain(d->pending, d->n_pending, field))
		return;
	Gantry__CommandResult *outer = model__begin_nested_result(a);
	_cleanup_free_ char *refusal = model__end_nested_result(a, outer, check(a, d));

	if (!refusal)
		return;
	model__log_event(a, ERROR, "domain", d->spec->name, "domain-edited",
			 "the pending edit of the %s of %s is discarded: %s", field, d->spec->name, refusal);
	model__keep_spec_field(d, field);
}

/* The memory of a guest, in QEMU or in an image, fits only its present hardware. */
static bool must_defer_edits(const struct model *m, const Gantry__Domain *d)
{
	return *d->host || model_saved_image_of_domain(m, d) || model_saved_image_to_restore(m, d);
}

static const char *const size_fields[] = {"memory_bytes", "max_memory_bytes", "huge_pages", "vcpus", "max_vcpus"};

static void swap_domain_size(Gantry__DomainSpec *a, Gantry__DomainSpec *b)
{
	for (size_t i = 0; i < ARRAY_SIZE(size_fields); i++)
		pb_field_swap(a, b, next_spec_field_by_name(size_fields[i]));
}

/* For a start that no user has asked for: a failover, or a restart after a crash or a reboot. */
static void remember_former_size(struct model_apply *a, Gantry__Domain *d)
{
	Gantry__DomainSpec present = *d->spec;

	if (model_feature_level(a->m) < LEVEL_1_1 || d->goal == GOAL(STOPPED) || d->former_size ||
	    !next_spec_is_larger(d->next_spec, d->spec))
		return;
	d->former_size = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	swap_domain_size(d->former_size, &present);
}

static bool any_host_lacks_capacity(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];
		uint64_t memory;
		uint32_t vcpus;

		placement_remaining_capacity(m, h, spec->huge_pages, &memory, &vcpus);
		if (model_is_host_ready(h) &&
		    (memory_demand_on_host(m, h, spec, false) > memory || spec->vcpus > vcpus))
			return true;
	}
	return false;
}

bool model__fall_back_to_smaller_size(struct model_apply *a, Gantry__Domain *d)
{
	if (!memory_demand_can_fall_back(a->m, d) || !any_host_lacks_capacity(a->m, d->spec))
		return false;
	Gantry__DomainSpec smaller = *d->spec;

	if (d->former_size)
		swap_domain_size(&smaller, d->former_size);
	else
		smaller.max_memory_bytes = smaller.memory_bytes;
	gantry__domain_spec__free_unpacked(TAKE_PTR(d->former_size), NULL);
	/* Other edits may depend on the new size, such as the pins of further vCPUs. */
	if (spec_check(&smaller, NULL) < 0)
		return false;
	if (!d->next_spec)
		d->next_spec = pb_clone(d->spec);
	swap_domain_size(d->spec, &smaller);
	for (size_t i = 0; i < ARRAY_SIZE(size_fields); i++)
		if (!pb_strings_contain(d->pending, d->n_pending, size_fields[i]))
			pb_string_append(&d->pending, &d->n_pending, size_fields[i]);
	model__prune_pending_edits(d);
	model__index_domain_changed(a->m, d);
	model__log_event(
		a, WARNING, "domain", d->spec->name, "domain-edited",
		"%s falls back to memory=%llu, maxmem=%llu and vcpus=%u, because no host has capacity for more; "
		"the larger size is pending",
		d->spec->name, (unsigned long long)(d->spec->memory_bytes >> 20),
		(unsigned long long)(d->spec->max_memory_bytes >> 20), d->spec->vcpus);
	return true;
}

void model__apply_pending_edits(struct model_apply *a, Gantry__Domain *d)
{
	if (!d->next_spec || must_defer_edits(a->m, d))
		return;
	discard_pending_edit_if_invalid(a, d, "disks", check_pending_disks);
	discard_pending_edit_if_invalid(a, d, "tpm", check_pending_tpm);
	if (d->next_spec)
		remember_former_size(a, d);
	for (size_t i = 0; i < d->n_pending; i++) {
		const ProtobufCFieldDescriptor *f = next_spec_field_by_name(d->pending[i]);

		if (f)
			pb_field_swap(d->spec, d->next_spec, f);
	}
	if (pb_strings_contain(d->pending, d->n_pending, "disks"))
		on_disks_edited(a, d);
	model__mark_nics_dirty(a);
	discard_pending_edits(d);
}

void model__prune_pending_edits(Gantry__Domain *d)
{
	for (size_t i = d->n_pending; i-- > 0;) {
		const ProtobufCFieldDescriptor *f = next_spec_field_by_name(d->pending[i]);

		if (f && !pb_field_equal(d->spec, d->next_spec, f))
			continue;
		free(d->pending[i]);
		pb_array_remove(&d->pending, &d->n_pending, i);
	}
	if (!d->n_pending)
		discard_pending_edits(d);
}

void model__keep_spec_field(Gantry__Domain *d, const char *name)
{
	Gantry__DomainSpec *later[] = {d->change, d->next_spec};

	for (size_t i = 0; i < ARRAY_SIZE(later); i++) {
		if (!later[i])
			continue;
		Gantry__DomainSpec *copy = pb_clone(d->spec);
		pb_field_swap(later[i], copy, next_spec_field_by_name(name));
		gantry__domain_spec__free_unpacked(copy, NULL);
	}
	model__prune_pending_edits(d);
}

void model__merge_change_into_edits(Gantry__Domain *d, const Gantry__DomainSpec *changed)
{
	if (!d->next_spec)
		return;
	Gantry__DomainSpec *next = next_spec_of_domain(d);
	_cleanup_free_ char *host = str_dup(*next->device_host ? next->device_host : changed->device_host);

	next_spec_merge(d->next_spec, d->spec, changed);
	next_spec_merge(next, d->spec, changed);
	/* The host belongs to the addresses that remain, whichever side they come from. */
	pb_set_string(&d->next_spec->device_host, device_spec_has_pci_usb_address(next) ? host : "");
	if (!pb_strings_contain(d->pending, d->n_pending, "device_host"))
		pb_string_append(&d->pending, &d->n_pending, "device_host");
	gantry__domain_spec__free_unpacked(next, NULL);
}

static bool attaches_device_by_address(const Gantry__DomainSpec *was, const Gantry__DomainSpec *changed)
{
	return (changed->n_pci > was->n_pci && !device_name_is_valid(changed->pci[was->n_pci])) ||
	       (changed->n_usb > was->n_usb && !device_name_is_valid(changed->usb[was->n_usb]));
}

int model__check_edits_fit_change(struct model_apply *a, const Gantry__Domain *d, const Gantry__DomainSpec *next,
				  const Gantry__DomainSpec *changed)
{
	Gantry__DomainSpec *both = pb_clone(next);

	next_spec_merge(both, d->spec, changed);
	int rc = model__validate_spec_fields(a, both, d);
	for (size_t i = 0; !rc && i < both->n_nics; i++)
		rc = model__nic_check(a, both, i);
	gantry__domain_spec__free_unpacked(both, NULL);
	if (!rc && *next->device_host && !model_str_equal(next->device_host, d->host) &&
	    attaches_device_by_address(d->spec, changed))
		rc = model__refuse(a, STATUS(CONSTRAINT), "the address would be a device of %s (gantry_device_host)",
				   next->device_host);
	if (!rc)
		return 0;
	_cleanup_free_ char *reason = str_dup(a->result->text);
	return model__refuse(a, STATUS(CONSTRAINT),
			     "a change conflicts with the edits for the next start (see 'clusterctl show %s'): %s",
			     d->spec->name, reason);
}

/* Merges the user's changes into the present specification, so that two users who change different fields do not undo
 * each other's work. */
static int merge_spec_changes(struct model_apply *a, const Gantry__CmdDomainEdit *c, Gantry__DomainSpec *next,
			      bool *ret_changed)
{
	const ProtobufCMessageDescriptor *kind = &gantry__domain_spec__descriptor;
	Gantry__DomainSpec *wanted = pb_clone(c->spec);
	int rc = 0;

	model__set_disk_formats(a->m, wanted);
	for (unsigned i = 0; !rc && i < kind->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &kind->fields[i];

		if (pb_field_equal(c->seen, wanted, f) || pb_field_equal(next, wanted, f))
			continue;
		if (model_str_equal(f->name, "uuid"))
			rc = model__refuse(a, STATUS(CONSTRAINT), "domain '%s': its UUID cannot be changed",
					   next->name);
		/* Rules refer to the name, and only follow a rename. */
		else if (model_str_equal(f->name, "name"))
			rc = model__refuse(a, STATUS(CONSTRAINT),
					   "domain '%s': an edit cannot change its name: use 'clusterctl rename'",
					   next->name);
		else if (!pb_field_equal(next, c->seen, f))
			rc = model__refuse(
				a, STATUS(RETRY),
				"domain '%s': another user has changed its %s meanwhile: check it and try again",
				next->name, setting_name(f));
		else
			pb_field_swap(next, wanted, f);
		*ret_changed = true;
	}
	gantry__domain_spec__free_unpacked(wanted, NULL);
	return rc;
}

int model__refuse_protected_disk(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Disk *disk)
{
	if (!spec->protected_ || disk->cdrom)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s' is protected, so its disk %s cannot be detached: remove the protection first "
			     "('clusterctl protect %s off')",
			     spec->name, disk->vdev, spec->name);
}

static int check_protected_disks(struct model_apply *a, const Gantry__DomainSpec *was, const Gantry__DomainSpec *next)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < was->n_disks; i++)
		if (!spec_has_disk(next, was->disks[i]))
			rc = model__refuse_protected_disk(a, next, was->disks[i]);
	return rc;
}

/* A task on the disks has checked them at its beginning. The disks of a domain that waits for a start may change, and
 * those of one that has a host wait for its end anyway, unless a snapshot's task brings that about. */
static int check_no_task_needs_disks(struct model_apply *a, const Gantry__Domain *d, const Gantry__DomainSpec *next)
{
	const Gantry__Task *task = model_domain_task(a->m, d);

	if (!task || task->kind == KIND(START) || task->kind == KIND(FAILOVER) ||
	    (*d->host && !task->on_disks && !*task->snapshot) ||
	    next_spec_is_metadata_change(next_spec_field_by_name("disks"), d->next_spec ?: d->spec, next))
		return 0;
	return model__refuse_domain_busy(a, d, task);
}

/* Protection, autostart and notes depend on nothing else, so they can change while a volume or a network is missing. */
static int validate_edited_spec(struct model_apply *a, const Gantry__Domain *d, const Gantry__DomainSpec *next)
{
	const ProtobufCMessageDescriptor *kind = &gantry__domain_spec__descriptor;
	Gantry__DomainSpec *was = next_spec_of_domain(d);
	struct err err = {0};
	bool same = true;

	was->protected_ = next->protected_;
	was->autostart = next->autostart;
	pb_set_string(&was->notes, next->notes);
	for (unsigned i = 0; same && i < kind->n_fields; i++)
		same = pb_field_equal(was, next, &kind->fields[i]);
	gantry__domain_spec__free_unpacked(was, NULL);
	if (!same)
		return model__validate_domain_spec(a, next, d);
	return spec_check(next, &err) < 0 ? model__refuse(a, STATUS(BAD_DATA), "%s", err.text) : 0;
}

/* Domain files do not contain the numbers of NICs: keeps those of existing ones. */
static void keep_nic_numbers(const Gantry__DomainSpec *was, Gantry__DomainSpec *next)
{
	bool same = was->n_nics == next->n_nics;

	for (size_t i = 0; same && i < was->n_nics; i++)
		same = !next->nics[i]->number && model_str_equal(was->nics[i]->mac, next->nics[i]->mac);
	for (size_t i = 0; same && i < was->n_nics; i++)
		next->nics[i]->number = was->nics[i]->number;
}

void model__apply_or_defer_edits(struct model_apply *a, Gantry__Domain *d, Gantry__DomainSpec *next, struct buf *now,
				 struct buf *later)
{
	const ProtobufCMessageDescriptor *kind = &gantry__domain_spec__descriptor;
	bool waits = must_defer_edits(a->m, d);
	Gantry__DomainSpec *was = pb_clone(d->spec);

	discard_pending_edits(d);
	gantry__domain_spec__free_unpacked(TAKE_PTR(d->former_size), NULL);
	for (unsigned i = 0; i < kind->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &kind->fields[i];
		bool chosen = model_str_equal(f->name, "spare_vcpu") || model_str_equal(f->name, "xenstore_port");

		chosen = chosen || model_str_equal(f->name, "nic_queues") || model_str_equal(f->name, "held") ||
			 model_str_equal(f->name, "device_ports") || model_str_equal(f->name, "vm_genid") ||
			 model_str_equal(f->name, "imported_uefi_vars");
		if (chosen || pb_field_equal(d->spec, next, f))
			continue;
		if (!waits || next_spec_is_metadata_change(f, d->spec, next)) {
			pb_field_swap(d->spec, next, f);
			if (model_str_equal(f->name, "disks"))
				on_disks_edited(a, d);
			buf_printf(now, "%s%s", now->len ? ", " : "", setting_name(f));
		} else {
			pb_string_append(&d->pending, &d->n_pending, f->name);
			buf_printf(later, "%s%s", later->len ? ", " : "", setting_name(f));
		}
	}
	if (d->n_pending)
		d->next_spec = pb_clone(next);
	next_spec_merge(d->change, was, d->spec);
	gantry__domain_spec__free_unpacked(was, NULL);
	model__update_domain_cpu_condition(a, d);
}

/* Reports which changes apply now and which later, to the user and in the history. */
static void report_spec_changes(struct model_apply *a, const Gantry__Domain *d, struct buf *now, struct buf *later)
{
	char text[ERR_TEXT_MAX];

	snprintf(text, sizeof(text), "%s is unchanged", d->spec->name);
	if (now->len || later->len) {
		snprintf(text, sizeof(text), "%s is changed: %s%s%s%s", d->spec->name, buf_str(now),
			 now->len && later->len ? "; " : "", later->len ? "at its next start: " : "", buf_str(later));
		model__log_event(a, INFO, "domain", d->spec->name, "domain-edited", "%s", text);
	}
	pb_set_string(&a->result->text, text);
}

static int check_domain_etag(struct model_apply *a, const Gantry__Domain *d, const char *seen)
{
	char tag[DOMAIN_TAG_CHARS];

	if (model_str_empty(seen))
		return 0;
	domain_etag(d, tag);
	if (model_str_equal(tag, seen))
		return 0;
	a->result->overtaken = true;
	return model__refuse(a, STATUS(RETRY),
			     "domain '%s': another user has changed it meanwhile: check it and try again",
			     d->spec->name);
}

/* Changes what is not part of the specification. Checks everything first. */
static int edit_ha_policy_and_labels(struct model_apply *a, const Gantry__CmdDomainEdit *c, struct buf *now)
{
	Gantry__CmdHaSet ha = GANTRY__CMD_HA_SET__INIT;
	Gantry__CmdLabelSet labels = GANTRY__CMD_LABEL_SET__INIT;
	bool sets_ha = c->policy || c->ha_choice_case;
	int rc = model__labels_check(a, c->labels, c->n_labels);

	if (c->ha_choice_case)
		ha.ha_choice_case = GANTRY__CMD_HA_SET__HA_CHOICE_ENABLED;
	ha.enabled = c->ha;
	ha.domain = labels.domain = c->domain;
	ha.policy = c->policy;
	labels.labels = c->labels;
	labels.n_labels = c->n_labels;
	if (!rc && sets_ha)
		rc = model__ha_set(a, &ha);
	if (!rc && c->n_labels)
		rc = model__label_set(a, &labels);
	if (!rc && (sets_ha || c->n_labels))
		buf_printf(now, "%s%s%s", sets_ha ? "HA policy" : "", sets_ha && c->n_labels ? ", " : "",
			   c->n_labels ? "labels" : "");
	return rc;
}

int model__domain_edit(struct model_apply *a, const Gantry__CmdDomainEdit *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	struct buf now = {0}, later = {0};
	Gantry__DomainSpec *next;
	bool changed = false;
	int rc;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (!c->seen || !c->spec)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': a change needs the old and the new specification", d->spec->name);
	rc = check_domain_etag(a, d, c->tag);
	if (rc)
		return rc;
	next = next_spec_of_domain(d);
	rc = merge_spec_changes(a, c, next, &changed);
	if (!rc && next->io_threads && d->replica)
		rc = model__refuse(a, STATUS(CONSTRAINT),
				   "domain '%s' has an asynchronous replica, which does not work with "
				   "gantry_io_threads: delete the replica first ('clusterctl replication delete')",
				   d->spec->name);
	if (!rc)
		rc = check_protected_disks(a, d->spec, next) ?: check_no_task_needs_disks(a, d, next);
	if (!rc)
		rc = validate_edited_spec(a, d, next);
	if (!rc && d->change)
		rc = model__check_edits_fit_change(a, d, next, d->change);
	if (!rc)
		rc = model__labels_check_count(a, d->spec->name, d->labels, d->n_labels, c->labels, c->n_labels);
	if (!rc)
		rc = edit_ha_policy_and_labels(a, c, &now);
	if (!rc && changed) {
		keep_nic_numbers(d->spec, next);
		model__assign_nic_addresses(a, next, d->spec);
		model__set_passthrough_host(a, next, d);
		model__apply_or_defer_edits(a, d, next, &now, &later);
	}
	if (!rc) {
		pb_set_string(&a->result->uuid, d->spec->uuid);
		report_spec_changes(a, d, &now, &later);
	}
	gantry__domain_spec__free_unpacked(next, NULL);
	buf_free(&now);
	buf_free(&later);
	return rc;
}

int model__domain_rename(struct model_apply *a, const Gantry__CmdDomainRename *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	const Gantry__Domain *other = model__domain_by_name(a->m, c->name);
	char old[LIMIT_NAME_CHARS + 1];
	int rc;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (!spec_name_is_valid(c->name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': '%.60s' is not a valid name: use at most %d letters, digits and . _ "
				     "- +, and do not begin with . or -",
				     d->spec->name, c->name, LIMIT_NAME_CHARS);
	rc = model_str_equal(d->spec->name, c->name) ? 0 : model__refuse_id_like_domain_name(a, c->name);
	if (!rc)
		rc = model__firewall_check_vm_rename(a, d, c->name);
	if (rc)
		return rc;
	if (other && other != d && model_str_equal(other->spec->name, c->name))
		return model__refuse(a, STATUS(EXISTS), "domain '%s' exists already: choose another name", c->name);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	if (model_str_equal(d->spec->name, c->name))
		return 0;
	snprintf(old, sizeof(old), "%s", d->spec->name);
	pb_set_string(&d->spec->name, c->name);
	model__keep_spec_field(d, "name");
	model__index_invalidate(a->m);
	model__rename_domain_references(a, old, c->name);
	model__advance_config_revision(a);
	for (size_t i = 0; i < a->s->n_images; i++)
		if (model_str_equal(a->s->images[i]->domain_uuid, d->spec->uuid))
			pb_set_string(&a->s->images[i]->domain_name, c->name);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-renamed", "%s was renamed to %s", old,
			 d->spec->name);
	return 0;
}

/* ---- guests that have ended and are kept (on_...=preserve) ---------------------------------------- */

void model__domain_set_preserved(struct model_apply *a, Gantry__Domain *d, const char *end)
{
	if (model_str_empty(end) || model_str_equal(d->kept, end))
		return;
	pb_set_string(&d->kept, end);
	d->goal = GOAL(PAUSED);
	model__log_event(a, WARNING, "domain", d->spec->name, "domain-kept",
			 "%s on %s has ended (%s) and is kept for inspection: 'clusterctl dump-core' dumps its memory, "
			 "'clusterctl destroy' stops it",
			 d->spec->name, d->host, end);
}
