#include "clusterd/daemon/jobs/role_controller.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "clusterd/daemon/corosync/corosync_key.h"
#include "lib/cluster/derived.h"
#include "clusterd/daemon/jobs/controller.h"
#include "clusterd/daemon/membership_client.h"
#include "clusterd/daemon/corosync/quorum_link.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/corosync_file.h"
#include "lib/base/hostconf.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/subprocess.h"

#define POLL_MS 100
#define AGAIN_MS 2000 /* after a step that failed */
#define RING_MS 15000 /* for corosync to find the members; then the promotion begins again */
#define WAIT_MS 300   /* while the members add this host to their corosync */
#define WAITS_MAX 50  /* then that is a failure */
#define COMMAND_MS 60000

enum step {
	STEP_NONE,
	STEP_STOP,    /* corosync may run, and must not */
	STEP_STOPPED, /* it was told to end */
	STEP_RING,    /* it was started */
};

struct role_controller {
	struct controller controller;
	void (*on_changed)(void *data);
	void *data;
	enum step step;
	unsigned waits;
	uint64_t due_ms, ring_until_ms;
	struct quorum_link *corosync; /* while step is not STEP_NONE */
	struct subprocess *command;
	struct membership_client *client;
	bool querying, changed;
	bool is_provisional;	/* a worker only by PATH_WORKER_PROVISIONAL */
	uint64_t written_index; /* of the model that the worker's file is from */
	struct buf written;
	char why[ERR_TEXT_MAX]; /* "": no trouble */
};

static const struct node *role_controller_cluster_core(const struct role_controller *k)
{
	return cluster_node_state_machine(k->controller.node);
}

static uint64_t now_ms(const struct role_controller *k)
{
	return uv_now(k->controller.loop);
}

static bool has_systemd(void)
{
	return access(PATH_SYSTEMD, F_OK) == 0;
}

static void retry_host_role_change_later(struct role_controller *k, const char *why)
{
	if (strcmp(k->why, why) != 0)
		log_warning("%s; trying again", why);
	snprintf(k->why, sizeof(k->why), "%s", why);
	k->due_ms = now_ms(k) + AGAIN_MS;
}

static void ignore_quorum_info(void *data, const struct quorum_info *info)
{
}

static void set_host_role_change_step(struct role_controller *k, enum step step)
{
	k->step = step;
	if (step != STEP_NONE && !k->corosync)
		k->corosync = quorum_link_new(k->controller.loop, ignore_quorum_info, k);
	else if (step == STEP_NONE && k->corosync)
		quorum_link_close(TAKE_PTR(k->corosync));
}

static void finish_host_role_change(struct role_controller *k, const char *role)
{
	log_notice("this host is a %s now", role);
	k->changed = true;
	k->on_changed(k->data);
}

/* ---- the worker's file */

static int write_worker_host_config(struct role_controller *k, struct err *err)
{
	const Gantry__ClusterModel *s = node_model(role_controller_cluster_core(k))->state;
	struct buf text = {0};
	int rc = 0;

	if (!worker_config_render(s, node_id(role_controller_cluster_core(k)), &text))
		rc = err_set(err, EAGAIN, "this host knows no member that it could follow");
	else if (strcmp(buf_str(&text), buf_str(&k->written)) != 0 &&
		 !atomic_file_has_content(PATH_WORKER, buf_str(&text)))
		rc = atomic_file_write(PATH_WORKER, text.data, text.len, 0644, err);
	if (rc < 0) {
		buf_free(&text);
		return rc;
	}
	buf_free(&k->written);
	k->written = text;
	k->written_index = s->applied_index;
	return 0;
}

static bool write_provisional_worker_config(const struct role_controller *k)
{
	const struct node *core = role_controller_cluster_core(k);
	struct buf text = {0};
	struct err err = {0};
	bool is_written = worker_config_render(node_model(core)->state, node_id(core), &text) &&
			  atomic_file_write(PATH_WORKER_PROVISIONAL, text.data, text.len, 0644, &err) == 0;

	buf_free(&text);
	return is_written;
}

int role_load_worker_and_purge_member_files(struct worker_file *ret, struct err *err)
{
	static const char *const obsolete[] = {PATH_WORKER_PROVISIONAL, PATH_CLUSTER_DB "-wal", PATH_CLUSTER_DB "-shm",
					       PATH_CLUSTER_DB, PATH_PKI_CA_KEY};
	const char *path = hostconf_find_worker_file();
	struct buf text = {0};
	int rc;

	*ret = (struct worker_file){0};
	if (!path)
		return 0;
	rc = atomic_file_read(path, WORKER_FILE_MAX, &text, err);
	if (rc == 0 && worker_config_parse(buf_str(&text), ret, err) < 0)
		rc = err_prefix(err, -EINVAL, "%s is damaged (see 'clusterctl host list' on a member)", path);
	buf_free(&text);
	for (size_t i = 0; rc == 0 && strcmp(path, PATH_WORKER) == 0 && i < ARRAY_SIZE(obsolete); i++)
		rc = atomic_file_delete(obsolete[i], err);
	return rc;
}

