/* clone: creates domains from a template or a stopped domain. This program defines them; the cluster copies the volumes
 * and starts them, even if this program ends. */
#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/cloud_init_options.h"
#include "clusterctl/name_range.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/spec.h"

/* Values that differ between the clones, one for each; empty if the option is not given. */
struct per_clone_values {
	char **names, **addresses, **hostnames;
	size_t n_names, n_addresses, n_hostnames;
};

/* Copies `like` with a new name, UUID and MAC addresses. The cluster names the volumes. */
static int make_clone_spec(struct invocation *inv, const Gantry__DomainSpec *like, const char *source_uuid,
			   const char *name, Gantry__DomainSpec **ret)
{
	Gantry__DomainSpec *spec = pb_clone(like);
	uint8_t random[64];
	int rc = 0;

	pb_set_string(&spec->name, name);
	pb_set_string(&spec->uuid, NULL);
	pb_set_string(&spec->uefi_vars_of, source_uuid);
	for (size_t i = 0; i < spec->n_nics; i++) {
		pb_set_string(&spec->nics[i]->mac, NULL);
		pb_set_string(&spec->nics[i]->ifname, NULL);
		pb_set_string(&spec->nics[i]->ip, NULL);
	}
	if (getrandom(random, sizeof(random), 0) != sizeof(random))
		rc = err_set(&inv->err, EIO, "cannot get random numbers for the UUID");
	if (rc == 0) {
		spec_fill_defaults(spec, random);
		rc = spec_check(spec, &inv->err);
	}
	while (spec->n_disks > 0)
		PB_REMOVE(spec, disks, spec->n_disks - 1);
	if (rc < 0)
		gantry__domain_spec__free_unpacked(spec, NULL);
	else
		*ret = spec;
	return rc;
}

/* In --set memory=2048 vcpus=2 the second setting is an argument. */
static int parse_clone_settings(struct invocation *inv, Gantry__DomainSpec *spec)
{
	static const char *const own[] = {"name=", "uuid=", "disk="};
	const char *first = invocation_option(inv, "set"), *settings[COMMAND_OPTIONS_MAX];
	size_t n = 0;

	if (!first && inv->n_args > 2)
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"unexpected argument '%.60s': settings follow --set; for several clones use a range: web[1-20]",
			inv->args[2]);
	if (!first)
		return 0;
	settings[n++] = first;
	for (size_t i = 2; i < inv->n_args && n < ARRAY_SIZE(settings); i++)
		settings[n++] = inv->args[i];
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < ARRAY_SIZE(own); k++)
			if (strncmp(settings[i], own[k], strlen(own[k])) == 0)
				return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
						      "'%.60s' cannot be set: the cluster chooses it for each clone",
						      settings[i]);
	return cmd_apply_overrides_to_spec(inv, spec, settings, n);
}

static int propose_domain_clone(struct invocation *inv, const Gantry__Domain *d, Gantry__CmdDomainClone *body)
{
	body->source = d->spec->uuid;
	body->full = invocation_option(inv, "full") != NULL;
	body->start = !invocation_option(inv, "no-start");
	return task_run(inv, &body->base, NULL);
}

/* Expands the option's value for n machines; 'dhcp' applies to all of them. */
static int expand_option_range_for_clones(struct invocation *inv, const char *option, size_t n, char ***ret,
					  size_t *ret_n)
{
	const char *value = invocation_option(inv, option);
	int rc;

	if (!value || strncmp(value, "dhcp", 4) == 0)
		return 0;
	rc = name_range_expand(value, ret, ret_n, &inv->err);
	if (rc == 0 && *ret_n != n)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				    "--%s %.60s: gives %zu values for %zu machines; each machine needs its own, such "
				    "as [11-30] for 20",
				    option, value, *ret_n, n);
	return rc;
}

/* Adds the cloud-init data of each clone. */
static int parse_clone_cloud_init(struct invocation *inv, Gantry__DomainSpec *like, struct per_clone_values *own)
{
	int rc = expand_option_range_for_clones(inv, "ip", own->n_names, &own->addresses, &own->n_addresses);

	if (rc == 0)
		rc = expand_option_range_for_clones(inv, "hostname", own->n_names, &own->hostnames, &own->n_hostnames);
	cloud_init_clear_identity(like);
	return rc == 0 ? cloud_init_options_apply(inv, like) : rc;
}

static int set_per_clone_cloud_init(struct invocation *inv, const struct per_clone_values *own, size_t i,
				    Gantry__DomainSpec *spec)
{
	if (own->n_hostnames > 0)
		pb_set_string(&spec->cloud_init->hostname, own->hostnames[i]);
	return own->n_addresses > 0 ? cloud_init_parse_network(own->addresses[i], spec->cloud_init, &inv->err) : 0;
}

static int clone_domain(struct invocation *inv, const Gantry__Domain *d)
{
	Gantry__CmdDomainClone body = GANTRY__CMD_DOMAIN_CLONE__INIT;
	Gantry__DomainSpec *like = pb_clone(d->spec), *spec;
	struct per_clone_values own = {0};
	int rc;

	like->protected_ = false;
	rc = parse_clone_settings(inv, like);
	if (rc == 0)
		rc = name_range_expand(inv->args[1], &own.names, &own.n_names, &inv->err);
	if (rc == 0)
		rc = parse_clone_cloud_init(inv, like, &own);
	for (size_t i = 0; rc == 0 && i < own.n_names; i++) {
		rc = set_per_clone_cloud_init(inv, &own, i, like);
		if (rc == 0)
			rc = make_clone_spec(inv, like, d->spec->uuid, own.names[i], &spec);
		if (rc == 0)
			PB_APPEND(&body, clones, spec);
	}
	if (rc == 0)
		rc = propose_domain_clone(inv, d, &body);
	while (body.n_clones > 0)
		PB_REMOVE(&body, clones, body.n_clones - 1);
	free(body.clones);
	pb_set_string_array(&own.names, &own.n_names, NULL, 0);
	pb_set_string_array(&own.addresses, &own.n_addresses, NULL, 0);
	pb_set_string_array(&own.hostnames, &own.n_hostnames, NULL, 0);
	gantry__domain_spec__free_unpacked(like, NULL);
	return rc;
}

int cmd_clone(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_domain_with_secrets(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	const Gantry__Domain *d = view_find_domain(m, inv->args[0]);
	rc = d ? clone_domain(inv, d)
	       : err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				"no template or domain '%.60s'; see 'clusterctl template list' and "
				"'clusterctl list'",
				inv->args[0]);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
