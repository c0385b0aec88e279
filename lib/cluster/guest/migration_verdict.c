#include "lib/cluster/guest/migration_verdict_internal.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lib/pb/pb.h"

#define CLOCK_SKEW_MS 1000
#define CERTIFICATE_SOON_MS (UINT64_C(14) * 86400000)

void migration_check_add_finding(struct migration_findings *f, const char *check, Gantry__CheckResult result,
				 Gantry__Status status, const char *fmt, ...)
{
	struct migration_finding *one;
	va_list args;

	if ((f->n >= MIGRATION_FINDINGS_MAX || f->failed_only) && result != FAIL)
		return;
	one = f->n < MIGRATION_FINDINGS_MAX ? &f->v[f->n++] : &f->v[MIGRATION_FINDINGS_MAX - 1];
	*one = (struct migration_finding){.check = check, .result = result, .status = status};
	va_start(args, fmt);
	vsnprintf(one->text, sizeof(one->text), fmt, args);
	va_end(args);
}

static const Gantry__FileFact *find_file_in_migration_probe(const Gantry__MigrationChecked *c, const char *path)
{
	for (size_t i = 0; i < c->n_files; i++)
		if (strcmp(c->files[i]->path, path) == 0)
			return c->files[i];
	return NULL;
}

static bool is_file_written_by_guest(const Gantry__DomainSpec *spec, const char *path)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->path, path) == 0 && !spec->disks[i]->readonly && !spec->disks[i]->cdrom)
			return true;
	return false;
}

/* Returns the drive that contains this file, or NULL. */
static const char *find_cdrom_with_file(const Gantry__DomainSpec *spec, const char *path)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (spec->disks[i]->cdrom && strcmp(spec->disks[i]->path, path) == 0)
			return spec->disks[i]->vdev;
	return NULL;
}

/* Both hosts must see the same file if the guest writes to it: a shared file system has the same inode on both. */
static void check_file_on_both_hosts(const Gantry__DomainSpec *spec, const Gantry__FileFact *here, const char *host,
				     const Gantry__FileFact *there, struct migration_findings *f)
{
	const char *drive = find_cdrom_with_file(spec, here->path);
	bool written = is_file_written_by_guest(spec, here->path);

	if (drive && !here->found && (!there || !there->found))
		warn(f, "files", "there is no %s any more: the drive %s is empty after the migration", here->path,
		     drive);
	else if (drive && (!there || !there->found))
		fail(f, "files", "%s has no %s: put it there, or 'clusterctl cd-eject %s %s'", host, here->path,
		     spec->name, drive);
	else if (!there || !there->found)
		fail(f, "files", "%s has no %s: put it there, or on a shared pool", host, here->path);
	else if (here->device || there->device)
		warn(f, "files", "%s must be the same disk on both hosts: this cannot be checked from here",
		     here->path);
	else if (here->size_bytes != there->size_bytes)
		fail(f, "files",
		     "%s is a different file on %s (%" PRIu64 " bytes, not %" PRIu64
		     "): copy it there, or put it on a shared pool",
		     here->path, host, there->size_bytes, here->size_bytes);
	else if (written && here->inode != there->inode)
		fail(f, "files", "%s is a local file on each host, and the guest writes to it: put it on a shared pool",
		     here->path);
	else
		ok(f, "files", "%s is on both hosts", here->path);
}

static const Gantry__BridgeFact *find_bridge_of_network(const Gantry__MigrationChecked *c, const char *network)
{
	for (size_t i = 0; i < c->n_bridges; i++)
		if (strcmp(c->bridges[i]->network, network) == 0)
			return c->bridges[i];
	return NULL;
}

/* A guest that reaches no other host now has no network to lose. here: the source's bridge; NULL: it has sent nothing.
 */
