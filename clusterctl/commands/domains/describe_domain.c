#include "clusterctl/commands/domains/describe_domain.h"

#include <inttypes.h>
#include <string.h>

#include "clusterctl/describe.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/objective.h"
#include "lib/cluster/units.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/disk_limits.h"
#include "lib/view/async_replica_view.h"
#include "lib/view/host_view.h"
#include "lib/view/name_sample.h"
#include "lib/view/replica_view.h"
#include "lib/view/view_find.h"
#include "lib/view/view_json.h"

#define DATA_KEYS_SHOWN 5

static void add_names(json_t *page, const char *label, char *const *names, size_t n)
{
	json_t *list = json_array();

	for (size_t i = 0; i < n; i++)
		json_array_append_new(list, json_string(names[i]));
	json_object_set_new(page, label, list);
}

/* Appends ", NAME VALUE" to a line, unless the value is empty. */
static void append_detail(struct buf *line, const char *name, const char *value)
{
	if (value && *value)
		buf_printf(line, "%s%s%s%s", line->len ? ", " : "", name, *name ? " " : "", value);
}

static void append_flag(struct buf *line, const char *name, bool set)
{
	append_detail(line, "", set ? name : NULL);
}

/* Adds the line, and empties it. */
static void flush_line(json_t *page, const char *label, struct buf *line)
{
	describe_add_line(page, label, "%s", buf_str(line));
	buf_free(line);
}

/* ---- hardware */

static void add_disk(json_t *page, const Gantry__CtlModel *m, const Gantry__Disk *disk)
{
	const Gantry__Volume *v = m ? view_find_volume(m, disk->pool, disk->volume) : NULL;
	_cleanup_free_ char *size = v ? units_format_bytes(v->size_bytes) : NULL,
			    *limits = disk_limits_to_string(disk->limits);
	struct buf line = {0};

	if (*disk->pool)
		buf_printf(&line, "%s: %s/%s", disk->vdev, disk->pool, disk->volume);
	else
		buf_printf(&line, "%s: %s", disk->vdev, disk->empty ? "empty" : disk->path);
	append_detail(&line, "", size);
	append_flag(&line, disk->cdrom ? "CD-ROM" : "read-only", disk->cdrom || disk->readonly);
	append_detail(&line, "limits", limits);
	flush_line(page, "Disks", &line);
}

static void add_nic(json_t *page, const Gantry__Nic *nic)
{
	struct buf line = {0};

	append_detail(&line, "", *nic->bridge ? nic->bridge : "the host's bridge");
	append_detail(&line, "MAC", nic->mac);
	append_detail(&line, "IP", nic->ip);
	append_detail(&line, "VLAN", nic->vlan);
	append_detail(&line, "", nic->model);
	append_flag(&line, "unplugged", nic->link_down);
	flush_line(page, "Networks", &line);
}

static void add_cloud_init(json_t *page, const Gantry__CloudInit *c)
{
	struct buf line = {0};

	buf_printf(&line, "%zu SSH key%s", c->n_ssh_keys, c->n_ssh_keys == 1 ? "" : "s");
	append_detail(&line, "user", c->user);
	append_detail(&line, "host name", c->hostname);
	append_detail(&line, "address", c->address);
	flush_line(page, "Cloud-init", &line);
}

void describe_domain_hardware(json_t *page, const Gantry__CtlModel *m, const Gantry__DomainSpec *spec)
{
	_cleanup_free_ char *memory = units_format_bytes(spec->memory_bytes),
			    *most = units_format_bytes(spec->max_memory_bytes);
	struct buf line = {0};

	append_detail(&line, "", memory);
	append_detail(&line, "can grow to", spec->max_memory_bytes > spec->memory_bytes ? most : NULL);
	append_flag(&line, "huge pages", spec->huge_pages);
	flush_line(page, "Memory", &line);
	buf_printf(&line, "%u", spec->vcpus);
	if (spec->max_vcpus > spec->vcpus)
		buf_printf(&line, ", can grow to %u", spec->max_vcpus);
	append_detail(&line, "model", spec->cpu_model);
	flush_line(page, "vCPUs", &line);
	append_detail(&line, "kernel", spec->kernel);
	append_detail(&line, "boot loader", spec->bootloader);
	append_detail(&line, "firmware", *spec->firmware || line.len ? spec->firmware : "bios");
	append_flag(&line, "Secure Boot", spec->secure_boot);
	append_flag(&line, "TPM", spec->tpm);
	append_flag(&line, "starts with its host", spec->autostart);
	flush_line(page, "Boot", &line);
	for (size_t i = 0; i < spec->n_disks; i++)
		add_disk(page, m, spec->disks[i]);
	for (size_t i = 0; i < spec->n_nics; i++)
		add_nic(page, spec->nics[i]);
	add_names(page, "PCI devices", spec->pci, spec->n_pci);
	add_names(page, "USB devices", spec->usb, spec->n_usb);
	for (size_t i = 0; i < spec->n_shares; i++)
		describe_add_line(page, "Shares", "%s: %s", spec->shares[i]->tag, spec->shares[i]->path);
	if (spec->cloud_init)
		add_cloud_init(page, spec->cloud_init);
}

/* ---- state */

