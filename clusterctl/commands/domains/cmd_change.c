/* Changes to a domain's memory, vCPUs, disks, NICs and CD-ROMs, with xl's arguments. */
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/disk_limits.h"
#include "lib/spec/spec.h"
#include "lib/spec/vdev.h"
#include "lib/spec/xlcfg_vif.h"

#define WHAT(x) GANTRY__CMD_DOMAIN_CHANGE__WHAT_##x

static int run_domain_reconfigure_task(struct invocation *inv, Gantry__CmdDomainChange *body)
{
	body->domain = (char *)inv->args[0];
	return task_run(inv, &body->base, NULL);
}

/* ---- memory and vCPUs ---- */

/* Parses a size as xl does: without a unit it is in MiB; "b" means bytes. */
static int parse_memory_size(struct invocation *inv, uint64_t *ret)
{
	const char *text = inv->args[1];
	size_t digits = strspn(text, "0123456789");
	_cleanup_free_ char *upper = str_printf("%s%s", text, text[digits] == '\0' ? "M" : "");

	if (upper[digits + 1] == '\0')
		upper[digits] = (char)toupper((unsigned char)upper[digits]);
	if (digits > 0 && strcmp(upper + digits, "B") == 0)
		upper[digits] = '\0';
	return units_parse_bytes("the memory", upper, 0, ret, &inv->err);
}

int cmd_mem_set(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	int rc = parse_memory_size(inv, &body.memory_bytes);

	body.what_case = WHAT(MEMORY_BYTES);
	body.break_reserve = invocation_option(inv, "break-reserve") != NULL;
	return rc < 0 ? rc : run_domain_reconfigure_task(inv, &body);
}

int cmd_mem_max(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	int rc = parse_memory_size(inv, &body.max_memory_bytes);

	body.what_case = WHAT(MAX_MEMORY_BYTES);
	body.break_reserve = invocation_option(inv, "break-reserve") != NULL;
	return rc < 0 ? rc : run_domain_reconfigure_task(inv, &body);
}

int cmd_vcpu_set(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	uint64_t vcpus = 0;
	int rc = units_parse_number("the number of vCPUs", inv->args[1], 1, LIMIT_DOMAIN_VCPUS, &vcpus, &inv->err);

	body.what_case = WHAT(VCPUS);
	body.break_reserve = invocation_option(inv, "break-reserve") != NULL;
	body.vcpus = (uint32_t)vcpus;
	return rc < 0 ? rc : run_domain_reconfigure_task(inv, &body);
}

/* ---- disks ---- */

/* Joins the arguments of one device, which may be one word or several. */
static char *concat_device_cli_args(struct invocation *inv, size_t first)
{
	struct buf text = {0};

	for (size_t i = first; i < inv->n_args; i++)
		buf_printf(&text, "%s%s", i > first ? "," : "", inv->args[i]);
	char *joined = str_dup(buf_str(&text));
	buf_free(&text);
	return joined;
}

static void print_device_parse_warning(void *data, size_t offset, const char *text)
{
	fprintf(stderr, "clusterctl: warning: %s\n", text);
}

static int fail_invalid_device_spec(struct invocation *inv, const char *what, const char *text)
{
	struct err why = inv->err;

	return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s '%s': %s", what, text, why.text);
}

char *cmd_find_unused_vdev(const Gantry__DomainSpec *spec)
{
	struct vdev vdev;

	for (char letter = 'a'; letter <= 'z'; letter++) {
		bool taken = false;
		/* Compares device names: xvda, sda and hda are all the first disk of a guest. */
		for (size_t i = 0; i < spec->n_disks; i++)
			taken |= vdev_parse(spec->disks[i]->vdev, &vdev) == 0 && vdev.disk == (uint32_t)(letter - 'a');
		if (!taken)
			return str_printf("xvd%c", letter);
	}
	return NULL;
}

/* Adds the next free device name if the disk has none. */
static int parse_disk_and_assign_vdev(struct invocation *inv, const char *text, Gantry__Disk **ret)
{
	struct err first = inv->err;
	Gantry__CtlModel *m = NULL;
	size_t offset;
	int rc = cmd_fetch_domain_state(inv, inv->args[0], &m);
	const Gantry__Domain *d = NULL;

	if (rc == 0)
		rc = cmd_find_domain(inv, m, &d);
	_cleanup_free_ char *vdev = rc == 0 ? cmd_find_unused_vdev(d->spec) : NULL;
	_cleanup_free_ char *whole = vdev ? str_printf("vdev=%s,%s", vdev, text) : NULL;
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	if (rc < 0)
		return rc;
	if (whole && xlcfg_disk_parse(whole, ret, &offset, print_device_parse_warning, NULL, NULL) == 0)
		return 0;
	inv->err = first;
	return fail_invalid_device_spec(inv, "disk", text);
}

