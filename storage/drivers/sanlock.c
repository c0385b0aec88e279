#include "storage/drivers/sanlock.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/run_command.h"

#define HOST_ID_MAX 2000 /* of sanlock */
#define COMMAND_MS 5000
#define OUTPUT_BYTES (4u << 20)
#define JOINED_WITHIN_MS 40000
#define POLL_MS 1000
/* A dead host may return after the goals were made. It then writes its lease, and reads it again 20 s later before it
 * takes any lock. A release has to be done by then, so that the host notices it. */
#define GOALS_MAX_AGE_NS ((uint64_t)(20000 - COMMAND_MS) * 1000000)

/* Tasks open a pool in threads of their own, without the agent's state. */
static struct {
	pthread_mutex_t lock;
	uint32_t own, *dead;
	size_t n_dead;
	uint64_t since_ns;
} hosts = {.lock = PTHREAD_MUTEX_INITIALIZER};

void sanlock_set_own_and_dead_hosts(const Gantry__AgentGoals *goals)
{
	pthread_mutex_lock(&hosts.lock);
	free(hosts.dead);
	hosts.own = goals->node_id;
	hosts.n_dead = goals->n_dead_nodes;
	hosts.dead = hosts.n_dead ? mem_dup(goals->dead_nodes, hosts.n_dead * sizeof(*hosts.dead)) : NULL;
	hosts.since_ns = uv_hrtime();
	pthread_mutex_unlock(&hosts.lock);
}

uint32_t sanlock_host_id(void)
{
	uint32_t id;

	pthread_mutex_lock(&hosts.lock);
	id = hosts.own;
	pthread_mutex_unlock(&hosts.lock);
	return id;
}

/* Returns whether goals of at most this age call the host dead. */
static bool is_host_dead(uint32_t id, uint64_t age_ns)
{
	bool dead = false;

	pthread_mutex_lock(&hosts.lock);
	for (size_t i = 0; i < hosts.n_dead && uv_hrtime() - hosts.since_ns < age_ns; i++)
		dead |= hosts.dead[i] == id;
	pthread_mutex_unlock(&hosts.lock);
	return dead;
}

static bool is_any_host_dead(void)
{
	bool any;

	pthread_mutex_lock(&hosts.lock);
	any = hosts.n_dead;
	pthread_mutex_unlock(&hosts.lock);
	return any;
}

/* ---- the daemon's answers ---- */

static void on_sanlock_output(void *data, const struct subprocess_result *result)
{
	if (subprocess_check_exit(result, "sanlock", NULL) == 0)
		*(char **)data = str_dup(result->out);
}

/* Returns NULL if the daemon does not answer. Owner: caller. */
static char *run_sanlock_command(const char *const *argv)
{
	const struct subprocess_options options = {
		.argv = argv, .timeout_ms = COMMAND_MS, .output_bytes = OUTPUT_BYTES};
	char *out = NULL;

	command_run_blocking(&options, on_sanlock_output, &out, NULL);
	return out;
}

/* Returns the lines about the group's lock space. They begin with "s NAME:", and each further one begins with
 * `mark`. NULL: there are none. Owner: caller. */
static char *find_sanlock_lockspace_lines(const char *text, const char *group, char mark)
{
	_cleanup_free_ char *all = str_printf("\n%s", text), *begin = str_printf("\ns lvm_%s:", group);
	const char *first = strstr(all, begin), *end = first;

	if (!first)
		return NULL;
	do
		end = strchrnul(end + 1, '\n');
	while (*end && end[1] == mark);
	return str_printf("%.*s", (int)(end - first), first);
}

/* Returns the number after `name`; 0: there is none. */
static uint64_t parse_sanlock_number_field(const char *text, const char *name)
{
	const char *at = strstr(text, name);

	return at ? strtoull(at + strlen(name), NULL, 10) : 0;
}

void sanlock_parse_status(const char *text, const char *group, struct sanlock_status *ret)
{
	_cleanup_free_ char *space = find_sanlock_lockspace_lines(text, group, ' ');

	*ret = (struct sanlock_status){.watchdog = parse_sanlock_number_field(text, " use_watchdog=")};
	if (!space)
		return;
	ret->generation = parse_sanlock_number_field(space, " host_generation=");
	if (!strstr(space, " list=spaces"))
		ret->space = SANLOCK_CHANGING;
	else
		ret->space = parse_sanlock_number_field(space, " space_dead=") ? SANLOCK_EXPIRED : SANLOCK_JOINED;
}

