#include "agent/daemon/guest/guest_begin.h"

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/guest/arrival_check.h"
#include "agent/daemon/guest/console.h"
#include "agent/daemon/guest/domain_change.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "hypervisor/qemu/qemu_limits.h"

static void vnc_is(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *host = rc == 0 ? json_string_value(json_object_get(ret, "host")) : NULL;
	const char *service = rc == 0 ? json_string_value(json_object_get(ret, "service")) : NULL;

	if (host && service) {
		_cleanup_free_ char *text = str_printf("%s:%s", host, service);
		str_set(&d->vnc, text);
	}
}

void guest_begin_ask_vnc(struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_displays; i++)
		if (d->spec->displays[i]->vnc) {
			domain_ask(d, "query-vnc", NULL, vnc_is);
			return;
		}
}

static void password_set(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		log_warning("domain %s: the VNC password was not set, nobody can log in: %s", d->name, err->text);
}

static void set_passwords(struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_displays; i++) {
		const Gantry__Display *display = d->spec->displays[i];
		if (display->vnc && display->vnc_password[0] != '\0')
			domain_ask(d, "set_password",
				   json_pack("{s:s, s:s}", "protocol", "vnc", "password", display->vnc_password),
				   password_set);
	}
}

static void set_limits(struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (d->spec->disks[i]->limits)
			domain_ask(d, QEMU_LIMITS_COMMAND, qemu_limits(d->spec, d->spec->disks[i]), domain_minor_done);
}

void guest_begin_prepare(struct domain *d)
{
	if (!d->life.run.incoming)
		console_attach(d, false);
	set_passwords(d);
	set_limits(d);
	if (d->leases)
		storage_leases_opened(d->leases);
	if (!d->life.run.incoming)
		domain_change_first(d);
}

void guest_begin_arrived(struct domain *d)
{
	const struct life_run *run = &d->life.run;

	if ((run->incoming || run->from_image) && d->life.actual == ACTUAL_RUNNING) {
		arrival_check_announce(d);
		arrival_check_begin(d);
	}
	guest_begin_ask_vnc(d);
	if (run->incoming)
		console_attach(d, false);
}
