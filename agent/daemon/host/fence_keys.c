#include "agent/daemon/host/fence_keys.h"

#include <stdlib.h>
#include <string.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/host/goals_record.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"

#define POLL_MS 10000
#define RETRY_MS 1000	 /* while there is an error */
#define PROGRAM_MS 15000 /* a disk with a broken path answers after 10 s */
#define FRESH_MS (4 * SELFFENCE_HEARTBEAT_MS)
/* fence_pool waits longer than this (COMES_S) for a key that may be on its way. */
#define MISSED_FOR_MS (DEADLINE_HEARD_MS + 2 * FRESH_MS)
#define EXIT_GONE 2
#define EXIT_GONE_AND_RESERVED 3

enum disk_keys__action { KEEP, REGISTER, CLEAR, CHECK };

struct disk_key {
	struct disk_key *next;
	struct agent *agent;
	char *pool;
	bool in_goals, wanted; /* the pool exists; a fence device uses it */
	bool running, cleared, missing, writes_refused;
	bool held;		       /* the last check with a quorum has found the key */
	bool fenced;		       /* another host has removed the key while this one had no quorum */
	enum disk_keys__action action; /* the last action */
	uint64_t accepted_ms;	       /* since when the cluster has kept this host as a member; 0: it does not */
	uint64_t check_ms,
		missed_ms; /* missed_ms: since when the key is missing; 0: it is there, or that is not known */
};

static struct disk_key *find_scsi_fence_key(const struct agent *a, const char *pool)
{
	struct disk_key *k = a->disk_keys;

	while (k && strcmp(k->pool, pool) != 0)
		k = k->next;
	return k;
}

static struct disk_key *find_or_add_scsi_fence_key(struct agent *a, const char *pool)
{
	struct disk_key *k = find_scsi_fence_key(a, pool);

	if (k)
		return k;
	k = mem_alloc(sizeof(*k));
	k->agent = a;
	k->pool = str_dup(pool);
	k->next = a->disk_keys;
	a->disk_keys = k;
	return k;
}

static void free_scsi_fence_key(struct disk_key *k)
{
	struct disk_key **at = &k->agent->disk_keys;

	while (*at != k)
		at = &(*at)->next;
	*at = k->next;
	free(k->pool);
	free(k);
}

static void on_scsi_fence_key_helper_exit(void *data, const struct subprocess_result *result)
{
	struct disk_key *k = data;
	uint64_t now = clock_boot_ms();
	struct err err;

	k->running = false;
	k->check_ms = now + RETRY_MS;
	if (k->action == CHECK) {
		k->fenced = result->rc == 0 && result->exit_status == EXIT_GONE;
		if (k->fenced)
			log_error("pool %s: another host has removed this host's key from the disk", k->pool);
	} else if (result->rc == 0 &&
		   (result->exit_status == EXIT_GONE || result->exit_status == EXIT_GONE_AND_RESERVED)) {
		k->missed_ms = k->missed_ms ?: now;
		k->missing = true;
		k->held = false;
		k->writes_refused = result->exit_status == EXIT_GONE_AND_RESERVED;
	} else if (subprocess_check_exit(result, "fence_pool", &err) < 0) {
		log_debug("the key on the disk of pool %s: %s", k->pool, err.text);
	} else if (k->action == REGISTER) {
		log_notice("pool %s: this host's key is registered on the disk", k->pool);
	} else {
		k->cleared = k->action == CLEAR;
		k->held = k->action == KEEP;
		k->missing = k->writes_refused = false;
		k->missed_ms = 0;
		k->check_ms = now + POLL_MS;
	}
}

static void run_scsi_fence_key_helper(struct disk_key *k, uint64_t now)
{
	static const char *const verbs[] = {
		[KEEP] = "keep", [REGISTER] = "register", [CLEAR] = "clear", [CHECK] = "status"};
	static const char *const argv[] = {"fence_pool", NULL};
	const struct agent *a = k->agent;
	const bool goals_may_be_stale = now < k->accepted_ms + MISSED_FOR_MS;
	_cleanup_free_ char *text =
		str_printf("action=%s\npool=%s\nplug=%s\nreserve=%s\ndefer=%s\n", verbs[k->action], k->pool,
			   a->host.conf.name, a->host.goals->disk_reserved ? "1" : "", goals_may_be_stale ? "1" : "");
	const struct subprocess_options options = {.argv = argv, .stdin_text = text, .timeout_ms = PROGRAM_MS};
	struct err err;

	k->running = subprocess_run(a->host.loop, &options, on_scsi_fence_key_helper_exit, k, NULL, &err) == 0;
	if (!k->running) {
		log_error("%s", err.text);
		k->check_ms = clock_boot_ms() + POLL_MS;
	}
}

