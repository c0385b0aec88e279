/* The plans for configurations of real machines (real/README.md), and for sources that lie. */
#include <errno.h>
#include <openssl/evp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "clusterctl/import/takeover/firmware_import.h"
#include "clusterctl/import/takeover/takeover_plan.h"
#include "clusterctl/import/takeover/takeover_record.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define NFS(name) "{\"storage\":\"" name "\",\"type\":\"nfs\",\"path\":\"/nas/" name "\"},"
#define UUID "00000000-0000-4000-8000-000000000001" /* of linux.conf */

/* A source with one machine, and a cluster whose pool is the source's /nas. */
struct world {
	const char *config, *record, *variables, *tpm;
	const char *resources;
	struct source s;
	struct err err;
	Gantry__Pool pool, *pools[1];
	Gantry__ClusterModel cluster;
	Gantry__CtlModel model;
	char *written; /* the last file */
};

/* Owner: caller. */
static char *text_of(const char *path, bool base64)
{
	struct buf content = {0};

	assert_int_equal(atomic_file_read(path, 1 << 20, &content, NULL), 0);
	char *text = mem_alloc(2 * content.len + 4);
	if (base64)
		EVP_EncodeBlock((uint8_t *)text, content.data, (int)content.len);
	else
		memcpy(text, content.data, content.len);
	buf_free(&content);
	return text;
}

static int fake_source_reply(void *data, const char *const *argv, const char *input, uint32_t timeout_s, char **ret,
			     struct err *err)
{
	struct world *w = data;
	/* The first row whose text is in the command has its answer; NULL: it fails. */
	const char *const rows[][2] = {
		{"/cluster/resources", w->resources ?: "[{\"type\":\"qemu\",\"vmid\":100,\"node\":\"a\"}]"},
		{"/ha/resources", "[]"},
		{"get /storage",
		 "[" NFS("local-lvm") NFS("sda1") NFS("nfs-main")
			 NFS("nfs-secondary") "{\"storage\":\"local-zfs\",\"type\":\"zfspool\",\"pool\":\"rpool\"}]"},
		{"uname", "a\n"},
		{"gantry-takeover -name", w->record ? "a.json\n" : ""},
		{"cat -- a.json", w->record},
		{"gantry-takeover", ""},
		{"list --name --all --", ""},
		{"list --name", "7\n"},
		{"dumpxml", w->config},
		{"cat ", w->config},
		{"test -e /nas/.gantry-pool", ""},
		{"qemu-img convert -U -f qcow2", w->variables},
		{"qemu-img convert", w->tpm},
		{"qemu-img info", "{}"},
		{"findmnt", "{\"filesystems\":[{\"target\":\"/nas\",\"source\":\"nas:/pool\",\"fstype\":\"nfs4\"}]}"},
		{"stat ", "regular file"},
		{"/images/", ""},
		{"test -e", NULL},
		{"", ""}};
	struct buf line = {0};
	size_t i = 0;

	for (; *argv; argv++)
		buf_printf(&line, "%s ", *argv);
	while (!strstr(buf_str(&line), rows[i][0]))
		i++;
	buf_free(&line);
	if (input)
		str_set(&w->written, input);
	*ret = rows[i][1] ? str_dup(rows[i][1]) : NULL;
	return *ret ? 0 : err_set(err, EIO, "it has failed");
}

static int world_read(struct world *w, const struct source_kind *kind)
{
	gantry__pool__init(&w->pool);
	w->pool.name = "vms";
	w->pool.type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	w->pool.target = "nfs://nas/pool";
	w->pool.mark = "mark";
	w->pools[0] = &w->pool;
	if (!w->cluster.base.descriptor)
		gantry__cluster_model__init(&w->cluster);
	w->cluster.pools = w->pools;
	w->cluster.n_pools = 1;
	gantry__ctl_model__init(&w->model);
	w->model.model = &w->cluster;
	source_free_takeover_state(&w->s);
	w->s = (struct source){.kind = kind, .url = "it", .run = fake_source_reply, .data = w, .err = &w->err};
	return takeover_list_source_vms(&w->s, &w->model);
}

/* Returns the first machine. */
static struct machine *plan(struct world *w, const struct source_kind *kind)
{
	struct takeover_choices choices = {.networks = (char *[]){"vmbr0=lan"}, .n_networks = 1};

	assert_int_equal(world_read(w, kind), 0);
	assert_int_equal(takeover_plan_machine(&w->s, w->s.machines[0], &w->model, &choices), 0);
	return w->s.machines[0];
}

static bool has_message(const struct xlcfg_warnings *lines, const char *text)
{
	for (size_t i = 0; i < lines->n; i++)
		if (strstr(lines->lines[i], text))
			return true;
	return false;
}

static void test_takeover_plans_real_proxmox_configs(void **state)
{
	static const struct {
		const char *file, *obstacle, *boots_from;
		size_t n_disks;
	} cases[] = {{"linux", NULL, "vm-100-disk-0", 1},
		     {"uefi", NULL, "nfs-main/images/101/vm-101-disk-0.raw", 4},
		     {"devices", "hostpci0", "vm-200-disk-0", 3},
		     {"template", "it is a template"},
		     {"windows", "type zfspool"}};
	_cleanup_free_ char *variables = text_of("/usr/share/OVMF/OVMF_VARS_4M.ms.fd", true);

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_free_ char *path = str_printf(REAL_SAMPLES "/%s.conf", cases[i].file),
				    *config = text_of(path, false);
		struct world w = {.config = config, .variables = variables, .tpm = "AAAA"};
		struct machine *m = plan(&w, &source_pve);
		assert_true(cases[i].obstacle ? has_message(&m->obstacles, cases[i].obstacle) : m->obstacles.n == 0);
		assert_int_equal(json_array_size(m->disks), cases[i].n_disks);
		assert_non_null(
			strstr(source_json_get_string(json_array_get(m->disks, 0), "from"), cases[i].boots_from ?: ""));
		assert_true(m->obstacles.n > 0 ||
			    (!has_message(&m->losses, "TPM") && !has_message(&m->losses, "efidisk")));
		_cleanup_free_ char *back = takeover_hand_back_config(&w.s, m, m->spec);
		assert_string_equal(back, config);
		source_free_takeover_state(&w.s);
	}
}

