/* Writes that ask for something: memory/target and cpu/N/availability, which only domain 0 can write, and
 * control/shutdown. A change is made by the cluster, like that of `clusterctl mem-set`. If it is refused, the keys get
 * their real values back. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/daemon/domain/store_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define SHUTDOWN_AFTER_MS 3000	/* time for the guest to take the request itself */
#define INVALID_AFTER_MS 3000	/* time for a script that writes one key after the other */
#define REQUEST_WITHIN_MS 60000 /* the cluster waits while another task works on the domain */

void store__requests_found(struct stay *s, const struct store_found *found)
{
	if (!*found->shutdown)
		s->shutdown_ms = 0;
	else if (!s->shutdown_ms)
		s->shutdown_ms = host_now_ms(s->host);
	s->values = *found;
	s->values.data = NULL;
	s->values_are_new = true;
}

char *store__take_shutdown(struct stay *s)
{
	if (!s->shutdown_ms || s->store.scanning || host_now_ms(s->host) < s->shutdown_ms + SHUTDOWN_AFTER_MS)
		return NULL;
	s->shutdown_ms = 0;
	store__write(s, "control/shutdown", "");
	return str_dup(s->values.shutdown);
}

bool store__is_requested(const struct stay *s, const Gantry__DomainSpec *spec, const char *path)
{
	if (!s->request)
		return false;
	if (strstr(path, "/memory/target"))
		return s->request->memory_bytes == spec->memory_bytes;
	return strstr(path, "/availability") && s->request->vcpus == spec->vcpus;
}

static void put_back(struct stay *s, const Gantry__DomainSpec *spec, bool memory)
{
	_cleanup_free_ char *kib = str_printf("%" PRIu64, spec->memory_bytes >> 10);

	if (memory)
		store__write(s, "memory/target", kib);
	for (uint32_t i = 0; !memory && i < spec->max_vcpus; i++) {
		_cleanup_free_ char *key = str_printf("cpu/%u/availability", i);

		store__write(s, key, i < spec->vcpus ? "online" : "offline");
	}
	s->values_are_new = s->store.seen = false;
	s->invalid_ms = 0;
}

static void request(struct stay *s, uint64_t memory_kib, uint32_t vcpus)
{
	s->request = PB_NEW(Gantry__CmdDataRequest, gantry__cmd_data_request__init);
	pb_set_string(&s->request->uuid, s->uuid);
	s->request->generation = s->generation;
	s->request->id = uv_hrtime();
	s->request->memory_bytes = memory_kib << 10;
	s->request->vcpus = vcpus;
	s->request_ms = host_now_ms(s->host);
}

static void end_request(struct stay *s, const struct domain *d)
{
	const Gantry__DomainData *known = d->life.goal->data;
	const Gantry__CmdDataRequest *r = s->request;

	if ((!known || known->request_id != r->id) && host_now_ms(s->host) < s->request_ms + REQUEST_WITHIN_MS)
		return;
	if (r->memory_bytes ? r->memory_bytes == s->values.memory_kib << 10 && r->memory_bytes != d->spec->memory_bytes
			    : r->vcpus == s->values.vcpus && r->vcpus != d->spec->vcpus)
		put_back(s, d->spec, r->memory_bytes != 0);
	gantry__cmd_data_request__free_unpacked(TAKE_PTR(s->request), NULL);
}

void store__requests_tend(struct stay *s, const struct domain *d)
{
	const struct store_found *v = &s->values;
	uint64_t now = host_now_ms(s->host);

	if (!s->values_are_new || d->change || d->life.goal->change_task)
		return;
	if (s->request) {
		end_request(s, d);
	} else if (v->memory_kib && v->memory_kib != d->spec->memory_bytes >> 10) {
		request(s, v->memory_kib, 0);
	} else if (v->vcpus && v->vcpus != d->spec->vcpus) {
		request(s, 0, v->vcpus);
	} else if (v->memory_kib && v->vcpus) {
		s->invalid_ms = 0;
	} else if (!s->invalid_ms) {
		s->invalid_ms = now;
	} else if (now >= s->invalid_ms + INVALID_AFTER_MS) {
		log_warning("domain %s: a write to XenStore is undone: %s", d->name,
			    v->memory_kib ? "the vCPUs that are online must be the first ones"
					  : "memory/target must be a number of KiB");
		put_back(s, d->spec, !v->memory_kib);
	}
}