/* ---- starting and stopping corosync */

static void on_corosync_command_exit(void *data, const struct subprocess_result *result)
{
	struct role_controller *k = data;
	struct err err = {0};

	k->command = NULL;
	/* Stopping fails if corosync does not run. stop_and_deconfigure_corosync() looks at the effect. */
	if (k->step == STEP_STOPPED) {
		k->due_ms = now_ms(k) + 2 * QUORUM_LINK_MS;
	} else if (k->step == STEP_RING && subprocess_check_exit(result, "systemctl", &err) < 0) {
		err_prefix(&err, -EIO, "it cannot become a member, because corosync does not start");
		retry_host_role_change_later(k, err.text);
		k->due_ms = k->ring_until_ms;
		set_host_role_change_step(k, STEP_STOP);
	}
	controller_job_ended(&k->controller);
}

static int run_corosync_service_command(struct role_controller *k, const char *const *argv, struct err *err)
{
	const struct subprocess_options options = {.argv = argv, .timeout_ms = COMMAND_MS};
	int rc = subprocess_run(k->controller.loop, &options, on_corosync_command_exit, k, &k->command, err);

	k->controller.jobs += rc == 0;
	return rc;
}

/* Without corosync.conf the service manager does not start corosync again. The key is deleted last, because it shows
 * after a crash that this work is not done. */
static int stop_and_deconfigure_corosync(struct role_controller *k, struct err *err)
{
	static const char *const by_systemd[] = {"systemctl", "stop", "corosync", NULL};
	static const char *const by_itself[] = {"corosync-cfgtool", "-H", "--force", NULL};
	int rc = atomic_file_delete(PATH_COROSYNC_CONF, err);

	if (rc < 0)
		return rc;
	if (k->step != STEP_STOPPED || quorum_link_info(k->corosync).known) {
		rc = run_corosync_service_command(k, has_systemd() ? by_systemd : by_itself, err);
		set_host_role_change_step(k, rc == 0 ? STEP_STOPPED : STEP_STOP);
		return rc;
	}
	rc = atomic_file_delete(PATH_COROSYNC_AUTHKEY COROSYNC_KEY_NEXT_SUFFIX, err)
		     ?: atomic_file_delete(PATH_COROSYNC_AUTHKEY, err);
	if (rc == 0)
		set_host_role_change_step(k, STEP_NONE);
	return rc;
}

/* Other service managers start corosync when its configuration appears, or the administrator does. */
static int configure_and_start_corosync(struct role_controller *k, const Gantry__CtlJoined *files, struct err *err)
{
	static const char *const argv[] = {"systemctl", "restart", "corosync", NULL};
	int rc;

	set_host_role_change_step(k, STEP_STOP);
	rc = atomic_file_write(PATH_COROSYNC_AUTHKEY, files->authkey.data, files->authkey.len, 0400, err);
	if (rc == 0)
		rc = corosync_file_install(PATH_COROSYNC_CONF, files->corosync_conf, strlen(files->corosync_conf), err);
	if (rc == 0 && has_systemd())
		rc = run_corosync_service_command(k, argv, err);
	if (rc < 0)
		return rc;
	set_host_role_change_step(k, STEP_RING);
	k->ring_until_ms = now_ms(k) + RING_MS;
	return 0;
}

/* ---- promotion */

static void on_corosync_files_reply(void *data, uint32_t node_id, int rc, const Gantry__CtlMessage *reply,
				    const char *text)
{
	struct role_controller *k = data;
	struct err err = {0};

	k->querying = false;
	if (reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_JOINED) {
		rc = configure_and_start_corosync(k, reply->joined, &err);
		explicit_bzero(reply->joined->authkey.data, reply->joined->authkey.len);
		k->waits = 0;
	} else if (reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR &&
		   reply->error->status == STATUS(RETRY) && k->waits++ < WAITS_MAX) {
		k->due_ms = now_ms(k) + WAIT_MS;
		return;
	} else {
		rc = err_set(&err, EIO, "it does not get corosync's files: %s",
			     reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR ? reply->error->text : text);
	}
	if (rc < 0) {
		err_prefix(&err, rc, "it cannot become a member");
		retry_host_role_change_later(k, err.text);
	}
}

/* Asks the member that this worker follows, which is current. */
static void request_corosync_files(struct role_controller *k)
{
	const Gantry__Host *member = model_host_by_node_id(node_model(role_controller_cluster_core(k)),
							   node_upstream_member(role_controller_cluster_core(k)));
	Gantry__CtlMessage query = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlMemberFiles body = GANTRY__CTL_MEMBER_FILES__INIT;

	if (!member)
		return;
	query.body_case = GANTRY__CTL_MESSAGE__BODY_MEMBER_FILES;
	query.member_files = &body;
	k->querying = true;
	membership_client_send_query(k->client, member, &query);
}

