/* cloud-init: shows or changes a domain's cloud-init data. */
#include <errno.h>
#include <string.h>

#include "clusterctl/task_wait.h"
#include "lib/cluster/next_spec.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/cloud_init_options.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/cloud_init.h"

static int show_cloud_init(const struct invocation *inv, const Gantry__DomainSpec *spec, struct err *err)
{
	size_t n;

	if (inv->format != OUTPUT_TABLE)
		return output_print_object(inv->format, pbjson_from_message(&spec->cloud_init->base, true), err);
	char **items = cloud_init_to_option_list(spec, &n);
	for (size_t i = 0; i < n; i++) {
		puts(items[i]);
		free(items[i]);
	}
	free(items);
	if (spec->cloud_init->user_data[0] != '\0')
		printf("\n%s", spec->cloud_init->user_data);
	return 0;
}

/* The instance ID stays, so that the guest does not run cloud-init again. */
static int forget_cloud_init_secrets(struct invocation *inv, Gantry__DomainSpec *seen)
{
	Gantry__CmdDomainEdit body = GANTRY__CMD_DOMAIN_EDIT__INIT;
	char *secrets[] = {(char *)"user_data", (char *)"password_hash"};

	body.domain = seen->uuid;
	body.seen = body.spec = seen;
	body.removed_fields = secrets;
	body.n_removed_fields = ARRAY_SIZE(secrets);
	return task_run(inv, &body.base, NULL);
}

static int update_domain_cloud_init(struct invocation *inv, const Gantry__DomainSpec *seen, Gantry__DomainSpec *spec)
{
	_cleanup_free_ char *text = NULL;
	int rc = cloud_init_options_apply(inv, spec);

	if (rc == 0)
		rc = cmd_submit_edited_domain_spec(inv, seen, spec, &text);
	if (rc == 0 && inv->format == OUTPUT_TABLE)
		printf("%s\n", text ? text : "nothing to change");
	return rc;
}

int cmd_cloud_init(struct invocation *inv)
{
	bool shows = invocation_option(inv, "show") != NULL, forgets = invocation_option(inv, "forget") != NULL;
	Gantry__DomainSpec *seen = NULL, *spec;

	if (shows + forgets + cloud_init_options_given(inv) != 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "nothing to do: use --show, --forget or an option that changes the data");
	int rc = cmd_fetch_next_boot_spec(inv, shows || invocation_option(inv, "user-data"), &seen);
	if (rc < 0)
		return rc;
	spec = pb_clone(seen);
	if ((shows || forgets) && !seen->cloud_init)
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "domain '%s' has no cloud-init data",
				    seen->name);
	else if (forgets)
		rc = forget_cloud_init_secrets(inv, seen);
	else
		rc = shows ? show_cloud_init(inv, seen, &inv->err) : update_domain_cloud_init(inv, seen, spec);
	gantry__domain_spec__free_unpacked(seen, NULL);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}
