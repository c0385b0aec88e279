#include "lib/rpc/host_keys.h"
#include "storage/backup/program/replication.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/rpc/socket_address.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/link_watch.h"
#include "lib/rpc/tcp_connect.h"

#define HANDSHAKE_S 10
#define SILENT_S 120
#define STALLED_S (LIMIT_RPC_SILENT_MS / 1000)
#define CONNECT_TRIES 20 /* the other host may get its goals a moment later */
#define CONNECT_AGAIN_US 500000

size_t replication_hash_chunk_blocks(const uint8_t *data, size_t len, uint8_t hashes[ROUND_HASHES_BYTES])
{
	size_t n = 0;

	memset(hashes, 0, ROUND_HASHES_BYTES);
	for (size_t at = 0; at < len; at += ROUND_BLOCK_BYTES, n += ROUND_HASH_BYTES) {
		size_t block = len - at < ROUND_BLOCK_BYTES ? len - at : ROUND_BLOCK_BYTES;

		if (data && !mem_is_zero(data + at, block) &&
		    !EVP_Digest(data + at, block, hashes + n, NULL, EVP_sha256(), NULL))
			abort();
	}
	return n;
}

void replication_pack_frame(const Gantry__RoundFrame *frame, struct buf *out)
{
	struct buf payload = {0};

	pb_pack(frame, &payload);
	frame_append_to_buffer(out, FRAME_BACKUP, payload.data, payload.len);
	buf_free(&payload);
}

int replication_unpack_frame(struct frame_parser *parser, Gantry__RoundFrame **ret, struct err *err)
{
	struct frame frame;
	int rc = frame_parser_next(parser, &frame, err);

	if (rc <= 0)
		return rc;
	*ret = frame.kind == FRAME_BACKUP ? pb_unpack(&gantry__round_frame__descriptor, frame.len, frame.payload)
					  : NULL;
	return *ret ? 1 : err_set(err, EPROTO, "a message of the round cannot be read");
}

/* ---- connections ---- */

int replication_load_tls(const Gantry__RoundJob *job, struct tls_context **ret, struct err *err)
{
	_cleanup_free_ char *ca = str_printf("%s/ca.crt", job->pki), *cert = str_printf("%s/host.crt", job->pki),
			    *key = str_printf("%s/host.key", job->pki);

	return tls_context_load(ca, cert, key, ret, err);
}

static void set_socket_timeout(int fd, int seconds)
{
	const struct timeval limit = {.tv_sec = seconds};

	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));
}

/* Returns a listening socket, or a negative errno. anywhere: the address need not be assigned to this host yet. */
static int open_listening_socket(const char *address, uint32_t port, bool anywhere)
{
	_cleanup_close_ int fd = -1;
	struct sockaddr_storage at;
	int on = 1;

	if (!socket_address_parse(address, (int)port, &at))
		return -EINVAL;
	fd = socket(at.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return -errno;
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (anywhere)
		setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on));
	return bind(fd, (struct sockaddr *)&at, sizeof(at)) < 0 || listen(fd, 8) < 0 ? -errno : TAKE_FD(fd);
}

/* How long a read or write has been waiting. Each call returns after a second. */
struct waiting {
	unsigned silent_s, stalled_s;
};

/* The peer may need minutes for its disks, but its kernel answers at once unless the link is dead. The next round then
 * takes another one. */
static bool may_wait_longer(const struct replication_conn *l, struct waiting *w)
{
	int kind = SSL_get_error(l->ssl, 0);

	if ((kind != SSL_ERROR_WANT_READ && kind != SSL_ERROR_WANT_WRITE) || errno == EINTR)
		return false;
	w->stalled_s = tcp_is_stalled(l->fd) ? w->stalled_s + 1 : 0;
	return ++w->silent_s < SILENT_S && w->stalled_s < STALLED_S;
}

static int set_replication_tls_error(const struct replication_conn *l, int result, struct err *err)
{
	int saved = errno, kind = SSL_get_error(l->ssl, result);
	const char *why = ERR_reason_error_string(ERR_get_error());

	ERR_clear_error();
	if (kind == SSL_ERROR_WANT_READ || kind == SSL_ERROR_WANT_WRITE)
		return err_set(err, ETIMEDOUT, "the other host does not answer");
	if (kind == SSL_ERROR_SYSCALL && saved)
		why = strerror(saved);
	return err_set(err, ECONNRESET, "the connection has ended%s%s", why ? ": " : "", why ? why : "");
}

static int check_replication_peer_cert(struct replication_conn *l, const char *peer, const struct tls_context *tls,
				       struct err *err)
{
	X509 *cert = SSL_get0_peer_certificate(l->ssl);
	_cleanup_free_ char *host = NULL, *cluster = NULL;
	int rc = cert ? pki_cert_get_host_and_cluster(cert, &host, &cluster, err)
		      : err_set(err, EACCES, "the other side has no certificate");

	if (rc == 0 && (strcmp(host, peer) != 0 || strcmp(cluster, tls->cluster_uuid) != 0))
		return err_set(err, EACCES, "the other side is host '%s' of cluster %s, not '%s' of this one", host,
			       cluster, peer);
	if (rc == 0)
		l->key = host_key_new(tls, host, cert);
	return rc ?: host_key_check(l->key, err);
}

