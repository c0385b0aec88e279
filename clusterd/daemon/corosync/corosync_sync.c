#include "clusterd/daemon/corosync/corosync_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "clusterd/daemon/corosync/cmap_string.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/corosync_file.h"
#include "lib/base/local_address.h"
#include "lib/base/paths.h"
#include "lib/base/run_command.h"

#define COMMAND_TIMEOUT_MS 10000
/* corosync-cfgtool makes all members read their files, so the others must have written theirs before. A member that
 * reads an outdated file stays in a ring with a host that the others do not know, and cannot join theirs. */
#define RELOAD_AFTER_MS 1000
#define RETRY_MS 3000
/* A reload cuts off a former member that is still in the ring, and the ring then stalls for 2.2 token timeouts. So the
 * host has this long to stop its corosync. */
#define LEAVE_WITHIN_MS 10000
/* For this part of that time it also stays in the file. A member may still be reloading for an earlier change, and if
 * only some have dropped the node by then, the ring excludes one of those instead. */
#define KEEP_IN_FILE_MS 5000
#define RESTART_AGAIN_MS 60000
/* A corosync that has missed a change breaks the ring for all, so it gets little time to reload or to answer. */
#define CATCH_UP_MS 2000
#define CATCH_UP_PERIOD_MS 60000 /* a ring that has worked for this long is not broken by it */
#define QUERY_NODES_MS 30000	 /* while they are the wanted ones */

/* ---- former members in the ring */

static void track_leaving_nodes(struct corosync_sync *s)
{
	size_t n = 0;

	for (size_t i = 0; s->wanted.n && i < s->n_ring; i++)
		n += !corosync_nodes_find(&s->wanted, s->ring[i]);
	if (n > s->n_leaving)
		s->leaving_since_ms = clock_monotonic_ms();
	s->n_leaving = n;
}

static bool waits_for_leaving_node(const struct corosync_sync *s, uint64_t limit_ms)
{
	return s->n_leaving && clock_monotonic_ms() < s->leaving_since_ms + limit_ms;
}

/* ---- the file */

static void remember_corosync_file(struct corosync_sync *s, struct buf *text)
{
	buf_free(&s->text);
	s->text = *text;
	*text = (struct buf){0};
	corosync_conf_parse_nodes(buf_str(&s->text), &s->file);
}

/* Checks the file if somebody else has changed it. Fails like atomic_file_read(). */
static int read_corosync_file(struct corosync_sync *s)
{
	struct buf text = {0};
	struct err err = {0};
	int rc = atomic_file_read(s->path, COROSYNC_CONF_MAX, &text, &err);

	if (rc < 0) {
		s->check_fault = err;
		buf_consume(&s->text, s->text.len);
	} else if (!s->text.len || strcmp(buf_str(&text), buf_str(&s->text)) != 0) {
		s->check_fault = (struct err){0};
		if (corosync_file_check(s->path, &s->check_fault) < 0)
			err_prefix(&s->check_fault, -EINVAL, "corosync would not start again with %s", s->path);
		s->edit_pending = !*s->check_fault.text;
		s->write_due_ms = 0;
		remember_corosync_file(s, &text);
	}
	buf_free(&text);
	return rc;
}

static int keep_former_corosync_file(const struct corosync_sync *s, struct err *err)
{
	_cleanup_free_ char *path = str_printf("%s" COROSYNC_FORMER_SUFFIX, s->path);

	return atomic_file_write(path, s->text.data, s->text.len, 0644, err);
}

/* After a change by hand only missing or surplus nodes are a reason to write, so that an administrator can work on the
 * other settings in peace. */
static int update_corosync_file(struct corosync_sync *s, bool exists, struct err *err)
{
	struct corosync_nodes nodes;
	struct buf text = {0};
	int rc = corosync_config_render(s->cluster, &s->wanted, exists ? buf_str(&s->text) : NULL, &text, err);

	if (rc == 0 && s->cluster_dlm != DLM_UNKNOWN)
		corosync_conf_set_dlm(&text, s->cluster_dlm == DLM_USED);
	corosync_conf_parse_nodes(buf_str(&text), &nodes);
	if (rc < 0 ||
	    (s->wanted_changed ? !strcmp(buf_str(&text), buf_str(&s->text)) : corosync_nodes_equal(&nodes, &s->file))) {
		buf_free(&text);
		return rc;
	}
	if (exists)
		rc = keep_former_corosync_file(s, err);
	if (rc == 0)
		rc = corosync_file_install(s->path, text.data, text.len, err);
	if (rc == 0) {
		s->missed_change |= s->returning && !corosync_nodes_include(&s->file, &nodes);
		remember_corosync_file(s, &text);
		s->check_fault = (struct err){0};
		s->corrected = !s->wanted_changed;
		s->reload_pending = true;
		s->written_ms = clock_monotonic_ms();
		s->reload_due_ms = s->written_ms + RELOAD_AFTER_MS;
	}
	buf_free(&text);
	return rc;
}

