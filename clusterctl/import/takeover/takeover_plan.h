/* Reads a source, and works out the domain that each machine would become. Changes nothing. */
#pragma once

#include "clusterctl/import/takeover/source.h"
#include "proto/ctl.pb-c.h"

struct takeover_choices {
	const char *name;	  /* of the domain; NULL: the machine's */
	char **pools, **networks; /* "/mnt/vm=vms", "vmbr0=lan" */
	size_t n_pools, n_networks;
};

/* Reads the machines and their records, and sorts them by host. Fails like source_ssh_command() or
 * takeover_records_read(). */
int takeover_list_source_vms(struct source *s, const Gantry__CtlModel *model);
/* Returns whether a user means the machine by this name: its id or name at the source, or the name of its domain. */
bool takeover_machine_has_name(const Gantry__CtlModel *model, const struct machine *m, const char *name);
/* Completes the specification of a machine without a record, and plans its disks. What keeps it from being taken over
 * becomes an obstacle; only errors of the connection (-ENOTCONN, -EINTR) are errors. */
int takeover_plan_machine(struct source *s, struct machine *m, const Gantry__CtlModel *model,
			  const struct takeover_choices *choices);
/* Adds an obstacle for each name or address of a planned machine that the cluster already uses. */
void takeover_check_conflicts(struct machine *m, const Gantry__CtlModel *model);
/* Returns the volume of a planned disk, or NULL. */
const Gantry__Volume *takeover_find_volume(const Gantry__CtlModel *model, const json_t *disk);
/* Returns the source's configuration for a hand-back. now: the domain's specification. Adds the changes that the source
 * does not get to m->losses. Owner: caller. */
char *takeover_hand_back_config(const struct source *s, struct machine *m, const Gantry__DomainSpec *now);
