/* What the steps of an import from ESXi share. All of them put their errors into job->err-> */
#pragma once

#include <jansson.h>

#include "lib/view/cluster_verify.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/esxi/esxi_import.h"
#include "clusterctl/import/esxi/esxi_session.h"
#include "clusterctl/import/vmdk_layer.h"
#include "lib/base/hostconf.h"
#include "lib/base/limits.h"

/* The work directory belongs to root. Programs in the sandbox see only its part "guest", at ESXI_SANDBOX. */
#define ESXI_SANDBOX "/var/tmp"
#define ESXI_COPY "disk%zu.qcow2" /* in "guest" */
#define ESXI_TRIAL "scratch/trial%zu.qcow2"
#define ESXI_VIRTIO_WIN "/usr/share/virtio-win" /* where virt-v2v looks by itself */
/* The user of the sandbox, just below those of the domains. */
#define ESXI_UID (HOSTCONF_QEMU_UIDS - 2)

/* How far the copy of a disk has come. It is on disk before state.json says so. */
struct esxi_copy {
	char *chain;	 /* a line for each layer that it has, or is getting: path, content ID and size */
	size_t done;	 /* number of complete layers */
	uint64_t offset; /* bytes that have arrived for the others in the chain */
	bool volume;	 /* the pool's file of its name is this import's */
};

enum esxi_stage {
	ESXI_COPYING,
	ESXI_MERGING, /* the conversion is complete, and its changes are being written to the copies */
	ESXI_READY,
};

/* The layers of a disk that do not change while the machine stays in its power state. */
struct esxi_layers {
	struct vmdk_descriptor list[LIMIT_ESXI_LAYERS];
	size_t n;
};

struct esxi_job {
	struct import_job *task;
	const Gantry__ImportEsxi *request;
	struct err *err;
	struct import_options options;
	struct esxi_address address;
	struct esxi *esxi;
	char *id, *name; /* on ESXi; of the domain, even if this is a trial */
	bool dry, warm, trial, copy_only, convert;
	bool begun; /* the first check has passed */
	uint64_t polled_ms,
		down_ms; /* of clock_monotonic_ms(); down_ms: when the shutdown was asked for; 0: it was not */

	/* What esxi__run_preflight_checks() has found. The arrays have an element for each disk of the source. */
	struct vsphere_machine source;
	struct esxi_layers *layers;
	Gantry__CtlModel *model;
	struct import_machine plan;
	struct findings findings;

	char *pool_directory; /* NULL: this host does not have the pool's volumes as files */
	char *directory;      /* the work directory: in the pool's directory if there is one */
	int lock;	      /* -1: the directory does not exist. Children inherit it. */

	/* state.json */
	struct esxi_copy *copies;
	size_t n_copies;
	json_t *snapshots; /* array of the IDs that the source had while it was copied */
	json_t *addresses; /* MAC -> vsphere_nic.address, which ESXi forgets at the shutdown */
	enum esxi_stage stage;
	bool converted;
};

/* ---- esxi_job.c: the work directory and its state ---- */

