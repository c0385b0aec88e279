/* Checks whether a host can run a domain: the host's state, the domain's needs, the capacity. The planner
 * (clusterd/core/sched, called by clusterd/core/manager/planner.c) chooses among the possible hosts. Pure. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/domains/device_choice.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/hosts/cpu_baseline.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/guest/run_record.h"
#include "lib/cluster/guest/tcg_quirks.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/hosts/host_qemu.h"

#define MIB(bytes) ((bytes) >> 20)

uint64_t placement_total_memory(const Gantry__Host *h, Gantry__HugePages pages)
{
	switch (pages) {
	case GANTRY__HUGE_PAGES__HUGE_PAGES_2M:
		return h->huge_2m_bytes;
	case GANTRY__HUGE_PAGES__HUGE_PAGES_1G:
		return h->huge_1g_bytes;
	default:
		return h->memory_bytes;
	}
}

void placement_remaining_capacity(const struct model *m, const Gantry__Host *h, Gantry__HugePages pages,
				  uint64_t *ret_memory, uint32_t *ret_vcpus)
{
	uint32_t all = h->cpus * PLACEMENT_VCPUS_PER_CPU, vcpus = 0, domains = 0;
	uint64_t memory = 0, size = placement_total_memory(h, pages);

	model__host_allocation(m, h->name, pages, &memory, &vcpus, &domains);
	*ret_memory = size > memory ? size - memory : 0;
	*ret_vcpus = all > vcpus ? all - vcpus : 0;
}

const char *placement_unreachable_pool(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < h->n_lost_pools; i++)
		for (size_t k = 0; k < spec->n_disks; k++)
			if (model_str_equal(spec->disks[k]->pool, h->lost_pools[i]) && !spec->disks[k]->cdrom)
				return h->lost_pools[i];
	return NULL;
}

const char *placement_unavailable_network(const Gantry__Host *h, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < h->n_lost_networks && !spec->isolated; i++)
		for (size_t k = 0; k < spec->n_nics; k++)
			if (model_str_equal(spec->nics[k]->bridge, h->lost_networks[i]))
				return h->lost_networks[i];
	return NULL;
}

const char *placement_describe_unavailable_network(const struct model *m, const Gantry__Host *h, const char *name,
						   const char *subject, char *buf, size_t size)
{
	if (model_network(m, name))
		snprintf(buf, size, "%s has no network %s now ('clusterctl net show %s' says why)", subject, name,
			 name);
	else
		snprintf(buf, size, "%s has no bridge %s (create it there, with a NIC in it)", subject,
			 *name ? name : h->default_bridge);
	return buf;
}

const Gantry__Host *placement_host_as_powered_on(const Gantry__Host *h, Gantry__Host *scratch)
{
	if (!model_is_host_in_standby(h) && !h->probing)
		return h;
	*scratch = *h;
	scratch->probing = false;
	if (!model_is_host_in_standby(h))
		return scratch;
	scratch->mode = GANTRY__HOST_MODE__HOST_MODE_ACTIVE;
	scratch->state = HOST(ONLINE);
	scratch->agent_connected = true;
	return scratch;
}

const char *placement_host_blocker(const Gantry__Host *h, char *buf, size_t size)
{
	if (model_is_host_in_standby(h))
		snprintf(buf, size, "it is %s ('clusterctl host return %s' wakes it)", model_host_mode_string(h),
			 h->name);
	else if (h->state != HOST(ONLINE))
		snprintf(buf, size, "%s", model_host_state_string(h->state));
	else if (h->leftovers && !h->agent_connected)
		snprintf(buf, size, "%u stale QEMU instance%s still run%s there", h->leftovers,
			 h->leftovers == 1 ? "" : "s", h->leftovers == 1 ? "s" : "");
	else if (!h->agent_connected)
		snprintf(buf, size, "its clusterd or gantry-agent is not connected");
	else
		return host_qemu_blocker(h, buf, size);
	return buf;
}

/* Returns the only host on which the domain can boot, because its UEFI variables are there, or NULL. The memory of a
 * running or saved domain includes them. */
