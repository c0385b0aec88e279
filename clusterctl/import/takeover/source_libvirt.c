/* A host with libvirt and QEMU, through its virsh. A machine that is held is defined with a kernel that does not exist.
 * It is not undefined: libvirt deletes the TPM of a transient domain when that shuts down. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "clusterctl/import/takeover/source.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/spec/spec.h"
#include "lib/formats/xmlfile_reader.h"

#define NO_KERNEL "/taken-over-by-gantry"
#define VARIABLES "/var/lib/libvirt/qemu/nvram/%s_VARS.fd"
#define TPM_DIRECTORY "/var/lib/libvirt/swtpm/%s/tpm2"
#define TPM_FILE "/tpm2-00.permall"
#define VIRSH(...) ARGV("virsh", "--connect", "qemu:///system", "--quiet", __VA_ARGS__)

/* Returns the names of the domains that `virsh list` selects by these options, as the keys of an object. *ret: a new
 * reference. */
static int list_libvirt_domain_names(struct source *s, const char *state, const char *more, json_t **ret)
{
	_cleanup_free_ char *out = NULL;
	int rc = source_ssh_command(s, VIRSH("list", "--name", state, more), &out);

	*ret = json_object();
	FOR_LINES (line, out) {
		if (line[0] != '\0')
			json_object_set_new(*ret, line, json_true());
	}
	return rc;
}

static int read_libvirt_domain_xml(struct source *s, const struct machine *m, char **ret)
{
	return source_ssh_command(s, VIRSH("dumpxml", "--inactive", "--security-info", "--domain", m->id), ret);
}

static int list_libvirt_domains(struct source *s)
{
	static const char *const groups[] = {"--transient", "--autostart", "--with-snapshot", "--with-managed-save"};
	json_auto_t *all = NULL, *active = NULL;
	const char *name;
	struct machine *m;
	json_t *value;
	int rc = list_libvirt_domain_names(s, "--all", NULL, &all);

	s->facts = json_object();
	if (rc == 0)
		rc = list_libvirt_domain_names(s, NULL, NULL, &active);
	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(groups); i++) {
		rc = list_libvirt_domain_names(s, "--all", groups[i], &value);
		json_object_set_new(s->facts, groups[i], value);
	}
	json_object_foreach (all, name, value) {
		if (rc < 0 || (rc = source_add_takeover_vm(s, name, "", &m)) < 0)
			break;
		m->running = json_object_get(active, name) != NULL;
		m->held = json_object_get(json_object_get(s->facts, "--transient"), name) != NULL;
		if (m->held)
			machine_block_takeover(m, "it is transient, so another program may manage it: define it first");
		else
			rc = machine_block_takeover_on_error(s, m, read_libvirt_domain_xml(s, m, &m->config));
		m->held |= m->config && strstr(m->config, "<kernel>" NO_KERNEL);
	}
	return rc;
}

/* ---- what a machine has ---- */

static int resolve_libvirt_volume_path(struct source *s, Gantry__Disk *disk)
{
	_cleanup_free_ char *path = NULL;
	int rc = source_ssh_command(s, VIRSH("vol-path", "--pool", disk->pool, "--vol", disk->volume), &path);

	if (rc < 0)
		return rc;
	path[strcspn(path, "\n")] = '\0';
	pb_set_string(&disk->path, path);
	pb_set_string(&disk->pool, NULL);
	pb_set_string(&disk->volume, NULL);
	return 0;
}

/* Looks at what libvirt_xml_read() leaves out. */
static void examine_libvirt_devices(struct machine *m, const xmlNode *devices)
{
	for (const xmlNode *device = devices ? devices->children : NULL; device; device = device->next) {
		const char *mac = xmlfile__attribute(xmlfile__child(device, "mac"), "address"),
			   *type = xmlfile__attribute(device, "type"),
			   *network = xmlfile__attribute(xmlfile__child(device, "source"), "network");
		Gantry__Nic *nic = (Gantry__Nic *)machine_find_nic(m->spec, mac);

		if (xmlfile__is_element(device, "hostdev") || xmlfile__is_element(device, "filesystem") ||
		    strcmp(type, "hostdev") == 0)
			machine_block_takeover(
				m,
				"it uses a device or directory of its host (<%s>): remove that, and add it again here",
				device->name);
		else if (xmlfile__is_element(device, "interface") && nic && nic->bridge[0] == '\0')
			pb_set_string(&nic->bridge, network[0] != '\0' ? network : type);
		else if (xmlfile__child(device, "shareable") || xmlfile__child(device, "encryption") ||
			 xmlfile__child(xmlfile__child(device, "source"), "encryption"))
			machine_block_takeover(m, "it has a disk that is shared, or encrypted by libvirt");
	}
}

