/* The platform that machines are taken from, and its machines. All that a source says is outside input. Functions
 * return 0 or a negative errno with the text in source.err. */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg_warnings.h"
#include "proto/model.pb-c.h"

#define SOURCE_TIMEOUT_S 120 /* of a command that does not wait for a guest or copy a disk */

struct machine {
	char *id;      /* how the source names it: "100" on Proxmox, else its name */
	char *place;   /* where its configuration is: the node on Proxmox, the file on Xen */
	char *config;  /* that configuration, from before the takeover */
	bool running;  /* with a record: before the takeover */
	bool held;     /* the source cannot start it */
	json_t *facts; /* what only its kind of source understands: HA, links for autostart */
	/* NULL: the configuration is not readable. The path of a disk is its address at the source (disk_location.h),
	 * until the plan has replaced it with a volume. */
	Gantry__DomainSpec *spec;
	Gantry__HaPolicy *policy;	 /* NULL: the default */
	json_t *disks;			 /* the objects of disk_location.h */
	json_t *networks;		 /* our name -> the source's */
	struct xlcfg_warnings losses;	 /* what does not come along */
	struct xlcfg_warnings obstacles; /* why it cannot be taken over */
	char *record;			 /* digest of its record (takeover_record.h); NULL: it has none */
	char *old_uuid;			 /* of an attempt that ended before it changed the source, or NULL */
};

struct source;

/* What the running domains of the source's host have. The members are objects. */
struct live_disks {
	json_t *own;	   /* keys: the paths of one machine's disks */
	json_t *own_users; /* keys: the pid of its QEMU, and its loop devices */
	json_t *others;	   /* path -> who has it; only needed for disks that no process has open */
};

/* A kind of source. Each function that changes something can be repeated. */
struct source_kind {
	const char *scheme;
	const char *records; /* the directory for the records */
	bool is_cluster;     /* it knows of all hosts that could run a machine */
	/* Adds the machines, with their configurations. */
	int (*list)(struct source *s);
	/* Reads the present configuration. Owner of *ret: caller. */
	int (*read_config)(struct source *s, const struct machine *m, char **ret);
	/* Fills in spec, losses and obstacles. Only errors of the connection are errors. */
	int (*examine)(struct source *s, struct machine *m);
	int (*is_running)(struct source *s, const struct machine *m, bool *ret);
	/* Adds to *live. own: a machine that runs, or NULL. */
	int (*read_live_disks)(struct source *s, const struct machine *own, struct live_disks *live);
	/* Keeps the source from starting the machine; one that runs goes on. Its first change makes it `held`. */
	int (*hold)(struct source *s, const struct machine *m);
	/* Asks the guest to shut down; may wait for it. */
	int (*shut_down)(struct source *s, const struct machine *m, uint32_t timeout_s);
	/* Returns m->config with the memory, vCPUs and NICs of `now`, whose bridges have the source's names.
	 * Leaves what is the same in `was`. Pure. Owner: caller. */
	char *(*rewrite)(const struct machine *m, const Gantry__DomainSpec *was, const Gantry__DomainSpec *now);
	/* Writes the configuration. Its last change ends `held`. */
	int (*release)(struct source *s, const struct machine *m, const char *config);
	int (*start)(struct source *s, const struct machine *m);
	/* Lets the source start it by itself again: with the host, and by its HA. */
	int (*resume)(struct source *s, const struct machine *m, bool autostart, bool running);
};

struct source {
	const struct source_kind *kind;
	const char *url;
	/* Runs a command there, as source_ssh_run() does. */
	int (*run)(void *data, const char *const *argv, const char *input, uint32_t timeout_s, char **ret,
		   struct err *err);
	void *data;
	struct machine **machines;
	size_t n_machines;
	json_t *facts;	     /* what only its kind understands */
	json_t *configured;  /* disk_users.c: path -> the ids of the machines that have it, as keys */
	bool listing;	     /* its answers are kept, */
	size_t listed_bytes; /* so their sum is limited */
	struct err *err;
};

