/* Reads the answers of ESXi's SOAP API (vim25). Pure. All functions fail with -EINVAL and status 65 if the text is not
 * such an answer. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg_warnings.h"

#define ESXI_SCHEME "esxi://"

/* The properties of a VirtualMachine to ask for. Each list ends with NULL. */
extern const char *const vsphere_summary_properties[], *const vsphere_machine_properties[];

enum vsphere_power { VSPHERE_UNKNOWN, VSPHERE_OFF, VSPHERE_ON, VSPHERE_SUSPENDED };

struct vsphere_summary {
	char *id, *name, *guest; /* guest: "debian12_64Guest" */
	enum vsphere_power power;
	uint64_t vcpus, memory_bytes, storage_bytes;
	bool has_snapshot;
};

struct vsphere_list {
	struct vsphere_summary *machines;
	size_t n;
};

struct vsphere_disk {
	char *label; /* "Hard disk 1" */
	uint64_t key, size_bytes;
	char **layers; /* descriptors, "[datastore1] web1/web1.vmdk": the base, then one for each snapshot */
	size_t n_layers;
	const char *obstacle; /* why it cannot be copied, or NULL */
};

struct vsphere_nic {
	unsigned slot; /* Linux on VMware calls the NIC "ens" and this number; 0: not known */
	char *address; /* its static IPv4 address as VMware Tools report it, "IP,GATEWAY,LENGTH[,DNS...]"; or NULL */
};

struct vsphere_machine {
	struct vsphere_summary summary;
	/* Has the disks, whose paths are the labels, and VMware's NICs, whose bridges are the port groups. */
	Gantry__DomainSpec *spec;
	struct vsphere_disk *disks; /* in the order of spec->disks, which may end with a CD-ROM drive */
	size_t n_disks;
	struct vsphere_nic *nics; /* one for each of spec->nics */
	char *snapshot;		  /* ID of the current one; "": none */
	char **snapshots;	  /* IDs of all */
	size_t n_snapshots;
	struct xlcfg_warnings notes; /* what is not imported */
};

/* Checks that the answer is no fault. Returns -EREMOTEIO with the server's text for a fault, but -EKEYEXPIRED if the
 * session has ended and -EACCES for a wrong password or a missing privilege. */
int vsphere_check_response(const char *text, size_t len, struct err *err);
/* Returns the text of the element at this path below <returnval>, such as "about/apiType"; "" for <returnval> itself.
 * Fails like vsphere_check_response(). Owner of *ret: caller. */
int vsphere_extract_soap_value(const char *text, size_t len, const char *path, char **ret, struct err *err);
/* Appends the machines in an answer of RetrievePropertiesEx. *ret_token: continues the list, or is "". -EINVAL: there
 * are too many machines. Also fails like vsphere_check_response(). Owner: caller. */
int vsphere_vm_list_read(const char *text, size_t len, struct vsphere_list *list, char **ret_token, struct err *err);
void vsphere_vm_list_clear(struct vsphere_list *list);
/* Returns whether the `config` of a HostAutoStartManager starts this machine with the host. */
bool vsphere_vm_has_autostart(const char *text, size_t len, const char *id);
/* Reads an answer with vsphere_machine_properties. Always call vsphere_vm_config_clear() afterwards. Fails like
 * vsphere_check_response(). */
int vsphere_parse_vm_config(const char *text, size_t len, struct vsphere_machine *m, struct err *err);
void vsphere_vm_config_clear(struct vsphere_machine *m);
