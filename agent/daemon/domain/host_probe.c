#include "agent/daemon/domain/host_probe.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/daemon/domain/conditions.h"
#include "hypervisor/qemu/qemu_components.h"
#include "hypervisor/qemu/qemu_facts.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/spec/host_component.h"
#include "lib/pb/pb.h"

#define CACHE PATH_RUN "/qemu-probe"
#define MODULE_DIR "/usr/lib/x86_64-linux-gnu/qemu"
#define CHECK_EVERY_MS 1000
/* QEMU may not run for a moment while its packages are unpacked, so the first failures are not reported. */
#define FAILURES_TOLERATED 3
#define FAILURE_RETRY_MS 1000 /* doubled each time */
#define FAILURE_RETRY_MAX_MS 30000
/* On a KVM that is too slow each try takes a CPU for 8 s. */
#define KVM_RETRY_MS 10000 /* four times as long each time */
#define KVM_RETRY_MAX_MS 3600000

struct result {
	char *key; /* describe_installation() when the probe began; NULL: there is no result */
	struct accel_info accel;
	uint32_t missing_modules;
	Gantry__HostFacts *facts;
};

struct host_probe {
	char *key;		/* describe_installation() at the last check */
	uint32_t missing_files; /* at that check */
	uint64_t check_ms;	/* when the next one is due */
	struct result last;	/* of the last probe that succeeded in this boot */
	struct result next;	/* of the probe that runs */
	uint64_t serial;
	unsigned failures;  /* in a row, with this key */
	unsigned fallbacks; /* to emulation, likewise */
	uint64_t retry_ms;
};

static void clear_result(struct result *r)
{
	free(r->key);
	if (r->facts)
		gantry__host_facts__free_unpacked(r->facts, NULL);
	*r = (struct result){0};
}

/* ---- what a result depends on ---- */

/* dpkg renames each new file into place, which also changes its directory. */
static void describe_file(const char *path, struct buf *out)
{
	struct stat st;

	if (!path || stat(path, &st) < 0)
		buf_printf(out, " -");
	else if (S_ISCHR(st.st_mode)) /* its times change when a user logs in */
		buf_printf(out, " %ju", (uintmax_t)st.st_ino);
	else
		buf_printf(out, " %ju:%jd:%jd.%ld", (uintmax_t)st.st_ino, (intmax_t)st.st_size,
			   (intmax_t)st.st_ctim.tv_sec, st.st_ctim.tv_nsec);
}

/* Returns one line that changes whenever a probe may have another result. Another agent may ask other questions. */
static char *describe_installation(const struct host *h)
{
	_cleanup_free_ char *program = qemu_components_find_program(h->conf.qemu_binary);
	struct buf text = {0};
	char *key;

	buf_printf(&text, "%s", h->conf.accel);
	describe_file("/proc/self/exe", &text);
	describe_file(program, &text);
	describe_file(MODULE_DIR, &text);
	if (strcmp(h->conf.accel, "tcg") != 0)
		describe_file("/dev/kvm", &text);
	key = str_dup(buf_str(&text));
	buf_free(&text);
	return key;
}

static bool is_valid(const struct host_probe *p)
{
	return p->last.key && strcmp(p->last.key, p->key) == 0;
}

static bool has_fallen_back(const struct host *h)
{
	return strcmp(h->probe->last.accel.accel, "tcg") == 0 && strcmp(h->conf.accel, "tcg") != 0;
}

/* ---- the cache: the key, "ACCEL VERSION MODULES WHY", the facts ---- */

static void write_cache(const struct result *r)
{
	struct buf text = {0};

	buf_printf(&text, "%s\n%s %" PRIx32 " %s %" PRIx32 " %s%c", r->key, r->accel.accel, r->accel.qemu_version,
		   r->accel.qemu_version_text, r->missing_modules, r->accel.why, '\0');
	pb_pack(r->facts, &text);
	/* Without the cache the next agent only probes again. */
	(void)atomic_file_write(CACHE, text.data, text.len, 0600, NULL);
	buf_free(&text);
}

