/* Connects QEMU's stream to the data channels. With one channel, QEMU is given a descriptor. With several (multifd), or
 * one that may have to be replaced (post-copy), QEMU connects to sockets by path, and the order of its connections
 * tells which is which: the first is the main one, on both sides (QEMU of the destination would take whichever comes
 * first for it).
 *
 * The source's QEMU gets a copy of each of our ends, so that it never sees the end of its stream, whatever happens to
 * this agent: a dead agent stalls the stream, and QEMU does not resume the guest by itself
 * (docs/internals/decisions/migration-keep-socket.md). The destination's QEMU gets none: a guest that will never be
 * complete should end with its agent. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/migration.h"
#include "migrate/engine_internal.h"
#include "migrate/qemu_channel.h"

static bool is_disk_migration_channel(const struct engine *en, const struct data_channel *data_channel)
{
	for (unsigned i = 0; i < en->n_disks; i++)
		if (en->channels[LIMIT_MIGRATION_CHANNELS + i].data_channel == data_channel)
			return true;
	return false;
}

static void on_data_channel_end(void *data, struct data_channel *data_channel)
{
	struct engine *en = data;

	if (is_disk_migration_channel(en, data_channel))
		return;
	en->n_ended++;
	en->side->on_ended(en);
}

static void on_data_channel_fail(void *data, struct data_channel *data_channel, const struct err *err)
{
	struct engine *en = data;

	if (en->state == ENGINE_POST_COPY)
		engine__drop_post_copy_connections(en, err->text);
	else
		engine__fail_unless_peer_does(en, err);
}

int engine_stream__open_data_channel(struct engine_channel *c, int qemu_fd, struct err *err)
{
	static const struct data_channel_callbacks callbacks = {.on_end = on_data_channel_end,
								.on_fail = on_data_channel_fail};
	struct engine *en = c->en;
	struct data_channel_options o = {
		.net_fd = c->net_fd,
		.qemu_fd = qemu_fd,
		.secret = c->secret,
		.channel = engine_channels__channel_id(c),
		.source = !engine__is_incoming_migration(en),
		.compression = en->goal->task->options->compression,
		.peer = en->goal->peer_host,
		.test_damage_chunk = en->test_damage_chunk,
	};

	c->net_fd = -1;
	return data_channel_open(en->loop, &o, &callbacks, en, &c->data_channel, err);
}

static bool migration_uses_socket_path(const struct engine *en)
{
	return !en->direct && (en->n_channels > 1 || engine__can_post_copy(en));
}

static void on_qemu_stream_failed(struct engine *en, const char *why)
{
	if (en->state == ENGINE_POST_COPY)
		engine__drop_post_copy_connections(en, why);
	else
		engine__fail_migration(en, "%s", why);
}

static void store_migration_fd_in_qemu(struct engine_channel *c, int fd)
{
	char name[64];

	snprintf(name, sizeof(name), ENGINE_FD_KEEP "-%u", engine_channels__channel_id(c));
	engine__pass_fd_to_qemu(c->en, name, fd, NULL);
}

/* ---- one channel ---- */

static void pass_socketpair_to_qemu(struct engine *en, engine_reply_cb fn)
{
	bool source = !engine__is_incoming_migration(en);
	struct err err = {0};
	char name[64];
	int fds[2], rc;

	snprintf(name, sizeof(name), "%d-%" PRIu64, (int)qemu_process_pid(en->qemu),
		 migration_attempt_id(en->goal->task));
	rc = qemu_channel_socketpair(source ? name : NULL, fds, &err);
	if (rc == 0) {
		if (source)
			store_migration_fd_in_qemu(&en->channels[0], fds[1]);
		engine__pass_fd_to_qemu(en, ENGINE_FD, fds[0], fn);
		close(fds[0]);
		rc = engine_stream__open_data_channel(&en->channels[0], fds[1], &err);
	}
	if (rc < 0)
		on_qemu_stream_failed(en, err.text);
}

/* QEMU's own status tells when everything has passed. */
static void pass_net_socket_to_qemu(struct engine *en, engine_reply_cb fn)
{
	struct engine_channel *c = &en->channels[0];

	en->n_ended = en->n_channels;
	engine__pass_fd_to_qemu(en, ENGINE_FD, c->net_fd, fn);
	if (engine__is_incoming_migration(en)) /* engine_flow_control.c watches the socket */
		return;
	close(c->net_fd);
	c->net_fd = -1;
}

/* ---- several channels: by path ---- */

/* A QEMU that listens and does not run as root can only create its socket in a directory of its own, if it has one. */
int engine_stream__socket_address(const struct engine *en, const char *name, struct sockaddr_un *ret, struct err *err)
{
	_cleanup_free_ char *own = str_printf("%s/" QEMU_OWN_DIRECTORY, qemu_process_run_dir(en->qemu));
	const char *directory =
		engine__is_incoming_migration(en) && access(own, F_OK) == 0 ? own : qemu_process_run_dir(en->qemu);
	int n = snprintf(ret->sun_path, sizeof(ret->sun_path), "%s/%s%" PRIu64, directory, name,
			 migration_attempt_id(en->goal->task));

	ret->sun_family = AF_UNIX;
	return n < (int)sizeof(ret->sun_path) ? 0
					      : err_set(err, ENAMETOOLONG, "the directory %s is too long for a socket",
							qemu_process_run_dir(en->qemu));
}

