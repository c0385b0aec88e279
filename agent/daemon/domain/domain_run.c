#include "agent/daemon/domain/domain_run.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_record.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/guest/run_record.h"
#include "lib/pb/pb.h"

#define PROGRAM_CHECK_EVERY_MS 5000

void domain_run_set(struct domain *d, const Gantry__RunRecord *run)
{
	const struct accel_info *here = &d->host->accel;

	if (d->run)
		gantry__run_record__free_unpacked(d->run, NULL);
	d->run = run && *run->accel ? pb_clone(run)
				    : run_record_new(d->spec, run_record_accel_at_boot(d->spec, here->accel),
						     here->qemu_version_text, qemu_release(here->qemu_version_text));
	d->program_replaced = false;
}

int domain_run_check_host(const struct domain *d, struct err *err)
{
	const struct host *h = d->host;

	if (!h->accel_known)
		return err_set(err, EAGAIN, "host '%s' has no working QEMU yet%s%s", h->conf.name,
			       h->accel_error ? ": " : "", h->accel_error ? h->accel_error : "");
	if (!d->run->cpu || !*d->run->accel)
		return err_set(err, EINVAL, "domain '%s': the record of its run is incomplete", d->name);
	if (!domain_is_emulated(d) && strcmp(h->accel.accel, "kvm") != 0)
		return err_set(err, ENOTSUP, "domain '%s' requires KVM, which does not work on host '%s' (%s)", d->name,
			       h->conf.name, h->accel.why);
	return 0;
}

void domain_run_on_qmp_ready(struct domain *d, const struct qmp *qmp)
{
	const char *version = qmp ? qmp_qemu_version(qmp) : "";

	if (!*version || strcmp(version, d->run->qemu_version) == 0)
		return;
	pb_set_string(&d->run->qemu_version, version);
	domain_record_try_write_state_file(d);
}

/* A distribution's security update keeps the version, but unlinks the file that the process has mapped. */
static bool is_program_replaced(struct domain *d)
{
	uint64_t now = host_now_ms(d->host);

	if (!d->program_replaced && now - d->program_checked_ms >= PROGRAM_CHECK_EVERY_MS) {
		_cleanup_free_ char *path = str_printf("/proc/%d/exe", (int)qemu_process_pid(d->qemu));
		struct stat st;

		d->program_checked_ms = now;
		d->program_replaced = stat(path, &st) == 0 && st.st_nlink == 0;
	}
	return d->program_replaced;
}

static char *describe_outdated_run(struct domain *d)
{
	const struct accel_info *here = &d->host->accel;

	if (domain_is_emulated(d) && strcmp(run_record_accel_at_boot(d->spec, here->accel), "kvm") == 0)
		return str_printf("it is emulated, although KVM works on %s", d->host->conf.name);
	if (strcmp(d->run->qemu_version, here->qemu_version_text) != 0)
		return str_printf("it runs QEMU %s, but %s has %s now", d->run->qemu_version, d->host->conf.name,
				  here->qemu_version_text);
	if (is_program_replaced(d))
		return str_printf("QEMU %s was updated on %s after the domain started there", d->run->qemu_version,
				  d->host->conf.name);
	return NULL;
}

void domain_run_report(struct domain *d, Gantry__DomainReport *r)
{
	_cleanup_free_ char *outdated = NULL;

	pb_set_string(&r->accel, d->run->accel);
	if (!d->qmp_ready || !d->host->accel_known)
		return;
	outdated = describe_outdated_run(d);
	pb_set_string(&r->qemu_version, d->run->qemu_version);
	r->shared_memory = d->run->shared_memory;
	domain_condition_set(d, CONDITION(QEMU_OUTDATED), outdated);
}

bool domain_is_emulated(const struct domain *d)
{
	return strcmp(d->run->accel, "kvm") != 0;
}

/* ---- memory ---- */

static bool wants_shared_memory(const struct domain *d)
{
	const Gantry__MigrationGoal *migration = host_find_migration_goal(d->host, d->uuid);

	if (d->life.run.incoming)
		return migration && migration->shared_memory;
	return d->life.goal && d->life.goal->shared_memory;
}

int domain_run_create_memory(struct domain *d, int *ret_fd, struct err *err)
{
	uint64_t page = d->spec->huge_pages ? huge_page_bytes(d->spec->huge_pages) : 0;
	int fd = -1;

	d->run->shared_memory = wants_shared_memory(d);
	if (d->run->shared_memory && (fd = shared_memory_create(d->run->ram_bytes, page, &d->memory_id, err)) < 0)
		return err_prefix(err, fd, "domain '%s'", d->name);
	*ret_fd = fd;
	return 0;
}

struct sys_process_memory domain_run_memory_usage(const struct domain *d)
{
	if (!d->qemu)
		return (struct sys_process_memory){0};
	return sys_usage_process_memory(qemu_process_pid(d->qemu), d->run->shared_memory ? QEMU_MEMORY_FD : -1);
}
