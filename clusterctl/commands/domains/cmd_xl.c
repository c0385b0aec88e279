/* Small commands for scripts that were written for xl. */
#include "clusterctl/cmd.h"

static int print_domain_property(struct invocation *inv, bool id)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Domain *d;
	int rc = cmd_fetch_domain_state(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d);
	if (rc == 0 && (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML))
		rc = output_print_object(inv->format, id ? json_integer(d->id) : json_string(d->spec->name), &inv->err);
	else if (rc == 0 && id)
		printf("%u\n", d->id);
	else if (rc == 0)
		puts(d->spec->name);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_domid(struct invocation *inv)
{
	return print_domain_property(inv, true);
}

int cmd_domname(struct invocation *inv)
{
	return print_domain_property(inv, false);
}
