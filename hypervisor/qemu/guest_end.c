#include "hypervisor/qemu/guest_end.h"

#include <inttypes.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/spec/spec.h"

#define ACTION(x) GANTRY__LIFECYCLE_ACTION__LIFECYCLE_##x

static Gantry__LifecycleAction configured_lifecycle_action(const Gantry__DomainSpec *spec, enum guest_end end)
{
	switch (end) {
	case GUEST_END_POWEROFF:
		return spec->on_poweroff;
	case GUEST_END_REBOOT:
		return spec->on_reboot;
	case GUEST_END_CRASH:
		return spec->on_crash;
	default:
		return spec->on_watchdog;
	}
}

enum guest_end_act guest_end_lifecycle_action(const Gantry__DomainSpec *spec, enum guest_end end)
{
	switch (configured_lifecycle_action(spec, end)) {
	case ACTION(PRESERVE):
		return GUEST_END_PRESERVE;
	case ACTION(COREDUMP_DESTROY):
	case ACTION(COREDUMP_RESTART):
	case ACTION(RENAME_RESTART):
		return GUEST_END_COREDUMP;
	default:
		return GUEST_END_DESTROY;
	}
}

bool guest_end_pauses_qemu(const Gantry__DomainSpec *spec)
{
	return guest_end_lifecycle_action(spec, GUEST_END_POWEROFF) != GUEST_END_DESTROY ||
	       guest_end_lifecycle_action(spec, GUEST_END_REBOOT) != GUEST_END_DESTROY ||
	       guest_end_lifecycle_action(spec, GUEST_END_CRASH) != GUEST_END_DESTROY;
}

bool guest_end_reboot_stops_domain(const Gantry__DomainSpec *spec)
{
	/* QEMU would start the kernel again that it has loaded, although the guest may have installed another. */
	return spec_has_bootloader(spec) || spec->on_reboot == ACTION(DESTROY) ||
	       guest_end_lifecycle_action(spec, GUEST_END_REBOOT) != GUEST_END_DESTROY;
}

const char *guest_end_to_string(enum guest_end end)
{
	static const char *const names[] = {"poweroff", "reboot", "crash", "watchdog"};

	return names[end];
}

static uint64_t panic_register(const json_t *info, const char *name)
{
	return (uint64_t)json_integer_value(json_object_get(info, name));
}

char *guest_end_describe_panic(const json_t *event)
{
	const json_t *info = json_object_get(event, "info");
	const char *type = json_string_value(json_object_get(info, "type"));

	if (!type || strcmp(type, "hyper-v") != 0)
		return NULL;
	return str_printf("the guest crashed with stop code 0x%08" PRIX64 " (0x%" PRIX64 ", 0x%" PRIX64 ", 0x%" PRIX64
			  ", 0x%" PRIX64 ")",
			  panic_register(info, "arg1"), panic_register(info, "arg2"), panic_register(info, "arg3"),
			  panic_register(info, "arg4"), panic_register(info, "arg5"));
}
