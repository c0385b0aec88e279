#include "clusterctl/hosts/host_peer.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/cluster/feature_level.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/hosts/host_address.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/paths.h"
#include "lib/rpc/socket_address.h"
#include "lib/rpc/tls.h"

#define TOKEN_SECRET_MIN 16
#define PROBE_MS 3000 /* the peer takes at most 2.5 s */

/* FINGERPRINT.SECRET */
static int check_join_token_format(const char *token, char fingerprint[TLS_FINGERPRINT_HEX + 1], struct err *err)
{
	static const char hex[] = "0123456789abcdefABCDEF";

	if (strspn(token, hex) != TLS_FINGERPRINT_HEX || token[TLS_FINGERPRINT_HEX] != '.' ||
	    strlen(token + TLS_FINGERPRINT_HEX + 1) < TOKEN_SECRET_MIN ||
	    token[TLS_FINGERPRINT_HEX + 1 + strspn(token + TLS_FINGERPRINT_HEX + 1, hex)] != '\0')
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid token: 'clusterctl cluster token' on a host of the cluster prints one");
	memcpy(fingerprint, token, TLS_FINGERPRINT_HEX);
	fingerprint[TLS_FINGERPRINT_HEX] = '\0';
	return 0;
}

int host_peer_new_join_client(struct invocation *inv, const char *token, struct tls_context **ret_tls,
			      struct ctl_client **ret)
{
	struct ctl_options options = {.host = inv->args[0], .timeout_ms = inv->timeout_s * 1000};
	char fingerprint[TLS_FINGERPRINT_HEX + 1];
	int rc = check_join_token_format(token, fingerprint, &inv->err);

	if (rc == 0)
		rc = tls_context_for_cluster_join(fingerprint, &options.tls, &inv->err);
	if (rc == 0)
		rc = ctl_client_new(&options, ret, &inv->err);
	*ret_tls = options.tls;
	return rc;
}

/* ---- opening ports for the peer's test */

/* Listens on the ports of clusterd and the agent. -1: the port is already in use, which the peer notices as well.
 * Nothing is accepted, so the backlog has to hold the peer's connection and those of all other hosts: they keep trying
 * to reconnect to the address of a host that is being replaced. */
static int listen_on_port(const char *address, int port)
{
	struct sockaddr_storage at = {0};
	int one = 1;

	if (!socket_address_parse(address, port, &at))
		return -1;
	_cleanup_close_ int fd = socket(at.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	socklen_t len = at.ss_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) < 0 ||
	    bind(fd, (struct sockaddr *)&at, len) < 0 || listen(fd, SOMAXCONN) < 0)
		return -1;
	return TAKE_FD(fd);
}

/* ---- asking */

struct probe {
	struct path_probe_result result;
	bool ended;
};

static void on_network_path_probed(void *data, const struct path_probe_result *result)
{
	struct probe *probe = data;

	probe->result = *result;
	probe->ended = true;
}

static int request_prejoin_check(struct invocation *inv, struct ctl_client *c, const struct host_setup *s,
				 const char *token, uint64_t secret, struct host_peer *ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlHostCheck body = GANTRY__CTL_HOST_CHECK__INIT;
	Gantry__CtlJoin join = GANTRY__CTL_JOIN__INIT;
	struct err err = {0};

	join.token = (char *)token;
	join.name = s->name;
	join.address = s->address;
	join.links = (char **)s->links;
	join.n_links = s->n_links;
	join.replace = s->replace;
	join.worker = s->worker;
	join.level = feature_level_newest_supported();
	body.join = &join;
	body.probe = secret;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_HOST_CHECK;
	request.host_check = &body;
	int rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_HOST_CHECKED, &reply, &err);
	if (rc == -EINTR) {
		inv->err = err;
		return rc;
	}
	if (rc == 0) {
		ret->report = TAKE_PTR(reply->host_checked);
		reply->body_case = GANTRY__CTL_MESSAGE__BODY__NOT_SET;
		ret->clock_ahead_ms = (int64_t)clock_wall_ms() - (int64_t)ret->report->time_ms;
		gantry__ctl_message__free_unpacked(reply, NULL);
	} else {
		ret->unable = rc == -EREMOTEIO;
		snprintf(ret->error, sizeof(ret->error), "%s", err.text);
	}
	return 0;
}

static int query_and_probe_join_target(struct invocation *inv, struct ctl_client *c, const struct host_setup *s,
				       const char *token, struct host_peer *ret)
{
	struct path_probe_options options = {.peer = ret->ip,
					     .udp_port = PORT_COROSYNC,
					     .tcp_ports = {PORT_CTL, PORT_MIGRATION},
					     .timeout_ms = PROBE_MS};
	struct probe probe = {0};
	int rc = 0;

	if (getrandom(&options.secret, sizeof(options.secret), 0) != sizeof(options.secret))
		return err_set(&inv->err, EIO, "the system gives no random numbers: %s", strerror(errno));
	if (ctl_connect(c, &inv->err) < 0) {
		snprintf(ret->error, sizeof(ret->error), "%s", inv->err.text);
		return inv->err.status == 130 ? -EINTR : 0;
	}
	rc = path_probe_start_network_test(ctl_client_get_event_loop(c), &options, on_network_path_probed, &probe,
					   &inv->err);
	if (rc < 0)
		return rc;
	rc = request_prejoin_check(inv, c, s, token, options.secret, ret);
	while (!probe.ended)
		uv_run(ctl_client_get_event_loop(c), UV_RUN_ONCE);
	ret->here = probe.result;
	return rc;
}

int host_peer_run_prejoin_check(struct invocation *inv, const struct host_setup *s, const char *token,
				struct host_peer *ret)
{
	_cleanup_close_ int ctl = listen_on_port(s->address, PORT_CTL),
			    agent = listen_on_port(s->address, PORT_MIGRATION);
	struct tls_context *tls = NULL;
	struct ctl_client *c = NULL;
	int rc = host_address_resolve(inv->args[0], ret->ip, &inv->err);

	if (rc == 0)
		rc = host_peer_new_join_client(inv, token, &tls, &c);
	if (rc == 0)
		rc = query_and_probe_join_target(inv, c, s, token, ret);
	ret->mtu = path_probe_local_mtu(ret->ip);
	ctl_client_free(c);
	tls_context_free(tls);
	if (rc == 0)
		inv->err = (struct err){0};
	return rc;
}

void host_peer_free(struct host_peer *peer)
{
	if (peer->report)
		gantry__ctl_host_checked__free_unpacked(peer->report, NULL);
	*peer = (struct host_peer){0};
}
