/* The record of one domain in its run directory (PATH_DOMAINS/UUID/state.json): what the agent must know about a QEMU
 * that it finds after its own restart. It is written completely or not at all, and lost with /run in a power loss, as
 * the QEMU is. The record of a stage is on disk before the stage is reported or acted on. */
#pragma once

#include "agent/daemon/domain/domain.h"

struct domain_record {
	Gantry__DomainSpec *spec;
	Gantry__RunRecord *run; /* NULL in a record of release 0.1 */
	uint64_t generation;
	enum record_stage stage;
	uint64_t task_id;
	bool ha, left, post_copy, reboot_requested;
	uint32_t uid;
	uint64_t nodes;
	uint64_t running_since_ms;
	uint64_t mirrored_task;
	struct shared_memory_id memory_id;
	bool instance;
	uint64_t updated_task;
	char **taps;
};

/* Writes the domain's record. -EINVAL, -ENOMEM: it cannot be encoded as JSON. Also fails like atomic_file_write(). */
int domain_record_write_state_file(const struct domain *d, struct err *err);
/* The same for changes that a restarted agent can do without: only logs a failure. */
void domain_record_try_write_state_file(const struct domain *d);
/* Reads the record of a domain. -ENOENT: no record; -EINVAL: unreadable, with the file's name. Also fails like
 * atomic_file_read(). */
int domain_record_read_state_file(const char *uuid, struct domain_record *ret, struct err *err);
void domain_record_free(struct domain_record *note);
/* Creates the run directory (0700), and removes it with its content. uid not 0: that user may pass through it into a
 * directory of its own. Fails like path_make_dirs(), or with the errno of chown(2). */
int domain_record_make_run_dir(const char *uuid, uint32_t uid, struct err *err);
void domain_record_remove_run_dir(const char *uuid);
/* Removes the files of the instance of QEMU that is not the domain's, after a live update. */
void domain_record_remove_spare_files(const struct domain *d);
/* Returns bytes as a string of hexadecimal digits, for the files in the run directory. Owner: caller. */
json_t *domain_record_encode_bytes(const uint8_t *bytes, size_t n);