static void read_cache(struct result *r)
{
	struct buf text = {0};
	size_t header;
	int why = 0;

	if (atomic_file_read(CACHE, LIMIT_QEMU_FACTS_BYTES, &text, NULL) == 0 &&
	    (header = strlen(buf_str(&text)) + 1) <= text.len &&
	    sscanf(buf_str(&text), "%m[^\n] %7s %" SCNx32 " %31s %" SCNx32 " %n", &r->key, r->accel.accel,
		   &r->accel.qemu_version, r->accel.qemu_version_text, &r->missing_modules, &why) == 5) {
		snprintf(r->accel.why, sizeof(r->accel.why), "%s", buf_str(&text) + why);
		r->facts = gantry__host_facts__unpack(NULL, text.len - header, text.data + header);
	}
	if (!r->facts)
		clear_result(r);
	buf_free(&text);
}

/* ---- a probe ---- */

static void publish_result(struct host *h)
{
	const struct accel_info *accel = &h->probe->last.accel;
	_cleanup_free_ char *no_kvm = str_printf("it emulates its guests, which is many times slower: %s", accel->why);

	if (strcmp(h->accel.qemu_version_text, accel->qemu_version_text) != 0 ||
	    strcmp(h->accel.accel, accel->accel) != 0)
		log_notice("QEMU %s with %s (%s)", accel->qemu_version_text, accel->accel, accel->why);
	h->accel = *accel;
	h->accel_known = true;
	for (struct domain *d = h->domains; d; d = d->next)
		d->program_checked_ms = 0;
	h->probe->serial++;
	str_set(&h->accel_error, NULL);
	host_condition_set(h, CONDITION(HOST_QEMU_UNUSABLE), NULL);
	host_condition_set(h, CONDITION(HOST_KVM_UNAVAILABLE), has_fallen_back(h) ? no_kvm : NULL);
}

static uint64_t backoff_ms(uint64_t first_ms, unsigned doublings, uint64_t max_ms)
{
	return doublings < 16 && first_ms << doublings < max_ms ? first_ms << doublings : max_ms;
}

static void record_failure(struct host *h, const struct err *err)
{
	struct host_probe *p = h->probe;

	p->retry_ms = host_now_ms(h) + backoff_ms(FAILURE_RETRY_MS, p->failures++, FAILURE_RETRY_MAX_MS);
	if (p->failures <= FAILURES_TOLERATED) {
		log_warning("QEMU is probed again soon: %s", err->text);
		return;
	}
	str_set(&h->accel_error, err->text);
	host_condition_set(h, CONDITION(HOST_QEMU_UNUSABLE), err->text);
}

static void check_for_changes(struct host *h)
{
	struct host_probe *p = h->probe;
	_cleanup_free_ char *key = describe_installation(h);

	p->check_ms = host_now_ms(h) + CHECK_EVERY_MS;
	p->missing_files = qemu_components_find_missing_files();
	if (p->key && strcmp(p->key, key) == 0)
		return;
	if (p->key)
		log_notice("QEMU or /dev/kvm has changed, and is probed again");
	str_set(&p->key, key);
	p->retry_ms = p->failures = p->fallbacks = 0;
	if (is_valid(p))
		publish_result(h);
	host_schedule_reconcile(h);
}

static void finish_probe(struct host *h, int rc, const struct err *err)
{
	struct host_probe *p = h->probe;

	check_for_changes(h);
	host_schedule_reconcile(h);
	/* After a change the answers may be those of two different QEMUs. */
	if (strcmp(p->next.key, p->key) != 0) {
		clear_result(&p->next);
		return;
	}
	if (rc == 0) {
		clear_result(&p->last);
		p->last = p->next;
		p->next = (struct result){0};
		p->failures = 0;
		write_cache(&p->last);
		publish_result(h);
	}
	clear_result(&p->next);
	if (is_valid(p))
		p->retry_ms = host_now_ms(h) + backoff_ms(KVM_RETRY_MS, 2 * p->fallbacks++, KVM_RETRY_MAX_MS);
	else
		record_failure(h, err);
}