static void add_state(json_t *page, const Gantry__CtlModel *m, const Gantry__Domain *d, uint64_t now_ms)
{
	bool runs = d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING;
	uint64_t since_ms = runs && d->up_since_ms ? d->up_since_ms : d->state_since_ms;
	_cleanup_free_ char *since = describe_time(since_ms ?: d->created_ms, now_ms);
	const Gantry__Host *h = view_find_host(m, d->host);

	describe_add_line(page, "State", "%s%s%s, since %s", d->is_template ? "template" : view_domain_state_name(m, d),
			  *d->host ? " on " : "", d->host, since);
	describe_add_line(page, "State", "%s", d->reason);
	if (h && (h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE || host_view_is_missing_from_corosync(m, h)))
		describe_add_line(page, "Problems", "%s does not respond, so this state may be out of date", h->name);
	for (size_t i = 0; i < d->n_conditions; i++)
		describe_add_line(page, "Problems", "%s. Remedy: %s", d->conditions[i]->message,
				  condition_kind_of(d->conditions[i]->type)->remedy);
	for (size_t i = 0; i < m->model->n_tasks; i++)
		if (m->model->tasks[i]->id == d->task_id)
			describe_add_line(
				page, "Task", "%s (task %" PRIu64 ")",
				pbjson_enum_to_string(&gantry__task_kind__descriptor, m->model->tasks[i]->kind),
				d->task_id);
}

static void add_backups(json_t *page, const Gantry__CtlModel *m, const Gantry__Domain *d, uint64_t now_ms)
{
	const Gantry__BackupRecord *last = objective_newest_backup(d);
	_cleanup_free_ char *time = last && last->good_ms ? describe_time(last->good_ms, now_ms) : NULL;
	struct buf plans = {0};

	describe_add_line(page, "Last backup", "%s%s%s", time ?: "never", time ? ", in " : "",
			  time ? last->repository : "");
	for (size_t i = 0; i < d->n_backups; i++)
		if (*d->backups[i]->reason)
			describe_add_line(page, "Last backup", "the last attempt for %s failed: %s",
					  d->backups[i]->repository, d->backups[i]->reason);
	for (size_t i = 0; i < m->model->n_plans; i++)
		append_flag(&plans, m->model->plans[i]->name, backup_plan_covers_domain(m->model->plans[i], d));
	flush_line(page, "Backup plans", &plans);
}

static void add_replicas_and_snapshots(json_t *page, const Gantry__CtlModel *m, const Gantry__Domain *d,
				       uint64_t now_ms)
{
	_cleanup_free_ char *async = d->replica ? async_replica_view_status_text(d, now_ms) : NULL;
	struct name_sample snapshots = {0};
	struct buf line = {0};

	describe_add_line(page, "Replicas", "%s", async ?: "");
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		const Gantry__Volume *v = view_find_volume(m, disk->pool, disk->volume);
		_cleanup_free_ char *hosts = v && v->replica ? replica_view_hosts_text(m, v) : NULL;

		if (hosts)
			describe_add_line(page, "Replicas", "%s: %s", disk->vdev, hosts);
	}
	for (size_t i = m->model->n_snapshots; i-- > 0;)
		if (strcmp(m->model->snapshots[i]->domain_uuid, d->spec->uuid) == 0)
			name_sample_add(&snapshots, m->model->snapshots[i]->name);
	name_sample_append(&line, &snapshots, "and");
	flush_line(page, "Snapshots", &line);
}

/* The guest chooses the keys and the values. */
static void add_xenstore_data(json_t *page, json_t *data)
{
	const char *key;
	json_t *value;
	size_t n = 0;

	json_object_foreach (data, key, value)
		if (n++ < DATA_KEYS_SHOWN)
			describe_add_line(page, "Data", "%s = %.200s%s", key, json_string_value(value),
					  json_string_length(value) > 200 ? "..." : "");
	if (n > DATA_KEYS_SHOWN)
		describe_add_line(page, "Data", "and %zu more; see -o yaml", n - DATA_KEYS_SHOWN);
}

json_t *describe_domain(const Gantry__CtlModel *m, const Gantry__Domain *d, uint64_t now_ms)
{
	json_t *page = json_object(), *json = view_domain_json(m, d, false);

	describe_add_line(page, "Name", "%s", d->spec->name);
	add_state(page, m, d, now_ms);
	json_object_set(page, "Addresses", json_object_get(json, "addresses"));
	describe_add_line(page, "Project", "%s", d->project);
	add_names(page, "Labels", d->labels, d->n_labels);
	describe_domain_hardware(page, m, d->spec);
	if (d->n_pending)
		describe_add_line(page, "Pending", "changes wait for its next start; see -o yaml");
	if (d->run)
		describe_add_line(page, "QEMU", "%s, %s, %s%s", d->run->qemu_version,
				  strcmp(d->run->accel, "kvm") == 0 ? "KVM" : "emulated", d->run->machine,
				  d->run->shared_memory ? ", shared memory" : "");
	describe_add_line(page, "HA", d->ha ? "on" : "off: it stays down if its host fails");
	add_backups(page, m, d, now_ms);
	add_replicas_and_snapshots(page, m, d, now_ms);
	add_names(page, "Rule sets", d->firewall_sets, d->n_firewall_sets);
	if (d->spec->n_nics && !d->n_firewall_sets)
		describe_add_line(page, "Rule sets", "none: all connections are allowed");
	json_object_set_new(page, "Protected", json_boolean(d->spec->protected_));
	json_object_set_new(page, "Notes", json_string(d->spec->notes));
	add_xenstore_data(page, json_object_get(json, "data"));
	json_object_set(page, "created_ms", json_object_get(json, "created_ms"));
	describe_add_line(page, "UUID", "%s", d->spec->uuid);
	json_decref(json);
	return page;
}
