/* The data channels: each begins like the control channel (TLS 1.3, both certificates, hello with the task's token) and
 * is then taken over, either by a data channel (`secure`) or by QEMU itself (`direct`). */
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "migrate/engine_internal.h"
#include "migrate/qemu_channel.h"

#define EXPORTER "EXPORTER-gantry-migration"
#define DROPS_MAX 3

/* ---- opening ---- */

static int take_over(struct engine_channel *c, struct rpc_conn *conn, struct err *err)
{
	static const struct rpc_callbacks nobody = {0};
	int rc = rpc_conn_detach(conn, EXPORTER, c->secret, sizeof(c->secret), &c->net_fd, err);

	if (rc < 0)
		return rc;
	rpc_conn_set_callbacks(conn, &nobody, NULL);
	qemu_channel_set_window(c->net_fd);
	c->open = true;
	return 0;
}

uint32_t engine_channels__number(const struct engine_channel *c)
{
	return (uint32_t)(c - c->en->channels) + 1;
}

/* Both sides compute the same number from the task's options. */
enum engine_way engine_channels__best_way(const struct engine *en)
{
	const Gantry__MigrationOptions *o = en->goal->task->options;

	if (o->channels > 1 && !en->direct)
		return WAY_MULTIFD;
	if (o->post_copy != GANTRY__POST_COPY__POST_COPY_AUTO)
		return WAY_PRE_COPY;
	return WAY_POST_COPY;
}

static unsigned channels_of(const struct engine *en)
{
	unsigned wanted = en->goal->task->options->channels;

	if (en->way != WAY_MULTIFD)
		return 1;
	return wanted < LIMIT_MIGRATION_CHANNELS
		       ? wanted + 1
		       : LIMIT_MIGRATION_CHANNELS; /* the main channel, and those for memory */
}

static void not_opened(struct engine *en, const char *why)
{
	if (en->state == ENGINE_FOLLOWING)
		engine_post_copy__unlink(en, why);
	else
		engine__fail(en, "no data channel to host '%s': %s", en->goal->peer_host, why);
}

static void on_open(struct rpc_conn *conn, void *data)
{
	struct engine_channel *c = data;
	struct err err = {0};

	engine_source__send_hello(c->en, conn, engine_channels__number(c));
	c->conn = NULL;
	if (take_over(c, conn, &err) < 0) {
		rpc_conn_close(conn, NULL);
		not_opened(c->en, err.text);
	}
}

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct engine_channel *c = data;

	/* The channel is in use, or belongs to an earlier attempt. */
	if (c->conn != conn)
		return;
	c->conn = NULL;
	not_opened(c->en, err->text[0] ? err->text : "closed by the other side");
}

/* The channels of the memory come first, then those of the disks. */
static struct engine_channel *channel_at(const struct engine *en, unsigned i)
{
	const struct engine_channel *c = en->channels;

	return (struct engine_channel *)(i < en->n_channels ? c + i
							    : c + LIMIT_MIGRATION_CHANNELS + i - en->n_channels);
}

bool engine_channels__has(const struct engine *en, uint32_t number)
{
	return number <= en->n_channels ||
	       (number > LIMIT_MIGRATION_CHANNELS && number <= LIMIT_MIGRATION_CHANNELS + en->n_disks);
}

static int connect_one(struct engine_channel *c, struct err *err)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_open, .on_close = on_close};

	return engine_source__call(c->en, &callbacks, c, &c->conn, err);
}

int engine_channels__connect(struct engine *en, struct err *err)
{
	for (unsigned i = 0; i < en->n_channels + en->n_disks; i++) {
		int rc = connect_one(channel_at(en, i), err);

		if (rc < 0)
			return rc;
	}
	return 0;
}

/* The hello of a data channel gets no answer. If the destination drops the connection, as it does with a handshake that
 * takes too long on a busy host, only the socket shows it. */
void engine_channels__tick(struct engine *en)
{
	for (unsigned i = 0; en->state == ENGINE_RESERVING && i < en->n_channels + en->n_disks; i++) {
		struct engine_channel *c = channel_at(en, i);
		struct pollfd closed = {.fd = c->net_fd, .events = POLLRDHUP};
		struct err err = {0};

		if (!c->open || poll(&closed, 1, 0) != 1)
			continue;
		close(c->net_fd);
		c->net_fd = -1;
		c->open = false;
		if (++c->drops == DROPS_MAX)
			not_opened(en, "it has closed each new connection; the log of its agent says why");
		else if (connect_one(c, &err) < 0)
			not_opened(en, err.text);
	}
}

int engine_channels__take(struct engine *en, struct rpc_conn *conn, uint32_t n, struct err *err)
{
	struct engine_channel *c = &en->channels[n - 1];
	int rc;

	if (c->open || (en->state != ENGINE_GREETING && en->state != ENGINE_RESERVING && !en->relinking))
		return err_set(err, EALREADY, "task %" PRIu64 ": channel %u is open already, or was",
			       en->goal->task->id, n);
	rc = take_over(c, conn, err);
	if (rc == 0 && en->relinking)
		engine_post_copy__on_channel(en);
	else if (rc == 0)
		engine_destination__on_channel(en);
	return rc;
}

