/* Projects: who owns an object, and admission control for quotas (docs/internals/projects.md). Pure. */
#pragma once

#include "clusterd/core/model/access/access.h"
#include "lib/cluster/project/quota.h"

struct model_apply;

/* An amount of each resource. Sums saturate. */
struct quota_amounts {
	uint64_t of[QUOTA_RESOURCES];
};

/* Borrowed until the model changes. */
struct project_objects {
	uint32_t project_id;
	Gantry__Domain **domains;
	Gantry__Volume **volumes;
	size_t n_domains, n_volumes;
};

/* ---- model.c */
/* Returns the project's domains and volumes from the index. A model without an index returns those of all projects. */
struct project_objects model_project_objects(const struct model *m, uint32_t project_id);

/* ---- project_owner.c */
/* Returns the domain with this UUID, or else what is kept of a deleted one of a project, or NULL. */
Gantry__Domain *model_domain_of_backups(const struct model *m, const char *uuid);
/* Returns the domain at this position of the domains, which the deleted ones follow; NULL after the last. */
Gantry__Domain *model_domain_of_backups_at(const struct model *m, size_t at);
/* Returns the volume POOL/NAME, or NULL. */
Gantry__Volume *model_volume_by_path(const struct model *m, const char *path);
/* Returns the domain's snapshot of this name, or NULL. */
Gantry__Snapshot *model_snapshot(const struct model *m, const Gantry__Domain *d, const char *name);
/* Returns the project of a request's object, or that of the objects which it creates; 0: none. */
uint32_t model_project_of_request(const struct model *m, const struct access_object *on);
/* Gives the events from this ID on the domain and the project of their subject, or the project of the command if the
 * subject is gone. */
void model__set_owner_of_events(const struct model_apply *a, uint64_t first_id);
/* Returns whether the domain is a template that the project may clone without owning it. p may be NULL. */
bool model_is_template_shared_with(const Gantry__Domain *d, const Gantry__Project *p);
/* Returns the specification of a domain or snapshot outside the project that names the volume, or NULL. The volume need
 * not exist. except: the UUID of a domain that does not count, or "". */
const Gantry__DomainSpec *model__find_foreign_volume_user(const struct model *m, const Gantry__Volume *v,
							  uint32_t project_id, const char *except);
/* Keeps the backups of a domain that is about to be deleted with its project. */
void model__keep_deleted_domain(struct model_apply *a, const Gantry__Domain *d);
/* Gives a new domain the records of the backups that its project has under its UUID. */
void model__reclaim_deleted_domain(struct model_apply *a, Gantry__Domain *d);
/* Returns the number of the domain's backups in all repositories. */
uint64_t model__count_backups(const Gantry__Domain *d);

/* ---- project_quota.c */
struct quota_amounts model_project_usage(const struct model *m, uint32_t project_id);
/* Checks that the project can have so much more. -EDQUOT, with STATUS_CONSTRAINT. */
int model_check_quotas(const struct model *m, uint32_t project_id, const struct quota_amounts *more, struct err *err);
/* Returns whether admission control knows what the command adds. A role on a project permits no other command. */
bool model_quotas_cover_command(const Gantry__Command *command);
/* Runs before each handler, and sets a->project_id. STATUS_CONSTRAINT: the command would exceed a quota, or join two
 * projects; STATUS_NO_SUCH: its object is not the one for which the rights were checked. */
int model__admit_to_project(struct model_apply *a);
/* Checks that moved->project_id can take these objects of another project. STATUS_CONSTRAINT. */
int model__check_assignment_quotas(struct model_apply *a, const struct project_objects *moved);
/* Sets max_size_bytes of a volume that is about to be added, if only its host will find out its size. */
void model__reserve_volume_quota(const struct model *m, Gantry__Volume *v);

/* ---- model_projects.c */
/* Runs after each command: projects forget what it has deleted, so that they do not inherit a successor. */
void model__prune_projects(struct model_apply *a);
