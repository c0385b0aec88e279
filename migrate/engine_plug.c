/* Connects QEMU's stream to the data channels. With one channel, QEMU is given a descriptor. With several (multifd), or
 * one that may have to be replaced (post-copy), QEMU connects to sockets by path, and the order of its connections
 * tells which is which: the first is the main one, on both sides (QEMU of the destination would take whichever comes
 * first for it).
 *
 * The source's QEMU gets a copy of each of our ends, so that it never sees the end of its stream, whatever happens to
 * this agent: a dead agent stalls the stream, and QEMU does not resume the guest by itself
 * (docs/internals/decisions/migration-keep-socket.md). The destination's QEMU gets none: a copy that will never be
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
#include "migrate/engine_internal.h"
#include "migrate/qemu_channel.h"

static bool is_disks(const struct engine *en, const struct data_channel *data_channel)
{
	for (unsigned i = 0; i < en->n_disks; i++)
		if (en->channels[LIMIT_MIGRATION_CHANNELS + i].data_channel == data_channel)
			return true;
	return false;
}

static void on_data_channel_end(void *data, struct data_channel *data_channel)
{
	struct engine *en = data;

	if (is_disks(en, data_channel))
		return;
	en->n_ended++;
	if (engine__is_incoming(en))
		engine_destination__on_ended(en);
	else
		engine_source__on_ended(en);
}

/* The other side may have closed it for a reason, which will arrive on the control channel. */
static void on_data_channel_fail(void *data, struct data_channel *data_channel, const struct err *err)
{
	struct engine *en = data;

	if (en->state == ENGINE_FOLLOWING) {
		engine_post_copy__unlink(en, err->text);
	} else if (en->conn_open && !en->error.text[0]) {
		en->error = *err;
		en->error_ms = uv_now(en->loop);
	} else if (!en->conn_open) {
		engine__fail(en, "%s", err->text);
	}
}

int engine_plug__open(struct engine_channel *c, int qemu_fd, struct err *err)
{
	static const struct data_channel_callbacks callbacks = {.on_end = on_data_channel_end,
								.on_fail = on_data_channel_fail};
	struct engine *en = c->en;
	struct data_channel_options o = {
		.net_fd = c->net_fd,
		.qemu_fd = qemu_fd,
		.secret = c->secret,
		.channel = engine_channels__number(c),
		.source = !engine__is_incoming(en),
		.compression = en->goal->task->options->compression,
		.peer = en->goal->peer_host,
		.test_damage_chunk = en->test_damage_chunk,
	};

	c->net_fd = -1;
	return data_channel_open(en->loop, &o, &callbacks, en, &c->data_channel, err);
}

static bool by_path(const struct engine *en)
{
	return !en->direct && (en->n_channels > 1 || engine__can_post_copy(en));
}

static void failed(struct engine *en, const char *why)
{
	if (en->state == ENGINE_FOLLOWING)
		engine_post_copy__unlink(en, why);
	else
		engine__fail(en, "%s", why);
}

static void keep_copy(struct engine_channel *c, int fd)
{
	char name[64];

	snprintf(name, sizeof(name), ENGINE_FD_KEEP "-%u", engine_channels__number(c));
	engine__qmp_fd(c->en, name, fd, NULL);
}

/* ---- one channel ---- */

static void plug_descriptor(struct engine *en, engine_answer fn)
{
	bool source = !engine__is_incoming(en);
	struct err err = {0};
	char name[64];
	int fds[2], rc;

	snprintf(name, sizeof(name), "%d-%" PRIu64, (int)qemu_process_pid(en->qemu), en->goal->task->id);
	rc = qemu_channel_pair(source ? name : NULL, fds, &err);
	if (rc == 0) {
		if (source)
			keep_copy(&en->channels[0], fds[1]);
		engine__qmp_fd(en, ENGINE_FD, fds[0], fn);
		close(fds[0]);
		rc = engine_plug__open(&en->channels[0], fds[1], &err);
	}
	if (rc < 0)
		failed(en, err.text);
}

/* QEMU's own status tells when everything has passed. */
static void plug_socket(struct engine *en, engine_answer fn)
{
	struct engine_channel *c = &en->channels[0];

	en->n_ended = en->n_channels;
	engine__qmp_fd(en, ENGINE_FD, c->net_fd, fn);
	if (engine__is_incoming(en)) /* engine_catch_up.c watches the socket */
		return;
	close(c->net_fd);
	c->net_fd = -1;
}

/* ---- several channels: by path ---- */

/* A QEMU that listens and does not run as root can only create its socket in a folder of its own, if it has one. */
int engine_plug__address(const struct engine *en, const char *name, struct sockaddr_un *ret, struct err *err)
{
	_cleanup_free_ char *own = str_printf("%s/" QEMU_OWN_FOLDER, qemu_process_run_dir(en->qemu));
	const char *folder = engine__is_incoming(en) && access(own, F_OK) == 0 ? own : qemu_process_run_dir(en->qemu);
	int n = snprintf(ret->sun_path, sizeof(ret->sun_path), "%s/%s%" PRIu64, folder, name, en->goal->task->id);

	ret->sun_family = AF_UNIX;
	return n < (int)sizeof(ret->sun_path) ? 0
					      : err_set(err, ENAMETOOLONG, "the folder %s is too long for a socket",
							qemu_process_run_dir(en->qemu));
}