/* Before its first start, and in older releases, the definition does not name the file. */
static void locate_libvirt_nvram_file(struct machine *m, const xmlNode *nvram)
{
	const char *file = xmlfile__attribute(xmlfile__child(nvram, "source"), "file");
	_cleanup_free_ char *text = xmlfile__text(nvram), *usual = str_printf(VARIABLES, m->id);

	machine_set_firmware_location(m, MACHINE_UEFI_VARS,
				      file[0] == '/'   ? file
				      : text[0] == '/' ? text
						       : usual,
				      strcmp(xmlfile__attribute(nvram, "format"), "qcow2") == 0);
}

static void locate_libvirt_tpm_state_file(struct machine *m, const xmlNode *backend)
{
	const xmlNode *own = xmlfile__child(backend, "source");
	const char *path = xmlfile__attribute(own, "path");
	_cleanup_free_ char *usual = str_printf(TPM_DIRECTORY, m->spec->uuid),
			    *file = str_printf("%s%s", path[0] == '/' ? path : usual,
					       strcmp(xmlfile__attribute(own, "type"), "file") == 0 ? "" : TPM_FILE);

	if (strcmp(xmlfile__attribute(backend, "type"), "emulator") == 0)
		machine_set_firmware_location(m, MACHINE_TPM, file, false);
}

static int inspect_libvirt_domain(struct source *s, struct machine *m)
{
	xmlDoc *doc = NULL;
	int rc = libvirt_xml_read(m->id, m->config, strlen(m->config), &m->spec, &m->losses, s->err);

	if (json_object_get(json_object_get(s->facts, "--with-snapshot"), m->id))
		machine_block_takeover(m, "it has snapshots: delete them ('virsh snapshot-delete')");
	if (json_object_get(json_object_get(s->facts, "--with-managed-save"), m->id))
		machine_block_takeover(m, "it is saved: start it first");
	if (rc == 0)
		rc = xmlfile__parse_document(m->id, m->config, strlen(m->config), "domain", "a libvirt domain", &doc,
					     s->err);
	if (rc < 0)
		return machine_block_takeover_on_error(s, m, rc);
	const xmlNode *root = xmlDocGetRootElement(doc), *devices = xmlfile__child(root, "devices");
	examine_libvirt_devices(m, devices);
	locate_libvirt_nvram_file(m, xmlfile__child(xmlfile__child(root, "os"), "nvram"));
	locate_libvirt_tpm_state_file(m, xmlfile__child(xmlfile__child(devices, "tpm"), "backend"));
	xmlFreeDoc(doc);
	m->spec->autostart = json_object_get(json_object_get(s->facts, "--autostart"), m->id) != NULL;
	for (size_t i = 0; rc == 0 && i < m->spec->n_disks; i++)
		if (m->spec->disks[i]->pool[0] != '\0' && !m->spec->disks[i]->cdrom)
			rc = resolve_libvirt_volume_path(s, m->spec->disks[i]);
	return machine_block_takeover_on_error(s, m, rc);
}

/* ---- taking it, and giving it back ---- */

static int is_libvirt_domain_running(struct source *s, const struct machine *m, bool *ret)
{
	json_auto_t *active = NULL;
	int rc = list_libvirt_domain_names(s, NULL, NULL, &active);

	*ret = json_object_get(active, m->id) != NULL;
	return rc;
}

