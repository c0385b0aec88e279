#include "lib/formats/foreign_host.h"

#include <fnmatch.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/formats/foreign_hardware.h"
#include "lib/formats/foreign_text.h"
#include "lib/pb/pb.h"

/* What every supported release of QEMU has. */
#define COMMON_MACHINES "@(pc|q35|pc-@(q35|i440fx)-@([4-7].[0-2]))"

/* The domain should be able to fail over to each host. */
static bool all_hosts_have_machine(const Gantry__ClusterModel *cluster, const char *machine)
{
	bool reported = false;

	for (size_t i = 0; cluster && i < cluster->n_hosts; i++) {
		const Gantry__HostFacts *facts = cluster->hosts[i]->facts;

		if (!facts || !*facts->machines)
			continue;
		if (!foreign_text_list_has(facts->machines, machine))
			return false;
		reported = true;
	}
	return reported || fnmatch(COMMON_MACHINES, machine, FNM_EXTMATCH) == 0;
}

static bool host_has_cpu_model(const Gantry__HostFacts *facts, const struct cpu_request *request)
{
	const Gantry__CpuModel *model = guest_cpu_find_model(facts, request->model);

	if (!model || *model->missing)
		return false;
	struct cpu_features needed =
		cpu_features_difference(cpu_features_union(cpu_features_unpack(model->feature_set), request->on),
					cpu_features_union(request->off, cpu_features_of_kind(CPU_FEATURES_NESTED)));
	return cpu_features_count(cpu_features_difference(needed, cpu_features_unpack(facts->cpu->features))) == 0;
}

/* Also true if no host has reported its CPU. */
static bool some_host_has_cpu(const Gantry__ClusterModel *cluster, const char *cpu)
{
	struct cpu_request request;
	bool reported = false;

	cpu_request_parse(cpu, &request, NULL);
	for (size_t i = 0; cluster && i < cluster->n_hosts; i++) {
		const Gantry__Host *h = cluster->hosts[i];

		if (!h->facts || !h->facts->cpu)
			continue;
		if (guest_cpu_is_host(cpu)
			    ? strcmp(h->accel, "kvm") == 0
			    : cpu_request_is_passthrough(&request) || host_has_cpu_model(h->facts, &request))
			return true;
		reported = true;
	}
	return !reported;
}

static void drop_listen_address(struct foreign_reader *r, Gantry__Display *display)
{
	if (*display->vnc_listen &&
	    (!display->vnc_unused || !foreign_text_list_has("127.0.0.1 ::1 localhost", display->vnc_listen)))
		foreign__note(
			r, 0,
			"the display does not listen on %.60s of the old host: use 'clusterctl vnc', or set vnclisten",
			display->vnc_listen);
	pb_set_string(&display->vnc_listen, NULL);
	display->vnc_display = 0;
	display->vnc_unused = true;
}

void foreign_host_adapt(const char *name, Gantry__DomainSpec *spec, const Gantry__ClusterModel *cluster,
			struct xlcfg_warnings *notes)
{
	struct foreign_reader r = {.name = name, .warnings = notes};

	if (*spec->machine && !all_hosts_have_machine(cluster, spec->machine)) {
		const char *ours = strstr(spec->machine, "q35") ? FOREIGN_Q35 : FOREIGN_I440FX;

		foreign__note(&r, 0, "the machine type %.60s becomes %s, which all hosts have", spec->machine, ours);
		pb_set_string(&spec->machine, ours);
	}
	if (*spec->cpu_model && !some_host_has_cpu(cluster, spec->cpu_model)) {
		foreign__note(&r, 0, "no host offers the CPU model '%.100s': the guest gets the cluster's baseline",
			      spec->cpu_model);
		pb_set_string(&spec->cpu_model, NULL);
	}
	if (spec->n_cpus > 0 || spec->n_cpus_soft > 0)
		foreign__note(&r, 0, "the pinning to CPUs of the old host is not imported: see 'clusterctl vcpu-pin'");
	pb_set_string_array(&spec->cpus, &spec->n_cpus, NULL, 0);
	pb_set_string_array(&spec->cpus_soft, &spec->n_cpus_soft, NULL, 0);
	if (spec->firmware[0] == '/') {
		const char *ours =
			strcasestr(spec->firmware, "ovmf") || strcasestr(spec->firmware, "efi") ? "uefi" : "bios";

		foreign__note(&r, 0,
			      "the firmware %.100s is a file of the old host: the guest gets the standard one (%s)",
			      spec->firmware, ours);
		pb_set_string(&spec->firmware, ours);
	}
	for (size_t i = 0; i < spec->n_displays; i++)
		drop_listen_address(&r, spec->displays[i]);
}
