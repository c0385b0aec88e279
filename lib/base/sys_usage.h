/* Reads what the kernel has counted of memory, disks and NICs. What cannot be read counts as 0. None of these
 * files blocks. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* Totals since the devices appeared. */
struct sys_disks {
	uint64_t read_bytes, written_bytes, reads, writes, read_us, write_us;
};
struct sys_traffic {
	uint64_t received_bytes, sent_bytes;
};
struct sys_process_memory {
	uint64_t resident_bytes; /* what it occupies, including huge pages */
	uint64_t data_bytes;	 /* the same without mapped files, but with what is swapped out */
};

/* Adds up the disks that are hardware, so that a request counts once, whatever it passes through. sys: PATH_SYS. */
struct sys_disks sys_usage_sum_disk_io(const char *sys);
/* Adds up the NICs that are hardware, and the interface `also` (may be NULL) if there is none. */
struct sys_traffic sys_usage_sum_nic_traffic(const char *sys, const char *also);
/* Adds one network interface to *total. */
void sys_usage_add_nic_traffic(const char *sys, const char *name, struct sys_traffic *total);
/* Reads the host's memory, and how much of it the kernel cannot make available. */
void sys_usage_read_host_memory(uint64_t *ret_bytes, uint64_t *ret_used_bytes);
/* Returns the memory of a process. shared_fd (or -1) is its descriptor of its shared memory: all allocated pages of
 * that file count, also those that only another process has touched. */
struct sys_process_memory sys_usage_process_memory(pid_t pid, int shared_fd);
