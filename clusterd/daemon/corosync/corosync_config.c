#include "clusterd/daemon/corosync/corosync_config.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/corosync_conf.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/subprocess.h"

#define RELOAD_TIMEOUT_MS 10000
/* corosync-cfgtool makes all members read their files, so the others must have written theirs before. A member that
 * reads an outdated file stays in a ring with a host that the others do not know, and cannot join theirs. */
#define RELOAD_AFTER_MS 1000
#define RELOAD_AGAIN_MS 3000
/* A reload cuts off a demoted host that is still in the ring, and the ring then stalls for 2.2 token timeouts. So the
 * host has this long to stop its corosync. */
#define LEAVE_WITHIN_MS 10000

struct corosync_config {
	uv_loop_t *loop;
	char *path, *own_host;
	struct subprocess *reload;
	uv_timer_t timer; /* until the next reload */
	bool reload_failed;
	bool freed; /* to be freed when the reload has ended */
	bool logged_failed;
	struct buf followed; /* the hosts in the file when it was last checked or written */
	uint64_t layout;     /* model_layout_version() then */
	uint64_t written_ms;
	uint32_t ring[LIMIT_MEMBERS];
	size_t n_ring;
	bool worker_in_ring;
};

static void add_parsed_corosync_node(struct corosync_seen *seen)
{
	seen->nodes = mem_realloc(seen->nodes, (seen->n_nodes + 1) * sizeof(*seen->nodes));
	seen->nodes[seen->n_nodes++] = (struct corosync_seen_node){0};
}

static void parse_corosync_node_key(struct corosync_seen_node *node, const char *key, const char *value)
{
	char **text = NULL;

	if (!strcmp(key, "nodeid"))
		node->node_id = (uint32_t)strtoul(value, NULL, 10);
	else if (!strcmp(key, "name"))
		text = &node->name;
	else if (!strcmp(key, "ring0_addr"))
		text = &node->address;
	if (!text)
		return;
	free(*text);
	*text = str_dup(value);
}

void corosync_config_parse(const char *text, struct corosync_seen *ret)
{
	struct corosync_conf_reader r = {.at = text};

	*ret = (struct corosync_seen){0};
	while (corosync_conf_next_line(&r)) {
		bool node = r.depth >= 1 && !strcmp(r.section[0], "nodelist");

		if (node && r.type == COROSYNC_CONF_OPEN && r.depth == 1 && !strcmp(r.key, "node"))
			add_parsed_corosync_node(ret);
		else if (node && r.type == COROSYNC_CONF_KEY && r.depth == 2 && ret->n_nodes)
			parse_corosync_node_key(&ret->nodes[ret->n_nodes - 1], r.key, r.value);
	}
}

int corosync_config_read(const char *path, struct corosync_seen *ret, struct err *err)
{
	struct buf text = {0};
	int rc = atomic_file_read(path, COROSYNC_CONF_MAX, &text, err);

	if (rc == 0)
		corosync_config_parse(buf_str(&text), ret);
	buf_free(&text);
	return rc;
}

void corosync_parsed_config_free(struct corosync_seen *seen)
{
	for (size_t i = 0; i < seen->n_nodes; i++) {
		free(seen->nodes[i].name);
		free(seen->nodes[i].address);
	}
	free(seen->nodes);
	*seen = (struct corosync_seen){0};
}

const struct corosync_seen_node *corosync_parsed_config_find_node(const struct corosync_seen *seen, const char *name,
								  const char *address)
{
	for (size_t i = 0; i < seen->n_nodes; i++)
		if (seen->nodes[i].name && !strcmp(seen->nodes[i].name, name))
			return &seen->nodes[i];
	for (size_t i = 0; i < seen->n_nodes; i++)
		if (seen->nodes[i].address && !strcmp(seen->nodes[i].address, address))
			return &seen->nodes[i];
	return NULL;
}

int corosync_config_render(const struct model *m, const char *old, struct buf *out, struct err *err)
{
	struct corosync_conf_node nodes[LIMIT_MEMBERS];
	struct corosync_conf conf = {.cluster_name = m->state->cluster_name, .nodes = nodes};
	int rc;

	for (size_t i = 0; i < m->state->n_hosts && conf.n_nodes < LIMIT_MEMBERS; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		/* The corosync of a host that was given up must not join the ring with the outdated log. */
		if (!derived_is_corosync_member(h))
			continue;
		nodes[conf.n_nodes++] =
			(struct corosync_conf_node){.name = h->name, .address = h->address, .node_id = h->node_id};
	}
	rc = old ? corosync_conf_update(&conf, old, out) : corosync_conf_render(&conf, out);
	if (rc < 0)
		return err_set(err, -rc, "corosync.conf cannot be made from the hosts of the cluster%s",
			       old ? ": the braces of the present one do not match; mend it" : "");
	return 0;
}

/* ---- following the model */

static void reload_corosync(uv_timer_t *timer);

static void schedule_corosync_reload(struct corosync_config *cc, uint64_t ms)
{
	uv_timer_start(&cc->timer, reload_corosync, ms, 0);
}

