/* Calculates the average CPU usage over the last minute and the last ten minutes. */
#pragma once

#include <stdint.h>

struct cpu_load {
	uint64_t cpu_ns, at_ms; /* last sample; at_ms 0: none */
	uint64_t age_ms;	/* time between the first and the last sample */
	double load_1m, load_10m;
};

/* cpu_ns: total CPU time until now_ms, which is not 0. In the first ten minutes the averages cover the time so far. A
 * decrease means a different process, so the averages start again. */
void cpu_load_add_sample(struct cpu_load *l, uint64_t cpu_ns, uint64_t now_ms);
/* Parses the CPU time of all CPUs of this host from /proc/stat. -EINVAL: the text has another format. */
int cpu_load_parse_proc_stat(const char *text, uint64_t *ret_cpu_ns);
/* Reads the file and parses it. -ENOENT: it cannot be read; -EINVAL: it has another format. */
int cpu_load_read_proc_stat(uint64_t *ret_cpu_ns);
/* Parses a file of /proc/pressure. Returns the share of the last minute, 0 to 1, in which "some" tasks or all ("full")
 * waited for the resource; 0 if it is missing. */
double cpu_load_parse_pressure(const char *text, const char *kind);
/* Reads the file and parses it; also returns 0 if the kernel does not support it (CONFIG_PSI). */
double cpu_load_read_pressure(const char *path, const char *kind);
