/* The devices of this host that domains have (hypervisor/devices/host_devices.h). One job at a time runs in the thread
 * pool. It gives back what no domain has any more, takes the devices of one domain, and lists all. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Takes the devices in spec->held for the domain, whose QEMU runs as d->uid. job, cb: see domain_call_new_async(). They
 * stay taken as long as the domain starts or has a QEMU, and its specification or goal has them. cb gets the errors of
 * host_devices_acquire(). */
void domain_devices_acquire_hostdevs(struct domain *d, enum job_kind job, const Gantry__DomainSpec *spec,
				     storage_cb cb);
/* Lets the domain's QEMU lock all of its memory, as vfio does. */
void domain_devices_raise_memlock(const struct domain *d);
/* Returns how long QEMU may take to open a device: vfio resets it, and allocates all memory of the guest. */
uint64_t domain_devices_vfio_timeout_ms(const struct domain *d);
/* Asks for a job soon, because a domain may have released a device. */
void domain_devices_request_rescan(struct host *h);
/* Starts the next job, if one waits or a scan is due. Called in each pass. */
void domain_devices_run_hostdev_job(struct host *h);
/* Returns whether the host's devices have been listed; whether they have changed since
 * domain_devices_report_hostdevs(). */
bool domain_devices_host_scan_done(const struct host *h);
bool domain_devices_hostdevs_changed(const struct host *h);
/* Adds the host's devices to the facts. */
void domain_devices_report_hostdevs(struct host *h, Gantry__HostFacts *facts);
/* Checks the NIC of an SR-IOV network. Fails like host_devices_check_sriov_nic(). */
int domain_devices_check_sriov_nic(const char *nic, struct err *err);
