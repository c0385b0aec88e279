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

#define POLL_MS 10000
#define RETRY_MS 1000	 /* while there is an error */
#define PROGRAM_MS 15000 /* a disk with a broken path answers after 10 s */
#define FRESH_MS (4 * SELFFENCE_HEARTBEAT_MS)
/* fence_pool waits longer than this (COMES_S) for a key that may be on its way. */
#define MISSED_FOR_MS (DEADLINE_HEARD_MS + 2 * FRESH_MS)
#define EXIT_GONE 2

enum disk_keys__action { KEEP, REGISTER, CLEAR };

struct disk_key {
	struct disk_key *next;
	struct agent *agent;
	char *pool;
	bool unwanted, running, missing;
	enum disk_keys__action action; /* the last action */
	uint64_t check_ms,
		missed_ms; /* missed_ms: since when the key is missing; 0: it is there, or that is not known */
};

static struct disk_key *find_or_add_scsi_fence_key(struct agent *a, const char *pool)
{
	struct disk_key *k = a->disk_keys;

	while (k && strcmp(k->pool, pool) != 0)
		k = k->next;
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

static void mark_scsi_fence_key_missing(struct disk_key *k, uint64_t now)
{
	if (k->missed_ms == 0)
		k->missed_ms = now;
	k->missing = true;
}

static void on_scsi_fence_key_helper_exit(void *data, const struct subprocess_result *result)
{
	struct disk_key *k = data;
	uint64_t now = clock_boot_ms();
	struct err err;

	k->running = false;
	k->check_ms = now + RETRY_MS;
	if (k->action == CLEAR) {
		free_scsi_fence_key(k);
	} else if (result->rc == 0 && result->exit_status == EXIT_GONE) {
		mark_scsi_fence_key_missing(k, now);
	} else if (subprocess_check_exit(result, "fence_pool", &err) < 0) {
		log_debug("the key on the disk of pool %s: %s", k->pool, err.text);
	} else if (k->action == REGISTER) {
		log_notice("pool %s: this host's key is registered on the disk", k->pool);
	} else {
		k->missing = false;
		k->missed_ms = 0;
		k->check_ms = now + POLL_MS;
	}
}

static void run_scsi_fence_key_helper(struct disk_key *k)
{
	static const char *const verbs[] = {[KEEP] = "keep", [REGISTER] = "register", [CLEAR] = "clear"};
	static const char *const argv[] = {"fence_pool", NULL};
	const struct agent *a = k->agent;
	_cleanup_free_ char *text = str_printf("action=%s\npool=%s\nplug=%s\nreserve=%s\n", verbs[k->action], k->pool,
					       a->host.conf.name, a->host.goals->disk_reserved ? "1" : "");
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

	if (!accepted)
		k->missed_ms = 0;
	if (!accepted || k->running || now < k->check_ms)
		return;
	k->action = k->unwanted ? CLEAR : KEEP;
	if (k->action == KEEP && k->missed_ms != 0 && now >= k->missed_ms + MISSED_FOR_MS &&
	    !has_stale_qemu(k->agent)) {
		k->action = REGISTER;
		k->missed_ms = 0;
	}
	run_scsi_fence_key_helper(k);
}

void fence_keys_update_scsi_reservations(struct agent *a)
{
	const Gantry__AgentGoals *goals = a->host.goals;
	_cleanup_free_ char *missing = NULL;
	uint64_t now = clock_boot_ms();

	if (!goals)
		return;
	for (struct disk_key *k = a->disk_keys; k; k = k->next)
		k->unwanted = true;
	for (size_t i = 0; i < goals->n_disk_fences; i++)
		find_or_add_scsi_fence_key(a, goals->disk_fences[i])->unwanted = false;
	for (struct disk_key *k = a->disk_keys; k; k = k->next) {
		reconcile_scsi_fence_key(k, now);
		if (k->missing && !k->unwanted && !missing)
			missing = str_printf(
				"the disk of pool %s does not have this host's key, and may refuse its writes",
				k->pool);
	}
	host_condition_set(&a->host, CONDITION(HOST_FENCE_KEY_MISSING), missing);
}