int cmd_block_attach(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	_cleanup_free_ char *text = concat_device_cli_args(inv, 1);
	size_t offset;
	int rc = xlcfg_disk_parse(text, &body.attach_disk, &offset, print_device_parse_warning, NULL, &inv->err);

	if (rc < 0)
		rc = parse_disk_and_assign_vdev(inv, text, &body.attach_disk);
	if (rc < 0)
		return rc;
	body.what_case = WHAT(ATTACH_DISK);
	rc = domain_file_resolve_disk_path(inv, body.attach_disk);
	rc = rc < 0 ? rc : run_domain_reconfigure_task(inv, &body);
	gantry__disk__free_unpacked(body.attach_disk, NULL);
	return rc;
}

/* *ret: the device name in the domain's specification; `text` may also be the device's number. Unknown names are
 * returned unchanged. Owner: caller. */
static int resolve_disk_name(struct invocation *inv, const char *text, char **ret)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Domain *d;
	struct vdev requested, vdev;
	int rc;

	*ret = str_dup(text);
	if (!isdigit((unsigned char)text[0]) || vdev_parse(text, &requested) < 0)
		return 0;
	rc = cmd_fetch_domain_state(inv, inv->args[0], &m);
	if (rc < 0)
		return rc;
	d = view_find_domain(m, inv->args[0]);
	for (size_t i = 0; d && i < d->spec->n_disks; i++) {
		if (vdev_parse(d->spec->disks[i]->vdev, &vdev) < 0 || vdev_compare_disk_order(&vdev, &requested) != 0)
			continue;
		free(*ret);
		*ret = str_dup(d->spec->disks[i]->vdev);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return 0;
}

int cmd_block_detach(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	_cleanup_free_ char *vdev = NULL;
	int rc = resolve_disk_name(inv, inv->args[1], &vdev);

	body.what_case = WHAT(DETACH_DISK);
	body.force = invocation_option(inv, "force") != NULL;
	body.detach_disk = vdev;
	return rc < 0 ? rc : run_domain_reconfigure_task(inv, &body);
}

static int parse_disk_io_limits(struct invocation *inv, Gantry__DiskLimits **ret)
{
	_cleanup_free_ char *text = concat_device_cli_args(inv, 2);
	int rc = 0;

	for (char *rest = strcmp(text, "none") == 0 ? NULL : text; rc == 0 && rest;) {
		char *value = strsep(&rest, ","), *key = strsep(&value, "=");

		rc = disk_limits_set_option(ret, key, value ? value : "", &inv->err);
	}
	return rc < 0 ? fail_invalid_device_spec(inv, "disk", inv->args[1]) : 0;
}

int cmd_block_limit(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	Gantry__Disk disk = GANTRY__DISK__INIT;
	_cleanup_free_ char *vdev = NULL;
	int rc = parse_disk_io_limits(inv, &disk.limits);

	if (rc == 0)
		rc = resolve_disk_name(inv, inv->args[1], &vdev);
	disk.vdev = vdev;
	body.what_case = WHAT(LIMIT_DISK);
	body.limit_disk = &disk;
	rc = rc < 0 ? rc : run_domain_reconfigure_task(inv, &body);
	free(disk.limits);
	return rc;
}

int cmd_cd_insert(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	/* The target comes last, because it may contain commas. Old scripts still use file:/x.iso. */
	const char *target = inv->args[2], *path = strstr(target, ":/");
	bool prefixed = path && (strncmp(target, "file:/", 6) == 0 || strncmp(target, "phy:/", 5) == 0 ||
				 strncmp(target, "raw:/", 5) == 0);
	_cleanup_free_ char *text =
		str_printf("vdev=%s,devtype=cdrom,access=ro,target=%s", inv->args[1], prefixed ? path + 1 : target);
	size_t offset;
	int rc = xlcfg_disk_parse(text, &body.medium, &offset, print_device_parse_warning, NULL, &inv->err);

	if (rc < 0)
		return fail_invalid_device_spec(inv, "ISO image", inv->args[2]);
	body.what_case = WHAT(MEDIUM);
	rc = run_domain_reconfigure_task(inv, &body);
	gantry__disk__free_unpacked(body.medium, NULL);
	return rc;
}

