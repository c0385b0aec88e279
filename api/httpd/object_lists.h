/* The lists that GET returns: arrays of the objects that clusterctl -o json shows. Pure, but that objectives are met or
 * broken at this moment. */
#pragma once

#include <jansson.h>

#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

json_t *list_domains(const Gantry__CtlModel *m);
json_t *list_hosts(const Gantry__CtlModel *m);
json_t *list_volumes(const Gantry__CtlModel *m);
json_t *list_pools(const Gantry__CtlModel *m);
json_t *list_networks(const Gantry__CtlModel *m);
json_t *list_templates(const Gantry__CtlModel *m);
json_t *list_tasks(const Gantry__CtlModel *m);
json_t *list_events(const Gantry__CtlModel *m);
json_t *list_rules(const Gantry__CtlModel *m);
json_t *list_rule_sets(const Gantry__CtlModel *m);
json_t *list_repositories(const Gantry__CtlModel *m);
json_t *list_backup_plans(const Gantry__CtlModel *m);
json_t *list_objectives(const Gantry__CtlModel *m);
json_t *list_peers(const Gantry__CtlModel *m);
json_t *list_notify(const Gantry__CtlModel *m);
json_t *list_devices(const Gantry__CtlModel *m);
json_t *list_projects(const Gantry__CtlModel *m);
/* These four need CtlModel.access_lists. */
json_t *list_group_grants(const Gantry__CtlModel *m);
json_t *list_users(const Gantry__CtlModel *m);
json_t *list_roles(const Gantry__CtlModel *m);
json_t *list_tokens(const Gantry__CtlModel *m);
/* For each host its name and its fence devices. Secret parameters have no value. */
json_t *list_fence_devices(const Gantry__CtlModel *m);
/* For each host its name and its devices. */
json_t *list_host_devices(const Gantry__CtlModel *m);
/* The same with specifications and snapshots. */
json_t *list_domains_in_full(const Gantry__CtlModel *m);
json_t *list_templates_in_full(const Gantry__CtlModel *m);
json_t *list_saved_images(const Gantry__CtlModel *m);

/* For route.view. That of QEMU's command line fails like qemu_preview_arguments(); the others cannot fail. */
json_t *render_domain_config(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err);
json_t *render_qemu_command(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err);
json_t *render_roll(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err);
json_t *render_settings(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err);
