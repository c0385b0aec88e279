/* A Xen host with xl. Its machines are the files /etc/xen/NAME.cfg and those in /etc/xen/auto, which xendomains starts
 * with the host. A machine that is held has neither: its file is /etc/xen/NAME.cfg.taken-over. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "clusterctl/import/takeover/source.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/xlcfg.h"

#define XEN_CONFIG_DIR "/etc/xen"
#define AUTO XEN_CONFIG_DIR "/auto"
#define SAVED "/var/lib/xen/save"
#define DEFAULT_BRIDGE "xenbr0"

static const char *base_name(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? slash + 1 : path;
}

static int read_xen_config(struct source *s, const struct machine *m, char **ret)
{
	return source_ssh_command(s, ARGV("cat", "--", m->place), ret);
}

/* Returns an object with the IDs of the running domains by their names. *ret: a new reference. */
static int list_running_xen_domains(struct source *s, json_t **ret)
{
	_cleanup_free_ char *table = NULL;
	int rc = source_ssh_command(s, ARGV("xl", "list"), &table);

	*ret = json_object();
	FOR_LINES (line, table) {
		/* A name may have blanks. It is followed by five columns: ID, Mem, VCPUs, State, Time(s). */
		char *end = line + strlen(line);
		for (int column = 0; column < 5; column++) {
			while (end > line && end[-1] != ' ')
				end--;
			while (end > line && end[-1] == ' ')
				end--;
		}
		const int id = atoi(end);
		*end = '\0';
		if (line != table && line[0] != '\0' && strcmp(line, "Domain-0") != 0)
			json_object_set_new(*ret, line, json_integer(id));
	}
	return rc;
}

/* Adds the machine of a file. Its name is in the file, so the file is parsed now. */
static int add_xen_domain_from_config(struct source *s, const char *path)
{
	_cleanup_free_ char *config = NULL;
	struct xlcfg_warnings losses = {0};
	Gantry__DomainSpec *spec = NULL;
	struct machine *m;
	int read = source_ssh_command(s, ARGV("cat", "--", path), &config);

	if (read == 0)
		read = xlcfg_parse(base_name(path), config, strlen(config), NULL, 0, &spec, &losses, s->err);
	struct machine *same = spec ? source_find_takeover_vm(s, spec->name) : NULL;
	int rc = source_add_takeover_vm(s, spec && !same ? spec->name : base_name(path), path, &m);
	if (rc < 0) {
		xlcfg_warnings_free(&losses);
		if (spec)
			gantry__domain_spec__free_unpacked(spec, NULL);
		return rc;
	}
	m->config = TAKE_PTR(config);
	m->spec = spec;
	m->losses = losses;
	if (same) {
		machine_block_takeover(same, "%s describes the same domain: remove one of the files", path);
		machine_block_takeover(m, "%s describes the same domain: remove one of the files", same->place);
	}
	return machine_block_takeover_on_error(s, m, read);
}

/* links: lines of "LINK\tTARGET". */
static void record_xen_autostart_links(struct source *s, char *links)
{
	FOR_LINES (line, links) {
		const char *link = strsep(&line, "\t");
		for (size_t i = 0; line && i < s->n_machines; i++)
			if (strcmp(base_name(s->machines[i]->place), base_name(line)) == 0)
				json_object_set_new(s->machines[i]->facts, "link", json_string(link));
	}
}

static int list_xen_domains(struct source *s)
{
	_cleanup_free_ char *files = NULL, *links = NULL;
	json_auto_t *running = NULL;
	const char *name;
	struct machine *m;
	json_t *value;
	int rc = list_running_xen_domains(s, &running);

	if (rc == 0)
		rc = source_ssh_command(s,
					ARGV("find", XEN_CONFIG_DIR, "-type", "f", "-regex",
					     XEN_CONFIG_DIR "/\\([^/]*\\.cfg\\|auto/[^/]*\\)"),
					&files);
	if (rc == 0)
		rc = source_ssh_command(
			s, ARGV("find", XEN_CONFIG_DIR, "-type", "l", "-path", AUTO "/*", "-printf", "%p\\t%l\\n"),
			&links);
	FOR_LINES (path, files) {
		if (rc == 0 && path[0] != '\0')
			rc = add_xen_domain_from_config(s, path);
	}
	record_xen_autostart_links(s, links);
	json_object_foreach (running, name, value) {
		if (rc == 0 && !(m = source_find_takeover_vm(s, name)) &&
		    (rc = source_add_takeover_vm(s, name, "", &m)) == 0) {
			m->held = true;
			machine_block_takeover(m, "it runs, but has no file in " XEN_CONFIG_DIR
						  ": copy its file there as NAME.cfg");
		}
		if (rc == 0)
			m->running = true;
	}
	return rc;
}

