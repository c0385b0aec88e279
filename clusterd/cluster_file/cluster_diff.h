/* Compares the file in a client's request with the cluster. The request is not trusted. Passwords come only from the
 * request or from the cluster, never from a file of this host. Pure. */
#pragma once

#include "clusterd/cluster_file/cluster_plan.h"
#include "proto/ctl.pb-c.h"

struct cluster_diff {
	char *file;			/* its name in errors */
	struct cluster_plan plan;	/* empty if secrets are missing */
	Gantry__ClusterFileDiff *shown; /* for the client; it has no secrets */
};

/* -EINVAL: the file is invalid or too large; the text begins with its name. Owner of *ret: caller. */
int cluster_diff_new(const Gantry__CtlClusterFile *request, const Gantry__ClusterModel *now, struct cluster_diff **ret,
		     struct err *err);
/* NULL is allowed. */
void cluster_diff_free(struct cluster_diff *diff);
/* STATUS_BAD_DATA: a secret is missing; STATUS_CONSTRAINT: the file's revision or the request's digest is outdated;
 * STATUS_NEEDS_FORCE: a removal is not confirmed. */
int cluster_diff_check_applicable(const struct cluster_diff *diff, const Gantry__CtlClusterFile *request,
				  struct err *err);
/* For users who may not read the cluster's secrets, and could have one sent to a server of theirs. STATUS_PERMISSION: a
 * changed object keeps a password. */
int cluster_diff_check_no_kept_secret(const struct cluster_diff *diff, const Gantry__CtlClusterFile *request,
				      struct err *err);
/* Sets err to the text, after the position of a change, which is counted from 1; 0: none. Returns -EINVAL. */
int cluster_diff_locate_error(const struct cluster_diff *diff, size_t change, Gantry__Status status, const char *text,
			      struct err *err);
