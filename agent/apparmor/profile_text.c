#include "agent/apparmor/profile_text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "agent/apparmor/grants.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/ceph_location.h"
#include "storage/qcow2_header.h"

#define PACKAGED_QEMU "/usr/bin/qemu-system-"

/* Each start compiles these, so they include no abstraction. `deny` only keeps harmless attempts out of the log. */
static const char common_rules[] =
	"/usr/lib/** mr,\n"
	"/usr/share/** rk,\n"
	/* After an upgrade, QEMU's packages keep there the modules of running processes. */
	"/run/qemu/*/*.so mr,\n"
	"/etc/{ld.so.*,localtime,gnutls/*,gcrypt/*,libnl*/*,ssl/openssl.cnf} r,\n"
	"deny /etc/{nsswitch.conf,passwd,sasl2/*} r,\n"
	"/dev/{null,urandom,kvm,net/tun,vhost-net,userfaultfd} rw,\n"
	"deny /dev/{sev,sgx_*} rw,\n"
	"/sys/{devices,module,kernel/mm}/** r,\n"
	"/proc/{cpuinfo,meminfo,filesystems,sys/{vm,crypto}/*,sys/kernel/cap_last_cap,*/{auxv,status,fd/}} r,\n"
	"/proc/*/task/*/comm rw,\n"
	"deny /proc/*/{cmdline,maps,mounts} r,\n"
	/* Memory in huge pages is a file without a name, which AppArmor calls "/". */
	"/ rw,\n"
	/* Shared memory, in a file system that is attached nowhere (hypervisor/qemu/shared_memory.c). */
	"/gantry-ram rw,\n"
	/* Until QEMU has become its user: for that, for taps, for disks of other owners, and for userfaultfd. */
	"capability setuid setgid net_admin dac_override dac_read_search sys_ptrace,\n"
	/* QEMU asks whether a block device is a SCSI one, and VFIO whether it may exceed the limit of locked memory. */
	"deny capability sys_rawio ipc_lock,\n"
	"network unix,\n"
	"unix,\n"
	"signal receive,\n"
	"signal peer=@{profile_name},\n"
	"ptrace (readby, tracedby),\n"
	"include if exists <local/gantry-qemu>\n";

/* Not the agent's records, nor the state of the TPM. */
#define RUN_FILES "{*.sock,*.fifo,*.iso,*.png,gantry-*,own/*}"

static const char network_rules[] = "network inet,\n"
				    "network inet6,\n"
				    "network netlink raw,\n"
				    "/etc/{hosts,host.conf,gai.conf,resolv.conf,services,protocols} r,\n"
				    "/run/{NetworkManager,resolvconf,systemd/resolve}/*resolv.conf r,\n";

/* For a qemu_binary that is a script, or was built by hand. Once QEMU runs, its seccomp filter refuses execve(2). */
static const char custom_qemu_rules[] = "/usr/bin/{env,dash,bash} mrix,\n"
					"/{usr,opt}/**/qemu-system-* mrix,\n"
					"/{usr/local,opt/*}/{lib,share}/** mr,\n";

/* libusb lists all devices, and goes on after the last one is detached. */
static const char libusb_rules[] = "network netlink raw,\n"
				   "/dev/{,bus/usb/} r,\n"
				   "/sys/{bus,class}/{,**} r,\n"
				   "/etc/udev/udev.conf r,\n"
				   "/run/udev/data/{+usb,c18[09]}:* r,\n";

/* The only way for a name into a profile. Bytes that could mean something to the parser are written as \xHH. */
static void write_path_rule(struct buf *out, const char *path, const char *glob, const char *access)
{
	buf_printf(out, "\"");
	for (const unsigned char *c = (const unsigned char *)path; *c; c++)
		buf_printf(out, (isascii(*c) && isalnum(*c)) || strchr("/._-", *c) ? "%c" : "\\x%02x", *c);
	buf_printf(out, "%s\" %s,\n", glob, access);
}

static char *resolve_path(const char *path)
{
	return realpath(path, NULL) ?: str_dup(path);
}

static void write_file_rule(struct buf *out, const char *path, const char *access)
{
	_cleanup_free_ char *real = resolve_path(path);

	write_path_rule(out, real, "", access);
}

