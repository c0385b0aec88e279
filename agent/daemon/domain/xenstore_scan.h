/* Reads what others may have written below /local/domain/ID in the host's XenStore, all in one transaction. The work is
 * limited, however much a guest has written. */
#pragma once

#include "proto/model.pb-c.h"
#include "hypervisor/xenstore/xs_client.h"

struct store_found {
	Gantry__DomainData *data; /* the own part: nodes and cut. The callback may take it */
	char shutdown[16];	  /* control/shutdown */
	uint64_t memory_kib;	  /* memory/target; 0: it is no number */
	uint32_t vcpus;		  /* that are online; 0: those are not the first ones, or a value is invalid */
	unsigned requests;	  /* that the scan took */
};

struct store_scan_callbacks {
	/* The scan sees all that was written up to now. */
	void (*begun)(void *data);
	/* Called exactly once. found: NULL if the connection was lost, or the domain has no tree. */
	void (*done)(void *data, struct store_found *found);
};

void xenstore_scan_domain_keys(struct xs_client *c, uint32_t domid, uint32_t max_vcpus,
			       const struct store_scan_callbacks *cb, void *data);