static const char *host_with_required_nvram(const struct model *m, const Gantry__DomainSpec *spec)
{
	const Gantry__Domain *d = firmware_nvram_is_on_host(spec) ? model_domain_by_uuid(m, spec->uuid) : NULL;

	return d && d->nvram == NVRAM(REQUIRED) && !*d->host && *d->last_host && !model_saved_image_of_domain(m, d)
		       ? d->last_host
		       : NULL;
}

/* Returns whether the domain's next guest has the CPU of an image, and not the one that a boot would give it. */
static bool continues_from_image(const struct model *m, const Gantry__DomainSpec *spec)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, spec->uuid);

	return d && !*d->host && (model_saved_image_to_restore(m, d) || model_saved_image_of_domain(m, d));
}

/* moves: the domain runs, so the secondary replicas of its volumes can go to the host. */
static const char *find_host_incompatibility(const struct model *m, const Gantry__Host *h,
					     const Gantry__DomainSpec *spec, bool moves, char *buf, size_t size)
{
	const Gantry__Volume *elsewhere = model__find_volume_missing_on_host(m, spec, h->name);
	const Gantry__Volume *grows = model__find_resizing_disk(m, spec);
	const char *lost = placement_unreachable_pool(m, h, spec), *nvram_host = host_with_required_nvram(m, spec);
	const char *accel = run_record_accel_at_boot(spec, h->accel);

	if (placement_host_blocker(h, buf, size) || host_qemu_component_blocker(m, h, spec, buf, size))
		return buf;
	if (model_str_equal(accel, "kvm") && !model_str_equal(h->accel, "kvm"))
		snprintf(buf, size, "the domain requires KVM, which does not work there");
	else if (spec->huge_pages && tcg_needs_unaligned_ram(accel, qemu_release(h->qemu_version) / 100))
		snprintf(buf, size,
			 "huge pages need KVM, or QEMU %d there instead of %s (or set the domain's gantry_hugepages to "
			 "0)",
			 TCG_DIRTY_BITMAP_FIXED, h->qemu_version);
	else if (!moves && cpu_baseline_boot_blocker(m, spec, h, buf, size) && !continues_from_image(m, spec))
		return buf;
	else if (run_machine_blocker(spec->machine, h, buf, size))
		return buf;
	else if (grows)
		snprintf(buf, size, "its volume %s/%s is being resized by %s", grows->pool, grows->name, grows->host);
	else if (elsewhere && moves && model__find_unmovable_volume(m, spec, h, buf, size))
		return buf;
	else if (elsewhere && !moves && model__replica_failover_blocker(m, spec, h->name, buf, size))
		return buf;
	else if (elsewhere && !moves)
		model__describe_volume_location(elsewhere, h->name, buf, size);
	else if (nvram_host && !model_str_equal(nvram_host, h->name))
		snprintf(buf, size, "its UEFI variables are only on %s ('clusterctl reset-nvram %s' discards them)",
			 nvram_host, spec->name);
	else if (lost)
		snprintf(buf, size, "it cannot reach pool %s", lost);
	else if (placement_unavailable_network(h, spec))
		placement_describe_unavailable_network(m, h, placement_unavailable_network(h, spec), "it", buf, size);
	else
		return devices_unsupported_reason(m, h, spec, buf, size);
	return buf;
}

const char *placement_incompatibility(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
				      char *buf, size_t size)
{
	return find_host_incompatibility(m, h, spec, false, buf, size);
}

const char *placement_migration_blocker(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
					char *buf, size_t size)
{
	return find_host_incompatibility(m, h, spec, true, buf, size);
}

const char *placement_demand_note(const Gantry__DomainSpec *spec, uint64_t needed)
{
	if (needed == spec->memory_bytes)
		return "";
	if (needed == spec->max_memory_bytes)
		return " (its maxmem)";
	return needed == spec->memory_bytes + memory_demand_overhead(spec) ? " (with QEMU's overhead)"
									   : " (its maxmem, and QEMU's overhead)";
}

