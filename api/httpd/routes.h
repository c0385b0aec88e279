/* The table of all requests below /api/v1/, used by the server, its description (openapi.json) and the tests. {} in a
 * path stands for a name. Pure. */
#pragma once

#include <jansson.h>
#include <stddef.h>

#include "lib/view/stable_json.h"
#include "api/httpd/object_patch.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

#define ROUTE_NAMES_MAX 3
#define ROUTE_PREFIX "/api/v1/"
#define ROUTE_SETUP "setup" /* the only route of the table that needs no token */
#define ROUTE_DATA "transfers/{}/data"

/* A list of objects. GET returns all of them, or one. */
struct collection {
	const char *name; /* "domains" */
	unsigned kinds;	  /* KIND(...) | ...: the objects that are needed */
	json_t *(*items)(const Gantry__CtlModel *m);
	const char *keys[3];	 /* that identify an object; "pool/name": both together */
	enum stable_kind stable; /* describes the objects; STABLE_KINDS: `message` does */
	const ProtobufCMessageDescriptor *message;
	json_t *(*in_full)(const Gantry__CtlModel *m); /* for a single object; NULL: items */
	bool host_facts;			       /* Host.facts are needed */
	bool brief;				       /* of domains only the names and hosts are needed */
	bool access_lists;			       /* CtlModel.access_lists are needed */
	bool project_usage;			       /* Project.usage is needed */
	const char *reply;	   /* response_schema_of_type() of an object that has no `message` */
	const char *reply_in_full; /* the same for `in_full` */
	const char *clusterctl;	   /* as in struct route */
};

/* A command to the cluster, or a question. */
struct route {
	const char *method, *path;
	const char *target;		    /* a field of Command, or (question) of CtlMessage */
	const char *names[ROUTE_NAMES_MAX]; /* the fields of its message that get the names in the path */
	const char *fixed;		    /* JSON of further fields, with ' in place of "; NULL: none */
	const char *clusterctl;		    /* the commands of clusterctl that do the same, separated by ", " */
	bool query;
	const struct object_patch *patch; /* for PATCH; NULL: the body is the command */
	unsigned reply_ms;		  /* how long clusterd may take for an answer, or a step; 0: as usual */
	bool by_query;			  /* the parameters of the query are its message's fields, or names[0] */
	const char *reply;		  /* response_schema_of_type(); NULL: it follows from `target` (openapi.c) */
	/* Makes the answer of a model_request. d: the domain in the path, if any. Returns NULL after setting err. */
	json_t *(*view)(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err);
	bool sends_file; /* the answer is a file; with `reply` it may be */
};

/* What ?dry_run=true answers with after the dry run of the route with the same method and path has passed. */
extern const struct route routes_dry[];

/* A command without a route, and the reason. */
struct route_missing {
	const char *target, *why;
};

extern const struct collection collections[]; /* the last one has no name */
extern const struct route routes[];	      /* the last one has no method */
extern const struct route_missing routes_missing[];

struct route_match {
	const struct collection *collection; /* for GET; with names: of one object */
	const struct route *route;
	char *names[ROUTE_NAMES_MAX]; /* decoded */
	size_t n_names;
	bool other_method; /* the path exists, but not with this method */
};

/* Finds the route or collection. path: after the prefix, still encoded. Call route_url_match_clear() in any case.
 * Returns false if there is none. */
bool route_find_by_url_path(const char *method, const char *path, struct route_match *match);
void route_url_match_clear(struct route_match *match);
/* Returns whether the request or its answer has a file of any size in place of JSON. */
bool route_is_upload_or_download(const char *method, const char *path);
/* Makes the route's message from the client's JSON (NULL: no body). Owner of *ret: caller
 * (gantry__ctl_message__free_unpacked). -EINVAL: the body does not fit the message. -ERANGE: a number does not fit its
 * field. */
int route_build_clusterd_message(const struct route_match *match, const json_t *body, Gantry__CtlMessage **ret,
				 struct err *err);
/* Returns how PATCH changes these objects, or NULL if it cannot. */
const struct object_patch *route_find_http_patch_handler(const struct collection *c);
/* Returns how long clusterd may take to answer the route. r may be NULL. */
unsigned route_clusterd_timeout_ms(const struct route *r, unsigned usual_ms);
/* Returns the route's dry run, or NULL. */
const struct route *route_find_dry_run_variant(const struct route *r);
/* Makes the message of that variant, which must exist, from the route's body. Fails like
 * route_build_clusterd_message(). */
int route_build_dry_run_message(const struct route_match *match, const json_t *body, Gantry__CtlMessage **ret,
				struct err *err);
/* Returns the type of the route's message. */
const ProtobufCMessageDescriptor *route_protobuf_descriptor(const struct route *r);