static int inspect_xen_domain(struct source *s, struct machine *m)
{
	_cleanup_free_ char *image = str_printf(SAVED "/%s", m->id);
	bool saved;
	int rc = source_has_remote_file(s, image, &saved);

	if (saved)
		machine_block_takeover(m, "it is saved in %s, and would continue from there: restore it first", image);
	if (!m->spec)
		return rc;
	m->spec->autostart = json_object_get(m->facts, "link") || source_str_has_prefix(m->place, AUTO "/");
	for (size_t i = 0; i < m->spec->n_nics; i++)
		if (m->spec->nics[i]->bridge[0] == '\0')
			pb_set_string(&m->spec->nics[i]->bridge, DEFAULT_BRIDGE);
	if (m->spec->type != GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM)
		machine_warn_not_imported(
			m, "Xen's paravirtual devices: the guest needs virtio drivers, and xvda becomes vda");
	return rc;
}

static int is_xen_domain_running(struct source *s, const struct machine *m, bool *ret)
{
	json_auto_t *running = NULL;
	int rc = list_running_xen_domains(s, &running);

	*ret = json_object_get(running, m->id) != NULL;
	return rc;
}

/* Reverses the quoting of xenstore-ls in place. text: after the opening quote. */
static char *unquote_xenstore_value(char *text)
{
	char *out = text;

	for (const char *p = text; p[0] != '\0' && p[1] != '\0'; out++) {
		int len = 0;

		if (sscanf(p, "\\x%2hhx%n", (unsigned char *)out, &len) != 1) {
			len = 1 + (p[0] == '\\');
			*out = p[0] == '\\' && p[1] == 't' ? '\t' : p[len - 1];
		}
		p += len;
	}
	*out = '\0';
	return text;
}

/* Returns the backends of disks by their paths in XenStore, each with its keys and "domain". They are also there for a
 * domain that is dying, or that another toolstack has created. *ret: a new reference. */
static int read_xen_backends(struct source *s, json_t **ret)
{
	static const char script[] =
		"all=$(xenstore-ls -f /local/domain/0) && printf '%s\\n' \"$all\" | "
		"sed -nE '\\,^/local/domain/0/backend/[^ ]*/(params|node|physical-device-path|device-type) = ,p'";
	_cleanup_free_ char *out = NULL;
	int rc = source_ssh_command(s, ARGV("sh", "-c", script), &out);

	*ret = json_object();
	FOR_LINES (line, out) {
		int domain, end = 0, value = 0;
		char key[32];

		if (sscanf(line, "/local/domain/0/backend/%*[^/]/%9d/%*[^/]%n/%31s = \"%n", &domain, &end, key,
			   &value) != 2 ||
		    value == 0)
			continue;
		line[end] = '\0';
		if (!json_object_get(*ret, line))
			json_object_set_new(*ret, line, json_pack("{s:i}", "domain", domain));
		json_object_set_new(json_object_get(*ret, line), key,
				    json_string(unquote_xenstore_value(line + value)));
	}
	return rc;
}

static void add_xen_backend(json_t *running, const struct machine *own, const json_t *backend, struct live_disks *live)
{
	const json_t *domain = json_object_get(backend, "domain");
	/* The path follows "aio:" or "qcow2:" if QEMU serves the disk. */
	const char *params = source_json_get_string(backend, "params"), *path = strchr(params, '/') ?: params;
	const char *device = json_string_value(json_object_get(backend, "node"))
				     ?: source_json_get_string(backend, "physical-device-path");
	const char *name = json_integer_value(domain) == 0 ? "Domain-0" : "?", *key;
	_cleanup_free_ char *stub = own ? str_printf("%s-dm", own->id) : NULL;
	json_t *id;

	json_object_foreach (running, key, id)
		name = json_equal(id, domain) ? key : name;
	if (own && (strcmp(name, own->id) == 0 || strcmp(name, stub) == 0)) {
		json_object_set_new(live->own_users, device, json_true());
		if (path[0] != '\0' && strcmp(source_json_get_string(backend, "device-type"), "cdrom") != 0)
			json_object_set_new(live->own, path, json_true());
		return;
	}
	json_auto_t *user = json_sprintf("the running domain %s (ID %lld)", name, json_integer_value(domain));
	json_object_set(live->others, path, user);
	json_object_set(live->others, device, user);
}

static int read_live_xen_disks(struct source *s, const struct machine *own, struct live_disks *live)
{
	json_auto_t *running = NULL, *backends = NULL;
	const char *key;
	json_t *backend;
	int rc = read_xen_backends(s, &backends);

	if (rc < 0 || json_object_size(backends) == 0)
		return rc;
	rc = list_running_xen_domains(s, &running);
	json_object_foreach (backends, key, backend)
		add_xen_backend(running, own, backend, live);
	const json_t *id = own ? json_object_get(running, own->id) : NULL;
	_cleanup_free_ char *pid = str_printf("/local/domain/%lld/image/device-model-pid", json_integer_value(id));
	return rc == 0 && id ? source_add_own_process(s, ARGV("xenstore-read", pid), live) : rc;
}

