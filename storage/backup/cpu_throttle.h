/* How many threads of this process compute at once: as many as there are processors that guests leave idle. Priorities
 * alone do not protect a guest: it waits for the next processor at each step of each I/O. */
#pragma once

/* Measures for CPU_THROTTLE_SAMPLE_MS what others use, while no thread computes. Until the first call there is no
 * limit. */
void cpu_throttle_adjust_thread_limit(void);
#define CPU_THROTTLE_SAMPLE_MS 60

/* Around whatever computes for long. */
void cpu_throttle_acquire_thread_slot(void);
void cpu_throttle_release_thread_slot(void);