/* Finds QEMU's own ends: its sockets whose peer is our path. The buffer sizes of all are set. */
static bool tune_qemu_migration_socket(int fd, void *data)
{
	struct engine *en = data;
	struct sockaddr_un peer = {0};
	socklen_t len = sizeof(peer);

	if (getpeername(fd, (struct sockaddr *)&peer, &len) == 0 && peer.sun_family == AF_UNIX && en->listen_path &&
	    !strcmp(peer.sun_path, en->listen_path))
		qemu_channel_set_send_buffer(fd, !en->post_copy_requested);
	return false;
}

void engine_stream__set_socket_buffers(struct engine *en)
{
	bool much = !en->post_copy_requested && !en->post_copy;

	for (unsigned i = 0; i < en->n_channels; i++)
		if (en->channels[i].data_channel)
			data_channel_size_send_buffers(en->channels[i].data_channel, much);
	if (en->listen_path)
		(void)qemu_process_dup_matching_socket(en->qemu, tune_qemu_migration_socket, en);
}

int engine_stream__accept_from_qemu(const struct engine *en, unsigned wanted)
{
	int fd = accept4(en->listen_fd, NULL, NULL, SOCK_CLOEXEC);

	if (fd >= 0 && en->n_plugged >= wanted) {
		close(fd);
		return -1;
	}
	return fd;
}

static void on_qemu_migration_connected(uv_poll_t *poll, int status, int events)
{
	struct engine *en = poll->data;
	int fd = engine_stream__accept_from_qemu(en, en->n_channels);
	struct err err = {0};

	if (fd < 0)
		return;
	store_migration_fd_in_qemu(&en->channels[en->n_plugged], fd);
	if (engine_stream__open_data_channel(&en->channels[en->n_plugged++], fd, &err) < 0)
		on_qemu_stream_failed(en, err.text);
	else if (en->n_plugged == en->n_channels)
		engine_stream__set_socket_buffers(en);
}

int engine_stream__listen_for_qemu(struct engine *en, const char *name, uv_poll_cb on_connected, struct err *err)
{
	struct sockaddr_un address;
	int rc = engine_stream__socket_address(en, name, &address, err);

	if (rc < 0)
		return rc;
	unlink(address.sun_path);
	en->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (en->listen_fd < 0 || bind(en->listen_fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    listen(en->listen_fd, LIMIT_MIGRATION_CHANNELS) < 0)
		return err_set(err, errno, "socket %s: %s", address.sun_path, strerror(errno));
	en->listen_path = str_dup(address.sun_path);
	/* QEMU may run as another user; nobody else can enter the directory. */
	if (chmod(address.sun_path, 0666) < 0)
		return err_set(err, errno, "socket %s: %s", address.sun_path, strerror(errno));
	en->listener = mem_alloc(sizeof(*en->listener));
	rc = uv_poll_init(en->loop, en->listener, en->listen_fd);
	if (rc < 0) {
		free(en->listener);
		en->listener = NULL;
		return err_set(err, -rc, "socket %s: %s", address.sun_path, uv_strerror(rc));
	}
	en->listener->data = en;
	uv_poll_start(en->listener, UV_READABLE, on_connected);
	return 0;
}

/* QEMU listens: a connection that it has not accepted yet works anyway, and is accepted in order. */
int engine_stream__connect_to_qemu(struct engine *en, struct err *err)
{
	struct sockaddr_un address;
	int rc = migration_uses_socket_path(en) ? engine_stream__socket_address(en, QEMU_CHANNEL_NAME, &address, err)
						: 0;

	for (unsigned i = 0; rc == 0 && migration_uses_socket_path(en) && i < en->n_channels; i++) {
		int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

		if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0) {
			rc = err_set(err, errno, "QEMU does not accept its migration channel %u: %s", i + 1,
				     strerror(errno));
			if (fd >= 0)
				close(fd);
		} else {
			rc = engine_stream__open_data_channel(&en->channels[i], fd, err);
		}
	}
	if (migration_uses_socket_path(en))
		unlink(address.sun_path); /* no other client may connect */
	engine_stream__set_socket_buffers(en);
	return rc;
}

/* ---- both ---- */

void engine_stream__prepare_qemu_socket(struct engine *en, engine_reply_cb fn)
{
	struct err err = {0};

	if (en->direct) {
		pass_net_socket_to_qemu(en, fn);
	} else if (!migration_uses_socket_path(en)) {
		pass_socketpair_to_qemu(en, fn);
	} else if (!engine__is_incoming_migration(en) &&
		   engine_stream__listen_for_qemu(en, QEMU_CHANNEL_NAME, on_qemu_migration_connected, &err) < 0) {
		on_qemu_stream_failed(en, err.text);
	} else {
		engine__send_qmp(en, "query-status", NULL,
				 fn); /* nothing to be given: the next step follows in the same way */
	}
}

json_t *engine_stream__migration_uri(const struct engine *en)
{
	struct sockaddr_un address;

	if (!migration_uses_socket_path(en) || engine_stream__socket_address(en, QEMU_CHANNEL_NAME, &address, NULL) < 0)
		return json_string("fd:" ENGINE_FD);
	return json_sprintf("unix:%s", address.sun_path);
}
