#include "hypervisor/qemu/domain_scope.h"

#include <errno.h>
#include <string.h>
#include <systemd/sd-bus.h>
#include <systemd/sd-login.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define CALL_TIMEOUT_US 25000000

struct result {
	int rc;
	struct err err;
};

struct domain_scope {
	struct domain_scopes *scopes;
	struct domain_scope *next; /* in the queue */
	char *unit, *description;
	pid_t pid;
	struct domain_cgroup wanted;
	struct result last;
	bool queued;
	bool released; /* by its owner, while its request was running */
	/* These belong to the thread while the request runs. */
	uv_work_t work;
	struct domain_cgroup sent;
	struct result result;
};

/* ---- in the thread: see org.freedesktop.systemd1(5) ---- */

static int append_systemd_scope_limits(sd_bus_message *m, const struct domain_cgroup *limits)
{
	uint64_t quota = limits->cpu_quota_us ? limits->cpu_quota_us * 1000000 / limits->cpu_period_us : UINT64_MAX;
	const struct {
		const char *name;
		uint64_t value;
	} properties[] = {
		{"CPUWeight", limits->cpu_weight},
		{"CPUQuotaPerSecUSec", quota},
		{"CPUQuotaPeriodUSec", limits->cpu_period_us},
		{"MemoryMax", limits->memory_bytes},
		{"TasksMax", UINT64_MAX},
	};
	int rc = 0;

	for (size_t i = 0; rc >= 0 && i < ARRAY_SIZE(properties); i++)
		rc = sd_bus_message_append(m, "(sv)", properties[i].name, "t", properties[i].value);
	return rc;
}

static int append_systemd_scope_props(sd_bus_message *m, const struct domain_scope *s)
{
	int rc = sd_bus_message_append(m, "(sv)", "PIDs", "au", 1, (uint32_t)s->pid);

	if (rc >= 0)
		rc = sd_bus_message_append(m, "(sv)", "Description", "s", s->description);
	if (rc >= 0)
		rc = sd_bus_message_append(m, "(sv)", "Slice", "s", "machine.slice");
	if (rc >= 0)
		rc = sd_bus_message_append(m, "(sv)", "CollectMode", "s", "inactive-or-failed");
	/* Units stop in the reverse order: first the host is drained, then the agent stops, then the remaining QEMUs.
	 */
	if (rc >= 0)
		rc = sd_bus_message_append(m, "(sv)", "Before", "as", 2, "gantry-domains.service",
					   "gantry-agent.service");
	return rc;
}

static int create_or_update_systemd_scope(sd_bus *bus, const struct domain_scope *s, bool create, sd_bus_error *error)
{
	sd_bus_message *m = NULL;
	int rc = sd_bus_message_new_method_call(bus, &m, "org.freedesktop.systemd1", "/org/freedesktop/systemd1",
						"org.freedesktop.systemd1.Manager",
						create ? "StartTransientUnit" : "SetUnitProperties");

	if (rc >= 0)
		rc = create ? sd_bus_message_append(m, "ss", s->unit, "fail")
			    : sd_bus_message_append(m, "sb", s->unit, true /* until the reboot */);
	if (rc >= 0)
		rc = sd_bus_message_open_container(m, 'a', "(sv)");
	if (rc >= 0 && create)
		rc = append_systemd_scope_props(m, s);
	if (rc >= 0)
		rc = append_systemd_scope_limits(m, &s->sent);
	if (rc >= 0)
		rc = sd_bus_message_close_container(m);
	if (rc >= 0 && create)
		rc = sd_bus_message_append(m, "a(sa(sv))", 0);
	if (rc >= 0)
		rc = sd_bus_call(bus, m, CALL_TIMEOUT_US, error, NULL);
	sd_bus_message_unref(m);
	return rc;
}

/* Each request has its own connection, so nothing has to notice that systemd was executed again. */
static void run_systemd_scope_request(uv_work_t *work)
{
	struct domain_scope *s = work->data;
	sd_bus_error error = SD_BUS_ERROR_NULL;
	sd_bus *bus = NULL;
	int rc = sd_bus_new(&bus);

	if (rc >= 0)
		rc = sd_bus_set_address(bus, s->scopes->address);
	if (rc >= 0)
		rc = sd_bus_start(bus);
	if (rc >= 0)
		rc = create_or_update_systemd_scope(bus, s, true, &error);
	if (sd_bus_error_has_name(&error, "org.freedesktop.systemd1.UnitExists")) {
		sd_bus_error_free(&error);
		rc = create_or_update_systemd_scope(bus, s, false, &error);
	}
	s->result.rc = rc < 0 ? err_set(&s->result.err, -rc, "%s", error.message ?: strerror(-rc)) : 0;
	sd_bus_error_free(&error);
	sd_bus_close_unref(bus);
}

