/* What a source answers: any answers give a plan or an error, and a plan never names a file or a script of a host. The
 * input is a letter for the kind of source, and the answers to the commands in their order, each ended by a form feed.
 * An answer that begins with '!' is a failure. */
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/firmware_store.h"
#include "clusterctl/import/takeover/takeover_plan.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int fake_source_reply(void *data, const char *const *argv, const char *input, uint32_t timeout_s, char **ret,
			     struct err *err)
{
	const char *next = strsep(data, "\f");

	if (!next || next[0] == '!')
		return err_set(err, EIO, "it has failed");
	*ret = str_dup(next);
	return 0;
}

static void check_plan(const struct source *s, struct machine *m)
{
	Gantry__DomainSpec *now = pb_clone(m->spec);

	for (size_t i = 0; !m->record && i < now->n_disks; i++)
		if (now->disks[i]->path[0] != '\0' || now->disks[i]->script[0] != '\0')
			abort();
	if (!m->record &&
	    (now->n_shares > 0 || (now->uefi_vars[0] != '\0' && strcmp(now->uefi_vars, FIRMWARE_VARS_TEMPLATE) != 0)))
		abort();
	now->memory_bytes++;
	now->max_vcpus++;
	for (size_t i = 0; i < now->n_nics; i++)
		pb_set_string(i % 2 ? &now->nics[i]->mac : &now->nics[i]->bridge, "other");
	free(takeover_hand_back_config(s, m, now));
	gantry__domain_spec__free_unpacked(now, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = str_printf("%.*s", (int)size, (const char *)data);
	char *rest = text + (text[0] != '\0');
	struct takeover_choices choices = {.networks = (char *[]){"br0=lan"}, .n_networks = 1};
	Gantry__Pool pool = GANTRY__POOL__INIT, *pools[] = {&pool};
	Gantry__ClusterModel cluster = GANTRY__CLUSTER_MODEL__INIT;
	Gantry__CtlModel model = GANTRY__CTL_MODEL__INIT;
	struct err err = {0};
	struct source s = {.url = "fuzz", .run = fake_source_reply, .data = &rest, .err = &err};

	s.kind = text[0] == 'p' ? &source_pve : text[0] == 'x' ? &source_xen : &source_libvirt;
	pool.name = "vms";
	pool.type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	pool.target = "nfs://nas/pool";
	pool.mark = "mark";
	cluster.pools = pools;
	cluster.n_pools = 1;
	model.model = &cluster;
	int rc = takeover_list_source_vms(&s, &model);
	for (size_t i = 0; rc == 0 && i < s.n_machines; i++) {
		rc = takeover_plan_machine(&s, s.machines[i], &model, &choices);
		if (rc == 0 && s.machines[i]->obstacles.n == 0)
			check_plan(&s, s.machines[i]);
	}
	if (rc < 0 && err.text[0] == '\0')
		abort();
	source_free_takeover_state(&s);
	return 0;
}