void placement_describe_ram_shortage(const Gantry__Host *h, const Gantry__DomainSpec *spec, uint64_t needed,
				     uint64_t free_bytes, char *buf, size_t size)
{
	uint64_t page = huge_page_bytes(spec->huge_pages), all = placement_total_memory(h, spec->huge_pages);
	int n = snprintf(buf, size, "needs %" PRIu64 " MiB%s, %" PRIu64 " of %" PRIu64 " MiB are free", MIB(needed),
			 !page		  ? placement_demand_note(spec, needed)
			 : MIB(page) == 2 ? " in huge pages of 2M"
					  : " in huge pages of 1G",
			 MIB(free_bytes), MIB(all));

	if (page && n > 0 && (size_t)n < size)
		snprintf(buf + n, size - (size_t)n,
			 " (reserve more there: %" PRIu64 " in /sys/kernel/mm/hugepages/hugepages-%" PRIu64
			 "kB/nr_hugepages)",
			 (all - free_bytes + needed + page - 1) / page, page >> 10);
}

const char *placement_domain_blocker(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
				     char *buf, size_t size)
{
	const char *hindrance = placement_incompatibility(m, h, spec, buf, size);
	uint32_t all = h->cpus * PLACEMENT_VCPUS_PER_CPU, vcpus;
	uint64_t memory, needed = memory_demand_on_host(m, h, spec, false);

	if (hindrance)
		return hindrance;
	placement_remaining_capacity(m, h, spec->huge_pages, &memory, &vcpus);
	if (needed > memory)
		placement_describe_ram_shortage(h, spec, needed, memory, buf, size);
	else if (spec->vcpus > vcpus)
		snprintf(buf, size, "needs %u vCPUs, %u of %u are allocated", spec->vcpus, all - vcpus, all);
	else
		return devices_unavailable_reason(m, h, spec, buf, size);
	return buf;
}

bool placement_any_host_fits(const struct model *m, const Gantry__DomainSpec *spec,
			     const struct placement_request *request, struct buf *ret_why)
{
	struct buf why = {0};

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		/* An asleep host is woken for it, and it waits for one that is being probed. */
		Gantry__Host awake;
		const Gantry__Host *h = placement_host_as_powered_on(m->state->hosts[i], &awake);
		const char *obstacle = NULL;
		char text[256];

		if (!model_str_empty(request->host) && !model_str_equal(h->name, request->host))
			continue;
		if (!request->to_cordoned)
			obstacle = placement_cordon_reason(h, text, sizeof(text));
		if (!obstacle)
			obstacle = request->disks_only ? placement_incompatibility(m, h, spec, text, sizeof(text))
						       : placement_domain_blocker(m, h, spec, text, sizeof(text));
		if (!obstacle && request->image)
			obstacle = placement_saved_image_blocker(m, request->image, h, text, sizeof(text));
		if (!obstacle) {
			buf_free(&why);
			return true;
		}
		buf_printf(&why, "%s%s: %s", why.len ? "; " : "", h->name, obstacle);
	}
	buf_printf(ret_why, "%s", why.len ? buf_str(&why) : "the cluster has no such host");
	buf_free(&why);
	return false;
}

const char *placement_cordon_reason(const Gantry__Host *h, char *buf, size_t size)
{
	if (!model_is_host_cordoned(h))
		return NULL;
	snprintf(buf, size, "it is %s ('clusterctl host %s %s')", model_host_mode_string(h),
		 model_host_mode_exit_cli_verb(h), h->name);
	return buf;
}

const char *placement_saved_image_blocker(const struct model *m, const Gantry__SavedImage *image, const Gantry__Host *h,
					  char *buf, size_t size)
{
	Gantry__RunRecord scratch;
	struct run_copy copy;
	const Gantry__RunRecord *run = model_saved_image_run(image, &scratch);

	if (!model__saved_image_in_shared_pool(m, image) && !model_str_equal(image->host, h->name)) {
		snprintf(buf, size, "the image %s is only on %s", image->place, image->host);
		return buf;
	}
	for (size_t i = 0; i < h->n_lost_pools; i++) {
		if (*image->pool && model_str_equal(h->lost_pools[i], image->pool)) {
			snprintf(buf, size, "it cannot reach pool %s, where the image is", image->pool);
			return buf;
		}
	}
	if (qemu_release(h->qemu_version) >= qemu_release(run->qemu_version))
		return run_blocker(image->any_vendor ? run_for_any_vendor(run, &copy) : run, h, buf, size);
	snprintf(buf, size, "its QEMU %s is older than the one that wrote the image (%s)", h->qemu_version,
		 run->qemu_version);
	return buf;
}
