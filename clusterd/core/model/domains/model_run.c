#include "clusterd/core/model/domains/model_run.h"

#include <stdio.h>

#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/cpu_conditions.h"
#include "clusterd/core/model/hosts/cpu_baseline.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fnv.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/guest/run_record.h"
#include "lib/cluster/guest/tcg_quirks.h"
#include "lib/cluster/settings.h"
#include "lib/spec/hyperv.h"

const Gantry__RunRecord *model_domain_run(const Gantry__Domain *d)
{
	static const Gantry__RunRecord none = GANTRY__RUN_RECORD__INIT;

	return d->run ?: &none;
}

const Gantry__RunRecord *model_saved_image_run(const Gantry__SavedImage *image, Gantry__RunRecord *scratch)
{
	if (image->run)
		return image->run;
	gantry__run_record__init(scratch);
	scratch->accel = image->accel;
	scratch->qemu_version = image->qemu_version;
	return scratch;
}

/* ---- the life of a record ---- */

static unsigned oldest_qemu_release(const struct model *m, const Gantry__Host *h)
{
	unsigned oldest = qemu_release(h->qemu_version);

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		unsigned release = qemu_release(m->state->hosts[i]->qemu_version);

		if (release && release < oldest)
			oldest = release;
	}
	return oldest;
}

static const char *hyperv_of_host(const Gantry__Host *h)
{
	return h->facts ? h->facts->hyperv : "";
}

struct hyperv_choice {
	const struct model *m;
	const Gantry__DomainSpec *spec;
};

/* A host without any Hyper-V support does not count: it would leave nothing. */
static bool is_enlightenment_usable(const void *data, const char *name)
{
	const struct hyperv_choice *c = data;

	for (size_t i = 0; i < c->m->state->n_hosts; i++) {
		const char *offered = hyperv_of_host(c->m->state->hosts[i]);

		if (hyperv_is_supported(offered) && !hyperv_set_has(offered, name))
			return false;
	}
	return !c->spec->no_hv_crash || !model_str_equal(name, "hv-crash");
}

static void choose_enlightenments(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
				  Gantry__RunRecord *run)
{
	bool none = *hyperv_of_host(h) && !hyperv_is_supported(hyperv_of_host(h));
	_cleanup_free_ char *set =
		none ? NULL : hyperv_select(is_enlightenment_usable, &(struct hyperv_choice){m, spec});

	pb_set_string(&run->hyperv, set);
}

/* A discarded huge page loses its reservation, so the guest might not get it back. A PCI device pins all memory. */
static bool wants_free_page_reporting(const Gantry__DomainSpec *spec)
{
	return !spec->no_free_page_reporting && !spec->huge_pages && !spec->n_pci;
}

static Gantry__RunRecord *new_run_for_boot(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h)
{
	const char *accel = run_record_accel_at_boot(d->spec, h->accel);
	/* Only the memory of an emulated guest depends on the other hosts. */
	unsigned oldest = model_str_equal(accel, "tcg") ? oldest_qemu_release(m, h) : 0;
	Gantry__RunRecord *run = run_record_new(d->spec, accel, h->qemu_version, oldest);

	run->free_page_reporting = wants_free_page_reporting(d->spec);
	cpu_baseline_assign(m, d->spec, h, run);
	if (*run->hyperv)
		choose_enlightenments(m, d->spec, h, run);
	return run;
}

static Gantry__RunRecord *new_run_for_restore(const Gantry__Domain *d, const Gantry__SavedImage *image,
					      const Gantry__Host *h)
{
	const char *writer = *image->qemu_version ? image->qemu_version : h->qemu_version;
	Gantry__RunRecord *run;

	if (image->run)
		return pb_clone(image->run);
	/* Earlier releases derived the hardware from the host that ran the guest. */
	run = run_record_new(d->spec, *image->accel ? image->accel : run_record_accel_at_boot(d->spec, h->accel),
			     writer, qemu_release(writer));
	if (*image->cpu_model)
		pb_set_string(&run->cpu->model, image->cpu_model);
	return run;
}

bool run_wants_shared_memory(const struct model *m, const Gantry__DomainSpec *spec)
{
	if (spec->huge_pages)
		return true;
	return spec->live_update ? spec->live_update == GANTRY__LIVE_UPDATE__LIVE_UPDATE_ON
				 : SETTING(m->state, LIVE_UPDATE) != 0;
}