bool engine_channels__are_open(const struct engine *en)
{
	for (unsigned i = 0; i < en->n_channels + en->n_disks; i++)
		if (!channel_at(en, i)->open)
			return false;
	return true;
}

/* ---- totals ---- */

uint64_t engine_channels__bytes(const struct engine *en)
{
	uint64_t bytes = en->closed_bytes + (en->direct ? en->qemu_bytes : 0);

	for (unsigned i = 0; i < en->n_channels; i++)
		bytes += en->channels[i].data_channel ? data_channel_bytes(en->channels[i].data_channel) : 0;
	return bytes;
}

uint64_t engine_channels__moved(const struct engine *en)
{
	uint64_t bytes = engine_channels__bytes(en);

	for (unsigned i = 0; i < en->n_channels + en->n_disks; i++) {
		const struct data_channel *l = channel_at(en, i)->data_channel;

		bytes += l ? data_channel_reply_bytes(l) : 0;
		bytes += l && i >= en->n_channels ? data_channel_bytes(l) : 0;
	}
	return bytes;
}

uint64_t engine_channels__busy_ns(const struct engine *en)
{
	uint64_t ns = 0;

	for (unsigned i = 0; i < en->n_channels; i++)
		ns += en->channels[i].data_channel ? data_channel_busy_ns(en->channels[i].data_channel) : 0;
	return ns / en->n_channels; /* the channels work in parallel */
}

uint64_t engine_channels__rate(const struct engine *en)
{
	uint64_t busy = engine_channels__busy_ns(en);

	return busy ? (uint64_t)((double)(engine_channels__bytes(en) - en->closed_bytes) * 1e9 / (double)busy) : 0;
}

uint64_t engine_channels__buffered(const struct engine *en)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < en->n_channels; i++)
		bytes += en->channels[i].data_channel ? data_channel_buffered(en->channels[i].data_channel) : 0;
	return bytes;
}

Gantry__Compression engine_channels__compression(const struct engine *en)
{
	for (unsigned i = 0; i < en->n_channels; i++)
		if (en->channels[i].data_channel && data_channel_is_compressed(en->channels[i].data_channel))
			return GANTRY__COMPRESSION__COMPRESSION_ZSTD;
	return GANTRY__COMPRESSION__COMPRESSION_OFF;
}

void engine_channels__sum(const struct engine *en, Gantry__MigrationEnd *ret, uint8_t *digest)
{
	EVP_MD_CTX *md = EVP_MD_CTX_new();

	if (!md || EVP_DigestInit_ex(md, EVP_sha256(), NULL) != 1)
		abort();
	for (unsigned i = 0; i < en->n_channels; i++) {
		const struct stream_sum *sum =
			en->channels[i].data_channel ? data_channel_sum(en->channels[i].data_channel) : NULL;

		if (!sum)
			continue;
		stream_sum_digest(sum, digest);
		ret->bytes += sum->bytes;
		ret->chunks += sum->chunks;
		if (EVP_DigestUpdate(md, digest, STREAM_DIGEST_BYTES) != 1)
			abort();
	}
	if (EVP_DigestFinal_ex(md, digest, NULL) != 1)
		abort();
	EVP_MD_CTX_free(md);
	ret->digest = (ProtobufCBinaryData){STREAM_DIGEST_BYTES, digest};
}

/* ---- closing ---- */

void engine_channels__close(struct engine *en)
{
	static const struct rpc_callbacks nobody = {0};

	for (unsigned i = 0; i < en->n_channels + en->n_disks; i++) {
		struct engine_channel *c = channel_at(en, i);

		if (c->conn) {
			rpc_conn_set_callbacks(c->conn, &nobody, NULL);
			rpc_conn_close(c->conn, NULL);
			c->conn = NULL;
		}
		if (c->net_fd >= 0)
			close(c->net_fd);
		c->net_fd = -1;
		if (c->data_channel && i < en->n_channels)
			en->closed_bytes += data_channel_bytes(c->data_channel);
		data_channel_free(c->data_channel);
		c->data_channel = NULL;
		c->open = false;
		OPENSSL_cleanse(c->secret, sizeof(c->secret));
	}
	en->n_ended = en->n_disks = 0;
	engine_plug__close(en);
}

void engine_channels__use(struct engine *en)
{
	unsigned n = channels_of(en);

	for (unsigned i = n; i < en->n_channels; i++) {
		struct engine_channel *c = &en->channels[i];

		if (c->net_fd >= 0)
			close(c->net_fd);
		*c = (struct engine_channel){.en = en, .net_fd = -1};
	}
	en->n_channels = n;
}
