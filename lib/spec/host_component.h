/* The optional parts of a host that some domains need: QEMU's modules, helper programs and firmware. The agent reports
 * those that are missing (hypervisor/qemu/qemu_components.h), and placement avoids the host for these domains. Pure. */
#pragma once

enum host_component {
	COMPONENT_QXL,
	COMPONENT_VIRTIO_VGA,
	COMPONENT_USB_HOST,
	COMPONENT_BLOCK_NFS,
	COMPONENT_BLOCK_RBD,
	COMPONENT_VIRTIOFSD,
	COMPONENT_VIRTIOFSD_MIGRATION, /* only migrations need it */
	COMPONENT_SWTPM,
	COMPONENT_XORRISO,
	COMPONENT_OVMF,
	COMPONENT_OVMF_SECURE_BOOT,
	N_COMPONENTS
};

struct host_component_info {
	const char *name;    /* in Host.missing_components; stable */
	const char *what;    /* for users: "QEMU's driver for Ceph" */
	const char *package; /* Debian's */
};
/* Returns the static description of a component. */
const struct host_component_info *host_component_info(enum host_component component);
