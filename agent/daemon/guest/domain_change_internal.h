/* Shared by domain_change.c and domain_change_guest.c, which changes memory and vCPUs with the guest's help. */
#pragma once

#include "agent/core/domain_diff.h"
#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/qemu_plug.h"

#define CHANGE_GUEST_MS 20000
#define CHANGE_TRAY_MS 5000 /* for the guest to unlock a drive */

/* One difference that is being resolved. */
struct domain_change {
	struct domain_diff diff;
	Gantry__DomainSpec *want;
	uint64_t task_id; /* 0: no task requests it */
	char word[80];	  /* the difference, for people */
	struct qemu_steps steps, undo;
	size_t step;
	bool asked;	  /* a QMP command has no answer yet */
	bool leased;	  /* the disk that is attached or detached has its lease */
	bool failed;	  /* the change is being undone */
	bool guest_asked; /* the guest has been asked */
	uint64_t again_ms, until_ms;
	uint64_t look_until_ms; /* until when the guest may say whether it uses the disk; 0: it is not asked */
	char *tap;
	char *tap_name; /* of a card that is attached, also before its tap exists; the steps refer to it */
	struct err err;
};

/* Compares the domain with its goal again, although the goal has not changed. */
void domain_change_look(struct domain *d);
void domain_change_fail(struct domain *d, const char *reason);
/* Each requests the next step if there is one, and returns true if nothing is left to do. */
bool domain_change_balloon(struct domain *d);
bool domain_change_vcpus(struct domain *d);
/* Asks the guest agent, if it answers, whether the guest uses the disk that is to be detached. True: it does not, or
 * nobody knows. */
void domain_change_ask_disk(struct domain *d, const char *vdev);
bool domain_change_disk_free(struct domain *d);
/* Whether this QEMU supports the change at all. */
int domain_change_check_vcpus(const struct domain *d, struct err *err);
