/* Runs the commands of LVM2. All functions block: call them in the thread pool. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/agent.pb-c.h"

/* The tag of each logical volume that Gantry has created or used: it never touches others. */
#define LVM_TAG "gantry"

/* The options that all commands for a group need. */
struct lvm_scope {
	bool shared;	     /* use lvmlockd, whatever lvm.conf says */
	const char *device;  /* LVM uses only this device; NULL: as configured */
	bool sanlock;	     /* reports take no lock: all hosts make them often, and each lock is written to the disk */
	uint32_t host_id;    /* for a command that joins a lock space of sanlock */
	uint32_t timeout_ms; /* 0: a minute */
};
struct lvm_volume {
	char *name;
	bool active; /* on this host */
	bool open;   /* a program on this host has it open */
	bool ours;   /* it has LVM_TAG */
};
struct lvm_group {
	uint64_t size_bytes, free_bytes;
	char lock[16]; /* "dlm", "sanlock"; "": not a shared group */
};

/* Runs a command of LVM: {"lvchange", "-aey", "vg0/web1", NULL}. -EBUSY: another host has locked the volume, or it is
 * open here; -ENOENT, -EEXIST, -ENOSPC; -EALREADY: the volume has that size; -ETIMEDOUT; else -EIO. The text is that of
 * LVM. */
int lvm_run(const struct lvm_scope *scope, const char *const *argv, struct err *err);
/* Reads the properties of a volume group. -ENOENT: this host does not see it; -EBADMSG: LVM's report is invalid. Also
 * fails like lvm_run(). */
int lvm_read_volume_group(const struct lvm_scope *scope, const char *group, struct lvm_group *ret, struct err *err);
/* Reads the UUID and the devices of a group. Fails like lvm_read_volume_group(). */
int lvm_read_vg_uuid_and_devices(const struct lvm_scope *scope, const char *group, Gantry__PoolFacts *facts,
				 struct err *err);
/* Lists the logical volumes of a group. Fails like lvm_read_volume_group(). Owner: caller, lvm_free_volume_list(). */
int lvm_list_volumes(const struct lvm_scope *scope, const char *group, struct lvm_volume **ret, size_t *ret_n,
		     struct err *err);
void lvm_free_volume_list(struct lvm_volume *volumes, size_t n);
/* Finds the tag that begins with `begins`, and returns the number after that; 0: no such tag. Fails like
 * lvm_read_volume_group(). */
int lvm_read_volume_tag_number(const struct lvm_scope *scope, const char *group, const char *volume, const char *begins,
			       uint64_t *ret, struct err *err);
/* Finds the size of a logical volume in bytes. -ENOENT: there is none. Also fails like lvm_read_volume_group(). */
int lvm_volume_size(const struct lvm_scope *scope, const char *group, const char *volume, uint64_t *ret,
		    struct err *err);
