/* Decides and checks Domain.run (docs/internals/run-record.md). Pure. */
#pragma once

#include "clusterd/core/model/model.h"

struct model_apply;

/* Returns the record of a domain's guest; without a guest, one whose fields are empty. Borrowed. */
const Gantry__RunRecord *model_domain_run(const Gantry__Domain *d);
/* Returns the record of the guest in an image. For an image without one, fills *scratch with what that knew.
 * Borrowed. */
const Gantry__RunRecord *model_saved_image_run(const Gantry__SavedImage *image, Gantry__RunRecord *scratch);

/* Returns whether the domain's next QEMU gets shared memory, which a live update needs. */
bool run_wants_shared_memory(const struct model *m, const Gantry__DomainSpec *spec);

/* The domain has got the host: it boots there with new hardware, or continues with that of its saved image. */
void model__run_begin(struct model_apply *a, Gantry__Domain *d, const Gantry__Host *h);
/* Records which QEMU runs the guest, and its kind of memory. version: empty if both are unknown. */
void model__run_set_qemu(Gantry__Domain *d, const char *version, bool shared_memory);
/* Returns whether model__run_set_qemu() would change anything. */
bool model__run_qemu_differs(const Gantry__Domain *d, const char *version, bool shared_memory);
/* The domain's guest has ended. */
void model__run_end(struct model_apply *a, Gantry__Domain *d);

/* The following return why a host cannot continue a guest, or NULL if it can or if that is unknown. buf holds the
 * text, which refers to the host as "it". */
const char *run_accel_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size);
const char *run_cpu_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size);
const char *run_hyperv_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size);
const char *run_machine_blocker(const char *machine, const Gantry__Host *h, char *buf, size_t size);
const char *run_memory_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size);
/* The first of these reasons. */
const char *run_blocker(const Gantry__RunRecord *run, const Gantry__Host *h, char *buf, size_t size);

struct run_copy {
	Gantry__RunRecord run;
	Gantry__GuestCpu cpu;
};

/* Returns the record as these functions should see it if a user accepts a CPU of another vendor. Borrowed. */
const Gantry__RunRecord *run_for_any_vendor(const Gantry__RunRecord *run, struct run_copy *scratch);
/* Adds all that these functions read of a record to an FNV-1a hash. */
uint64_t run_hash(uint64_t hash, const Gantry__RunRecord *run);
