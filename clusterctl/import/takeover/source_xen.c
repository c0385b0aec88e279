/* A Xen host with xl. Its machines are the files /etc/xen/NAME.cfg and those in /etc/xen/auto, which xendomains starts
 * with the host. A machine that is held has neither: its file is /etc/xen/NAME.cfg.taken-over. */
#include <errno.h>
#include <inttypes.h>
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

/* Returns the names of the running domains as the keys of an object. *ret: a new reference. */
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
		*end = '\0';
		if (line != table && line[0] != '\0' && strcmp(line, "Domain-0") != 0)
			json_object_set_new(*ret, line, json_true());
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
	.hold = move_xen_config_aside,
	.shut_down = shut_down_xen_domain,
	.rewrite = rewrite_xen_config,
	.release = restore_xen_config,
	.start = start_xen_domain,
	.resume = restore_xen_autostart,
};
