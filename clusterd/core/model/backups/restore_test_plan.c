/* Makes the restore that tests a backup: like one beside the old domain, but the new domain reaches no network, is not
 * HA, never migrates, and ends if its guest does. Its policy says when it is ready. */
#include <errno.h>
#include <stdio.h>

#include "clusterd/core/model/backups/backups_internal.h"
#include "lib/spec/backup_restore.h"

#define BY(x) GANTRY__READY_BY__READY_BY_##x
#define DESTROY GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DESTROY
#define READY_UPTIME_S 60 /* without a better sign, a domain counts as ready when it has run for so long */

/* Bridges and addresses are those of the hosts' networks, which it does not need. */
static void disconnect_restore_test_nics(Gantry__DomainSpec *spec)
{
	spec->isolated = true;
	for (size_t i = 0; i < spec->n_nics; i++) {
		Gantry__Nic *nic = spec->nics[i];
		char **const texts[] = {&nic->bridge, &nic->ip,	     &nic->ifname,    &nic->script,
					&nic->vlan,   &nic->backend, &nic->gatewaydev};

		for (size_t k = 0; k < sizeof(texts) / sizeof(texts[0]); k++)
			pb_set_string(texts[k], NULL);
	}
}

/* The port of the old display may be in use, but the guest needs its graphics card. */
static void remove_restore_test_displays(Gantry__DomainSpec *spec)
{
	if (spec->n_displays && !*spec->vga)
		pb_set_string(&spec->vga, "stdvga");
	while (spec->n_displays)
		PB_REMOVE(spec, displays, spec->n_displays - 1);
}

/* Nobody reaches a port of the guest. If its agent answered during the backup, it will answer again. */
static Gantry__HaPolicy *restore_test_ha_policy(const Gantry__Backup *b)
{
	Gantry__HaPolicy *p = PB_NEW(Gantry__HaPolicy, gantry__ha_policy__init);

	p->ready_by = b->policy ? b->policy->ready_by : BY(RUNNING);
	p->ready_s = b->policy ? b->policy->ready_s : 0;
	if (p->ready_by == BY(AGENT) || p->ready_by == BY(TIME))
		return p;
	p->ready_by = b->guest_frozen ? BY(AGENT) : BY(TIME);
	p->ready_s = READY_UPTIME_S;
	return p;
}

static void isolate_restore_test_domain(Gantry__DomainSpec *spec)
{
	disconnect_restore_test_nics(spec);
	remove_restore_test_displays(spec);
	/* It must not write to the directories of the real one. */
	while (spec->n_shares)
		PB_REMOVE(spec, shares, 0);
	/* The devices belong to the domain itself. */
	pb_set_string_array(&spec->pci, &spec->n_pci, NULL, 0);
	pb_set_string_array(&spec->usb, &spec->n_usb, NULL, 0);
	spec->nomigrate = true;
	spec->autostart = false;
	spec->protected_ = false;
	spec->on_host_stop = GANTRY__HOST_STOP__HOST_STOP_SHUTDOWN;
	spec->on_poweroff = spec->on_crash = spec->on_watchdog = DESTROY;
}

void model_restore_test_name(const Gantry__Domain *d, char ret[LIMIT_NAME_CHARS + 1])
{
	snprintf(ret, LIMIT_NAME_CHARS + 1, "restore-test-%s", d->spec->name);
}

int model_restore_test_plan(const struct model *m, const Gantry__Backup *b, const char *repository,
			    const uint8_t random[64], Gantry__CmdBackupRestore **ret, struct err *err)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, b->domain_uuid);
	char name[LIMIT_NAME_CHARS + 1];
	const struct restore_options request = {.repository = repository, .as = name, .start = true};
	const Gantry__Host *h;
	int rc;

	if (!d)
		return err_set(err, ENOENT, "the domain was removed");
	model_restore_test_name(d, name);
	rc = backup_restore_build_command(m->state, b, &request, random, ret, err);
	if (rc < 0)
		return rc;
	isolate_restore_test_domain((*ret)->spec);
	pb_set_string(&(*ret)->restore_test_of, b->domain_uuid);
	if ((*ret)->policy)
		gantry__ha_policy__free_unpacked((*ret)->policy, NULL);
	(*ret)->policy = restore_test_ha_policy(b);
	h = model_choose_restore_test_host(m, (*ret)->spec);
	for (size_t i = 0; h && i < (*ret)->n_volumes; i++)
		pb_set_string(&(*ret)->volumes[i]->host, h->name);
	return 0;
}