static int read_live_libvirt_disks(struct source *s, const struct machine *own, struct live_disks *live)
{
	if (!own)
		return 0;
	_cleanup_free_ char *file = str_printf("/run/libvirt/qemu/%s.pid", own->id), *xml = NULL;
	xmlDoc *doc = NULL;
	int rc = source_ssh_command(s, VIRSH("dumpxml", "--domain", own->id), &xml);
	if (rc == 0)
		rc = xmlfile__parse_document(own->id, xml, strlen(xml), "domain", "a libvirt domain", &doc, s->err);
	if (rc < 0)
		return rc;
	const xmlNode *devices = xmlfile__child(xmlDocGetRootElement(doc), "devices");
	for (const xmlNode *disk = devices ? devices->children : NULL; disk; disk = disk->next) {
		const char *type = xmlfile__attribute(disk, "type"),
			   *key = strcmp(type, "block") == 0	 ? "dev"
				  : strcmp(type, "network") == 0 ? "name"
								 : "file",
			   *path = xmlfile__attribute(xmlfile__child(disk, "source"), key);

		if (strcmp(xmlfile__attribute(disk, "device"), "disk") == 0 && path[0] != '\0')
			json_object_set_new(live->own, path, json_true());
	}
	xmlFreeDoc(doc);
	return source_add_own_process(s, ARGV("cat", file), live);
}

static void remove_xml_node(const xmlNode *node)
{
	xmlUnlinkNode((xmlNode *)node);
	xmlFreeNode((xmlNode *)node);
}

/* Frees the document. Owner: caller. */
static char *xml_to_string(xmlDoc *doc)
{
	xmlChar *text = NULL;
	int len;

	xmlDocDumpMemoryEnc(doc, &text, &len, "UTF-8");
	char *config = str_dup(text ? (const char *)text : "");
	xmlFree(text);
	xmlFreeDoc(doc);
	return config;
}

static int define_libvirt_domain(struct source *s, const struct machine *m, const char *config)
{
	return source_ssh_command_with_stdin(s, VIRSH("define", "/dev/stdin"), config);
}

static int make_libvirt_domain_unbootable(struct source *s, const struct machine *m)
{
	xmlDoc *doc = NULL;

	if (m->held)
		return 0;
	int rc = xmlfile__parse_document(m->id, m->config, strlen(m->config), "domain", "a libvirt domain", &doc,
					 s->err);
	if (rc < 0)
		return rc;
	xmlNode *os = (xmlNode *)xmlfile__child(xmlDocGetRootElement(doc), "os");
	remove_xml_node(xmlfile__child(os, "kernel"));
	xmlNewTextChild(os, NULL, BAD_CAST "kernel", BAD_CAST NO_KERNEL);
	_cleanup_free_ char *config = xml_to_string(doc);
	return define_libvirt_domain(s, m, config);
}

static int shut_down_libvirt_domain(struct source *s, const struct machine *m, uint32_t timeout_s)
{
	return source_ssh_command(s, VIRSH("shutdown", "--domain", m->id), NULL);
}

/* Replaces the child of this name by one with an attribute and a text (NULL: none). */
static xmlNode *replace_xml_child(xmlNode *parent, const char *name, const char *attribute, const char *value,
				  const char *text)
{
	remove_xml_node(xmlfile__child(parent, name));
	xmlNode *node = xmlNewTextChild(parent, NULL, BAD_CAST name, BAD_CAST text);
	xmlSetProp(node, BAD_CAST attribute, BAD_CAST value);
	return node;
}

/* networks: the names of libvirt's own networks, as the keys of an object. */
static void set_libvirt_nic_source(xmlNode *interface, const Gantry__DomainSpec *spec, const Gantry__Nic *nic,
				   const json_t *networks)
{
	const char *type = nic->bridge[0] == '\0' || json_object_get(networks, nic->bridge) ? "network" : "bridge";
	_cleanup_free_ char *tag = str_printf("%u", vlan_parse_untagged(nic->vlan));

	xmlSetProp(interface, BAD_CAST "type", BAD_CAST type);
	replace_xml_child(interface, "mac", "address", nic->mac, NULL);
	replace_xml_child(interface, "source", type, nic->bridge[0] != '\0' ? nic->bridge : "default", NULL);
	replace_xml_child(interface, "model", "type", spec_nic_model(spec, nic), NULL);
	remove_xml_node(xmlfile__child(interface, "vlan"));
	if (vlan_parse_untagged(nic->vlan) != 0)
		replace_xml_child(xmlNewChild(interface, NULL, BAD_CAST "vlan", NULL), "tag", "id", tag, NULL);
}