static void on_modules_probed(void *data, int rc, uint32_t missing, const struct err *err)
{
	struct host *h = data;

	h->probe->next.missing_modules = missing;
	finish_probe(h, rc, err);
}

static void on_facts_probed(void *data, int rc, Gantry__HostFacts *facts, const struct err *err)
{
	struct host *h = data;
	struct result *r = &h->probe->next;
	struct err local;

	r->facts = facts;
	if (rc < 0)
		finish_probe(h, rc, err);
	else if ((rc = qemu_components_probe_modules(h->loop, h->conf.qemu_binary, &r->accel, on_modules_probed, h,
						     &local)) < 0)
		finish_probe(h, rc, &local);
}

static void on_accel_probed(void *data, int rc, const struct accel_info *info, const struct err *err)
{
	struct host *h = data;
	struct err local;

	if (rc < 0) {
		finish_probe(h, rc, err);
		return;
	}
	h->probe->next.accel = *info;
	rc = qemu_facts_probe_capabilities(h->loop, h->conf.qemu_binary, info, on_facts_probed, h, &local);
	if (rc < 0)
		finish_probe(h, rc, &local);
}

static void start_probe_if_due(struct host *h)
{
	struct host_probe *p = h->probe;
	/* A KVM that has passed the test of `auto` in this boot is not timed again: the host may be busy now. */
	bool proven = strcmp(p->last.accel.accel, "kvm") == 0 && strncmp(p->last.key, "auto ", 5) == 0;
	struct err err;
	int rc;

	if (p->next.key || host_now_ms(h) < p->retry_ms || (is_valid(p) && !has_fallen_back(h)))
		return;
	p->next.key = str_dup(p->key);
	rc = accel_probe(h->loop, h->conf.qemu_binary, h->conf.accel, proven, on_accel_probed, h, &err);
	if (rc < 0)
		finish_probe(h, rc, &err);
}

/* ---- the interface ---- */

enum host_probe_state host_probe_refresh(struct host *h)
{
	if (!h->probe) {
		h->probe = mem_alloc(sizeof(*h->probe));
		read_cache(&h->probe->last);
	}
	check_for_changes(h);
	start_probe_if_due(h);
	return host_probe_get_state(h);
}

void host_probe_update(struct host *h)
{
	if (!h->probe || host_now_ms(h) >= h->probe->check_ms)
		host_probe_refresh(h);
	else
		start_probe_if_due(h);
}

enum host_probe_state host_probe_get_state(const struct host *h)
{
	if (h->probe && is_valid(h->probe))
		return HOST_PROBE_VALID;
	return h->probe && h->probe->failures > FAILURES_TOLERATED ? HOST_PROBE_FAILED : HOST_PROBE_PENDING;
}

const Gantry__HostFacts *host_probe_get_facts(const struct host *h, uint64_t *ret_serial)
{
	if (host_probe_get_state(h) != HOST_PROBE_VALID)
		return NULL;
	*ret_serial = h->probe->serial;
	return h->probe->last.facts;
}

void host_probe_report(const struct host *h, Gantry__Host *ret)
{
	ret->probing = host_probe_get_state(h) != HOST_PROBE_VALID;
	if (ret->probing)
		return;
	pb_set_string(&ret->qemu_version, h->accel.qemu_version_text);
	pb_set_string(&ret->accel, h->accel.accel);
	for (enum host_component c = 0; c < N_COMPONENTS; c++)
		if ((h->probe->last.missing_modules | h->probe->missing_files) >> c & 1)
			pb_string_append(&ret->missing_components, &ret->n_missing_components,
					 host_component_info(c)->name);
}
