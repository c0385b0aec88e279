#include "hypervisor/qemu/qemu_components.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/qemu/qemu_args.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/subprocess.h"
#include "lib/spec/host_component.h"

#define PROBE_TIMEOUT_MS 60000 /* 0.1 s on an idle host */
#define VIRTIOFSD_DESCRIPTOR "/usr/share/qemu/vhost-user/50-virtiofsd.json"
#define MISSING_IF(missing, component) ((uint32_t)(missing) << COMPONENT_##component)

/* ---- modules ---- */

/* QEMU lists the block drivers that it was built with, not those that it can load. So each one is asked to open a node
 * with an invalid name, which QEMU checks after it has loaded the driver, and before the driver connects. */
#define DEVICE(type) "device-list-properties", "\"typename\":\"" type "\"", "not found"
#define DRIVER(name, more) "blockdev-add", "\"driver\":\"" name "\",\"node-name\":\"-\"," more, "Unknown driver"

static const struct {
	enum host_component component;
	const char *command, *arguments;
	const char *error; /* a part of the error if the module is missing */
} modules[] = {
	{COMPONENT_QXL, DEVICE("qxl-vga")},
	{COMPONENT_VIRTIO_VGA, DEVICE("virtio-vga")},
	{COMPONENT_USB_HOST, DEVICE("usb-host")},
	{COMPONENT_BLOCK_NFS, DRIVER("nfs", "\"path\":\"\",\"server\":{\"type\":\"inet\",\"host\":\"\"}")},
	{COMPONENT_BLOCK_RBD, DRIVER("rbd", "\"pool\":\"\",\"image\":\"\"")},
};

struct probe {
	qemu_components_cb cb;
	void *data;
};

uint32_t qemu_components_parse_missing_modules(const char *lines)
{
	uint32_t missing = 0;

	for (const char *line = lines, *end; *line; line = end + (*end == '\n')) {
		const char *text;
		json_t *message;
		int i;

		end = strchrnul(line, '\n');
		message = json_loadb(line, (size_t)(end - line), 0, NULL);
		if (json_unpack(message, "{s:i, s:{s:s}}", "id", &i, "error", "desc", &text) == 0 &&
		    (size_t)i < ARRAY_SIZE(modules) && strstr(text, modules[i].error))
			missing |= 1u << modules[i].component;
		json_decref(message);
	}
	return missing;
}

static void on_modules_probed(void *data, const struct subprocess_result *result)
{
	_cleanup_free_ struct probe *p = data;
	struct err err = {0};
	int rc = subprocess_check_exit(result, "QEMU", &err);

	if (rc < 0)
		err_prefix(&err, rc, "cannot query QEMU's modules");
	p->cb(p->data, rc, rc < 0 ? 0 : qemu_components_parse_missing_modules(result->out), &err);
}

int qemu_components_probe_modules(uv_loop_t *loop, const char *binary, const struct accel_info *accel,
				  qemu_components_cb cb, void *data, struct err *err)
{
	const char *const argv[] = {
		binary,	    "-M",   "none", "-accel", accel->accel, "-S", "-nodefaults", "-no-user-config",
		"-display", "none", "-qmp", "stdio",  NULL};
	struct subprocess_options options = {
		.argv = argv, .output_bytes = LIMIT_QEMU_FACTS_BYTES, .timeout_ms = PROBE_TIMEOUT_MS};
	struct probe *p = mem_alloc(sizeof(*p));
	struct buf commands = {0};
	int rc;

	*p = (struct probe){cb, data};
	buf_printf(&commands, "{\"execute\":\"qmp_capabilities\"}\n");
	for (size_t i = 0; i < ARRAY_SIZE(modules); i++)
		buf_printf(&commands, "{\"execute\":\"%s\",\"id\":%zu,\"arguments\":{%s}}\n", modules[i].command, i,
			   modules[i].arguments);
	buf_printf(&commands, "{\"execute\":\"quit\"}\n");
	options.stdin_text = buf_str(&commands);
	rc = subprocess_run(loop, &options, on_modules_probed, p, NULL, err);
	buf_free(&commands);
	if (rc < 0)
		free(p);
	return rc;
}

/* ---- programs and firmware ---- */

char *qemu_components_find_program(const char *name)
{
	if (strchr(name, '/'))
		return access(name, X_OK) == 0 ? str_dup(name) : NULL;
	for (const char *dir = getenv("PATH") ?: "/usr/bin:/bin", *end; *dir; dir = end + (*end == ':')) {
		char *path;

		end = strchrnul(dir, ':');
		path = str_printf("%.*s/%s", (int)(end - dir), dir, name);
		if (access(path, X_OK) == 0)
			return path;
		free(path);
	}
	return NULL;
}

static bool is_program_missing(const char *name)
{
	_cleanup_free_ char *path = qemu_components_find_program(name);

	return !path;
}

const char *qemu_components_virtiofsd_path(void)
{
	/* Debian 12 has it with QEMU, later releases have a package of its own. */
	static const char *const own = "/usr/libexec/virtiofsd", *const of_qemu = "/usr/lib/qemu/virtiofsd";

	return access(of_qemu, X_OK) == 0 ? of_qemu : own;
}

/* The package describes its back end in the format of QEMU's docs/interop/vhost-user.json. */
bool qemu_components_virtiofsd_migrates(void)
{
	json_t *descriptor = json_load_file(VIRTIOFSD_DESCRIPTOR, 0, NULL), *feature;
	_cleanup_free_ char *used = realpath(qemu_components_virtiofsd_path(), NULL),
			    *described = realpath(json_string_value(json_object_get(descriptor, "binary")) ?: "", NULL);
	bool migrates = false;
	size_t i;

	json_array_foreach (json_object_get(descriptor, "features"), i, feature)
		migrates |= strcmp(json_string_value(feature) ?: "", "migrate-precopy") == 0;
	json_decref(descriptor);
	return migrates && used && described && strcmp(used, described) == 0;
}

uint32_t qemu_components_find_missing_files(void)
{
	return MISSING_IF(is_program_missing(qemu_components_virtiofsd_path()), VIRTIOFSD) |
	       MISSING_IF(!qemu_components_virtiofsd_migrates(), VIRTIOFSD_MIGRATION) |
	       MISSING_IF(is_program_missing("swtpm"), SWTPM) | MISSING_IF(is_program_missing("xorriso"), XORRISO) |
	       MISSING_IF(access(QEMU_UEFI_CODE, R_OK) < 0, OVMF) |
	       MISSING_IF(access(QEMU_UEFI_SECURE_CODE, R_OK) < 0, OVMF_SECURE_BOOT);
}
