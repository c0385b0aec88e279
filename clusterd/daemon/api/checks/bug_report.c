/* Relays the output of gantry-report: the archive of all hosts to a user, or the files of this host to a member. */
#include <stdlib.h>

#include "clusterd/daemon/api/checks/checks.h"
#include "lib/rpc/report_program.h"

struct bug_report {
	struct report_program *program;
	bool of_cluster;
};

static void send_report_part(void *data, Gantry__BugReportPart *part)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct api_request *r = data;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_BUG_REPORT_PART;
	message.bug_report_part = part;
	api__send(r->client, r->id, &message);
}

static void on_report_end(void *data, const struct err *err)
{
	struct api_request *r = data;
	struct api *api = r->api;

	if (err && r->client)
		api__send_error(r->client, r->id, STATUS(FAILED), "host %s: %s", api->config.host, err->text);
	api__request_free(r);
	api__slow_request_end(api);
}

static void cancel_report(void *data)
{
	struct api_request *r = data;

	report_program_cancel(((struct bug_report *)r->context)->program, r);
}

static struct bug_report *report_of_request(const struct api_request *r)
{
	return r->cancel == cancel_report ? r->context : NULL;
}

void api__on_bug_report_client_writable(struct api_client *client)
{
	for (const struct api_request *r = client->requests; r; r = r->next)
		if (report_of_request(r))
			report_program_resume(report_of_request(r)->program);
}

/* An archive takes much memory, here and in gantry-httpd, so there is one at a time. */
static bool has_capacity_for_report(const struct api *api, bool of_cluster)
{
	unsigned n = 0;

	for (const struct api_request *r = LIST_FIRST(&api->requests); r; r = LIST_NEXT(r, of_api))
		n += report_of_request(r) && report_of_request(r)->of_cluster == of_cluster;
	return n < (of_cluster ? 1 : LIMIT_BUG_REPORT_JOBS - 1);
}

static bool refuse_report(struct api_client *client, uint64_t id, const Gantry__BugReportRequest *cluster)
{
	for (size_t i = 0; cluster && i < cluster->n_hosts; i++)
		if (!model_host(api__model(client->api), cluster->hosts[i])) {
			api__send_error(client, id, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'",
					cluster->hosts[i]);
			return true;
		}
	if (has_capacity_for_report(client->api, cluster))
		return false;
	api__send_error(client, id, STATUS(RETRY), "host %s is collecting another report: try again when it has ended",
			client->api->config.host);
	return true;
}

void api__on_bug_report(struct api_client *client, const Gantry__CtlMessage *m)
{
	Gantry__BugReportRequest *cluster = m->body_case == GANTRY__CTL_MESSAGE__BODY_BUG_REPORT ? m->bug_report : NULL;
	struct api_request *r = refuse_report(client, m->id, cluster) ? NULL : api__request_new(client, m->id);
	const struct report_program_options options = {.cluster = cluster,
						       .host = cluster ? NULL : m->host_files,
						       .secrets_of = api__model(client->api)->state,
						       .conn = client->conn,
						       .on_part = send_report_part,
						       .on_end = on_report_end,
						       .data = r};
	struct bug_report *report;
	struct err err = {0};

	if (!r)
		return;
	r->api->pending++;
	r->context = report = mem_alloc(sizeof(*report));
	r->free_context = free;
	r->cancel = cancel_report;
	r->cancel_data = r;
	report->of_cluster = cluster;
	if (report_program_start(r->api->loop, &options, &report->program, &err) < 0)
		on_report_end(r, &err);
}
