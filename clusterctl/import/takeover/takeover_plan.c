#include "clusterctl/import/takeover/takeover_plan.h"

#include <string.h>
#include <unistd.h>

#include "lib/cluster/firmware_store.h"
#include "lib/formats/foreign_host.h"
#include "lib/view/view_find.h"
#include "lib/cluster/volume_name.h"
#include "clusterctl/import/takeover/disk_location.h"
#include "clusterctl/import/takeover/firmware_import.h"
#include "clusterctl/import/takeover/takeover_record.h"
#include "lib/base/cleanup.h"
#include "lib/base/key_value.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"
#include "lib/spec/boot_disk.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/fields.h"
#include "lib/spec/spec.h"

#define KERNELS "/boot/"

/* ---- the source as a whole ---- */

static int compare_source_vms_by_host(const void *a, const void *b)
{
	const struct machine *x = *(struct machine *const *)a, *y = *(struct machine *const *)b;

	return strcmp(x->place, y->place) ?: strverscmp(x->id, y->id);
}

/* A machine that shares a disk with another one would lose it, or write to it at the same time. */
static void check_takeover_shared_disks(struct source *s)
{
	json_auto_t *users = json_object();

	for (size_t i = 0; i < s->n_machines; i++) {
		struct machine *m = s->machines[i];
		for (size_t k = 0; m->spec && k < m->spec->n_disks; k++) {
			const char *path = m->spec->disks[k]->path;
			const json_t *user = json_object_get(users, path);
			if (m->spec->disks[k]->cdrom || path[0] == '\0')
				continue;
			if (user) {
				struct machine *other = s->machines[json_integer_value(user)];
				machine_block_takeover(m, "%s is also a disk of %s", path, machine_domain_name(other));
				machine_block_takeover(other, "%s is also a disk of %s", path, machine_domain_name(m));
			}
			json_object_set_new(users, path, json_integer((json_int_t)i));
		}
	}
}

int takeover_list_source_vms(struct source *s, const Gantry__CtlModel *model)
{
	s->listing = true;
	int rc = s->kind->list(s);
	if (rc == 0)
		rc = takeover_records_read(s, model);
	for (size_t i = 0; rc == 0 && i < s->n_machines; i++)
		if (!s->machines[i]->record && s->machines[i]->config)
			rc = s->kind->examine(s, s->machines[i]);
	s->listing = false;
	if (s->n_machines > 0)
		qsort(s->machines, s->n_machines, sizeof(*s->machines), compare_source_vms_by_host);
	check_takeover_shared_disks(s);
	return rc;
}

bool takeover_machine_has_name(const Gantry__CtlModel *model, const struct machine *m, const char *name)
{
	const Gantry__Domain *d = m->record ? view_find_domain(model, m->spec->uuid) : NULL;

	return strcmp(m->id, name) == 0 || strcmp(machine_domain_name(m), name) == 0 ||
	       strcmp(source_json_get_string(m->facts, "name"), name) == 0 || (d && strcmp(d->spec->name, name) == 0);
}

/* ---- one machine ---- */

static void check_takeover_kernel(struct machine *m, const char *path)
{
	if (path[0] != '\0' && (!source_str_has_prefix(path, KERNELS) || strstr(path, "/../")))
		machine_block_takeover(m, "it boots %s, a file of its host: only those in " KERNELS " are accepted",
				       path);
	else if (path[0] != '\0' && access(path, F_OK) < 0)
		machine_block_takeover(m, "it boots %s, a file of its host: copy that to each host of the cluster",
				       path);
}

/* The source must not choose what a host of the cluster opens, runs or listens on. */
static void strip_host_specific_settings(struct machine *m)
{
	Gantry__DomainSpec *spec = m->spec;

	if (spec->n_shares > 0 || spec->n_pci > 0 || spec->n_usb > 0)
		machine_block_takeover(m,
				       "it uses a device or directory of its host: remove that, and add it again here");
	if (strchr(spec->firmware, '/'))
		machine_block_takeover(m, "its firmware %s is a file of its host: use the standard one",
				       spec->firmware);
	if (spec_is_direct_kernel_boot(spec)) {
		check_takeover_kernel(m, spec->kernel);
		check_takeover_kernel(m, spec->ramdisk);
	}
	pb_set_string(&spec->uefi_vars, NULL);
	pb_set_string(&spec->uefi_vars_of, NULL);
	spec->enroll_keys = false;
	for (size_t i = 0; i < spec->n_nics; i++) {
		Gantry__Nic *nic = spec->nics[i];
		char **const texts[] = {&nic->script, &nic->backend, &nic->gatewaydev, &nic->ifname};
		if (nic->script[0] != '\0')
			machine_warn_not_imported(m, "the script %s of a NIC", nic->script);
		if (nic->mac[0] == '\0')
			machine_warn_not_imported(
				m, "the MAC address of NIC %zu, which its configuration does not have", i + 1);
		for (size_t k = 0; k < ARRAY_SIZE(texts); k++)
			pb_set_string(texts[k], NULL);
	}
}

