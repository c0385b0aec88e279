/* Lets another program read the disks of a running guest as they were at one moment, as lists of QMP commands. Pure.
 *
 * A filter (copy-before-write) goes between each disk and its device: before the guest overwrites a block for the first
 * time, QEMU copies it to a scratch file. If that fails, or takes longer than QEMU_BACKUP_WAIT_S, the moment is lost
 * and the guest goes on. A dirty bitmap, which begins at the same moment, records what the next backup in the same
 * repository has to read. Bitmaps exist in QEMU's memory only, and migrate with it: persistent ones would prevent that
 * a snapshot is reverted to. QEMU's block nodes say all that has to be known of an earlier run, whoever began it. */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "proto/domain.pb-c.h"

#define QEMU_BACKUP_WAIT_S 5
#define QEMU_BACKUP_SOCKET "backup" /* name of the socket's file descriptor (getfd) */

/* One moment of a domain, as its bitmaps name it. */
struct qemu_backup {
	const char *repository; /* its id */
	uint64_t time_ms;
};

/* All functions below return a new array of commands, {"execute": ..., "arguments": ...}, to be sent in this order. */

/* Returns the number of the file descriptor set for disk i. Cannot fail. */
int qemu_backup_scratch_fdset_id(size_t i);
/* Prepares disk i. The scratch file, as large as the disk, is in the file descriptor set qemu_backup_fdset(i). */
json_t *qemu_backup_cbw_filter_commands(const Gantry__DomainSpec *spec, size_t i);
/* The moment itself, for all disks. Sent at once, so that the guest is paused for no longer than QEMU needs. runs: the
 * guest is not paused already. nodes as below, from before. */
json_t *qemu_backup_point_in_time_commands(const Gantry__DomainSpec *spec, const struct qemu_backup *now, bool runs,
					   json_t *nodes);
/* Exports disk i, read-only, with the name of the disk, on the NBD server that listens on the socket. base: name of its
 * bitmap; NULL: none. */
json_t *qemu_backup_nbd_server_commands(void);
json_t *qemu_backup_nbd_export_commands(const Gantry__DomainSpec *spec, size_t i, const char *base);
/* Removes what is left of a run, and joins its bitmaps: if it was good, the next backup reads what has changed since
 * `run`, otherwise what has changed since the one before. To be repeated, with new nodes, until the array is empty: a
 * client's last request may still keep a node busy. run: NULL if it is not known. clients: somebody is still connected
 * to the NBD server, so only its exports end now: QEMU waits for its clients when it ends the server. */
json_t *qemu_backup_cleanup_commands(const Gantry__DomainSpec *spec, json_t *nodes, json_t *devices,
				     const struct qemu_backup *run, bool good, bool clients);
/* Removes all bitmaps: the next backup reads everything. To be repeated like qemu_backup_cleanup_commands(). */
json_t *qemu_backup_remove_bitmaps_commands(const Gantry__DomainSpec *spec, json_t *nodes);

/* nodes: the answer to query-named-block-nodes; devices: to query-blockstats. */

/* Returns the size of disk i as the guest sees it; 0: QEMU does not have it. */
uint64_t qemu_backup_disk_size(const Gantry__DomainSpec *spec, size_t i, json_t *nodes);
/* Returns how many bits all bitmaps have that a migration takes along. */
uint64_t qemu_backup_total_bitmap_bits(json_t *nodes);
/* Returns how many nodes have such bitmaps. */
size_t qemu_backup_count_nodes_with_bitmaps(json_t *nodes);
/* Returns the moment since which the bitmaps know all changes, or 0. */
uint64_t qemu_backup_bitmap_start_time(const Gantry__DomainSpec *spec, const char *repository, json_t *nodes);
/* Returns the name of the bitmap of disk i since base_ms, or NULL: everything has to be read. Owner: caller. */
char *qemu_backup_find_base_bitmap(const Gantry__DomainSpec *spec, size_t i, const char *repository, uint64_t base_ms,
				   json_t *nodes);
/* Returns how many requests of the guest its disks have completed. devices: the answer to query-blockstats, which
 * does not have the exports. */
uint64_t qemu_backup_guest_io_count(json_t *devices);
