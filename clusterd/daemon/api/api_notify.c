/* `notify test`: this host sends a message to a target, and the client gets the server's answer. One test a client
 * connection. */
#include <inttypes.h>
#include <stdlib.h>

#include "lib/cluster/notify_target.h"
#include "clusterd/core/manager/notice_text.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/notify_program.h"

struct api_notify_test {
	struct api *api;
	struct api_client *client; /* NULL: gone */
	uint64_t id;
	struct subprocess *process;
	char *server;
};

static void on_notifier_exit(void *data, const struct subprocess_result *result)
{
	struct api_notify_test *t = data;
	struct api *api = t->api;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlNotifyTested tested = GANTRY__CTL_NOTIFY_TESTED__INIT;
	struct err failure = {0};
	int rc = notify_program_delivery_result(result, &failure);

	tested.host = (char *)api->config.host;
	tested.reply = failure.text;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_NOTIFY_TESTED;
	message.notify_tested = &tested;
	if (t->client) {
		t->client->notify_test = NULL;
		if (rc < 0)
			api__send_error(t->client, t->id, STATUS(FAILED), "%s cannot send to %s: %s", tested.host,
					t->server, failure.text);
		else
			api__send(t->client, t->id, &message);
	}
	free(t->server);
	free(t);
	api->pending--;
	api__finish_close_if_idle(api);
}

void api__notify_test_cancel(struct api_notify_test *t)
{
	if (!t)
		return;
	t->client = NULL;
	subprocess_cancel(t->process);
}

static int start_notify_test(struct api_notify_test *t, const Gantry__ClusterModel *s, Gantry__NotifyTarget *target,
			     struct err *err)
{
	Gantry__NotifyJob job = GANTRY__NOTIFY_JOB__INIT;
	_cleanup_free_ char *key = str_printf("test.%" PRIu64 ".%s", api__wall_ms(), s->cluster_uuid);
	int rc;

	job.target = target;
	job.notice = notice_text_test_notification(t->api->config.host, target->name);
	job.notice->time_ms = api__wall_ms();
	job.cluster = s->cluster_name;
	job.key = key;
	job.test = true;
	rc = notify_program_spawn_sender(t->api->loop, &job, on_notifier_exit, t, &t->process, err);
	gantry__notice__free_unpacked(job.notice, NULL);
	return rc;
}

void api__on_notify_test(struct api_client *client, uint64_t id, const Gantry__CtlNotifyTest *request)
{
	struct api *api = client->api;
	const Gantry__ClusterModel *s = api->ops.model(api->data)->state;
	Gantry__NotifyTarget *target = notify_target_find(s, request->name);
	struct api_notify_test *t;
	struct err err = {0};

	if (!target) {
		api__send_error(client, id, STATUS(NO_SUCH),
				"no notification target '%.200s'; see 'clusterctl notify list'", request->name);
		return;
	}
	if (client->notify_test) {
		api__send_error(client, id, STATUS(BAD_DATA), "a connection tests one notification target at a time");
		return;
	}
	t = mem_alloc(sizeof(*t));
	*t = (struct api_notify_test){.api = api, .client = client, .id = id};
	if (start_notify_test(t, s, target, &err) < 0) {
		api__send_error(client, id, STATUS(FAILED), "%s", err.text);
		free(t);
		return;
	}
	t->server = str_dup(target->server);
	api->pending++;
	client->notify_test = t;
}
