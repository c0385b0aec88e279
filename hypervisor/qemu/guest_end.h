/* What happens to QEMU when its guest ends, by on_poweroff, on_reboot, on_crash and on_watchdog of xl.cfg. The cluster
 * decides whether the domain is started again afterwards. Pure. */
#pragma once

#include <jansson.h>

#include "proto/domain.pb-c.h"

enum guest_end { GUEST_END_POWEROFF, GUEST_END_REBOOT, GUEST_END_CRASH, GUEST_END_WATCHDOG };
enum guest_end_act {
	GUEST_END_DESTROY,  /* QEMU ends too (destroy, restart) */
	GUEST_END_COREDUMP, /* its memory is written to a core first (coredump-*, rename-restart) */
	GUEST_END_PRESERVE, /* QEMU and the guest's memory are kept for inspection (preserve) */
};
enum guest_end_act guest_end_lifecycle_action(const Gantry__DomainSpec *spec, enum guest_end end);
/* Returns whether QEMU pauses when its guest ends, instead of exiting, so that the agent can act. A watchdog always
 * pauses it. */
bool guest_end_pauses_qemu(const Gantry__DomainSpec *spec);
/* Returns whether a reboot by the guest ends this run. Otherwise the guest boots again in the same QEMU. */
bool guest_end_reboot_stops_domain(const Gantry__DomainSpec *spec);
/* "poweroff", "reboot", "crash", "watchdog". Static. */
const char *guest_end_to_string(enum guest_end end);
/* Describes the data of QEMU's event GUEST_PANICKED if it has the registers of hv-crash: the stop code of a blue screen
 * and its four parameters. Otherwise returns NULL. Owner: caller. */
char *guest_end_describe_panic(const json_t *event);