void model__run_begin(struct model_apply *a, Gantry__Domain *d, const Gantry__Host *h)
{
	const Gantry__SavedImage *image = model_saved_image_to_restore(a->m, d);

	model__run_end(a, d);
	d->run = image ? new_run_for_restore(d, image, h) : new_run_for_boot(a->m, d, h);
	pb_set_string(&d->run->qemu_version, h->qemu_version);
	d->run->shared_memory = run_wants_shared_memory(a->m, d->spec);
	model__vm_genid_assign(a, d, !image);
}

bool model__run_qemu_differs(const Gantry__Domain *d, const char *version, bool shared_memory)
{
	return d->run && *version &&
	       (!model_str_equal(d->run->qemu_version, version) || d->run->shared_memory != shared_memory);
}

void model__run_set_qemu(Gantry__Domain *d, const char *version, bool shared_memory)
{
	if (!model__run_qemu_differs(d, version, shared_memory))
		return;
	pb_set_string(&d->run->qemu_version, version);
	d->run->shared_memory = shared_memory;
}

void model__run_end(struct model_apply *a, Gantry__Domain *d)
{
	if (!d->run)
		return;
	gantry__run_record__free_unpacked(d->run, NULL);
	d->run = NULL;
	model__update_domain_cpu_condition(a, d);
}

/* ---- which hosts can continue a guest ---- */

/* Every host can emulate. */
const char *run_accel_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size)
{
	if (!model_str_equal(run->accel, "kvm") || model_str_equal(h->accel, "kvm"))
		return NULL;
	snprintf(buf, size, "the guest runs with KVM, which does not work there");
	return buf;
}

const char *run_cpu_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size)
{
	const Gantry__HostFacts *facts = cpu_baseline_host_facts(h, run->accel);

	return run->cpu && facts ? guest_cpu_blocker(run->cpu, facts, buf, size) : NULL;
}

const Gantry__RunRecord *run_for_any_vendor(const Gantry__RunRecord *run, struct run_copy *scratch)
{
	if (!run->cpu)
		return run;
	scratch->run = *run;
	scratch->cpu = *run->cpu;
	scratch->cpu.vendor = "";
	scratch->run.cpu = &scratch->cpu;
	return &scratch->run;
}

const char *run_hyperv_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size)
{
	const char *missing = hyperv_find_missing(run->hyperv, hyperv_of_host(h));

	if (!missing)
		return NULL;
	snprintf(buf, size, "its KVM lacks the guest's Hyper-V enlightenment %s", missing);
	return buf;
}

const char *run_machine_blocker(const char *machine, const Gantry__Host *h, char *buf, size_t size)
{
	if (!*machine || !h->facts || !*h->facts->machines ||
	    model__space_separated_list_has(h->facts->machines, machine))
		return NULL;
	snprintf(buf, size, "its QEMU %s does not know the guest's machine type %s", h->qemu_version, machine);
	return buf;
}

const char *run_memory_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size)
{
	if (!run_record_ram_is_unsafe(run, qemu_release(h->qemu_version)))
		return NULL;
	snprintf(buf, size, "its QEMU %s cannot safely emulate a guest that booted when all hosts had QEMU %d or later",
		 h->qemu_version, TCG_DIRTY_BITMAP_FIXED);
	return buf;
}

const char *run_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size)
{
	return run_accel_blocker(run, h, buf, size)   ?:
	       run_cpu_blocker(run, h, buf, size)     ?:
	       run_hyperv_blocker(run, h, buf, size) ?:
	       run_machine_blocker(run->machine, h, buf, size) ?:
							run_memory_blocker(run, h, buf, size);
}

static uint64_t hash_add_cpu(uint64_t hash, const Gantry__GuestCpu *cpu)
{
	hash = fnv_add_string(fnv_add_string(hash ^ cpu->phys_bits, cpu->model), cpu->vendor);
	hash = fnv_add_bytes(hash, cpu->features.data, cpu->features.len);
	return fnv_add_string(hash ^ (cpu->tsc_fixed ? cpu->tsc_khz : 0), *cpu->flags ? "+" : "");
}

uint64_t run_hash(uint64_t hash, const Gantry__RunRecord *run)
{
	hash = fnv_add_string(hash ^ (run->ram_bytes % TCG_UNSAFE_RAM_ALIGN == 0), run->accel);
	hash = fnv_add_string(fnv_add_string(hash, run->qemu_version), run->machine);
	hash = fnv_add_string(hash, run->hyperv);
	return run->cpu ? hash_add_cpu(hash, run->cpu) : hash;
}
