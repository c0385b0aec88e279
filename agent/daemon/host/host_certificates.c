#include "agent/daemon/host/host_certificates.h"

#include <sys/param.h>
#include <time.h>

#include "agent/daemon/domain/conditions.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/rpc/file_stamp.h"
#include "lib/base/paths.h"
#include "lib/rpc/pki.h"

#define POLL_MS 1000
#define MINUTE_MS 60000
#define DAY_MS UINT64_C(86400000)

static const struct watched_certificate {
	const char *path, *what;
	unsigned warn_days;
	Gantry__ConditionType expiring, expired;
} watched[] = {
	{PATH_PKI_CERT, "its certificate", 90, CONDITION(HOST_CERTIFICATE_EXPIRING),
	 CONDITION(HOST_CERTIFICATE_EXPIRED)},
	{PATH_PKI_CA, "the certificate of the cluster's CA", 180, CONDITION(HOST_CA_EXPIRING),
	 CONDITION(HOST_CA_EXPIRED)},
	{PATH_PKI_CONSOLE, "the certificate of its console", 21, CONDITION(HOST_CONSOLE_CERTIFICATE_EXPIRING),
	 CONDITION(HOST_CONSOLE_CERTIFICATE_EXPIRED)},
};

/* ACME clients renew when a third of the life is left, so the warning for a short one comes later than that. */
static bool is_near_end(const Gantry__Certificate *c, unsigned warn_days, uint64_t now_ms)
{
	return c->not_after_ms - now_ms < MIN(warn_days * DAY_MS, (c->not_after_ms - c->not_before_ms) / 4);
}

static void check_certificate_end(struct host *h, const struct watched_certificate *w, uint64_t now_ms)
{
	Gantry__Certificate *c = pki_describe_file(w->path);
	time_t end = c ? (time_t)(c->not_after_ms / 1000) : 0;
	bool expired = c && now_ms >= c->not_after_ms;
	_cleanup_free_ char *text = NULL;
	char date[32] = "";
	struct tm tm;

	if (gmtime_r(&end, &tm))
		strftime(date, sizeof(date), "%Y-%m-%d %H:%M UTC", &tm);
	text = str_printf("%s %s on %s", w->what, expired ? "has expired" : "expires", date);
	host_condition_set(h, w->expiring, c && !expired && is_near_end(c, w->warn_days, now_ms) ? text : NULL);
	host_condition_set(h, w->expired, expired ? text : NULL);
	gantry__certificate__free_unpacked(c, NULL);
}

void host_certificates_check(struct agent *a)
{
	uint64_t wall_ms = clock_wall_ms(), stamp = fnv_add(FNV_BASIS, wall_ms / MINUTE_MS);

	if (host_now_ms(&a->host) < a->certificates.due_ms)
		return;
	a->certificates.due_ms = host_now_ms(&a->host) + POLL_MS;
	for (size_t i = 0; i < ARRAY_SIZE(watched); i++)
		stamp = file_stamp_add(stamp, watched[i].path);
	for (size_t i = 0; stamp != a->certificates.stamp && i < ARRAY_SIZE(watched); i++)
		check_certificate_end(&a->host, &watched[i], wall_ms);
	a->certificates.stamp = stamp;
}