/* Owner: caller. */
static char *moved_aside_xen_config_path(const struct machine *m)
{
	return str_printf(XEN_CONFIG_DIR "/%s.taken-over", base_name(m->place));
}

static int move_xen_config_aside(struct source *s, const struct machine *m)
{
	_cleanup_free_ char *away = moved_aside_xen_config_path(m);
	const char *link = source_json_get_string(m->facts, "link");
	int rc = m->held ? 0 : source_ssh_command(s, ARGV("mv", "-T", "--", m->place, away), NULL);

	return rc == 0 && link[0] != '\0' ? source_ssh_command(s, ARGV("rm", "-f", "--", link), NULL) : rc;
}

/* -F: a guest without Xen's drivers gets the ACPI power button. */
static int shut_down_xen_domain(struct source *s, const struct machine *m, uint32_t timeout_s)
{
	return source_ssh_command(s, ARGV("xl", "shutdown", "-F", m->id), NULL);
}

/* In xl.cfg the last assignment of a key counts, so the file keeps its lines and its comments. */
static char *rewrite_xen_config(const struct machine *m, const Gantry__DomainSpec *was, const Gantry__DomainSpec *now)
{
	_cleanup_free_ char *whole = xlcfg_write(now), *changes = NULL;
	const char *nics = strstr(whole, "\nvif = [\n"), *end = nics ? strstr(nics, "\n]\n") : NULL;
	bool same_nics = was->n_nics == now->n_nics;
	struct buf out = {0};

	if (was->memory_bytes != now->memory_bytes || was->max_memory_bytes != now->max_memory_bytes)
		buf_printf(&out, "memory = %" PRIu64 "\nmaxmem = %" PRIu64 "\n", now->memory_bytes >> 20,
			   now->max_memory_bytes >> 20);
	if (was->vcpus != now->vcpus || was->max_vcpus != now->max_vcpus)
		buf_printf(&out, "vcpus = %u\nmaxvcpus = %u\n", now->vcpus, now->max_vcpus);
	for (size_t i = 0; i < now->n_nics; i++)
		same_nics = same_nics && machine_is_nic_unchanged(was, now, now->nics[i]->mac);
	if (!same_nics && end)
		buf_printf(&out, "%.*s\n]\n", (int)(end - nics - 1), nics + 1);
	else if (!same_nics)
		buf_printf(&out, "vif = []\n");
	changes = source_buf_to_string(&out);
	return changes[0] == '\0' ? str_dup(m->config)
				  : str_printf("%s\n# Changed while it ran on Gantry:\n%s", m->config, changes);
}

static int restore_xen_config(struct source *s, const struct machine *m, const char *config)
{
	_cleanup_free_ char *away = moved_aside_xen_config_path(m);
	bool taken;
	int rc = source_has_remote_file(s, m->place, &taken);

	if (rc == 0 && taken)
		return err_set(s->err, EEXIST, "the source has a new %s: rename that", m->place);
	if (rc == 0)
		rc = source_write_remote_file(s, m, away, config);
	return rc == 0 ? source_ssh_command(s, ARGV("mv", "-T", "--", away, m->place), NULL) : rc;
}

static int start_xen_domain(struct source *s, const struct machine *m)
{
	return source_ssh_command(s, ARGV("xl", "create", m->place), NULL);
}

static int restore_xen_autostart(struct source *s, const struct machine *m, bool autostart, bool running)
{
	_cleanup_free_ char *usual = str_printf(AUTO "/%s", base_name(m->place));
	const char *link = source_json_get_string(m->facts, "link");

	if (!autostart || source_str_has_prefix(m->place, AUTO "/"))
		return 0;
	int rc = source_ssh_command(s, ARGV("mkdir", "-p", AUTO), NULL);
	return rc == 0 ? source_ssh_command(s, ARGV("ln", "-sfT", "--", m->place, link[0] != '\0' ? link : usual), NULL)
		       : rc;
}

const struct source_kind source_xen = {
	.scheme = "xen://",
	.records = "/var/lib/gantry-takeover",
	.list = list_xen_domains,
	.read_config = read_xen_config,
	.examine = inspect_xen_domain,
	.is_running = is_xen_domain_running,
	.read_live_disks = read_live_xen_disks,
	.hold = move_xen_config_aside,
	.shut_down = shut_down_xen_domain,
	.rewrite = rewrite_xen_config,
	.release = restore_xen_config,
	.start = start_xen_domain,
	.resume = restore_xen_autostart,
};
