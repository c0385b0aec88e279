/* DomainSpec -> QEMU's argument vector. Pure: `struct qemu_args_host` has what depends on the host. Both sides of a
 * migration build the same devices at the same addresses from the same spec. Secrets are never arguments: a VNC
 * password has to be set by QMP (`set_password`) before `cont`, and VNC refuses everyone until then. QEMU starts paused
 * (-S) and waits for `cont`. Needs QEMU 7.2. */
#pragma once

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"
#include "proto/storage.pb-c.h"

/* IDs of the guest agent's port in QMP's answers and events: its chardev (RUN_DIR/agent.sock) and its device. */
#define QEMU_GUEST_AGENT_ID "agent"
/* Begins the ID of a device of the host; HeldDevice.slot, "-" and its function follow. */
#define QEMU_DEVICE_ID "hostdev"
/* The options of a monitor's socket. QEMU waits for the first client before it goes on, because it later hands the
 * socket to another thread, and cannot safely accept a client meanwhile (docs/internals/agent.md, "QMP sessions"). */
#define QEMU_MONITOR_SOCKET_OPTIONS "server=on,wait=on"
/* How long a starting QEMU waits for an NBD server, including its handshake. */
#define QEMU_NBD_OPEN_TIMEOUT_S 25
/* In RUN_DIR: the host's end of the guest's port to XenStore. */
#define QEMU_XENSTORE_SOCKET "xenstore.sock"
/* In RUN_DIR: the display, unless it has an address for TCP. */
#define QEMU_VNC_SOCKET "vnc.sock"

/* Debian's OVMF (package ovmf): the firmware, and its build for Secure Boot. */
#define QEMU_UEFI_CODE "/usr/share/OVMF/OVMF_CODE_4M.fd"
#define QEMU_UEFI_SECURE_CODE "/usr/share/OVMF/OVMF_CODE_4M.secboot.fd"
/* The block node of the UEFI variables. */
#define QEMU_UEFI_NODE "uefi-vars"

/* Comes before the QEMU of a domain with Secure Boot or a TPM (hypervisor/firmware/README.md). It reads this file in
 * RUN_DIR, keeps the TPM's files in that directory, and hands QEMU the TPM's socket as this descriptor. */
#define QEMU_FIRMWARE_PROGRAM "gantry-firmware"
#define QEMU_FIRMWARE_JOB "firmware.json"
#define QEMU_TPM_DIRECTORY(instance) ((instance) ? "tpm-b" : "tpm")
#define QEMU_TPM_FD 3

/* The descriptor of shared memory (shared_memory.h), and the alignment that its transparent huge pages need. */
#define QEMU_MEMORY_FD 4
#define QEMU_MEMORY_ALIGNMENT (2 << 20)
/* Each live update alternates between the instances 0 and 1 of a domain's QEMU. The names of the successor's sockets
 * and pid file begin with this, until it has replaced the other one. */
#define QEMU_SUCCESSOR_PREFIX(instance) ((instance) ? "b-" : "a-")

/* Starts a program under an AppArmor profile (Debian's package apparmor). */
#define QEMU_PROFILE_PROGRAM "/usr/bin/aa-exec"

#define QEMU_MAJOR(version) ((version) >> 16)
#define QEMU_RAM_ID "pc.ram" /* the object that is the guest's memory */
#define QEMU_VHOST_NET "/dev/vhost-net"

struct qemu_args_disk {
	const char *uri;    /* path, device or nfs://..., resolved by storage; NULL: an empty drive */
	const char *filled; /* it is filled from this socket (qemu_live_restore.h); NULL: it is complete */
	bool thread;	    /* a virtio disk gets an I/O thread; see "I/O threads" in docs/internals/agent.md */
	bool io_uring;	    /* if it is a file */
	Gantry__Volume *const *overlays; /* DomainGoal.overlays, with its backing chain */
	size_t n_overlays;
};
struct qemu_args_nic {
	const char *ifname; /* an existing tap; NULL if the domain is isolated */
	bool vhost;	    /* the host has vhost-net, if the NIC can use it */
};

/* What a domain with a bootloader starts. */
struct qemu_args_kernel {
	const char *path;	      /* NULL: the firmware boots its disk */
	const char *initrd, *cmdline; /* may be NULL */
};

struct qemu_args_host {
	struct qemu_args_kernel kernel;
	const char *binary;
	const char *profile;		    /* AppArmor profile; NULL: none */
	const Gantry__RunRecord *run;	    /* the guest's hardware; NULL: that of a boot with accel */
	const char *accel;		    /* kvm or tcg */
	uint32_t qemu_version;		    /* of the binary: 0x070216 for 7.2.22 */
	const char *run_dir;		    /* PATH_DOMAINS/UUID */
	const struct qemu_args_disk *disks; /* in the order of spec->disks */
	const struct qemu_args_nic *nics;   /* in the order of spec->nics */
	const char *uefi_vars; /* the domain's UEFI variables, as the uri of a disk; NULL: a file in run_dir */
	const char *successor; /* its QEMU_SUCCESSOR_PREFIX() in a live update, otherwise NULL */
	bool incoming;	       /* -incoming defer */
	bool userfaultfd;      /* with `incoming`: post-copy is requested, and the host has /dev/userfaultfd */
	uint32_t uid;	       /* user and group that QEMU switches to after the start; 0: none */
	int64_t now_s;	       /* the host's time, for clocks with an offset */
};
/* Returns a NULL-terminated vector; free it with strv_free(). -EINVAL: QEMU cannot do what the spec says; the text
 * names the disk, NIC or key. */
int qemu_args_build(const Gantry__DomainSpec *spec, const struct qemu_args_host *host, char ***ret, struct err *err);
void strv_free(char **v);
/* Returns the number of a NIC, which stays the same as long as it exists. Its tap, device and PCI slot depend on it. */
unsigned qemu_args_nic_number(const Gantry__DomainSpec *spec, size_t i);
/* Returns the arguments of the command set_link that unplug NIC i. No option of QEMU does that. Owner: caller. */
json_t *qemu_link_down_args(const Gantry__DomainSpec *spec, size_t i);
/* Returns the number of queues of NIC i, and so of its tap. */
unsigned qemu_args_nic_queues(const Gantry__DomainSpec *spec, size_t i);
/* Returns the path of a file that belongs to share i. A virtiofsd listens at the one that ends in ".sock". Owner:
 * caller. */
char *qemu_args_virtiofsd_file_path(const char *run_dir, size_t i, const char *ending);
/* Returns the name by which qemu-img and qemu-io open the firmware store at uri while a QEMU has it open; NULL: the uri
 * is invalid. Owner: caller. */
char *qemu_args_nvram_name_for_qemu_img(const char *uri);

/* Returns the node for this socket. The disk has qemu_live_restore_node_name() as its `backing`. Owner: caller. */
json_t *qemu_live_restore_blockdev(const Gantry__Disk *disk, const char *socket);
/* Name of the node and of the job. Owner: caller. */
char *qemu_live_restore_node_name(const Gantry__Disk *disk);
