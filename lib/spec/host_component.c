#include "lib/spec/host_component.h"

static const struct host_component_info components[N_COMPONENTS] = {
	[COMPONENT_QXL] = {"qxl", "QEMU's graphics card qxl",
			   "qemu-system-modules-spice (for QEMU 7.2: qemu-system-common)"},
	[COMPONENT_VIRTIO_VGA] = {"virtio-vga", "QEMU's graphics card virtio", "qemu-system-common"},
	[COMPONENT_USB_HOST] = {"usb-host", "QEMU's USB passthrough", "qemu-system-common"},
	[COMPONENT_BLOCK_NFS] = {"block-nfs", "QEMU's driver for NFS", "qemu-block-extra"},
	[COMPONENT_BLOCK_RBD] = {"block-rbd", "QEMU's driver for Ceph", "qemu-block-extra"},
	[COMPONENT_VIRTIOFSD] = {"virtiofsd", "the server of shared directories",
				 "virtiofsd (for QEMU 7.2: qemu-system-common)"},
	[COMPONENT_VIRTIOFSD_MIGRATION] = {"virtiofsd-migration", "a virtiofsd that can migrate", "virtiofsd"},
	[COMPONENT_SWTPM] = {"swtpm", "the TPM emulator", "swtpm"},
	[COMPONENT_XORRISO] = {"xorriso", "the program that writes cloud-init's disk", "xorriso"},
	[COMPONENT_OVMF] = {"ovmf", "the UEFI firmware", "ovmf"},
	[COMPONENT_OVMF_SECURE_BOOT] = {"ovmf-secure-boot", "the UEFI firmware with Secure Boot", "ovmf"},
};

const struct host_component_info *host_component_info(enum host_component component)
{
	return &components[component];
}