/* Returns the user's choice, or the cluster's network with this name or on this bridge; NULL: there is none. */
static const char *map_takeover_network(const char *theirs, const Gantry__CtlModel *model,
					const struct takeover_choices *c)
{
	const char *chosen = key_value_find(c->networks, c->n_networks, theirs);

	if (chosen)
		return chosen;
	if (view_find_network(model, theirs))
		return theirs;
	for (size_t i = 0; i < model->model->n_networks; i++) {
		const Gantry__Network *n = model->model->networks[i];
		if (n->type == GANTRY__NETWORK_TYPE__NETWORK_TYPE_BRIDGE && strcmp(n->bridge, theirs) == 0)
			return n->name;
	}
	return NULL;
}

static void plan_takeover_networks(struct machine *m, const Gantry__CtlModel *model, const struct takeover_choices *c)
{
	for (size_t i = 0; i < m->spec->n_nics; i++) {
		Gantry__Nic *nic = m->spec->nics[i];
		_cleanup_free_ char *theirs = str_dup(nic->bridge[0] != '\0' ? nic->bridge : "none");
		const char *ours = map_takeover_network(theirs, model, c);
		if (!ours)
			machine_block_takeover(
				m,
				"the cluster has no network for '%s': add one of that name ('clusterctl net "
				"create'), or choose one with --network %s=NAME",
				theirs, theirs);
		else
			json_object_set_new(m->networks, ours, json_string(nic->bridge));
		pb_set_string(&nic->bridge, ours);
	}
}

static void drop_cdrom_media_for_takeover(struct machine *m, Gantry__Disk *disk)
{
	if (!disk->empty)
		machine_warn_not_imported(m, "the medium in drive %s", disk->vdev);
	pb_set_string(&disk->pool, NULL);
	pb_set_string(&disk->volume, NULL);
	disk->empty = true;
	disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
}

static int plan_takeover_disk(struct source *s, struct machine *m, Gantry__Disk *disk, const Gantry__CtlModel *model,
			      const struct takeover_choices *c)
{
	_cleanup_free_ char *volume = disk == boot_disk_of_spec(m->spec)
					      ? str_dup(m->spec->name)
					      : str_printf("%s-%s", m->spec->name, disk->vdev);
	json_t *planned = NULL;
	bool taken = false;

	/* The address of a disk with an obstacle may be unknown. */
	if (disk->path[0] == '\0' && m->obstacles.n > 0)
		return 0;
	if (!volume_name_is_valid(volume)) {
		machine_block_takeover(m, "invalid volume name '%s': choose another name with --name", volume);
		return 0;
	}
	if (disk->script[0] != '\0' || disk->backend[0] != '\0') {
		machine_block_takeover(m, "disk %s comes from a script or a driver domain", disk->vdev);
		return 0;
	}
	int rc = disk_location_choose_pool(s, m, disk, volume, model, c->pools, c->n_pools, &planned);
	if (rc < 0)
		return machine_block_takeover_on_error(s, m, rc);
	json_array_append_new(m->disks, planned);
	pb_set_string(&disk->pool, source_json_get_string(planned, "pool"));
	pb_set_string(&disk->volume, source_json_get_string(planned, "volume"));
	rc = disk_location_exists(s, planned, "to", &taken);
	if (taken)
		machine_block_takeover(m, "%s exists: choose another name with --name",
				       source_json_get_string(planned, "to"));
	return machine_block_takeover_on_error(s, m, rc);
}

const Gantry__Volume *takeover_find_volume(const Gantry__CtlModel *model, const json_t *disk)
{
	for (size_t i = 0; i < model->model->n_volumes; i++) {
		const Gantry__Volume *v = model->model->volumes[i];
		if (strcmp(v->name, source_json_get_string(disk, "volume")) == 0 &&
		    strcmp(v->pool, source_json_get_string(disk, "pool")) == 0)
			return v;
	}
	return NULL;
}

void takeover_check_conflicts(struct machine *m, const Gantry__CtlModel *model)
{
	const Gantry__Domain *rehearsal = takeover_find_rehearsal_domain(model, m);

	for (size_t i = 0; i < model->model->n_domains; i++) {
		const Gantry__DomainSpec *other = model->model->domains[i]->spec;
		if (model->model->domains[i] == rehearsal || (m->old_uuid && strcmp(other->uuid, m->old_uuid) == 0))
			continue;
		if (strcmp(other->name, m->spec->name) == 0)
			machine_block_takeover(m, "domain '%s' exists: choose another name with --name", other->name);
		if (strcmp(other->uuid, m->spec->uuid) == 0)
			machine_block_takeover(m, "domain '%s' has the same UUID", other->name);
		for (size_t k = 0; k < m->spec->n_nics; k++)
			if (machine_find_nic(other, m->spec->nics[k]->mac))
				machine_block_takeover(m, "domain '%s' has the same MAC address, %s", other->name,
						       m->spec->nics[k]->mac);
	}
	for (size_t i = 0; i < json_array_size(m->disks); i++) {
		const Gantry__Volume *v = takeover_find_volume(model, json_array_get(m->disks, i));
		if (v)
			machine_block_takeover(m, "volume '%s/%s' exists: choose another name with --name", v->pool,
					       v->name);
	}
}

