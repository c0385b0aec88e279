#include "agent/daemon/guest/guest_start.h"

#include <unistd.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/guest/arrival_check.h"
#include "agent/daemon/guest/console.h"
#include "agent/daemon/guest/domain_change.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_limits.h"

static void on_vnc_info(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *host = rc == 0 ? json_string_value(json_object_get(ret, "host")) : NULL;
	const char *service = rc == 0 ? json_string_value(json_object_get(ret, "service")) : NULL;

	/* QEMU must not choose a Unix socket for the relay. */
	if (host && service && *host != '/') {
		_cleanup_free_ char *text = str_printf("%s:%s", host, service);
		str_set(&d->vnc, text);
	}
}

void guest_start_query_vnc_address(struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_displays; i++)
		if (d->spec->displays[i]->vnc) {
			_cleanup_free_ char *run_dir = domain_run_dir(d->uuid),
					    *path = str_printf("%s/" QEMU_VNC_SOCKET, run_dir);

			if (access(path, F_OK) < 0)
				domain_qmp_execute(d, "query-vnc", NULL, on_vnc_info);
			else
				str_set(&d->vnc, path);
			return;
		}
}

static void report_setup_failure(struct domain *d, const char *what, const struct err *err)
{
	_cleanup_free_ char *text = str_printf("%s: %s", what, err->text);

	domain_condition_set(d, CONDITION(QEMU_SETUP_FAILED), text);
}

static void on_vnc_password_set(void *data, int rc, json_t *ret, const struct err *err)
{
	if (rc < 0)
		report_setup_failure(data, "its VNC password is not set", err);
}

static void on_disk_io_limits_set(void *data, int rc, json_t *ret, const struct err *err)
{
	if (rc < 0)
		report_setup_failure(data, "the I/O limits of a disk are not set", err);
}

static void set_vnc_passwords(struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_displays; i++) {
		const Gantry__Display *display = d->spec->displays[i];
		if (display->vnc && display->vnc_password[0] != '\0')
			domain_qmp_execute(
				d, "set_password",
				json_pack("{s:s, s:s}", "protocol", "vnc", "password", display->vnc_password),
				on_vnc_password_set);
	}
}

static void set_disk_io_limits(struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (d->spec->disks[i]->limits)
			domain_qmp_execute(d, QEMU_LIMITS_COMMAND, qemu_io_throttle_args(d->spec, d->spec->disks[i]),
					   on_disk_io_limits_set);
}

void guest_start_prepare(struct domain *d)
{
	if (!d->life.run.incoming)
		console_connect_to_qemu(d, false);
	set_vnc_passwords(d);
	set_disk_io_limits(d);
	if (d->leases)
		storage_leases_on_disks_open(d->leases);
	if (!d->life.run.incoming)
		domain_set_initial_balloon(d);
}

void guest_start_on_running(struct domain *d)
{
	const struct life_run *run = &d->life.run;

	if ((run->incoming || run->from_image) && d->life.actual == ACTUAL_RUNNING) {
		arrival_announce_macs(d);
		arrival_check_begin_vcpu_watch(d);
	}
	guest_start_query_vnc_address(d);
	if (run->incoming)
		console_connect_to_qemu(d, false);
}
