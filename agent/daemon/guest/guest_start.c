#include "agent/daemon/guest/guest_start.h"

#include <string.h>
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

#define VNC_FIRST_PORT 5900
#define VNC_LAST_DISPLAY 99
#define VNC_LISTEN_AGAIN_MS 1000

/* What the successor of a live update lacks. */
struct successor_setup {
	bool prepared;
	uint64_t listen_ms; /* when its display gets the TCP port of its predecessor; 0: that is not due */
};

DOMAIN_PART_DATA(struct successor_setup, setup_of, guest_start)

static const Gantry__Display *find_vnc_display(const struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_displays; i++)
		if (d->spec->displays[i]->vnc)
			return d->spec->displays[i];
	return NULL;
}

static void on_vnc_info(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *host = rc == 0 ? json_string_value(json_object_get(ret, "host")) : NULL;
	const char *service = rc == 0 ? json_string_value(json_object_get(ret, "service")) : NULL;

	/* QEMU must not choose a Unix socket for the relay. */
	if (host && service && *host != '/') {
		_cleanup_free_ char *text = str_printf("%s:%s", host, service);
		str_set(&d->vnc, text);
	} else if (rc == 0 && d->updated_task) {
		setup_of(d)->listen_ms = host_now_ms(d->host);
	}
}

void guest_start_query_vnc_address(struct domain *d)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid), *path = str_printf("%s/" QEMU_VNC_SOCKET, run_dir);

	if (!find_vnc_display(d))
		return;
	if (access(path, F_OK) < 0)
		domain_qmp_execute(d, "query-vnc", NULL, on_vnc_info);
	else
		str_set(&d->vnc, path);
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

static void on_link_set(void *data, int rc, json_t *ret, const struct err *err)
{
	if (rc < 0)
		report_setup_failure(data, "a NIC with link=down is connected", err);
}

static void set_links_down(struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_nics; i++)
		if (d->spec->nics[i]->link_down)
			domain_qmp_execute(d, "set_link", qemu_link_down_args(d->spec, i), on_link_set);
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

void guest_start_set_io_limits(struct domain *d)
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
	if (!d->life.run.incoming || d->updated_task)
		guest_start_set_io_limits(d);
	set_vnc_passwords(d);
	set_links_down(d);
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

/* ---- after a live update ---- */

static void on_vnc_listening(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0) {
		guest_start_query_vnc_address(d);
		return;
	}
	str_set(&d->vnc, NULL); /* the port may be another domain's now */
	report_setup_failure(d, "its display has lost its port in a live update", err);
	setup_of(d)->listen_ms = host_now_ms(d->host) + VNC_LISTEN_AGAIN_MS;
}

static void listen_for_vnc(struct domain *d, const Gantry__Display *display)
{
	json_t *port = d->vnc && strchr(d->vnc, ':') ? json_string(strrchr(d->vnc, ':') + 1)
						     : json_sprintf("%u", VNC_FIRST_PORT + display->vnc_display);
	json_t *address = json_pack("{s:s, s:s, s:o}", "type", "inet", "host", display->vnc_listen, "port", port);

	if (display->vnc_unused)
		json_object_set_new(address, "to", json_integer(VNC_FIRST_PORT + VNC_LAST_DISPLAY));
	domain_qmp_execute(d, "display-update", json_pack("{s:s, s:[o]}", "type", "vnc", "addresses", address),
			   on_vnc_listening);
}

/* A new agent repeats this, because the previous one may have ended right after the commit. */
static void set_up_successor(struct domain *d)
{
	struct successor_setup *s = setup_of(d);

	if (!d->updated_task || !domain_qmp(d) || (d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED))
		return;
	if (!s->prepared) {
		s->prepared = true;
		guest_start_prepare(d);
		guest_start_query_vnc_address(d);
	}
	/* A call is pending until the predecessor has exited. */
	if (s->listen_ms && host_now_ms(d->host) >= s->listen_ms && d->life.pending == 0 && find_vnc_display(d)) {
		s->listen_ms = 0;
		listen_for_vnc(d, find_vnc_display(d));
	}
}

static void on_qemu_replaced(struct domain *d)
{
	*setup_of(d) = (struct successor_setup){0};
	console_reconnect_to_qemu(d);
	arrival_check_begin_vcpu_watch(d);
}

const struct domain_part guest_start_part = {
	.size = sizeof(struct successor_setup), .reconcile = set_up_successor, .on_qemu_replaced = on_qemu_replaced};