static void on_corosync_reloaded(void *data, const struct subprocess_result *result)
{
	struct corosync_config *cc = data;
	struct err err;

	cc->reload = NULL;
	if (cc->freed) {
		corosync_config_free(cc);
		return;
	}
	if (subprocess_check_exit(result, "corosync-cfgtool", &err) == 0) {
		cc->reload_failed = false;
		return;
	}
	/* Logged only once, because corosync may be stopped for a long time. */
	if (!cc->reload_failed)
		log_warning("corosync-cfgtool -R: %s%s%s; it is tried every %d s", err.text, *result->out ? "; " : "",
			    result->out, RELOAD_AGAIN_MS / 1000);
	cc->reload_failed = true;
	schedule_corosync_reload(cc, RELOAD_AGAIN_MS);
}

static void reload_corosync(uv_timer_t *timer)
{
	static const char *const argv[] = {"corosync-cfgtool", "-R", NULL};
	struct corosync_config *cc = timer->data;
	struct subprocess_options options = {.argv = argv, .timeout_ms = RELOAD_TIMEOUT_MS};
	struct err err = {0};

	if (cc->reload || (cc->worker_in_ring && uv_now(cc->loop) < cc->written_ms + LEAVE_WITHIN_MS))
		schedule_corosync_reload(cc, RELOAD_AFTER_MS);
	else if (subprocess_run(cc->loop, &options, on_corosync_reloaded, cc, &cc->reload, &err) < 0)
		log_warning("corosync was not asked to read its new configuration: %s", err.text);
}

struct corosync_config *corosync_config_new(uv_loop_t *loop, const char *path, const char *own_host)
{
	struct corosync_config *cc = mem_alloc(sizeof(*cc));

	cc->loop = loop;
	cc->path = str_dup(path);
	cc->own_host = str_dup(own_host);
	uv_timer_init(loop, &cc->timer);
	cc->timer.data = cc;
	return cc;
}

static void on_corosync_config_closed(uv_handle_t *timer)
{
	free(timer->data);
}

void corosync_config_free(struct corosync_config *cc)
{
	if (!cc)
		return;
	if (cc->reload) {
		cc->freed = true;
		subprocess_cancel(cc->reload);
		return;
	}
	free(cc->path);
	free(cc->own_host);
	buf_free(&cc->followed);
	uv_close((uv_handle_t *)&cc->timer, on_corosync_config_closed);
}

/* Returns whether the hosts are the same as at the last call. This runs after each command, and the file is only
 * read after a change. */
static bool are_corosync_hosts_unchanged(struct corosync_config *cc, const struct model *m)
{
	struct buf now = {0};
	bool same;

	if (cc->followed.len && cc->layout && cc->layout == model_layout_version(m))
		return true;
	cc->layout = model_layout_version(m);
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (derived_is_corosync_member(m->state->hosts[i]))
			buf_printf(&now, "%" PRIu32 " %s %s\n", m->state->hosts[i]->node_id, m->state->hosts[i]->name,
				   m->state->hosts[i]->address);
	same = now.len == cc->followed.len && !memcmp(buf_str(&now), buf_str(&cc->followed), now.len);
	buf_free(&cc->followed);
	cc->followed = now;
	return same;
}

static bool has_worker_host_in_totem_ring(const struct corosync_config *cc, const struct model *m)
{
	for (size_t i = 0; i < cc->n_ring; i++) {
		const Gantry__Host *h = model_host_by_node_id(m, cc->ring[i]);

		if (h && h->worker)
			return true;
	}
	return false;
}

void corosync_config_on_ring(struct corosync_config *cc, const struct model *m, const uint32_t *nodes, size_t n)
{
	for (cc->n_ring = 0; cc->n_ring < n && cc->n_ring < LIMIT_MEMBERS; cc->n_ring++)
		cc->ring[cc->n_ring] = nodes[cc->n_ring];
	cc->worker_in_ring = has_worker_host_in_totem_ring(cc, m);
}

void corosync_config_update_from_model(struct corosync_config *cc, const struct model *m)
{
	struct buf old = {0}, text = {0};
	const Gantry__Host *own = model_host(m, cc->own_host);
	struct err err = {0};
	int rc;

	if (!own || own->worker || are_corosync_hosts_unchanged(cc, m))
		return;
	rc = atomic_file_read(cc->path, COROSYNC_CONF_MAX, &old, &err);
	if (rc == 0 || rc == -ENOENT)
		rc = corosync_config_render(m, rc == 0 ? buf_str(&old) : NULL, &text, &err);
	if (rc == 0 && strcmp(buf_str(&old), buf_str(&text)) != 0) {
		rc = atomic_file_write(cc->path, text.data, text.len, 0644, &err);
		if (rc == 0) {
			log_notice("%s was updated with the cluster's hosts", cc->path);
			cc->written_ms = uv_now(cc->loop);
			cc->worker_in_ring = has_worker_host_in_totem_ring(cc, m);
			schedule_corosync_reload(cc, RELOAD_AFTER_MS);
		}
	}
	if (rc < 0) {
		if (!cc->logged_failed)
			log_error("corosync.conf could not be updated with the cluster's hosts: %s", err.text);
		buf_consume(&cc->followed, cc->followed.len);
	}
	cc->logged_failed = rc < 0;
	buf_free(&old);
	buf_free(&text);
}
