/* clone: creates domains from a template or a stopped domain. This program sends how they differ from it; the cluster
 * completes them, copies the volumes and starts them, even if this program ends. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/domains/new_domain.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/cloud_init_options.h"
#include "clusterctl/name_range.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/spec.h"

/* Values that differ between the clones, one for each; empty if the option is not given. */
struct per_clone_values {
	char **names, **addresses, **hostnames;
	size_t n_names, n_addresses, n_hostnames;
};

/* Moves the fields that --set has changed from `after` to `changes`. */
static void move_changed_fields(const Gantry__DomainSpec *before, Gantry__DomainSpec *after, bool has_secrets,
				Gantry__DomainSpec *changes, Gantry__CloneOptions *options)
{
	const ProtobufCMessageDescriptor *kind = &gantry__domain_spec__descriptor;

	for (const ProtobufCFieldDescriptor *f = kind->fields; f < kind->fields + kind->n_fields; f++) {
		if (pb_field_equal(before, after, f))
			continue;
		pb_field_swap(changes, after, f);
		/* Otherwise the displays would lose their passwords. */
		if (has_secrets || strcmp(f->name, "displays") != 0 || !changes->n_displays)
			pb_string_append(&options->cleared, &options->n_cleared, f->name);
	}
	spec_clear_identity(changes);
}

static bool clone_needs_secrets(const struct clone_order *order)
{
	return new_domain_settings_touch_secrets(order->settings, order->n_settings);
}

static int apply_clone_settings(struct invocation *inv, const struct clone_order *order, Gantry__DomainSpec *spec)
{
	static const char *const own[] = {"name=", "uuid=", "disk="};

	for (size_t i = 0; i < order->n_settings; i++)
		for (size_t k = 0; k < ARRAY_SIZE(own); k++)
			if (strncmp(order->settings[i], own[k], strlen(own[k])) == 0)
				return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
						      "'%.60s' cannot be set: the cluster chooses it for each clone",
						      order->settings[i]);
	return order->n_settings ? cmd_apply_overrides_to_spec(inv, spec, order->settings, order->n_settings) : 0;
}

static int dry_run_domain_clone(struct invocation *inv, Gantry__CmdDomainClone *body)
{
	_cleanup_free_ char *text = str_printf("%zu clone%s would be created; nothing was changed", body->n_clones,
					       body->n_clones == 1 ? "" : "s");
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c) ?: ctl_dry_run_command(c, &body->base, &result, &inv->err);

	if (rc == 0)
		rc = task_print_command_result(inv, result, text);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