static void write_probed_backing_rule(void *out, const char *name, const char *real)
{
	write_path_rule(out, real, "", "rk");
}

static void write_image_rules(struct buf *out, const char *path, const char *access, const json_t *grant)
{
	json_t *backing;
	size_t i;

	write_file_rule(out, path, access);
	json_array_foreach (json_object_get(grant, GRANT_BACKING), i, backing)
		write_file_rule(out, json_string_value(backing), "rk");
	if (json_is_true(json_object_get(grant, GRANT_PROBE)))
		qcow2_visit_backing_files_in_directory(path, write_probed_backing_rule, out);
}

static void write_program_rules(struct buf *out, const char *path)
{
	_cleanup_free_ char *real = resolve_path(path);

	write_path_rule(out, real, "", "mrix");
	if (strncmp(real, PACKAGED_QEMU, strlen(PACKAGED_QEMU)) != 0)
		buf_printf(out, "%s", custom_qemu_rules);
}

static void write_ceph_rules(struct buf *out, const char *conf)
{
	_cleanup_free_ char *keyring = ceph_keyring_path(conf);

	buf_printf(out, "%s", network_rules);
	write_file_rule(out, conf, "r");
	write_file_rule(out, keyring, "r");
}

static void write_vfio_rules(struct buf *out, const char *device)
{
	_cleanup_free_ char *link = str_printf("%s/iommu_group", device), *group = resolve_path(link),
			    *node = str_printf("/dev/vfio%s", strrchr(group, '/'));

	buf_printf(out, "/dev/vfio/vfio rw,\n");
	write_path_rule(out, node, "", "rw");
}

/* A device that is plugged in again has another number. The owner of its node keeps other domains away. */
static void write_usb_rules(struct buf *out, const char *bus)
{
	_cleanup_free_ char *directory = str_printf("/dev/bus/usb/%s", bus);

	write_path_rule(out, directory, "/*", "rw");
}

static void write_grant_rules(struct buf *out, const char *key, const json_t *grant)
{
	const char *name;

	if ((name = grant_name(key, GRANT_READ)))
		write_image_rules(out, name, "rk", grant);
	else if ((name = grant_name(key, GRANT_WRITE)))
		write_image_rules(out, name, "rwk", grant);
	else if ((name = grant_name(key, GRANT_UNNAMED)))
		write_path_rule(out, name, "/\\x23[0-9]*", "rwk");
	else if ((name = grant_name(key, GRANT_PROGRAM)))
		write_program_rules(out, name);
	else if ((name = grant_name(key, GRANT_CEPH)))
		write_ceph_rules(out, name);
	else if ((name = grant_name(key, GRANT_VFIO)))
		write_vfio_rules(out, name);
	else if ((name = grant_name(key, GRANT_USB)))
		write_usb_rules(out, name);
	else if (grant_name(key, GRANT_LIBUSB))
		buf_printf(out, "%s", libusb_rules);
	else if (grant_name(key, GRANT_NFS))
		buf_printf(out, "%scapability net_bind_service,\n", network_rules);
	else if (grant_name(key, GRANT_NETWORK))
		buf_printf(out, "%s", network_rules);
}

void profile_resolve_grants(json_t *grants)
{
	const char *key;
	json_t *grant;

	json_object_foreach (grants, key, grant) {
		struct buf rules = {0};

		if (json_is_string(grant))
			continue;
		write_grant_rules(&rules, key, grant);
		json_object_set_new(grants, key, json_string(buf_str(&rules)));
		buf_free(&rules);
	}
}

char *profile_format(const char *uuid, json_t *grants)
{
	struct buf out = {0};
	const char *key;
	json_t *rules;

	buf_printf(&out, "abi <abi/3.0>,\nprofile " PROFILE_PREFIX "%s flags=(attach_disconnected,mediate_deleted) {\n",
		   uuid);
	buf_printf(&out, "%s" PATH_DOMAINS "/%s/" RUN_FILES " rwk,\n", common_rules, uuid);
	json_object_foreach (grants, key, rules)
		buf_printf(&out, "%s", json_string_value(rules));
	buf_append(&out, "}\n", sizeof("}\n"));
	return (char *)out.data;
}
