/* Checks whether a host can join, before it changes anything: whether joining would be refused, and whether packets
 * pass between the two hosts. */
#include <errno.h>
#include <stdlib.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/clock.h"
#include "lib/base/path_probe.h"
#include "lib/base/paths.h"

#define PROBE_MS 2500 /* a TCP connection takes 1 s more if its first packet is lost */

struct api_host_check {
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	uint64_t id;
	char *address;
	struct err refusal; /* empty text: the host may join */
	bool waited_for;
};

static void send_join_precheck_result(struct api_client *client, uint64_t id, const struct api_host_check *c,
				      const struct path_probe_result *r)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlHostChecked body = GANTRY__CTL_HOST_CHECKED__INIT;

	body.host = (char *)client->api->config.host;
	body.release = (char *)GANTRY_VERSION;
	body.time_ms = clock_wall_ms();
	body.refusal = (char *)c->refusal.text;
	body.waited_for = c->waited_for;
	if (r) {
		body.probed = true;
		body.mtu = path_probe_local_mtu(c->address);
		body.heard = r->heard;
		body.heard_full = r->heard_full;
		body.ctl_open = r->tcp_open[0];
		body.agent_open = r->tcp_open[1];
	}
	message.body_case = GANTRY__CTL_MESSAGE__BODY_HOST_CHECKED;
	message.host_checked = &body;
	api__send(client, id, &message);
}

static void on_joining_host_probed(void *data, const struct path_probe_result *result)
{
	struct api_host_check *c = data;
	struct api *api = c->api;

	if (c->client) {
		c->client->host_check = NULL;
		send_join_precheck_result(c->client, c->id, c, result);
	}
	free(c->address);
	free(c);
	api->pending--;
	api__finish_close_if_idle(api);
}

void api__on_join_precheck(struct api_client *client, uint64_t id, const Gantry__CtlHostCheck *request)
{
	struct api *api = client->api;
	struct path_probe_options options = {.udp_port = PORT_COROSYNC,
					     .tcp_ports = {PORT_CTL, PORT_MIGRATION},
					     .secret = request->probe,
					     .timeout_ms = PROBE_MS};
	struct api_host_check found = {.api = api, .client = client, .id = id}, *c;
	struct err err = {0};

	if (!request->join || client->host_check) {
		api__send_error(client, id, STATUS(USAGE),
				"a connection can check one host at a time, and has to name it");
		return;
	}
	/* Without a valid token the client learns nothing, and nothing is sent to the address that it names. */
	if (api__check_join(api, request->join, &found.waited_for, &found.refusal) == -EACCES) {
		api__audit_request(client, STATUS(PERMISSION), "the join token is not valid");
		found.waited_for = false;
		send_join_precheck_result(client, id, &found, NULL);
		return;
	}
	c = mem_dup(&found, sizeof(found));
	c->address = str_dup(request->join->address);
	options.peer = c->address;
	if (path_probe_start_network_test(api->loop, &options, on_joining_host_probed, c, &err) < 0) {
		api__send_error(client, id, STATUS(FAILED), "%s", err.text);
		free(c->address);
		free(c);
		return;
	}
	client->host_check = c;
	api->pending++;
}

void api__join_precheck_client_gone(struct api_client *client)
{
	if (client->host_check)
		client->host_check->client = NULL;
}