static int propose_domain_clone(struct invocation *inv, const struct clone_order *order, const Gantry__Domain *d,
				Gantry__CmdDomainClone *body)
{
	pb_set_string(&body->source, d->spec->uuid);
	body->full = invocation_option(inv, "full") != NULL;
	body->start = !invocation_option(inv, "no-start");
	return order->dry_run ? dry_run_domain_clone(inv, body) : task_run(inv, &body->base, NULL);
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

/* Reads what all clones have in common. */
static int parse_clone_changes(struct invocation *inv, const struct clone_order *order, const Gantry__Domain *d,
			       Gantry__DomainSpec *changes, Gantry__CloneOptions *options)
{
	const char *size = order->disk_size;
	Gantry__DomainSpec before = *d->spec, *after;
	int rc;

	before.protected_ = false; /* as a clone is, unless --set says otherwise */
	after = pb_clone(&before);
	rc = apply_clone_settings(inv, order, after);
	move_changed_fields(&before, after, clone_needs_secrets(order), changes, options);
	gantry__domain_spec__free_unpacked(after, NULL);
	new_domain_add_labels(inv, &options->labels, &options->n_labels);
	options->ha = order->ha;
	if (order->ha || invocation_option(inv, "no-ha"))
		options->ha_choice_case = GANTRY__CLONE_OPTIONS__HA_CHOICE_HA;
	if (invocation_option(inv, "user-data"))
		pb_string_append(&options->cleared, &options->n_cleared, "cloud_init.user_data");
	return rc == 0 && size ? cmd_parse_volume_size(inv, size, &options->disk_bytes) : rc;
}

static int check_clone_pool(struct invocation *inv, const char *pool, const Gantry__DomainSpec *source)
{
	for (size_t i = 0; pool && i < source->n_disks; i++) {
		const Gantry__Disk *disk = source->disks[i];

		if (derived_is_disk_writable(disk) && *disk->pool && strcmp(disk->pool, pool) != 0)
			return err_set_status(&inv->err, EINVAL, STATUS(CONSTRAINT),
					      "clones of '%s' are created in its pool %s: omit --pool, then move each "
					      "volume with 'clusterctl vol move %s/VOLUME %.60s'",
					      source->name, disk->pool, disk->pool, pool);
	}
	return 0;
}

static int clone_domain(struct invocation *inv, const struct clone_order *order, const Gantry__Domain *d)
{
	Gantry__CmdDomainClone *body = PB_NEW(Gantry__CmdDomainClone, gantry__cmd_domain_clone__init);
	Gantry__CloneOptions *options = PB_NEW(Gantry__CloneOptions, gantry__clone_options__init);
	Gantry__DomainSpec *like = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	struct per_clone_values own = {0};
	int rc = check_clone_pool(inv, order->pool, d->spec) ?: parse_clone_changes(inv, order, d, like, options);

	if (rc == 0)
		rc = name_range_expand(order->names, &own.names, &own.n_names, &inv->err);
	if (rc == 0)
		rc = parse_clone_cloud_init(inv, like, &own);
	for (size_t i = 0; rc == 0 && i < own.n_names; i++) {
		rc = set_per_clone_cloud_init(inv, &own, i, like);
		pb_set_string(&like->name, own.names[i]);
		PB_APPEND(body, clones, pb_clone(like));
		PB_APPEND(body, options, pb_clone(options));
	}
	if (rc == 0)
		rc = propose_domain_clone(inv, order, d, body);
	gantry__cmd_domain_clone__free_unpacked(body, NULL);
	gantry__clone_options__free_unpacked(options, NULL);
	pb_set_string_array(&own.names, &own.n_names, NULL, 0);
	pb_set_string_array(&own.addresses, &own.n_addresses, NULL, 0);
	pb_set_string_array(&own.hostnames, &own.n_hostnames, NULL, 0);
	gantry__domain_spec__free_unpacked(like, NULL);
	return rc;
}

int new_domain_clone(struct invocation *inv, const struct clone_order *order)
{
	Gantry__CtlModel *m = NULL;
	int rc = (clone_needs_secrets(order) ? cmd_fetch_domain_with_secrets
					     : cmd_fetch_domain_state)(inv, order->source, &m);

	if (rc < 0)
		return rc;
	const Gantry__Domain *d = view_find_domain(m, order->source);
	rc = d ? clone_domain(inv, order, d)
	       : err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				"no template or domain '%.60s'; see 'clusterctl template list' and "
				"'clusterctl list'",
				order->source);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_clone(struct invocation *inv)
{
	const char *settings[COMMAND_OPTIONS_MAX] = {invocation_option(inv, "set")};
	struct clone_order order = {.source = inv->args[0],
				    .names = inv->args[1],
				    .disk_size = invocation_option(inv, "disk-size"),
				    .settings = settings,
				    .n_settings = settings[0] != NULL,
				    .dry_run = invocation_option(inv, "dry-run")};

	if (!settings[0] && inv->n_args > 2)
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"unexpected argument '%.60s': settings follow --set; for several clones use a range: web[1-20]",
			inv->args[2]);
	/* In --set memory=2048 vcpus=2 the second setting is an argument. */
	for (size_t i = 2; i < inv->n_args && order.n_settings < ARRAY_SIZE(settings); i++)
		settings[order.n_settings++] = inv->args[i];
	return new_domain_clone(inv, &order);
}