/* The UUID names the record at the source, and the firmware store in the pool. */
static void check_takeover_uuid(const struct source *s, struct machine *m, const Gantry__CtlModel *model)
{
	for (size_t i = 0; i < s->n_machines; i++)
		if (s->machines[i]->record && strcmp(s->machines[i]->spec->uuid, m->spec->uuid) == 0)
			machine_block_takeover(m,
					       "%s, which was taken over, has the same UUID: change it at the source",
					       s->machines[i]->id);
	for (size_t i = 0; i < model->model->n_images; i++) {
		const Gantry__SavedImage *image = model->model->images[i];
		if (!image->firmware && strcmp(image->domain_uuid, m->spec->uuid) == 0)
			machine_block_takeover(m, "the saved image %s has the same UUID: delete it", image->place);
	}
}

int takeover_plan_machine(struct source *s, struct machine *m, const Gantry__CtlModel *model,
			  const struct takeover_choices *c)
{
	int rc = 0;

	if (m->record || !m->spec)
		return 0;
	json_object_set_new(m->facts, "name", json_string(m->spec->name));
	if (c->name)
		pb_set_string(&m->spec->name, c->name);
	for (size_t i = 0; rc == 0 && i < m->spec->n_disks; i++) {
		Gantry__Disk *disk = m->spec->disks[i];
		if (disk->cdrom)
			drop_cdrom_media_for_takeover(m, disk);
		else
			rc = plan_takeover_disk(s, m, disk, model, c);
		pb_set_string(&disk->path, NULL);
		pb_set_string(&disk->script, NULL);
	}
	strip_host_specific_settings(m);
	foreign_host_adapt(m->id, m->spec, model->model, &m->losses);
	plan_takeover_networks(m, model, c);
	if (rc == 0 && m->obstacles.n == 0)
		rc = firmware_import_plan(s, m);
	if (rc == 0 && m->obstacles.n == 0)
		rc = machine_block_takeover_on_error(s, m, domain_complete_and_check_spec(m->spec, NULL, s->err));
	check_takeover_uuid(s, m, model);
	takeover_check_conflicts(m, model);
	return rc;
}

/* ---- the way back ---- */

/* Returns a copy with the source's names of the networks. Owner: caller. */
static Gantry__DomainSpec *spec_with_original_network_names(const struct machine *m, const Gantry__DomainSpec *spec)
{
	Gantry__DomainSpec *copy = pb_clone(spec);

	secrets_redact(copy);
	for (size_t i = 0; i < copy->n_nics; i++)
		if (json_object_get(m->networks, copy->nics[i]->bridge))
			pb_set_string(&copy->nics[i]->bridge,
				      source_json_get_string(m->networks, copy->nics[i]->bridge));
	return copy;
}

char *takeover_hand_back_config(const struct source *s, struct machine *m, const Gantry__DomainSpec *spec)
{
	/* What the source gets, and what the takeover or the cluster has set. */
	static char *const known[] = {"memory",		  "maxmem",	  "vcpus",
				      "maxvcpus",	  "vif",	  "disk",
				      "gantry_autostart", "gantry_notes", "gantry_protected",
				      "gantry_isolated",  "gantry_accel", "gantry_machine",
				      "gantry_cpu",	  "tpm",	  "ms_vm_genid"};
	const ProtobufCMessageDescriptor *kind = &gantry__domain_spec__descriptor;
	Gantry__DomainSpec *was = spec_with_original_network_names(m, m->spec),
			   *now = spec_with_original_network_names(m, spec);
	char *config = s->kind->rewrite(m, was, now);

	for (unsigned i = 0; i < kind->n_fields; i++) {
		const struct spec_field *f = spec_field_at_offset(kind, kind->fields[i].offset);
		if (f && !pb_strings_contain(known, ARRAY_SIZE(known), f->key) &&
		    !pb_field_equal(was, now, &kind->fields[i]))
			machine_warn_not_imported(m, "the change of '%s'", f->key);
	}
	if (firmware_has_nvram_store(spec))
		machine_warn_not_imported(
			m, "what the guest has written to its UEFI variables and its TPM here: the source has the "
			   "old ones");
	for (size_t i = 0; i < spec->n_nics; i++)
		if (!json_object_get(m->networks, spec->nics[i]->bridge))
			machine_warn_not_imported(m, "the network of NIC %s: the source needs a bridge '%s'",
						  spec->nics[i]->mac, spec->nics[i]->bridge);
	gantry__domain_spec__free_unpacked(was, NULL);
	gantry__domain_spec__free_unpacked(now, NULL);
	return config;
}
