/* Small commands for scripts that were written for xl. */
#include "clusterctl/cmd.h"

static int print_domain_property(struct invocation *inv, void (*print)(const Gantry__Domain *d))
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Domain *d;
	int rc = cmd_fetch_domain_state(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d);
	if (rc == 0)
		print(d);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static void print_domain_id(const Gantry__Domain *d)
{
	printf("%u\n", d->id);
}

static void print_domain_name(const Gantry__Domain *d)
{
	puts(d->spec->name);
}

int cmd_domid(struct invocation *inv)
{
	return print_domain_property(inv, print_domain_id);
}

int cmd_domname(struct invocation *inv)
{
	return print_domain_property(inv, print_domain_name);
}
