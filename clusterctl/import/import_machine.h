/* Imports a machine of another platform: reads its file and converts its disks to volumes. */
#pragma once

#include "clusterctl/command.h"
#include "clusterctl/import/ova_package.h"
#include "lib/formats/foreign_extras.h"
#include "proto/ctl.pb-c.h"
#include "lib/spec/xlcfg_warnings.h"

struct import_disk {
	char *file;	     /* path on this host, or name in the package */
	char *volume, *vdev; /* the volume that it becomes */
	const char *format;  /* as qemu-img names it; NULL: detect it */
	uint64_t size_bytes; /* size that the guest sees */
	bool gzip, empty;    /* as in struct foreign_image */
};

struct import_machine {
	char *file;
	Gantry__DomainSpec *spec;
	struct ova_package package; /* path NULL: the disks are files of this host */
	struct import_disk *disks;
	size_t n_disks;
	struct xlcfg_warnings notes; /* settings that are not imported */
	struct foreign_extras extras;
	Gantry__HaPolicy *policy; /* NULL: the default */
};

/* The options of an import; all may be NULL. */
struct import_options {
	const char *name, *pool;  /* NULL: disks remain files */
	char **networks, **disks; /* "VM Network=lan", "scsi0=FILE" */
	size_t n_networks, n_disks;
	const char **settings; /* "memory=2048" */
	size_t n_settings;
	const char *format; /* of a plain image */
	bool template;	    /* a file that is no package is a plain image */
	bool start;
	const Gantry__CmdImportStart *request; /* that has these options */
	bool many;			       /* the file is one of a directory */
	char **taken;			       /* names of the machines before it */
	size_t n_taken;
	char **macs; /* and their MAC addresses */
	size_t n_macs;
	bool keep_macs;		       /* even those that other domains have; the caller checks this */
	const Gantry__CtlModel *model; /* domains, volumes, pools and networks of the cluster; NULL: not known */
};

/* Reads the machine in any supported format and examines its disks; creates nothing. Clears *m first; always call
 * import_machine_clear() afterwards. -EINVAL: the file is invalid or damaged, or the options do not fit it; -ENOENT: a
 * file or volume that it names is missing; otherwise the errno of open(2) or read(2). */
int import_machine_read(struct invocation *inv, const char *path, const struct import_options *options,
			struct import_machine *m);
/* Applies the options to a machine that the caller has read from another host, and names its volumes. m has its file,
 * spec and notes; the paths of the disks are only names. The caller sets the sizes of m->disks. -EINVAL: the options do
 * not fit, or the result is no valid domain; -ENOENT: a volume that it names is missing. */
int import_machine_plan(struct invocation *inv, const struct import_options *options, struct import_machine *m);
/* An image does not describe its machine, so it gets a standard one with the user's settings. m has only its file,
 * which is not opened. Fails like import_machine_plan(). */
int import_machine_plan_image(struct invocation *inv, const struct import_options *options, uint64_t size_bytes,
			      struct import_machine *m);
/* Returns whether the cluster has a domain of this name with these disks, so that the machine was already imported. */
bool import_machine_exists(const struct import_options *options, const struct import_machine *m);
/* Checks that the cluster can take the machine. -EEXIST: its name, its UUID or the name of a volume is in use; -ENOENT:
 * there is no such pool. */
int import_machine_check_conflicts(struct invocation *inv, const struct import_options *options,
				   const struct import_machine *m);
/* Verifies the checksums of a package. Fails like ova_verify_checksums() or xva_verify_checksums(). */
int import_machine_verify(struct import_machine *m, void (*before)(void *data, const char *name), void *data,
			  struct err *err);
/* Opens the disk as a file of its own; *ret is -1 for an empty disk. Fails with the errno of open(2), or like
 * package_disk_extract(). Owner of *ret: caller, also after an error. */
int import_machine_open_disk(struct invocation *inv, struct import_machine *m, const struct import_disk *disk,
			     int *ret);
void import_machine_clear(struct import_machine *m);