static void test_proxmox_takeover_plan_warns_of_unimportable_uefi_and_tpm_state(void **state)
{
	_cleanup_free_ char *config = text_of(REAL_SAMPLES "/uefi.conf", false),
			    *no_keys = text_of("/usr/share/OVMF/OVMF_VARS_4M.fd", true);
	struct world w = {.config = config, .variables = "AAAA", .tpm = "AgEACgAJAAAACg=="};
	struct machine *m = plan(&w, &source_pve);

	assert_true(m->obstacles.n == 0 && !firmware_import_is_needed(m) && m->spec->uefi_vars[0] == '\0');
	assert_true(has_message(&m->losses, "not in the format of OVMF") && has_message(&m->losses, "it is encrypted"));
	w.variables = no_keys;
	w.tpm = "AAAA";
	assert_true(has_message(&plan(&w, &source_pve)->losses, "suspend BitLocker"));
	w.tpm = NULL;
	assert_true(has_message(&plan(&w, &source_pve)->obstacles, "vm-101-disk-0.raw: it has failed"));
	w.tpm = "====";
	plan(&w, &source_pve);
	source_free_takeover_state(&w.s);
}

static void test_takeover_plan_reports_guest_visible_differences(void **state)
{
	struct world w = {.config = "scsi0: sda1:100/a.raw,ro=1,serial=ledger\n"};
	struct machine *m = plan(&w, &source_pve);

	assert_true(m->spec->disks[0]->readonly && strcmp(m->spec->disks[0]->serial, "ledger") == 0);
	w.config = "arch: aarch64\n";
	assert_true(has_message(&plan(&w, &source_pve)->obstacles, "x86"));
	source_free_takeover_state(&w.s);
}

static void test_takeover_rejects_numeric_name_matching_other_domain_id(void **state)
{
	struct world w = {.config = "<domain type='kvm'><name>other</name><memory>65536</memory></domain>"};

	assert_true(has_message(&plan(&w, &source_libvirt)->obstacles, "ID of another domain"));
	source_free_takeover_state(&w.s);
}

static void test_takeover_limits_size_of_source_responses(void **state)
{
	_cleanup_free_ char *config = memset(mem_alloc(LIMIT_XLCFG_BYTES + 1), '#', LIMIT_XLCFG_BYTES);
	struct buf resources = {0};

	for (size_t i = 0; i <= LIMIT_TAKEOVER_BYTES / LIMIT_XLCFG_BYTES; i++)
		buf_printf(&resources, "%c{\"type\":\"qemu\",\"vmid\":%zu}", i == 0 ? '[' : ',', i);
	buf_printf(&resources, "]");
	struct world w = {.config = config, .resources = buf_str(&resources)};
	assert_int_equal(world_read(&w, &source_pve), -ENOTCONN);
	assert_non_null(strstr(w.err.text, "more than"));
	source_free_takeover_state(&w.s);
	buf_free(&resources);
}

static void test_proxmox_takeover_plan_detects_duplicate_vm_uuid(void **state)
{
	_cleanup_free_ char *config = text_of(REAL_SAMPLES "/linux.conf", false);
	struct world w = {.config = config};
	struct machine *m = plan(&w, &source_pve);
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__Domain domain = GANTRY__DOMAIN__INIT, *domains[] = {&domain};

	assert_int_equal(takeover_record_write(&w.s, &w.model, m), 0);
	_cleanup_free_ char *record = w.written, *label = str_printf(TAKEOVER_RECORD_LABEL "=%s", m->record);
	w.record = record;
	spec.uuid = UUID;
	spec.notes = TAKEOVER_NOTES;
	spec.isolated = true;
	domain.spec = &spec;
	domain.labels = (char *[]){TAKEOVER_LABEL "=arriving", label};
	domain.n_labels = 2;
	w.cluster.domains = domains;
	w.cluster.n_domains = 1;
	assert_non_null(plan(&w, &source_pve)->old_uuid);

	/* The domain of another takeover is not deleted as a leftover. */
	domain.labels[1] = TAKEOVER_RECORD_LABEL "=other";
	m = plan(&w, &source_pve);
	assert_true(!m->old_uuid && has_message(&m->obstacles, "were changed"));

	/* Machine 99 would replace the record of 100, whose domain was deleted. */
	w.cluster.n_domains = 0;
	w.resources = "[{\"type\":\"qemu\",\"vmid\":99,\"node\":\"a\"}]";
	assert_true(has_message(&plan(&w, &source_pve)->obstacles, "100, which was taken over, has the same UUID"));
	source_free_takeover_state(&w.s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_takeover_plans_real_proxmox_configs),
		cmocka_unit_test(test_proxmox_takeover_plan_warns_of_unimportable_uefi_and_tpm_state),
		cmocka_unit_test(test_takeover_plan_reports_guest_visible_differences),
		cmocka_unit_test(test_takeover_rejects_numeric_name_matching_other_domain_id),
		cmocka_unit_test(test_takeover_limits_size_of_source_responses),
		cmocka_unit_test(test_proxmox_takeover_plan_detects_duplicate_vm_uuid),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
