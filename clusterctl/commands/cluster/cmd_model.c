/* Reads the cluster's state, or the parts that a command needs, page by page. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/view/model_pages.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define KIND_LAST GANTRY__MODEL_KIND__MODEL_KIND_EVENT

static int fetch_cluster_state_page(struct invocation *inv, Gantry__CtlModelRequest *body, Gantry__CtlModel **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	request.body_case = GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST;
	request.model_request = body;
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_MODEL, &reply, &inv->err);
	if (rc < 0)
		return rc;
	*ret = reply->model;
	reply->model = NULL;
	reply->body_case = GANTRY__CTL_MESSAGE__BODY__NOT_SET;
	gantry__ctl_message__free_unpacked(reply, NULL);
	if ((*ret)->model)
		return 0;
	gantry__ctl_model__free_unpacked(*ret, NULL);
	*ret = NULL;
	return err_set_status(&inv->err, EREMOTEIO, STATUS(FAILED), "clusterd sent no model");
}

static int fetch_all_cluster_state_pages(struct invocation *inv, Gantry__CtlModelRequest *body, Gantry__CtlModel **ret)
{
	Gantry__CtlModel *all = NULL;
	int rc = fetch_cluster_state_page(inv, body, &all);

	while (rc == 0 && all->last) {
		Gantry__CtlModel *page = NULL;

		body->after = all->last;
		rc = fetch_cluster_state_page(inv, body, &page);
		if (rc == 0 && page->last && pb_equal(page->last, all->last))
			rc = err_set_status(&inv->err, EREMOTEIO, STATUS(FAILED),
					    "clusterd does not stop sending pages");
		if (rc == 0)
			model_pages_merge_paginated_reply(all, page);
		else
			gantry__ctl_model__free_unpacked(page, NULL);
	}
	if (rc == 0)
		*ret = all;
	else
		gantry__ctl_model__free_unpacked(all, NULL);
	return rc;
}

int cmd_fetch_cluster_state_subset(struct invocation *inv, const struct model_needs *needs, Gantry__CtlModel **ret)
{
	Gantry__CtlModelRequest body = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__ModelKind kinds[KIND_LAST + 1];

	body.kinds = kinds;
	for (unsigned kind = 1; kind <= KIND_LAST; kind++)
		if (needs->kinds & 1u << kind)
			kinds[body.n_kinds++] = (Gantry__ModelKind)kind;
	body.events = needs->kinds & NEEDS(EVENT);
	body.committed_only = inv->committed;
	body.brief = needs->brief;
	body.fence_secrets = needs->fence_secrets;
	body.host_facts = needs->host_facts;
	body.access = needs->access;
	body.project_usage = needs->project_usage;
	body.their_volumes = needs->their_volumes;
	if (inv->project && (strcmp(inv->command->name, "list") == 0 || invocation_has_verb(inv, "list")))
		body.project = (char *)inv->project;
	if (needs->secrets_of)
		body.secrets_of = (char *)needs->secrets_of;
	/* If several objects are named, the answer contains all of them. */
	if (needs->n_domains <= LIMIT_API_NAMES) {
		body.domains = (char **)needs->domains;
		body.n_domains = needs->n_domains;
	}
	int rc = fetch_all_cluster_state_pages(inv, &body, ret);
	if (rc < 0)
		return rc;
	if (!(*ret)->quorate && !inv->warned)
		fprintf(stderr, "clusterctl: warning: host %s has no quorum; its information may be outdated\n",
			(*ret)->host);
	inv->warned |= !(*ret)->quorate;
	return 0;
}

int cmd_fetch_domain_state(struct invocation *inv, const char *domain, Gantry__CtlModel **ret)
{
	return cmd_fetch_cluster_state_subset(inv,
					      &(struct model_needs){.kinds = NEEDS(HOST) | NEEDS(DOMAIN) | NEEDS(IMAGE),
								    .domains = &domain,
								    .n_domains = domain != NULL},
					      ret);
}

int cmd_fetch_domain_with_secrets(struct invocation *inv, const char *domain, Gantry__CtlModel **ret)
{
	return cmd_fetch_cluster_state_subset(inv,
					      &(struct model_needs){.kinds = NEEDS(HOST) | NEEDS(DOMAIN) | NEEDS(IMAGE),
								    .domains = &domain,
								    .n_domains = 1,
								    .secrets_of = domain},
					      ret);
}

int cmd_fetch_objects(struct invocation *inv, unsigned kinds, Gantry__CtlModel **ret)
{
	return cmd_fetch_cluster_state_subset(inv, &(struct model_needs){.kinds = kinds}, ret);
}

int cmd_fetch_cluster_state(struct invocation *inv, Gantry__CtlModel **ret)
{
	return cmd_fetch_objects(inv, (2u * NEEDS(EVENT) - 1) & ~(NEEDS(EVENT) | NEEDS(NONE)), ret);
}