/* Whether a QEMU is left whose domain belongs to another host by now, or runs there in a newer generation. */
static bool has_stale_qemu(const struct agent *a)
{
	for (const struct domain *d = a->host.domains; d; d = d->next)
		if (d->qemu && !host_find_migration_goal(&a->host, d->uuid) &&
		    (!d->life.goal || d->life.goal->generation != d->life.generation))
			return true;
	return false;
}

static void reconcile_scsi_fence_key(struct disk_key *k, uint64_t now)
{
	bool accepted = k->agent->selffence.ever_quorate && now < k->agent->selffence.last_quorate_ms + FRESH_MS;

	k->accepted_ms = accepted ? k->accepted_ms ?: now : 0;
	if (!accepted)
		k->missed_ms = 0;
	if (k->wanted)
		k->cleared = false;
	/* The goals that follow the quorum say which domains are left to this host. */
	k->fenced = k->fenced && !accepted;
	/* Only a host that had its key can tell that it was fenced. */
	if (!accepted && k->wanted && k->held && !k->fenced && !k->running &&
	    (k->action != CHECK || now >= k->check_ms)) {
		k->action = CHECK;
		run_scsi_fence_key_helper(k, now);
	}
	if (k->action == (k->wanted ? CLEAR : KEEP)) /* the goal has changed */
		k->check_ms = now;
	if (!accepted || k->running || k->cleared || now < k->check_ms)
		return;
	k->action = k->wanted ? KEEP : CLEAR;
	if (k->missed_ms != 0 && now >= k->missed_ms + MISSED_FOR_MS && !has_stale_qemu(k->agent)) {
		k->action = REGISTER;
		k->missed_ms = 0;
	}
	run_scsi_fence_key_helper(k, now);
}

void fence_keys_update_scsi_reservations(struct agent *a)
{
	const Gantry__AgentGoals *goals = a->host.goals;
	_cleanup_free_ char *missing = NULL;
	uint64_t now = clock_boot_ms();

	if (!goals)
		return;
	for (struct disk_key *k = a->disk_keys; k; k = k->next)
		k->in_goals = k->wanted = false;
	for (size_t i = 0; i < goals->n_pools; i++)
		if (goals->pools[i]->lun[0] != '\0')
			find_or_add_scsi_fence_key(a, goals->pools[i]->name)->in_goals = true;
	for (size_t i = 0; i < goals->n_disk_fences; i++)
		find_or_add_scsi_fence_key(a, goals->disk_fences[i])->wanted = true;
	for (struct disk_key *k = a->disk_keys, *next; k; k = next) {
		next = k->next;
		if (!k->in_goals && !k->wanted) {
			if (!k->running)
				free_scsi_fence_key(k);
			continue;
		}
		reconcile_scsi_fence_key(k, now);
		if (((k->missing && k->wanted) || k->writes_refused) && !missing)
			missing = str_printf(
				"the disk of pool %s does not have this host's key, and may refuse its writes",
				k->pool);
	}
	host_condition_set(&a->host, CONDITION(HOST_FENCE_KEY_MISSING), missing);
}

bool fence_keys_is_host_fenced(const struct agent *a)
{
	for (const struct disk_key *k = a->disk_keys; k; k = k->next)
		if (k->fenced)
			return true;
	return false;
}

void fence_keys_amend_pool_report(const struct agent *a, Gantry__PoolReport *report)
{
	const struct disk_key *k = find_scsi_fence_key(a, report->name);

	if (!k || !k->writes_refused || !report->ok)
		return;
	report->ok = false;
	pb_set_string(&report->reason, "its disk has a SCSI reservation, and refuses this host's writes until the host "
				       "has registered its key again; see 'clusterctl cluster verify'");
}
