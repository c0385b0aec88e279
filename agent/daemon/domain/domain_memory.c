#include "agent/daemon/domain/domain_memory.h"

#include "hypervisor/qemu/qemu_args.h"

static bool wants_shared_memory(const struct domain *d)
{
	const Gantry__MigrationGoal *migration = host_find_migration_goal(d->host, d->uuid);

	if (d->life.run.incoming)
		return migration && migration->shared_memory;
	return d->life.goal && d->life.goal->shared_memory;
}

int domain_memory_create(struct domain *d, int *ret_fd, struct err *err)
{
	uint64_t page = d->spec->huge_pages ? huge_page_bytes(d->spec->huge_pages) : 0;
	int fd = -1;

	d->run->shared_memory = wants_shared_memory(d);
	if (d->run->shared_memory && (fd = shared_memory_create(d->run->ram_bytes, page, &d->memory_id, err)) < 0)
		return err_prefix(err, fd, "domain '%s'", d->name);
	*ret_fd = fd;
	return 0;
}

struct sys_process_memory domain_memory_usage(const struct domain *d)
{
	if (!d->qemu)
		return (struct sys_process_memory){0};
	return sys_usage_process_memory(qemu_process_pid(d->qemu), d->run->shared_memory ? QEMU_MEMORY_FD : -1);
}
