/* Answers questions about the usage history from this host's file: those of users, and the pulls of other members. */
#include <stdlib.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/usage/usage_store.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

struct api_usage {
	struct api_usage *next;
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	uint64_t object;	   /* 0: totals */
	uint64_t last_s;
	Gantry__CtlUsagePull *pull; /* NULL: a user asks */
	Gantry__CtlMessage *reply;
};

void api__usage_client_gone(struct api_client *client)
{
	for (struct api_usage *q = client->api->usage; q; q = q->next)
		if (q->client == client)
			q->client = NULL;
}

static struct api_usage *usage_query_new(struct api_client *client, uint64_t id)
{
	struct api_usage *q = mem_alloc(sizeof(*q));

	q->api = client->api;
	q->client = client;
	q->reply = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	q->reply->id = id;
	return q;
}

static void usage_query_free(struct api_usage *q)
{
	if (q->pull)
		gantry__ctl_usage_pull__free_unpacked(q->pull, NULL);
	gantry__ctl_message__free_unpacked(q->reply, NULL);
	free(q);
}

static int run_usage_query(void *data, struct usage_db *db, uint64_t now_s, struct err *err)
{
	struct api_usage *q = data;

	if (q->pull)
		return usage_db_get_differing_samples(db, q->pull, q->reply->usage_pulled, err);
	if (q->object)
		return usage_db_history(db, q->object, q->last_s, now_s, q->reply->usage, err);
	return usage_db_totals(db, q->last_s, now_s, q->reply->usage, err);
}

static void on_usage_query_done(void *data, int rc, const struct err *err)
{
	struct api_usage *q = data, **at = &q->api->usage;
	struct api *api = q->api;

	while (*at != q)
		at = &(*at)->next;
	*at = q->next;
	if (q->client && rc < 0)
		api__send_error(q->client, q->reply->id, STATUS(FAILED),
				"%s cannot read its usage history; ask again, or ask another host. %s",
				api->config.host, err->text);
	else if (q->client)
		api__send_with_secrets(q->client, q->reply->id, q->reply);
	usage_query_free(q);
	api->pending--;
	api__finish_close_if_idle(api);
}

static void start_usage_query(struct api_usage *q)
{
	struct api *api = q->api;

	if (!usage_store_queue_job(api->config.usage,
				   &(struct usage_job){USAGE_JOB_READ, run_usage_query, on_usage_query_done, q})) {
		api__send_error(q->client, q->reply->id, STATUS(RETRY),
				"%s is busy with other questions about its usage history: try again", api->config.host);
		usage_query_free(q);
		return;
	}
	q->next = api->usage;
	api->usage = q;
	api->pending++;
}

static Gantry__UsageSample *append_empty_usage_sample(Gantry__CtlUsage *reply, uint64_t object)
{
	Gantry__UsageSample *sample = usage_sample_new(object, 0, &(struct usage){0});

	PB_APPEND(reply, samples, sample);
	return sample;
}

/* Adds an empty sample for each host and domain that the user may see. */
static void list_usage_hosts_and_domains(const struct model *m, const Gantry__User *user, Gantry__CtlUsage *reply)
{
	for (size_t i = 0; access_user_sees_all_objects(m, user) && i < m->state->n_hosts; i++) {
		const char *name = m->state->hosts[i]->name;

		pb_set_string(
			&append_empty_usage_sample(reply, usage_series_id_of_host(m->state->cluster_uuid, name))->host,
			name);
	}
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (access_user_sees_object(m, user, d))
			pb_set_string(&append_empty_usage_sample(
					       reply, usage_series_id_of_domain(d->spec->uuid, d->created_ms))
					       ->domain,
				      d->spec->name);
	}
}

/* Returns whether the question can be answered. If not, sends the client an error. */
static bool check_usage_history_request(struct api_client *client, uint64_t id, const struct model *m,
					const Gantry__CtlUsageRequest *request)
{
	if (*request->domain && *request->host)
		api__send_error(client, id, STATUS(USAGE), "name a domain or a host, not both");
	else if (request->last_s > USAGE_KEPT_S)
		api__send_error(client, id, STATUS(USAGE), "the usage history reaches back %d days: ask for less",
				USAGE_KEPT_S / 86400);
	else if (*request->domain && !model_domain(m, request->domain))
		api__send_error(client, id, STATUS(NO_SUCH), "no domain '%.60s'; see 'clusterctl list'",
				request->domain);
	else if (*request->host && !model_host(m, request->host))
		api__send_error(client, id, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
				request->host);
	else
		return true;
	return false;
}

static void on_usage_history_request(struct api_client *client, uint64_t id, const Gantry__CtlUsageRequest *request)
{
	const struct model *m = client->api->ops.model(client->api->data);
	const Gantry__Domain *d = model_domain(m, request->domain);
	struct api_usage *q;

	if (!check_usage_history_request(client, id, m, request))
		return;
	_cleanup_free_ char *note = client->api->ops.usage_note(client->api->data);

	q = usage_query_new(client, id);
	q->last_s = request->last_s ? request->last_s : USAGE_DEFAULT_S;
	q->reply->body_case = GANTRY__CTL_MESSAGE__BODY_USAGE;
	q->reply->usage = PB_NEW(Gantry__CtlUsage, gantry__ctl_usage__init);
	pb_set_string(&q->reply->usage->note, note);
	if (d)
		q->object = usage_series_id_of_domain(d->spec->uuid, d->created_ms);
	else if (*request->host)
		q->object = usage_series_id_of_host(m->state->cluster_uuid, request->host);
	else
		list_usage_hosts_and_domains(m, client->user, q->reply->usage);
	start_usage_query(q);
}

static void on_usage_history_pull_request(struct api_client *client, uint64_t id, const Gantry__CtlUsagePull *pull)
{
	struct api_usage *q = usage_query_new(client, id);

	q->pull = pb_clone(pull);
	q->reply->body_case = GANTRY__CTL_MESSAGE__BODY_USAGE_PULLED;
	q->reply->usage_pulled = PB_NEW(Gantry__CtlUsagePulled, gantry__ctl_usage_pulled__init);
	start_usage_query(q);
}

void api__on_usage_request(struct api_client *client, const Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_USAGE_REQUEST)
		on_usage_history_request(client, m->id, m->usage_request);
	else
		on_usage_history_pull_request(client, m->id, m->usage_pull);
}