static void check_migration_bridge(const Gantry__BridgeFact *here, const Gantry__BridgeFact *b, const char *source,
				   const char *destination, bool forced, struct migration_findings *f)
{
	bool accepted = forced || !here || here->no_uplink || (here->silent && b->found && !b->silent && !b->no_uplink);

	if (!b->found)
		endanger(f, accepted, "network",
			 "%s has no bridge %s: it will be created there, but has no connectivity until it gets an "
			 "uplink",
			 destination, b->name);
	else if (here && !b->heard)
		endanger(f, accepted, "network",
			 "what %s sends on bridge %s does not arrive on that of %s: the guest may be cut off from its "
			 "network there ('clusterctl net check')",
			 source, b->name, destination);
	else
		ok(f, "network", "bridge %s is on both hosts%s", b->name, here ? ", in one network" : "");
}

static void check_migration_certificate(const char *host, const Gantry__MigrationChecked *c,
					struct migration_findings *f)
{
	uint64_t days = c->certificate_until_ms > c->clock_ms ? (c->certificate_until_ms - c->clock_ms) / 86400000 : 0;

	if (!c->certificate_until_ms)
		fail(f, "certificate",
		     "%s has no certificate of the cluster: join it again ('clusterctl cluster join')", host);
	else if (c->clock_ms < c->certificate_from_ms || c->clock_ms >= c->certificate_until_ms)
		fail(f, "certificate",
		     "the certificate of %s is not valid by its clock: set the clock, or see why it is not renewed "
		     "('clusterctl cluster verify')",
		     host);
	else if (c->certificate_until_ms - c->clock_ms < CERTIFICATE_SOON_MS)
		warn(f, "certificate",
		     "the certificate of %s expires in %" PRIu64
		     " days: see why it is not renewed ('clusterctl cluster verify')",
		     host, days);
	else
		ok(f, "certificate", "the certificate of %s is valid for %" PRIu64 " days", host, days);
}

void migration_check_agent_probes(const Gantry__DomainSpec *spec, const char *source_host,
				  const Gantry__MigrationChecked *source, const char *destination_host,
				  const Gantry__MigrationChecked *destination, bool forced,
				  struct migration_findings *f)
{
	uint64_t a = source->clock_ms, b = destination->clock_ms, skew = a > b ? a - b : b - a;

	for (size_t i = 0; i < source->n_blockers; i++)
		fail(f, "devices", "QEMU cannot migrate it as it is: %s", source->blockers[i]);
	for (size_t i = 0; i < source->n_files; i++)
		check_file_on_both_hosts(spec, source->files[i], destination_host,
					 find_file_in_migration_probe(destination, source->files[i]->path), f);
	for (size_t i = 0; i < destination->n_bridges; i++)
		check_migration_bridge(find_bridge_of_network(source, destination->bridges[i]->network),
				       destination->bridges[i], source_host, destination_host, forced, f);
	check_migration_certificate(source_host, source, f);
	check_migration_certificate(destination_host, destination, f);
	if (skew > CLOCK_SKEW_MS)
		warn(f, "clock",
		     "the clocks of %s and %s are %" PRIu64 " s apart: the guest's own clock may jump; use NTP on both",
		     source_host, destination_host, skew / 1000);
	else
		ok(f, "clock", "the clocks of both hosts agree");
}

Gantry__Status migration_check_result(const struct migration_findings *f, const char *domain, const char *destination,
				      struct buf *ret_text)
{
	Gantry__Status status = STATUS(OK);
	unsigned failed = 0, listed = 0;

	for (size_t i = 0; i < f->n; i++) {
		if (f->v[i].result != FAIL)
			continue;
		failed++;
		/* RETRY is only right if no other reason exists. */
		if (status == STATUS(OK) || status == STATUS(RETRY))
			status = f->v[i].status;
	}
	if (!failed)
		return STATUS(OK);
	buf_printf(ret_text, "domain '%s' cannot migrate to %s", domain, destination);
	if (failed > 1)
		buf_printf(ret_text, ", for %u reasons", failed);
	for (size_t i = 0; i < f->n; i++) {
		if (f->v[i].result != FAIL)
			continue;
		if (failed > 1)
			buf_printf(ret_text, "%s (%u) %s", listed ? ";" : ":", listed + 1, f->v[i].text);
		else
			buf_printf(ret_text, ": %s", f->v[i].text);
		listed++;
	}
	return status;
}