static int promote_worker_to_member(struct role_controller *k, struct err *err)
{
	struct quorum_info ring;
	int rc;

	if (k->step == STEP_NONE) {
		request_corosync_files(k);
		return 0;
	}
	/* The corosync of an earlier try may have a key that was rotated since. */
	if (k->step != STEP_RING)
		return stop_and_deconfigure_corosync(k, err);
	ring = quorum_link_info(k->corosync);
	if (ring.quorate && ring.total_votes > 1) {
		rc = atomic_file_delete(PATH_WORKER, err);
		if (rc == 0)
			finish_host_role_change(k, "member");
		return rc;
	}
	if (now_ms(k) < k->ring_until_ms)
		return 0;
	set_host_role_change_step(k, STEP_STOP);
	if (ring.known)
		return err_set(err, ETIMEDOUT,
			       "it cannot become a member, because its corosync does not reach the members: open UDP "
			       "port %d between them",
			       PORT_COROSYNC);
	return err_set(err, ETIMEDOUT, "it cannot become a member, because corosync does not run: start it");
}

/* ---- the timer */

/* An administrator may take a promotion back before it is complete. */
static bool is_host_promoted_to_member(const struct role_controller *k)
{
	const Gantry__Host *own = model_host_by_node_id(node_model(role_controller_cluster_core(k)),
							node_id(role_controller_cluster_core(k)));

	return cluster_node_has_role_changed(k->controller.node) && own && derived_is_corosync_member(own) &&
	       !own->demoting;
}

static int reconcile_worker_role(struct role_controller *k, struct err *err)
{
	int rc = 0;

	if (node_is_caught_up(role_controller_cluster_core(k)) &&
	    k->written_index != node_model(role_controller_cluster_core(k))->state->applied_index)
		rc = write_worker_host_config(k, err);
	if (rc < 0 || is_host_promoted_to_member(k))
		return rc < 0 ? rc : promote_worker_to_member(k, err);
	k->why[0] = '\0';
	return k->step == STEP_NONE ? 0 : stop_and_deconfigure_corosync(k, err);
}

/* The leader waits with the last step of the demotion. */
static int check_demotion_blocked_by_dlm(struct role_controller *k, struct err *err)
{
	const struct node *core = role_controller_cluster_core(k);
	const Gantry__Host *own = model_host_by_node_id(node_model(core), node_id(core));

	if (own && own->demoting && own->runs_dlm)
		return err_set(err, EBUSY,
			       "it cannot become a worker, because dlm would have it fenced when it leaves corosync: "
			       "run 'systemctl disable --now dlm' there");
	k->why[0] = '\0';
	return 0;
}

/* The members have dropped this host from corosync, and fence it unless it follows them soon. So it does not wait for
 * a system disk that has just become full or read-only. */
static int demote_member_to_worker(struct role_controller *k, struct err *err)
{
	int rc = write_worker_host_config(k, err);

	if (rc < 0 && (!write_provisional_worker_config(k) || k->is_provisional))
		return err_prefix(err, rc, "it cannot complete its demotion");
	finish_host_role_change(k, rc < 0 ? "provisional worker" : "worker");
	return 0;
}

static void reconcile_host_role(uv_timer_t *timer)
{
	struct role_controller *k = timer->data;
	struct err err = {0};
	int rc = 0;

	if (k->changed || k->command || k->querying || now_ms(k) < k->due_ms)
		return;
	if (k->is_provisional)
		rc = node_is_caught_up(role_controller_cluster_core(k)) ? demote_member_to_worker(k, &err) : 0;
	else if (node_is_worker(role_controller_cluster_core(k)))
		rc = reconcile_worker_role(k, &err);
	else if (cluster_node_has_role_changed(k->controller.node))
		rc = demote_member_to_worker(k, &err);
	else
		rc = check_demotion_blocked_by_dlm(k, &err);
	if (rc < 0)
		retry_host_role_change_later(k, err.text);
}

const char *role_controller_failure_reason(const struct role_controller *k)
{
	return k->why[0] ? k->why : NULL;
}

struct role_controller *role_controller_new(uv_loop_t *loop, struct cluster_node *node, void (*on_changed)(void *data),
					    void *data)
{
	struct role_controller *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->controller, loop, node, POLL_MS, reconcile_host_role);
	k->on_changed = on_changed;
	k->data = data;
	k->is_provisional = node_is_worker(role_controller_cluster_core(k)) && path_is_missing(PATH_WORKER);
	k->client = membership_client_new(loop, on_corosync_files_reply, k);
	k->controller.jobs++; /* until the questions are closed */
	if (node_is_worker(role_controller_cluster_core(k)) && access(PATH_COROSYNC_AUTHKEY, F_OK) == 0)
		set_host_role_change_step(k, STEP_STOP);
	return k;
}

static void on_membership_client_closed(void *data)
{
	controller_job_ended(&((struct role_controller *)data)->controller);
}

void role_controller_close(struct role_controller *k, void (*on_closed)(void *data), void *data)
{
	set_host_role_change_step(k, STEP_NONE);
	controller_close(&k->controller, on_closed, data);
	membership_client_close(k->client, on_membership_client_closed, k);
	if (k->command)
		subprocess_cancel(k->command);
}

void role_controller_free(struct role_controller *k)
{
	buf_free(&k->written);
	free(k);
}
