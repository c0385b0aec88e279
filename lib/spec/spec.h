/* Completes and checks a DomainSpec. Pure. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"

#define SPEC_MAC_PREFIX "00:16:3e" /* of generated MAC addresses */
#define SPEC_DEFAULT_WEIGHT 256

/* Fills in what is missing: uuid, MACs (00:16:3e), machine, max_memory, max_vcpus, boot order, cloud-init's instance.
 * `random`: 64 random bytes from the caller. NULL: UUID and MAC addresses are left to clusterd. */
void spec_fill_defaults(Gantry__DomainSpec *spec, const uint8_t random[64]);
/* Clears what a copy of a domain must not share with it: the UUID, and the addresses and interface names of NICs. */
void spec_clear_identity(Gantry__DomainSpec *spec);
/* Returns the model of a NIC. Without one it is e1000e in an hvm domain (type=ioemu). */
const char *spec_nic_model(const Gantry__DomainSpec *spec, const Gantry__Nic *nic);
/* Sets the model of an hvm domain's NICs that have neither a model nor type=ioemu. New domains get virtio. */
void spec_default_hvm_nic_models(Gantry__DomainSpec *spec, const char *model);
/* Checks everything that does not depend on a host: names, uuid, memory, vCPUs, duplicate vdevs and MACs, the form and
 * length of each text, the total size. The model checks every specification with it. -EINVAL, status 65; the text names
 * the key. */
int spec_check(const Gantry__DomainSpec *spec, struct err *err);
/* Checks only the form and length of each text. The agent calls it before it passes a specification to QEMU, the kernel
 * or a tool. -EINVAL; the text begins with the key. */
int spec_validate_strings(const Gantry__DomainSpec *spec, struct err *err);
/* Where a fault is: the key of xl.cfg, and the item if it is a list. */
struct spec_error_location {
	char key[24];
	size_t item;
};
/* As spec_check(), with the place of the fault. -EINVAL: the text begins with the key, and does not name the domain. */
int spec_check_with_error_location(const Gantry__DomainSpec *spec, struct spec_error_location *ret, struct err *err);
/* Returns whether one of its NICs has this MAC address, in either case. spec may be NULL. */
bool spec_has_mac(const Gantry__DomainSpec *spec, const char *mac);
/* Returns whether it is a pv or pvh domain whose kernel is read from its disk (pygrub, pv-grub; see lib/boot). */
bool spec_has_bootloader(const Gantry__DomainSpec *spec);
/* Returns whether QEMU loads the specification's kernel, a file of the host. */
bool spec_is_direct_kernel_boot(const Gantry__DomainSpec *spec);
/* Returns the kernel's command line with the names of disks and console on QEMU: in a pv or pvh domain root=/dev/xvda1
 * becomes root=/dev/vda1, and console=hvc0 or no console becomes console=ttyS0. Owner: caller. */
char *spec_guest_kernel_cmdline(const Gantry__DomainSpec *spec);
/* Returns nic_queues for a boot: one for each vCPU that the guest can get, at most LIMIT_NIC_QUEUES. */
uint32_t spec_nic_queues_at_boot(const Gantry__DomainSpec *spec);
/* Why the disks of a running domain with io_threads must not be exported or mirrored (docs/internals/agent.md). */
#define SPEC_IOTHREADS_BLOCKER                                                                                         \
	"it has I/O threads, with which QEMU can crash when disks are copied: shut it down first, or restart it with " \
	"gantry_io_threads=0"

/* Returns whether spec_check() accepts this name for a domain. No such name looks like a selector ("@all"). */
bool spec_name_is_valid(const char *name);
