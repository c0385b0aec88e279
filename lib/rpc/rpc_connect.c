#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/rpc/socket_address.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc_internal.h"
#include "lib/rpc/tcp_connect.h"

#define JOIN_SEGMENT_BYTES 1000

/* The parameters of a connection attempt, freed when it is connected or has failed. */
struct rpc_connect {
	struct tls_context *tls;
	char *expected_name;
	struct addrinfo *found, *left; /* all addresses of a name, and those not tried yet */
};

static void rpc_connect_state_free(struct rpc_connect *attempt)
{
	if (!attempt)
		return;
	uv_freeaddrinfo(attempt->found);
	free(attempt->expected_name);
	free(attempt);
}

static void rpc_connect_failed(struct rpc_conn *c, int rc)
{
	struct err err = {0};

	if (c->state != RPC_CONNECTING)
		return;
	err_set(&err, -rc, "cannot connect to %s: %s: is the daemon running there?", c->label, uv_strerror(rc));
	rpc__conn_fail(c, rc, &err);
}

static void rpc_try_next_address(uv_handle_t *tcp);

/* Nobody may listen on some addresses of a name; IPv6 addresses come first. Each attempt needs a new socket. */
static void rpc_connect_attempt_failed(struct rpc_conn *c, struct rpc_connect *attempt, int rc)
{
	if (c->state == RPC_CONNECTING && attempt->left) {
		c->connect_req.data = attempt;
		uv_close(&c->handle, rpc_try_next_address);
		return;
	}
	rpc_connect_failed(c, rc);
	rpc_connect_state_free(attempt);
}

static void rpc_on_connected(uv_connect_t *req, int status)
{
	struct rpc_conn *c = req->handle->data;
	struct rpc_connect *attempt = req->data;
	struct err err = {0};
	int rc;

	if (status < 0) {
		rpc_connect_attempt_failed(c, attempt, status);
		return;
	}
	if (c->state == RPC_CONNECTING) {
		if (attempt->tls)
			rpc__set_tcp_options(&c->tcp);
		rc = rpc__conn_start_io(c, attempt->tls, false, false, attempt->expected_name, &err);
		if (rc < 0)
			rpc__conn_fail(c, rc, &err);
	}
	rpc_connect_state_free(attempt);
}

int rpc_connect_unix(uv_loop_t *loop, const char *path, uint32_t kinds, const struct rpc_callbacks *cb, void *data,
		     struct rpc_conn **ret, struct err *err)
{
	struct rpc_conn *c;
	int rc;

	/* libuv would truncate a longer path and connect to another socket. */
	if (strlen(path) >= sizeof(((struct sockaddr_un *)0)->sun_path))
		return err_set(err, ENAMETOOLONG, "socket path %s is too long", path);
	c = rpc__conn_new(loop, kinds, str_dup(path));
	rc = uv_pipe_init(loop, &c->pipe, 0);
	if (rc < 0) {
		rpc__conn_free_unstarted(c);
		return err_set(err, -rc, "%s: %s", path, uv_strerror(rc));
	}
	rpc__conn_handles_init(c);
	rpc_conn_set_callbacks(c, cb, data);
	c->connect_req.data = mem_alloc(sizeof(struct rpc_connect));
	uv_pipe_connect(&c->connect_req, &c->pipe, path, rpc_on_connected);
	*ret = c;
	return 0;
}

/* Takes ownership of fd, which may be a negative errno. */
static int rpc_adopt_socket(uv_tcp_t *tcp, int fd)
{
	int rc;

	if (fd < 0)
		return fd;
	rc = uv_tcp_open(tcp, fd);
	if (rc < 0)
		close(fd);
	return rc;
}

/* A host that wants to join asks for a check, which may find that long packets are lost. The answer must not be lost
 * with them, so both ends use short packets. */
static void rpc_clamp_mss(uv_tcp_t *tcp)
{
	int bytes = JOIN_SEGMENT_BYTES;
	uv_os_fd_t fd;

	if (uv_fileno((uv_handle_t *)tcp, &fd) == 0)
		(void)setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &bytes, sizeof(bytes));
}

static int rpc_connect_tcp(struct rpc_conn *c, struct rpc_connect *attempt)
{
	int rc = rpc_adopt_socket(&c->tcp, tcp_socket_new(c->address.ss_family));

	if (rc < 0)
		return rc;
	if (attempt->tls->short_packets)
		rpc_clamp_mss(&c->tcp);
	c->connect_req.data = attempt;
	return uv_tcp_connect(&c->connect_req, &c->tcp, (struct sockaddr *)&c->address, rpc_on_connected);
}

static void rpc_try_remaining_addresses(struct rpc_conn *c, struct rpc_connect *attempt)
{
	const struct addrinfo *to = attempt->left;
	int rc;

	attempt->left = to->ai_next;
	memcpy(&c->address, to->ai_addr, to->ai_addrlen);
	rc = rpc_connect_tcp(c, attempt);
	if (rc < 0)
		rpc_connect_attempt_failed(c, attempt, rc);
}