static void rewrite_libvirt_nics(xmlNode *devices, const Gantry__DomainSpec *was, const Gantry__DomainSpec *now)
{
	json_auto_t *networks = json_object();

	for (const xmlNode *nic = devices->children; nic; nic = nic->next)
		json_object_set_new(networks, xmlfile__attribute(xmlfile__child(nic, "source"), "network"),
				    json_true());
	for (xmlNode *nic = devices->children, *next; nic; nic = next) {
		const char *mac = xmlfile__attribute(xmlfile__child(nic, "mac"), "address");
		next = nic->next;
		if (!xmlfile__is_element(nic, "interface") || !machine_find_nic(was, mac) ||
		    machine_is_nic_unchanged(was, now, mac))
			continue;
		if (machine_find_nic(now, mac))
			set_libvirt_nic_source(nic, now, machine_find_nic(now, mac), networks);
		else
			remove_xml_node(nic);
	}
	for (size_t i = 0; i < now->n_nics; i++)
		if (!machine_find_nic(was, now->nics[i]->mac))
			set_libvirt_nic_source(xmlNewChild(devices, NULL, BAD_CAST "interface", NULL), now,
					       now->nics[i], networks);
}

static char *rewrite_libvirt_domain_xml(const struct machine *m, const Gantry__DomainSpec *was,
					const Gantry__DomainSpec *now)
{
	_cleanup_free_ char *memory = str_printf("%" PRIu64, now->memory_bytes >> 10),
			    *most = str_printf("%" PRIu64, now->max_memory_bytes >> 10),
			    *vcpus = str_printf("%u", now->vcpus), *max_vcpus = str_printf("%u", now->max_vcpus);
	xmlDoc *doc = NULL;

	if (xmlfile__parse_document(m->id, m->config, strlen(m->config), "domain", "a libvirt domain", &doc, NULL) < 0)
		return str_dup(m->config);
	xmlNode *root = xmlDocGetRootElement(doc), *devices = (xmlNode *)xmlfile__child(root, "devices");
	if (was->memory_bytes != now->memory_bytes || was->max_memory_bytes != now->max_memory_bytes) {
		replace_xml_child(root, "memory", "unit", "KiB", most);
		replace_xml_child(root, "currentMemory", "unit", "KiB", memory);
	}
	if (was->vcpus != now->vcpus || was->max_vcpus != now->max_vcpus)
		replace_xml_child(root, "vcpu", "current", vcpus, max_vcpus);
	if (was->max_vcpus != now->max_vcpus)
		remove_xml_node(xmlfile__child(xmlfile__child(root, "cpu"), "topology"));
	if (devices)
		rewrite_libvirt_nics(devices, was, now);
	return xml_to_string(doc);
}

static int start_libvirt_domain(struct source *s, const struct machine *m)
{
	return source_ssh_command(s, VIRSH("start", "--domain", m->id), NULL);
}

static int restore_libvirt_autostart(struct source *s, const struct machine *m, bool autostart, bool running)
{
	return source_ssh_command(s, VIRSH("autostart", "--domain", m->id, autostart ? NULL : "--disable"), NULL);
}

const struct source_kind source_libvirt = {
	.scheme = "qemu+ssh://",
	.records = "/var/lib/gantry-takeover",
	.list = list_libvirt_domains,
	.read_config = read_libvirt_domain_xml,
	.examine = inspect_libvirt_domain,
	.is_running = is_libvirt_domain_running,
	.read_live_disks = read_live_libvirt_disks,
	.hold = make_libvirt_domain_unbootable,
	.shut_down = shut_down_libvirt_domain,
	.rewrite = rewrite_libvirt_domain_xml,
	.release = define_libvirt_domain,
	.start = start_libvirt_domain,
	.resume = restore_libvirt_autostart,
};