static void sync_corosync_file(struct corosync_sync *s)
{
	int rc = read_corosync_file(s);

	if ((rc == 0 || rc == -ENOENT) && s->current && !s->write_forbidden &&
	    !waits_for_leaving_node(s, KEEP_IN_FILE_MS) && (s->wanted_changed || (rc == 0 && s->edit_pending)) &&
	    clock_monotonic_ms() >= s->write_due_ms) {
		s->write_fault = (struct err){0};
		if (update_corosync_file(s, rc == 0, &s->write_fault) == 0)
			s->wanted_changed = s->edit_pending = false;
		else
			s->write_due_ms = clock_monotonic_ms() + RETRY_MS;
	}
	s->file_fault = *s->check_fault.text ? s->check_fault : s->write_fault;
}

/* ---- what corosync uses */

static void disconnect_from_corosync(struct corosync_sync *s)
{
	if (!s->connected)
		return;
	corosync_cfg_finalize(s->cfg);
	cmap_finalize(s->cmap);
	s->connected = false;
}

static bool connect_to_corosync(struct corosync_sync *s)
{
	if (s->connected)
		return true;
	if (cmap_initialize(&s->cmap) != CS_OK)
		return false;
	s->connected = corosync_cfg_initialize(&s->cfg, NULL) == CS_OK;
	if (!s->connected)
		cmap_finalize(s->cmap);
	s->query_due_ms = 0;
	return s->connected;
}

static bool query_node_key(struct corosync_sync *s, const char *path, cmap_value_types_t type)
{
	struct corosync_nodes *nodes = &s->status.nodes;
	char key[32], value[COROSYNC_VALUE_BYTES + 1];
	unsigned at;

	if (sscanf(path, "nodelist.node.%2u.%31s", &at, key) != 2 || at >= LIMIT_MEMBERS)
		return true;
	while (nodes->n <= at)
		nodes->node[nodes->n++] = (struct corosync_node){0};
	if (!strcmp(key, "nodeid"))
		return cmap_get_uint32(s->cmap, path, &nodes->node[at].node_id) == CS_OK;
	if (type != CMAP_VALUETYPE_STRING)
		return true;
	if (cmap_string_read(s->cmap, path, value, sizeof(value)) != CS_OK)
		return false;
	corosync_node_set_key(&nodes->node[at], key, value);
	return true;
}

static bool query_corosync_nodes(struct corosync_sync *s)
{
	char path[CMAP_KEYNAME_MAXLEN + 1];
	cmap_value_types_t type;
	cmap_iter_handle_t iter;
	cs_error_t rc = cmap_iter_init(s->cmap, "nodelist.node.", &iter);
	size_t len;

	if (rc != CS_OK)
		return false;
	s->status.nodes.n = 0;
	while ((rc = cmap_iter_next(s->cmap, iter, path, &len, &type)) == CS_OK && query_node_key(s, path, type))
		continue;
	cmap_iter_finalize(s->cmap, iter);
	return rc == CS_ERR_NO_SECTIONS;
}

static bool query_corosync_peer(struct corosync_sync *s, uint32_t node_id)
{
	struct corosync_peer *peer = &s->status.peers[s->status.n_peers++];
	struct corosync_cfg_node_status_v1 status = {0};
	cs_error_t rc = corosync_cfg_node_status_get(s->cfg, node_id, CFG_NODE_STATUS_V1, &status);

	*peer = (struct corosync_peer){.node_id = node_id};
	for (unsigned link = 0; rc == CS_OK && link < CFG_MAX_LINKS; link++)
		if (status.link_status[link].enabled && status.link_status[link].connected)
			peer->connected |= 1u << link;
	return rc != CS_ERR_LIBRARY && rc != CS_ERR_BAD_HANDLE && rc != CS_ERR_TRY_AGAIN;
}