static void rpc_try_next_address(uv_handle_t *tcp)
{
	struct rpc_conn *c = tcp->data;

	if (c->state == RPC_CONNECTING) {
		uv_tcp_init(c->loop, &c->tcp);
		rpc_try_remaining_addresses(c, c->connect_req.data);
		return;
	}
	rpc_connect_state_free(c->connect_req.data);
	rpc__conn_on_uv_handle_closed(tcp);
}

static void rpc_on_hostname_resolved(uv_getaddrinfo_t *req, int status, struct addrinfo *info)
{
	struct rpc_connect *attempt = req->data;
	struct rpc_conn *c = (struct rpc_conn *)((char *)req - offsetof(struct rpc_conn, resolve_req));

	attempt->found = info;
	if (c->state == RPC_CONNECTING && status == 0) {
		attempt->left = info;
		rpc_try_remaining_addresses(c, attempt);
	} else {
		rpc_connect_attempt_failed(c, attempt, status);
	}
	rpc__conn_on_dns_lookup_done(c);
}

static int rpc_resolve_hostname(struct rpc_conn *c, struct rpc_connect *attempt, const char *name, int port)
{
	struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
	char service[8];
	int rc;

	snprintf(service, sizeof(service), "%d", port);
	c->resolve_req.data = attempt;
	rc = uv_getaddrinfo(c->loop, &c->resolve_req, rpc_on_hostname_resolved, name, service, &hints);
	c->resolving = rc == 0;
	return rc;
}

static char *rpc_format_label(const char *address, int port)
{
	if (address_list_has_several(address))
		return str_printf("%s port %d", address, port);
	return str_printf(strchr(address, ':') ? "[%s]:%d" : "%s:%d", address, port);
}

static void rpc_on_link_chosen(void *data, int fd, const char *address)
{
	struct rpc_conn *c = data;
	struct err err = {0};
	int rc = rpc_adopt_socket(&c->tcp, fd);

	c->racing = NULL;
	if (rc < 0) {
		rpc_connect_failed(c, rc);
		return;
	}
	free(c->label);
	c->label = rpc_format_label(address, c->port);
	rpc__set_tcp_options(&c->tcp);
	rc = rpc__conn_start_io(c, c->context, false, false, c->expected_name, &err);
	if (rc < 0)
		rpc__conn_fail(c, rc, &err);
	else
		rpc_conn_watch_links(c, c->addresses, c->port);
}

/* The connection's own timer has the deadline. */
static void rpc_connect_to_any_link(struct rpc_conn *c, const char *addresses, int port, struct tls_context *tls,
				    const char *expected_name)
{
	c->addresses = str_dup(addresses);
	c->port = port;
	c->context = tls;
	c->expected_name = str_dup(expected_name);
	c->racing = tcp_connect_start(c->loop, addresses, port, UINT32_MAX, rpc_on_link_chosen, c);
}

static int rpc_connect_to_address(struct rpc_conn *c, const char *address, int port, struct tls_context *tls,
				  const char *expected_name)
{
	struct rpc_connect *attempt = mem_alloc(sizeof(*attempt));
	bool is_ip = socket_address_parse(address, port, &c->address);
	int rc;

	*attempt = (struct rpc_connect){.tls = tls, .expected_name = str_dup(expected_name)};
	rc = is_ip ? rpc_connect_tcp(c, attempt) : rpc_resolve_hostname(c, attempt, address, port);
	if (rc < 0)
		rpc_connect_state_free(attempt);
	return rc;
}

int rpc_connect_tls(uv_loop_t *loop, const char *address, int port, struct tls_context *tls, const char *expected_name,
		    uint32_t timeout_ms, uint32_t kinds, const struct rpc_callbacks *cb, void *data,
		    struct rpc_conn **ret, struct err *err)
{
	struct rpc_conn *c;
	int rc;

	if (port <= 0 || port > 65535)
		return err_set(err, EINVAL, "%s: invalid port number %d", address, port);
	c = rpc__conn_new(loop, kinds, rpc_format_label(address, port));
	rc = uv_tcp_init(loop, &c->tcp);
	if (rc < 0) {
		rpc__conn_free_unstarted(c);
		return err_set(err, -rc, "%s: %s", address, uv_strerror(rc));
	}
	rpc__conn_handles_init(c);
	if (address_list_has_several(address))
		rpc_connect_to_any_link(c, address, port, tls, expected_name);
	else
		rc = rpc_connect_to_address(c, address, port, tls, expected_name);
	if (rc < 0) {
		/* Without callbacks the connection disappears silently. */
		err_set(err, -rc, "cannot connect to %s: %s", c->label, uv_strerror(rc));
		rpc__conn_fail(c, rc, NULL);
		return rc;
	}
	rpc_conn_set_callbacks(c, cb, data);
	rpc__conn_set_timer(c, timeout_ms);
	*ret = c;
	return 0;
}

int rpc_connect_websocket(uv_loop_t *loop, const struct rpc_websocket_target *target, uint32_t kinds,
			  const struct rpc_callbacks *cb, void *data, struct rpc_conn **ret, struct err *err)
{
	int rc = rpc_connect_tls(loop, target->address, target->port, target->tls, target->server_name,
				 target->timeout_ms, kinds, cb, data, ret, err);

	if (rc == 0)
		(*ret)->websocket = websocket_new(target->server_name, target->port, target->path, target->token);
	return rc;
}
