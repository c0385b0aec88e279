/* PATCH: merges what a client sends into the object as it is, and makes the command that changes it. clusterd refuses
 * the command if the object has changed since it was read. One struct for each kind of object. Pure. */
#pragma once

#include <jansson.h>

#include "lib/cluster/domain_etag.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

#define PATCH_FIELDS_MAX 20
#define KIND(x) (1u << GANTRY__MODEL_KIND__MODEL_KIND_##x) /* a bit in sets of kinds of objects */

struct object_patch {
	const char *what; /* "pool" */
	const char *list; /* the command of clusterctl that lists them, for messages */
	unsigned kinds;	  /* KIND(...) | ...: the objects that are needed */
	/* What can be changed, in its description: fields of the message; one that it does not have, or all without a
	 * message, are texts. Of the cluster: its settings. */
	const ProtobufCMessageDescriptor *message;
	const char *fields[PATCH_FIELDS_MAX + 1];
	/* Returns the object, or NULL. Borrowed. */
	const void *(*find)(const Gantry__ClusterModel *m, const char *name);
	/* Makes the tag of the object's configuration, which If-Match compares. */
	void (*tag)(const void *object, char ret[DOMAIN_TAG_CHARS]);
	/* The command that changes it; *ret is NULL if nothing is different. Owner of *ret: caller. -EINVAL: that
	 * cannot be, err has a status. */
	int (*message_of)(const Gantry__ClusterModel *m, const void *object, const json_t *patch,
			  Gantry__CtlMessage **ret, struct err *err);
};

extern const struct object_patch patch_cluster, patch_domain, patch_pool, patch_network, patch_rule;
