/* The cluster's objects as JSON (docs/admin/json.md), for clusterctl -o json and the HTTPS API. whole: as in the model,
 * with names that change between releases. Each result is a new reference. Pure. */
#pragma once

#include <jansson.h>

#include "proto/ctl.pb-c.h"

/* Returns a domain as JSON. m: NULL if only the domain itself is known */
json_t *view_domain_json(const Gantry__CtlModel *m, const Gantry__Domain *d, bool whole);
/* Returns the changes that take effect at the next start, with their new values. */
json_t *view_pending_domain_config_json(const Gantry__Domain *d);
json_t *view_host_json(const Gantry__CtlModel *m, const Gantry__Host *h, bool whole);
/* Returns NULL if the host has no address on this cluster link. */
json_t *view_link_json(const Gantry__CtlModel *m, const Gantry__Host *h, unsigned link);
json_t *view_volume_json(const Gantry__CtlModel *m, const Gantry__Volume *v, bool whole);
/* Returns its message, and `conditions` in the form that domains and volumes have. */
json_t *view_repository_json(const Gantry__Repository *r);
json_t *view_pool_json(const Gantry__CtlModel *m, const Gantry__Pool *p, bool whole);
json_t *view_network_json(const Gantry__CtlModel *m, const Gantry__Network *n, bool whole);
json_t *view_template_json(const Gantry__CtlModel *m, const Gantry__Domain *d);
json_t *view_placement_rule_json(const Gantry__PlacementRule *r);
/* Without the domain's configuration, which is long. damage: why it cannot be read, or NULL. */
json_t *view_backup_json(const Gantry__Backup *b, const char *repository, const char *damage);
/* Returns a task as JSON. m: NULL if the progress is not known */
json_t *view_task_json(const Gantry__CtlModel *m, const Gantry__Task *task, bool whole);
json_t *view_event_json(const Gantry__Event *e, bool whole);