int cmd_cd_eject(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	Gantry__Disk none = GANTRY__DISK__INIT;

	none.vdev = (char *)inv->args[1];
	none.empty = true;
	body.what_case = WHAT(MEDIUM);
	body.medium = &none;
	return run_domain_reconfigure_task(inv, &body);
}

/* ---- NICs ---- */

int cmd_network_attach(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	_cleanup_free_ char *text = concat_device_cli_args(inv, 1);
	Gantry__Nic *nic = NULL;
	size_t offset;
	int rc = xlcfg_vif_parse(text, &nic, &offset, print_device_parse_warning, NULL, &inv->err);

	if (rc < 0)
		rc = fail_invalid_device_spec(inv, "NIC", text);
	if (nic)
		PB_APPEND(spec, nics, nic);
	if (rc == 0) {
		cmd_warn_of_missing_bridges(inv, spec);
		body.what_case = WHAT(ATTACH_NIC);
		body.attach_nic = nic;
		rc = run_domain_reconfigure_task(inv, &body);
	}
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

int cmd_network_detach(struct invocation *inv)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;

	body.what_case = WHAT(DETACH_NIC);
	body.detach_nic = (char *)inv->args[1];
	return run_domain_reconfigure_task(inv, &body);
}

/* ---- lists ---- */

static int fetch_domain(struct invocation *inv, Gantry__CtlModel **ret_model, const Gantry__Domain **ret)
{
	int rc = cmd_fetch_domain_state(inv, inv->args[0], ret_model);

	if (rc < 0)
		return rc;
	*ret = view_find_domain(*ret_model, inv->args[0]);
	return *ret ? 0
		    : err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'",
				     inv->args[0]);
}

static void add_disk_table_row(struct output_table *t, const Gantry__Disk *disk)
{
	char *const cells[] = {
		str_dup(disk->vdev),
		disk->empty		? str_dup("-")
		: disk->pool[0] != '\0' ? str_printf("%s/%s", disk->pool, disk->volume)
					: str_dup(disk->path),
		str_dup(disk->empty ? "-" : pbjson_enum_to_string(&gantry__disk_format__descriptor, disk->format)),
		str_dup(disk->cdrom	 ? "cdrom"
			: disk->readonly ? "ro"
					 : "rw"),
		disk->limits ? disk_limits_to_string(disk->limits) : str_dup("-"),
	};

	output_table_add_row(t, cells, pbjson_from_message(&disk->base, true));
}

int cmd_block_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Vdev", .rows = "disks"}, {"Target", false}, {"Format", false}, {"Access", false}, {"Limits", false}};
	const Gantry__Domain *d;
	Gantry__CtlModel *m = NULL;
	int rc = fetch_domain(inv, &m, &d);

	if (rc == 0) {
		struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
		for (size_t i = 0; i < d->spec->n_disks; i++)
			add_disk_table_row(t, d->spec->disks[i]);
		rc = output_table_print_and_free(t, &inv->err);
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static void add_nic_row(struct output_table *t, const Gantry__Nic *nic, size_t i)
{
	uint32_t number = nic->number != 0 ? nic->number - 1 : (uint32_t)i;
	char *const cells[] = {
		str_printf("%u", number),
		str_dup(nic->mac),
		str_dup(nic->bridge[0] != '\0' ? nic->bridge : "(default)"),
		str_dup(nic->model[0] != '\0' ? nic->model : "(default)"),
	};
	json_t *json = pbjson_from_message(&nic->base, true);

	json_object_set_new(json, "idx", json_integer(number));
	output_table_add_row(t, cells, json);
}

int cmd_network_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Idx", true, .rows = "NICs"}, {"Mac", false}, {"Bridge", false}, {"Model", false}};
	const Gantry__Domain *d;
	Gantry__CtlModel *m = NULL;
	int rc = fetch_domain(inv, &m, &d);

	if (rc == 0) {
		struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
		for (size_t i = 0; i < d->spec->n_nics; i++)
			add_nic_row(t, d->spec->nics[i], i);
		rc = output_table_print_and_free(t, &inv->err);
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