/* Waits, and returns -EINTR when the import has to end. data: the job. */
int esxi__sleep(void *data, uint32_t ms, struct err *err);
/* Returns -EINTR when the import has to end, for which it does not poll at each call. */
int esxi__check_interrupt(struct esxi_job *job);
/* Returns the path of a file in the work directory. Owner: caller. */
char *esxi__path_in_work_dir(const struct esxi_job *job, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Sets the error to "cannot `what` `path`: " and the text of errno. Returns -errno. */
int esxi__fail_with_errno(struct esxi_job *job, const char *what, const char *path);
/* Chooses the work directory. If it exists, locks it and reads its state. -EPERM: others than root can use it; -EBUSY:
 * another import has locked it; -EINVAL: its state is damaged; -EEXIST: it belongs to another machine; otherwise the
 * errno of open(2). */
int esxi__find_and_load_work_dir(struct esxi_job *job);
/* Creates and locks it, unless it exists. -EPERM, -EBUSY: as above; otherwise the errno of mkdir(2) or open(2). */
int esxi__create_work_dir(struct esxi_job *job);
/* Writes the state of the import into its directory. Fails like atomic_file_write(). */
int esxi__save_import_state(struct esxi_job *job);
/* Forgets all progress, and frees capacity for n disks. */
void esxi__reset_import_state(struct esxi_job *job, size_t n);
/* Deletes a directory and all in it, without following links. */
void esxi__remove_directory_tree(const char *directory);

/* ---- esxi_check.c ---- */

/* Reads the source and the cluster anew, plans the domain, forgets copies that are out of date, and lists in
 * job->findings what is missing. Changes nothing on either side. -EALREADY, without a text, if the domain exists. Also
 * fails like esxi_get_vm_properties(), ctl_call(), import_machine_plan() or esxi__find_and_load_work_dir(). */
int esxi__run_preflight_checks(struct esxi_job *job);
/* Returns how many of the findings are errors. */
size_t esxi__count_errors(const struct esxi_job *job);

/* ---- esxi_copy.c ---- */

/* Reads the descriptors of disk i into job->layers[i]. -EINVAL: the files do not fit together. Also fails like
 * esxi_read_datastore_file() or vmdk_descriptor_read(). */
int esxi__read_vmdk_chain(struct esxi_job *job, size_t i);
/* Tries to read the data of those layers that are not copied yet; -EBUSY if ESXi locks them. -EIO: VDDK cannot read
 * them. Also fails like esxi_read_datastore_file(). */
int esxi__probe_vmdk_layers(struct esxi_job *job, size_t i);
/* Forgets the copies of layers that have changed on the source. */
void esxi__reset_stale_disk_copies(struct esxi_job *job);
/* Returns whether nothing more can be copied in the source's present state. */
bool esxi__are_disk_copies_complete(const struct esxi_job *job);
/* Copies the layers of the disks that can be copied now. -EINVAL: a file has an unexpected size; -EIO: an NBD request
 * has failed; -EINTR: cancelled; otherwise the errno of write(2), or the errors of esxi_read_datastore_file() and
 * esxi__run_sandboxed(). */
int esxi__copy_disks(struct esxi_job *job);

/* ---- esxi_sandbox.c ---- */

/* Runs a program as ESXI_UID, without a network, in ESXI_SANDBOX. No process is left when this returns. The end of its
 * output goes to "programs.log" in the work directory, and to `output` unless that is NULL. -EIO: it has failed;
 * -EINTR: cancelled. Also fails like spawn_start(). */
int esxi__run_sandboxed(struct esxi_job *job, const char *const *argv, struct buf *output);
/* The same with the right to write the copy of disk i, which it also syncs. Fails like esxi__run_sandboxed(). */
int esxi__run_tool_on_disk_copy(struct esxi_job *job, size_t i, const char *const *argv);

/* ---- esxi_convert.c ---- */

/* Checks before the downtime that libguestfs works and can read the guest. This also builds its appliance. Fails like
 * esxi__run_sandboxed(). */
int esxi__inspect_guest_os(struct esxi_job *job);
/* Puts the drivers into the copies, or continues with it. Ends in the stage ESXI_READY. -ENOTSUP: there are no virtio
 * drivers for the guest. Also fails like esxi__run_sandboxed(), esxi__open_conversion_output() or atomic_file_write().
 */
int esxi__convert_guest(struct esxi_job *job);
/* Writes converted disks to the files ESXI_TRIAL, and leaves the copies as they are. Fails like esxi__convert_guest().
 */
int esxi__convert_guest_for_trial(struct esxi_job *job);
/* Opens and syncs a file in "guest" that the sandbox has written, or could have replaced. -EINVAL: it is no regular
 * file; otherwise the errno of open(2) or fsync(2). Owner of *ret: caller. */
int esxi__open_conversion_output(struct esxi_job *job, const char *name, int *ret);