/* ---- on the loop ---- */

static bool systemd_scope_limits_changed(const struct domain_scope *s)
{
	const struct domain_cgroup *a = &s->wanted, *b = &s->sent;

	return a->cpu_weight != b->cpu_weight || a->cpu_quota_us != b->cpu_quota_us ||
	       a->cpu_period_us != b->cpu_period_us || a->memory_bytes != b->memory_bytes;
}

/* Reads /proc. systemd moves the process only after it has replied, and that can fail. */
static bool is_process_in_systemd_scope(const struct domain_scope *s)
{
	_cleanup_free_ char *unit = NULL;

	return sd_pid_get_unit(s->pid, &unit) >= 0 && strcmp(unit, s->unit) == 0;
}

/* Returns the pointer to a queued scope; for NULL the end of the queue. */
static struct domain_scope **find_queued_systemd_scope(struct domain_scopes *scopes, const struct domain_scope *s)
{
	struct domain_scope **at = &scopes->queue;

	while (*at != s)
		at = &(*at)->next;
	return at;
}

static void on_systemd_scope_request_done(uv_work_t *work, int status);

static void start_systemd_scope_request(struct domain_scope *s)
{
	s->sent = s->wanted;
	s->work.data = s;
	uv_queue_work(s->scopes->loop, &s->work, run_systemd_scope_request, on_systemd_scope_request_done);
}

static void enqueue_systemd_scope(struct domain_scope *s)
{
	s->queued = true;
	*find_queued_systemd_scope(s->scopes, NULL) = s;
	if (s->scopes->queue == s)
		start_systemd_scope_request(s);
}

static void on_systemd_scope_request_done(uv_work_t *work, int status)
{
	struct domain_scope *s = work->data;

	s->last = s->result;
	s->queued = false;
	s->scopes->queue = TAKE_PTR(s->next);
	if (s->scopes->queue)
		start_systemd_scope_request(s->scopes->queue);
	if (s->released)
		domain_scope_free_systemd_handle(s);
	else if (systemd_scope_limits_changed(s))
		enqueue_systemd_scope(s);
}

struct domain_scope *domain_scope_new_systemd_handle(struct domain_scopes *scopes, const char *uuid, const char *domain,
						     pid_t pid)
{
	struct domain_scope *s = mem_alloc(sizeof(*s));

	s->scopes = scopes;
	s->pid = pid;
	/* The scope of the domain's previous run may still exist. A live update keeps the scope. */
	if (sd_pid_get_unit(pid, &s->unit) < 0 || !strstr(s->unit, uuid)) {
		free(s->unit);
		s->unit = str_printf("gantry-%s-%d.scope", uuid, (int)pid);
	}
	s->description = str_printf("Gantry domain %s", domain);
	return s;
}

int domain_scope_set_cgroup_limits(struct domain_scope *scope, const struct domain_cgroup *limits, struct err *err)
{
	scope->wanted = *limits;
	if (!scope->queued &&
	    (scope->last.rc < 0 || systemd_scope_limits_changed(scope) || !is_process_in_systemd_scope(scope)))
		enqueue_systemd_scope(scope);
	if (scope->last.rc < 0)
		return err_set(err, -scope->last.rc, "systemd has not set the limits of %s: %s", scope->unit,
			       scope->last.err.text);
	return 0;
}

bool domain_scope_is_pending(const struct domain_scope *scope)
{
	return scope->last.rc == 0 && !is_process_in_systemd_scope(scope);
}

void domain_scope_free_systemd_handle(struct domain_scope *scope)
{
	if (!scope)
		return;
	if (scope->scopes->queue == scope) {
		scope->released = true;
		return;
	}
	if (scope->queued)
		*find_queued_systemd_scope(scope->scopes, scope) = scope->next;
	free(scope->unit);
	free(scope->description);
	free(scope);
}
