/* What the model knows of a host's QEMU: whether that knowledge is current, what the host lacks, and whether it
 * emulates. The agent's side is agent/daemon/domain/host_probe.h. Pure.
 *
 * While Host.probing is set, the host's version, accelerator and facts are those of its last probe. They still count
 * for what concerns the whole cluster, such as the CPU baseline, but the host gets no domains. */
#pragma once

#include "clusterd/core/model/model.h"

/* Returns why the host's QEMU can run no new domain now, or NULL. buf holds the text. */
const char *host_qemu_blocker(const Gantry__Host *h, char *buf, size_t size);
/* Returns whether the host is being probed and no fault is known, so that it is worth waiting for. */
bool host_qemu_is_being_probed(const Gantry__Host *h);
/* Returns the components that a domain needs, with the bit 1 << enum host_component for each. */
uint32_t host_qemu_needed_components(const struct model *m, const Gantry__DomainSpec *spec);
/* The same for those that a host lacks. Unknown names do not count. */
uint32_t host_qemu_missing_components(const Gantry__Host *h);
/* Returns which component the host lacks for the domain, and its package; or NULL. buf holds the text. */
const char *host_qemu_component_blocker(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
					char *buf, size_t size);
/* Returns whether any host of the cluster has KVM. */
bool host_qemu_any_has_kvm(const struct model *m);
/* Returns an active host that had KVM until its agent began the present probe, or NULL. Borrowed. */
const Gantry__Host *host_qemu_find_kvm_being_probed(const struct model *m);
/* Returns whether the host would emulate a domain that does not ask for that. */
bool host_qemu_emulates_unasked(const Gantry__Host *h, const Gantry__DomainSpec *spec);