/* Takes ownership of fd. */
static int replication_tls_handshake(const Gantry__RoundJob *job, struct tls_context *tls, int fd, int (*begin)(SSL *),
				     struct replication_conn *l, struct err *err)
{
	int on = 1, rc;

	tls_context_refresh(tls);
	*l = (struct replication_conn){.fd = fd, .ssl = SSL_new(tls->ctx)};
	frame_parser_init(&l->parser, ROUND_FRAME_BYTES, 1u << FRAME_BACKUP);
	if (!l->ssl || !SSL_set_fd(l->ssl, fd))
		abort();
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	set_socket_timeout(fd, HANDSHAKE_S);
	rc = begin(l->ssl);
	rc = rc == 1 ? check_replication_peer_cert(l, job->peer, tls, err) : set_replication_tls_error(l, rc, err);
	set_socket_timeout(fd, 1);
	tcp_probe_when_idle(fd);
	if (rc < 0)
		replication_close_connection(l);
	return rc;
}

int replication_listen(const Gantry__RoundJob *job, struct replication_listener *ret, struct err *err)
{
	const char *rest = job->address;
	int rc = err_set(err, EINVAL, "there is no address to listen on");

	*ret = (struct replication_listener){0};
	for (char *address; ret->n < LIMIT_LINKS && (address = address_list_next(&rest)); free(address)) {
		int fd = open_listening_socket(address, job->port, address_list_has_several(job->address));

		if (fd >= 0)
			ret->sockets[ret->n++] = (struct pollfd){.fd = fd, .events = POLLIN};
		else
			rc = err_set(err, -fd, "cannot listen on port %u of %s: %s", job->port, address, strerror(-fd));
	}
	return ret->n ? 0 : rc;
}

void replication_close_listener(struct replication_listener *listener)
{
	while (listener->n)
		close(listener->sockets[--listener->n].fd);
}

int replication_accept(const Gantry__RoundJob *job, struct tls_context *tls, struct replication_listener *listener,
		       struct replication_conn *ret, struct err *err)
{
	int fd = -1;

	if (poll(listener->sockets, listener->n, -1) > 0)
		for (size_t i = 0; i < listener->n && fd < 0; i++)
			fd = accept4(listener->sockets[i].fd, NULL, NULL, SOCK_CLOEXEC);
	return fd < 0 ? err_set(err, errno, "accept: %s", strerror(errno))
		      : replication_tls_handshake(job, tls, fd, SSL_accept, ret, err);
}

int replication_connect(const Gantry__RoundJob *job, struct tls_context *tls, struct replication_conn *ret,
			struct err *err)
{
	int fd = tcp_connect_blocking(job->address, (int)job->port, HANDSHAKE_S * 1000);

	for (int tries = 1; fd == -ECONNREFUSED && tries < CONNECT_TRIES; tries++) {
		usleep(CONNECT_AGAIN_US);
		fd = tcp_connect_blocking(job->address, (int)job->port, HANDSHAKE_S * 1000);
	}
	return fd < 0 ? err_set(err, -fd, "cannot connect to port %u of %s: %s", job->port, job->address, strerror(-fd))
		      : replication_tls_handshake(job, tls, fd, SSL_connect, ret, err);
}

int replication_write_frame(struct replication_conn *l, const Gantry__RoundFrame *frame, struct err *err)
{
	struct buf out = {0};
	size_t n = 0;
	int rc = host_key_check(l->key, err);

	replication_pack_frame(frame, &out);
	for (size_t at = 0; rc == 0 && at < out.len; at += n) {
		struct waiting waiting = {0};

		while (rc == 0 && !SSL_write_ex(l->ssl, out.data + at, out.len - at, &n))
			rc = may_wait_longer(l, &waiting) ? 0 : set_replication_tls_error(l, 0, err);
	}
	buf_free(&out);
	return rc;
}

int replication_read_frame(struct replication_conn *l, Gantry__RoundFrame **ret, struct err *err)
{
	_cleanup_frame_ Gantry__RoundFrame *frame = NULL;
	size_t n;
	int rc;

	while ((rc = replication_unpack_frame(&l->parser, &frame, err)) == 0) {
		void *to = frame_parser_reserve_buffer(&l->parser, LIMIT_RPC_READ_BYTES);
		struct waiting waiting = {0};

		while (!SSL_read_ex(l->ssl, to, LIMIT_RPC_READ_BYTES, &n))
			if (!may_wait_longer(l, &waiting))
				return set_replication_tls_error(l, 0, err);
		frame_parser_commit_bytes(&l->parser, n);
	}
	if (rc > 0)
		rc = host_key_check(l->key, err);
	if (rc < 0)
		return rc;
	if (*frame->error)
		return err_set(err, EREMOTEIO, "%s", frame->error);
	*ret = TAKE_PTR(frame);
	return 0;
}

void replication_close_connection(struct replication_conn *l)
{
	SSL_free(l->ssl);
	host_key_free(l->key);
	close(l->fd);
	frame_parser_free(&l->parser);
}