static bool query_corosync_status(struct corosync_sync *s)
{
	uint64_t now = clock_monotonic_ms();
	bool ok = connect_to_corosync(s);

	if (ok && (now >= s->query_due_ms || !corosync_nodes_equal(&s->status.nodes, &s->wanted))) {
		ok = query_corosync_nodes(s);
		s->query_due_ms = now + QUERY_NODES_MS;
	}
	s->status.n_peers = 0;
	for (size_t i = 0; ok && i < s->n_ring; i++)
		if (s->ring[i] != s->own_id)
			ok = query_corosync_peer(s, s->ring[i]);
	if (!ok)
		disconnect_from_corosync(s);
	return ok;
}

/* ---- making it use the file */

static int reload_corosync(const struct corosync_sync *s, struct err *err)
{
	static const char *const argv[] = {"corosync-cfgtool", "-R", NULL};
	int rc = command_run_get_first_line(argv, s->missed_change ? CATCH_UP_MS : COMMAND_TIMEOUT_MS, NULL, NULL, err);

	return rc < 0 ? err_prefix(err, rc, "corosync does not load its new configuration") : 0;
}

static int check_own_addresses_are_assigned(const struct corosync_sync *s, struct err *err)
{
	const struct corosync_node *own = corosync_nodes_find(&s->wanted, s->own_id);

	for (unsigned link = 0; own && link < LIMIT_LINKS; link++)
		if (*own->addresses[link] && !local_address_is_assigned(own->addresses[link]))
			return err_set(err, EADDRNOTAVAIL, "corosync keeps the former address until the host has %s",
				       own->addresses[link]);
	return 0;
}

/* Without systemd, the host's service manager has to start it again. */
static const char *const restart_by_systemd[] = {"systemctl", "restart", "--no-block", "corosync", NULL};

static int restart_corosync(struct corosync_sync *s, struct err *err)
{
	static const char *const by_itself[] = {"corosync-cfgtool", "-H", "--force", NULL};
	int rc = check_own_addresses_are_assigned(s, err);

	if (rc < 0)
		return rc;
	/* dlm has a host fenced whose dlm_controld loses corosync. */
	if (s->runs_dlm)
		return err_set(
			err, EBUSY,
			"corosync needs a restart for the new address, which dlm does not allow: drain the host, "
			"and reboot it");
	if (clock_monotonic_ms() < s->restart_due_ms)
		return err_set(err, EAGAIN, "corosync has not restarted with the new address: restart it");
	s->restart_due_ms = clock_monotonic_ms() + RESTART_AGAIN_MS;
	return command_run_get_first_line(access(PATH_SYSTEMD, F_OK) == 0 ? restart_by_systemd : by_itself,
					  COMMAND_TIMEOUT_MS, NULL, NULL, err);
}

/* Corosync reloads only the file that it was started with, so the interim nodes are there for a moment. */
static int reload_through_interim_nodes(struct corosync_sync *s, const struct corosync_nodes *interim, struct err *err)
{
	struct buf text = {0};
	int rc = corosync_config_render(s->cluster, interim, buf_str(&s->text), &text, err), restored;

	if (rc == 0)
		rc = corosync_file_install(s->path, text.data, text.len, err);
	buf_free(&text);
	/* Without link 0, corosync finds this host in the file only if the node has its hostname. */
	if (rc == -EINVAL)
		return restart_corosync(s, err);
	if (rc < 0)
		return rc;
	rc = reload_corosync(s, err);
	restored = atomic_file_write(s->path, s->text.data, s->text.len, 0644, rc < 0 ? NULL : err);
	return rc < 0 ? rc : restored < 0 ? restored : reload_corosync(s, err);
}

static int take_corosync_step(struct corosync_sync *s, bool file_is_wanted, struct err *err)
{
	enum corosync_step step = COROSYNC_STEP_RELOAD;
	struct corosync_nodes interim;
	struct buf why = {0};
	int rc;

	if (file_is_wanted)
		step = corosync_config_next_step(&s->status, &s->wanted, s->own_id, &interim, &why);
	if (step == COROSYNC_STEP_WAIT)
		rc = err_set(err, EAGAIN, "corosync cannot change to the new addresses, because %s", buf_str(&why));
	else if (step == COROSYNC_STEP_RESTART)
		rc = restart_corosync(s, err);
	else
		rc = step == COROSYNC_STEP_RELOAD ? reload_corosync(s, err)
						  : reload_through_interim_nodes(s, &interim, err);
	buf_free(&why);
	return rc;
}