extern const struct source_kind source_pve, source_xen, source_libvirt;

#define ARGV(...) ((const char *const[]){__VA_ARGS__, NULL})
/* Runs a command at the source. ret: its output, which is UTF-8 (owner: caller), or NULL. -EIO: it has failed;
 * -ENOTCONN: the connection is lost, or the source has sent too much; -EINVAL: the output is not UTF-8. Also fails like
 * source_ssh_run(). */
int source_ssh_command(struct source *s, const char *const *argv, char **ret);
/* The same with a text for its stdin, and without the output. Fails like source_ssh_command(). */
int source_ssh_command_with_stdin(struct source *s, const char *const *argv, const char *input);
/* The same with a timeout of its own (0: none), and without the output. Fails like source_ssh_command(). */
int source_ssh_command_with_timeout(struct source *s, const char *const *argv, uint32_t timeout_s);
/* The same for a command that prints JSON. *ret: a new reference. -EINVAL: the output is not JSON. Also fails like
 * source_ssh_command(). */
int source_ssh_command_json(struct source *s, const char *const *argv, json_t **ret);
/* Replaces a machine's file in one step. An interrupted call leaves a temporary file, which the next one reuses. Fails
 * like source_ssh_command(). */
int source_write_remote_file(struct source *s, const struct machine *m, const char *path, const char *text);
/* Sets *ret to whether the path exists at the source. Fails like source_ssh_command(). */
int source_has_remote_file(struct source *s, const char *path, bool *ret);
/* Adds the pid that a command prints to live->own_users; none if it fails, as for a machine without a QEMU on this
 * host. Otherwise fails like source_ssh_command(). */
int source_add_own_process(struct source *s, const char *const *argv, struct live_disks *live);
/* Adds a machine. *ret is borrowed from the source. -E2BIG: there are more machines than a cluster can have. */
int source_add_takeover_vm(struct source *s, const char *id, const char *place, struct machine **ret);
/* Returns the machine with this id, or NULL. */
struct machine *source_find_takeover_vm(const struct source *s, const char *id);
void source_free_takeover_state(struct source *s);

/* Returns the name of its domain. */
const char *machine_domain_name(const struct machine *m);
void machine_block_takeover(struct machine *m, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void machine_warn_not_imported(struct machine *m, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* The parts of its firmware: keys of its facts, whose values are images for disk_location_read_image_start(). */
#define MACHINE_UEFI_VARS "uefi-vars"
#define MACHINE_TPM "tpm-state"
/* Notes where the source has a part. The options of rbd are those that the facts have for the address. */
void machine_set_firmware_location(struct machine *m, const char *part, const char *address, bool qcow2);
/* Notes that a part does not come along. */
void machine_warn_firmware_skipped(struct machine *m, const char *part, const char *why);

/* Turns an error about one machine into an obstacle, and returns 0. Returns errors of the connection (-ENOTCONN,
 * -EINTR) as they are. */
int machine_block_takeover_on_error(struct source *s, struct machine *m, int rc);
/* Returns the NIC with this MAC address, or NULL. */
const Gantry__Nic *machine_find_nic(const Gantry__DomainSpec *spec, const char *mac);
/* Returns whether both specifications have this NIC, connected in the same way. */
bool machine_is_nic_unchanged(const Gantry__DomainSpec *was, const Gantry__DomainSpec *now, const char *mac);

/* Returns a member of a JSON object, or "" if it is no text. */
const char *source_json_get_string(const json_t *object, const char *key);
/* Replaces what is not printable ASCII, with which a source could steer the user's terminal. Returns text. */
char *source_sanitize_text(char *text);
bool source_str_has_prefix(const char *text, const char *begin);
/* Returns the buffer's content and frees it. Owner: caller. */
char *source_buf_to_string(struct buf *text);
/* Walks through the lines of a text that is not needed afterwards. */
#define FOR_LINES(line, text) for (char *rest_ = (text), *line; (line = strsep(&rest_, "\n"));)