/* ---- this host's lease ---- */

int sanlock_check_daemon(const char *group, struct sanlock_status *ret, struct err *err)
{
	_cleanup_free_ char *text = run_sanlock_command((const char *[]){"sanlock", "client", "status", "-D", NULL});
	uint32_t id = sanlock_host_id();

	if (!text)
		return err_set(err, ENOTCONN,
			       "volume group '%s' needs sanlock, which does not run: 'systemctl enable --now sanlock'",
			       group);
	sanlock_parse_status(text, group, ret);
	if (!ret->watchdog)
		return err_set(err, ENOTSUP,
			       "sanlock has no watchdog, so a host that loses the disk could damage volume group '%s': "
			       "set sanlock_opts=\"-w 1\" in /etc/default/sanlock, and restart sanlock",
			       group);
	if (id > HOST_ID_MAX)
		return err_set(err, ERANGE,
			       "this host has the node id %" PRIu32 ", and sanlock allows at most %d: use volume group "
			       "'%s' on hosts that have joined earlier",
			       id, HOST_ID_MAX, group);
	/* Other hosts may be releasing its lease. */
	if (!id || is_host_dead(id, UINT64_MAX))
		return err_set(err, EAGAIN, "volume group '%s' is locked only when this host is online", group);
	return 0;
}

static int start_lockspace_join(const struct lvm_scope *scope, const char *group, struct err *err)
{
	const char *drop[] = {"lvmlockctl", "--drop", group, NULL};
	const char *start[] = {"vgchange", "--lock-start", "--lockopt", "nowait", group, NULL};
	struct lvm_scope with_id = *scope;
	int rc = lvm_read_volume_group(scope, group, &(struct lvm_group){0}, err);

	/* Leaving disarms the watchdog, which has to reset this host if a write of LVM still waits for the disk. */
	if (rc < 0)
		return rc;
	/* lvmlockd keeps a lock space that sanlock has given up. */
	command_run_get_first_line(drop, COMMAND_MS, NULL, NULL, NULL);
	with_id.host_id = sanlock_host_id();
	return lvm_run(&with_id, start, err);
}

int sanlock_join_lockspace(const struct lvm_scope *scope, const char *group, uint64_t *ret_generation, struct err *err)
{
	struct sanlock_status s;
	int rc = sanlock_check_daemon(group, &s, err);

	for (unsigned waited = 0; rc == 0 && s.space != SANLOCK_JOINED; waited += POLL_MS) {
		if (waited >= JOINED_WITHIN_MS)
			return err_set(err, EAGAIN,
				       "this host is joining the lock space of volume group '%s'; after a crash that "
				       "takes three minutes ('sanlock client log_dump' shows errors)",
				       group);
		if (s.space != SANLOCK_CHANGING)
			rc = start_lockspace_join(scope, group, err);
		command_retry_sleep(POLL_MS);
		rc = rc < 0 ? rc : sanlock_check_daemon(group, &s, err);
	}
	if (rc == 0)
		*ret_generation = s.generation;
	return rc;
}

/* ---- the leases of dead hosts ---- */

static void release_sanlock_host_lease(const char *group, uint32_t id)
{
	struct buf lease = {0};

	buf_printf(&lease, "lvm_%s:%" PRIu32 ":/dev/mapper/", group, id);
	/* Device-mapper doubles each hyphen of the name. */
	for (const char *c = group; *c; c++)
		buf_append(&lease, *c == '-' ? "--" : c, *c == '-' ? 2 : 1);
	buf_printf(&lease, "-lvmlock:0");
	free(run_sanlock_command((const char *[]){"sanlock", "direct", "release_id", "-s", buf_str(&lease), NULL}));
	buf_free(&lease);
}

void sanlock_release_dead_hosts(const char *group)
{
	const char *argv[] = {"sanlock", "client", "gets", "-h", "1", NULL};
	_cleanup_free_ char *text = is_any_host_dead() ? run_sanlock_command(argv) : NULL;
	_cleanup_free_ char *space = text ? find_sanlock_lockspace_lines(text, group, 'h') : NULL;

	/* "h ID ..." for each host that has a lease. */
	for (const char *at = space; at && (at = strstr(at, "\nh ")); at++) {
		uint32_t id = (uint32_t)parse_sanlock_number_field(at, "\nh ");

		if (id != sanlock_host_id() && is_host_dead(id, GOALS_MAX_AGE_NS))
			release_sanlock_host_lease(group, id);
	}
}
