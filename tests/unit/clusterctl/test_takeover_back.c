/* The configurations that a hand-back writes. tests/lab/import/test_takeover.py has the commands. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "clusterctl/import/takeover/takeover_plan.h"
#include "lib/base/cleanup.h"
#include "lib/spec/domain_finish.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/spec/xlcfg.h"

#define NIC(number, more) "'mac=52:54:00:00:00:0" #number ",model=virtio," more "',"
#define HEAD "name='a'\ntype='hvm'\nuuid='3f0c6a52-91d4-4b7e-a6c8-5d2e0b7f1a01'\n"

static const char before[] = HEAD "memory=64\nvif=[" NIC(1, "bridge=lan") NIC(2, "bridge=lan") NIC(3, "bridge=lan") "]";
/* The first NIC stays, the second moves, the third goes, and the fourth is new. */
static const char after[] = HEAD "memory=128\nvcpus=2\nlocaltime=1\nvif=[" NIC(1, "bridge=lan")
	NIC(2, "bridge=lan,vlan=7p") NIC(4, "bridge=dmz") "]";

static Gantry__DomainSpec *spec_of(const char *text)
{
	Gantry__DomainSpec *spec = NULL;

	assert_int_equal(xlcfg_parse("a.cfg", text, strlen(text), NULL, 0, &spec, NULL, NULL), 0);
	assert_int_equal(domain_complete_and_check_spec(spec, NULL, NULL), 0);
	return spec;
}

/* Owner: caller. */
static char *written(const struct source_kind *kind, const char *config, const char *domain)
{
	Gantry__DomainSpec *now = spec_of(domain);
	struct source s = {.kind = kind};
	struct machine *m;

	assert_int_equal(source_add_takeover_vm(&s, "a", "", &m), 0);
	m->config = str_dup(config);
	m->spec = spec_of(before);
	json_object_set_new(m->networks, "lan", json_string("br0"));
	char *text = takeover_hand_back_config(&s, m, now);
	assert_int_equal(m->losses.n, domain == before ? 0 : 2);
	if (domain != before) {
		assert_string_equal(m->losses.lines[0], "the change of 'localtime'");
		assert_non_null(strstr(m->losses.lines[1], "needs a bridge 'dmz'"));
	}
	source_free_takeover_state(&s);
	gantry__domain_spec__free_unpacked(now, NULL);
	return text;
}

/* Frees the specification. */
static void check_changed(Gantry__DomainSpec *spec)
{
	assert_int_equal(spec->memory_bytes, 128 << 20);
	assert_int_equal(spec->vcpus, 2);
	assert_int_equal(spec->n_nics, 3);
	assert_string_equal(spec->nics[1]->vlan, "7p");
	assert_string_equal(spec->nics[2]->mac, "52:54:00:00:00:04");
	assert_string_equal(spec->nics[2]->bridge, "dmz");
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_hand_back_writes_proxmox_config(void **state)
{
	static const char config[] =
		"#note\nballoon: 32\ncores: 1\nmemory: 64\nnet0: virtio=52:54:00:00:00:01,bridge=br0\n"
		"net1: virtio=52:54:00:00:00:02,bridge=br0,firewall=1\nnet2: virtio=52:54:00:00:00:03,bridge=br0\n"
		"\n[special:cloudinit]\nmemory: 1\n";
	_cleanup_free_ char *same = written(&source_pve, config, before),
			    *changed = written(&source_pve, config, after);

	assert_string_equal(same, config);
	assert_string_equal(changed, "#note\nnet0: virtio=52:54:00:00:00:01,bridge=br0\n"
				     "net1: virtio=52:54:00:00:00:02,bridge=br0,tag=7,firewall=1\nmemory: 128\n"
				     "cores: 2\nsockets: 1\nvcpus: 2\nnet3: virtio=52:54:00:00:00:04,bridge=dmz\n"
				     "\n[special:cloudinit]\nmemory: 1\n");
}

static void test_hand_back_writes_xl_config(void **state)
{
	_cleanup_free_ char *same = written(&source_xen, before, before),
			    *changed = written(&source_xen, before, after);

	assert_string_equal(same, before);
	assert_non_null(strstr(changed, "bridge=br0"));
	check_changed(spec_of(changed));
}

static void test_hand_back_writes_libvirt_xml(void **state)
{
#define INTERFACE(number)                                                                                              \
	"<interface type='network'><mac address='52:54:00:00:00:0" #number "'/><source network='br0'/></interface>"
	static const char config[] = "<domain type='kvm'><name>a</name><memory>65536</memory><vcpu>1</vcpu>"
				     "<os><type>hvm</type></os><cpu><topology sockets='1' cores='1' threads='1'/></cpu>"
				     "<devices>" INTERFACE(1) INTERFACE(2) INTERFACE(3) "</devices></domain>";
	_cleanup_free_ char *changed = written(&source_libvirt, config, after);
	Gantry__DomainSpec *spec = NULL;

	assert_null(strstr(changed, "topology"));
	assert_null(strstr(changed, "bridge=\"br0\""));
	assert_int_equal(libvirt_xml_read("a.xml", changed, strlen(changed), &spec, NULL, NULL), 0);
	check_changed(spec);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_hand_back_writes_proxmox_config),
		cmocka_unit_test(test_hand_back_writes_xl_config),
		cmocka_unit_test(test_hand_back_writes_libvirt_xml),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