/* Finds QEMU's own ends: its sockets whose peer is our path. The buffer sizes of all are set. */
static bool set_qemu_end(int fd, void *data)
{
	struct engine *en = data;
	struct sockaddr_un peer = {0};
	socklen_t len = sizeof(peer);

	if (getpeername(fd, (struct sockaddr *)&peer, &len) == 0 && peer.sun_family == AF_UNIX && en->listen_path &&
	    !strcmp(peer.sun_path, en->listen_path))
		qemu_channel_set_ahead(fd, !en->post_copy_asked);
	return false;
}

void engine_plug__set_ahead(struct engine *en)
{
	bool much = !en->post_copy_asked && !en->post_copy;

	for (unsigned i = 0; i < en->n_channels; i++)
		if (en->channels[i].data_channel)
			data_channel_set_ahead(en->channels[i].data_channel, much);
	if (en->listen_path)
		(void)qemu_process_find_socket(en->qemu, set_qemu_end, en);
}

int engine_plug__accept(const struct engine *en, unsigned wanted)
{
	int fd = accept4(en->listen_fd, NULL, NULL, SOCK_CLOEXEC);

	if (fd >= 0 && en->n_plugged >= wanted) {
		close(fd);
		return -1;
	}
	return fd;
}

static void on_connected(uv_poll_t *poll, int status, int events)
{
	struct engine *en = poll->data;
	int fd = engine_plug__accept(en, en->n_channels);
	struct err err = {0};

	if (fd < 0)
		return;
	keep_copy(&en->channels[en->n_plugged], fd);
	if (engine_plug__open(&en->channels[en->n_plugged++], fd, &err) < 0)
		failed(en, err.text);
	else if (en->n_plugged == en->n_channels)
		engine_plug__set_ahead(en);
}

int engine_plug__listen(struct engine *en, const char *name, uv_poll_cb on_connected, struct err *err)
{
	struct sockaddr_un address;
	int rc = engine_plug__address(en, name, &address, err);

	if (rc < 0)
		return rc;
	unlink(address.sun_path);
	en->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (en->listen_fd < 0 || bind(en->listen_fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    listen(en->listen_fd, LIMIT_MIGRATION_CHANNELS) < 0)
		return err_set(err, errno, "socket %s: %s", address.sun_path, strerror(errno));
	en->listen_path = str_dup(address.sun_path);
	/* QEMU may run as another user; nobody else can enter the folder. */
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
int engine_plug__connect(struct engine *en, struct err *err)
{
	struct sockaddr_un address;
	int rc = by_path(en) ? engine_plug__address(en, QEMU_CHANNEL_NAME, &address, err) : 0;

	for (unsigned i = 0; rc == 0 && by_path(en) && i < en->n_channels; i++) {
		int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

		if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0) {
			rc = err_set(err, errno, "QEMU does not accept its migration channel %u: %s", i + 1,
				     strerror(errno));
			if (fd >= 0)
				close(fd);
		} else {
			rc = engine_plug__open(&en->channels[i], fd, err);
		}
	}
	if (by_path(en))
		unlink(address.sun_path); /* no other client may connect */
	engine_plug__set_ahead(en);
	return rc;
}

/* ---- both ---- */

void engine_plug__prepare(struct engine *en, engine_answer fn)
{
	struct err err = {0};

	if (en->direct) {
		plug_socket(en, fn);
	} else if (!by_path(en)) {
		plug_descriptor(en, fn);
	} else if (!engine__is_incoming(en) && engine_plug__listen(en, QEMU_CHANNEL_NAME, on_connected, &err) < 0) {
		failed(en, err.text);
	} else {
		engine__qmp(en, "query-status", NULL,
			    fn); /* nothing to be given: the next step follows in the same way */
	}
}

json_t *engine_plug__uri(const struct engine *en)
{
	struct sockaddr_un address;

	if (!by_path(en) || engine_plug__address(en, QEMU_CHANNEL_NAME, &address, NULL) < 0)
		return json_string("fd:" ENGINE_FD);
	return json_sprintf("unix:%s", address.sun_path);
}

static void on_listener_closed(uv_handle_t *handle)
{
	free(handle);
}

void engine_plug__close(struct engine *en)
{
	if (en->listener)
		uv_close((uv_handle_t *)en->listener, on_listener_closed);
	en->listener = NULL;
	if (en->listen_fd >= 0)
		close(en->listen_fd);
	en->listen_fd = -1;
	if (en->listen_path)
		unlink(en->listen_path);
	free(en->listen_path);
	en->listen_path = NULL;
	en->n_plugged = 0;
}