/* Returns whether a reload has timed out. */
static bool sync_running_corosync(struct corosync_sync *s)
{
	bool file_is_wanted = corosync_nodes_find(&s->wanted, s->own_id) && corosync_nodes_equal(&s->file, &s->wanted);
	uint64_t now = clock_monotonic_ms();
	struct err err = {0};
	int rc;

	/* The pause is for a restart that has not helped. */
	if (corosync_nodes_equal(&s->status.nodes, &s->wanted))
		s->restart_due_ms = 0;
	if (!s->reload_pending && (!file_is_wanted || corosync_nodes_equal(&s->status.nodes, &s->wanted))) {
		s->reload_fault = err;
		return false;
	}
	if (*s->check_fault.text || s->reload_forbidden || now < s->reload_due_ms ||
	    waits_for_leaving_node(s, LEAVE_WITHIN_MS))
		return false;
	rc = take_corosync_step(s, file_is_wanted, &err);
	s->reload_fault = rc < 0 ? err : (struct err){0};
	s->reload_pending = rc < 0;
	s->reload_due_ms = clock_monotonic_ms() + (rc < 0 && rc != -EAGAIN ? RETRY_MS : 0);
	s->query_due_ms = 0;
	/* A new member waits for the result. */
	if (rc == 0)
		s->running = query_corosync_nodes(s);
	return rc == -ETIMEDOUT;
}

/* In a broken ring corosync answers no request, not even one to stop, which its systemd unit would send. It holds a
 * lock on its PID file. */
static void kill_and_restart_corosync(struct corosync_sync *s)
{
	_cleanup_close_ int fd = open(PATH_COROSYNC_PID, O_RDONLY | O_CLOEXEC);
	struct flock lock = {.l_type = F_WRLCK};

	s->missed_change = false;
	if (fd < 0 || fcntl(fd, F_GETLK, &lock) < 0 || lock.l_type == F_UNLCK || lock.l_pid <= 0)
		return;
	s->killed = kill(lock.l_pid, SIGKILL) == 0;
	disconnect_from_corosync(s);
	s->running = false;
	if (access(PATH_SYSTEMD, F_OK) == 0)
		command_run_get_first_line(restart_by_systemd, COMMAND_TIMEOUT_MS, NULL, NULL, &s->reload_fault);
}

void corosync_sync_run_round(struct corosync_sync *s)
{
	bool stuck;

	s->corrected = s->killed = false;
	track_leaving_nodes(s);
	sync_corosync_file(s);
	s->running = query_corosync_status(s);
	s->silent_since_ms = s->running ? 0 : s->silent_since_ms ?: clock_monotonic_ms();
	stuck = s->running ? sync_running_corosync(s) : clock_monotonic_ms() >= s->silent_since_ms + CATCH_UP_MS;
	if (corosync_nodes_equal(&s->status.nodes, &s->file) ||
	    clock_monotonic_ms() >= s->written_ms + CATCH_UP_PERIOD_MS)
		s->missed_change = false;
	if (s->missed_change && stuck && !*s->check_fault.text && check_own_addresses_are_assigned(s, NULL) == 0)
		kill_and_restart_corosync(s);
}

int corosync_sync_check_key_reload(const struct corosync_sync *s, struct err *err)
{
	struct corosync_conf_reader r = {.at = s->text.len ? (const char *)s->text.data : ""};

	if (*s->file_fault.text)
		return err_set(err, EAGAIN, "%s", s->file_fault.text);
	if (!s->running || s->wanted_changed || s->reload_pending || !corosync_nodes_equal(&s->status.nodes, &s->file))
		return err_set(err, EAGAIN, "it does not run with the nodes of %s", s->path);
	while (corosync_conf_next_line(&r))
		if (r.type == COROSYNC_CONF_KEY && r.depth == 1 && !strcmp(r.section[0], "totem") &&
		    (!strcmp(r.key, "key") ||
		     (!strcmp(r.key, "keyfile") && strcmp(r.value, PATH_COROSYNC_AUTHKEY) != 0)))
			return err_set(err, EAGAIN, "'%s' in %s overrides " PATH_COROSYNC_AUTHKEY, r.key, s->path);
	return 0;
}

void corosync_sync_clear(struct corosync_sync *s)
{
	disconnect_from_corosync(s);
	buf_free(&s->text);
}
