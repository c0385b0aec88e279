/* How many threads of this process compute at once: as many as there are processors that guests leave idle. Priorities
 * alone do not protect a guest: it waits for the next processor at each step of each I/O. */
#pragma once

/* Measures for PROCESSORS_LOOK_MS what others use, while no thread computes. Until the first call there is no limit. */
void processors_share(void);
#define PROCESSORS_LOOK_MS 60

/* Around whatever computes for long. */
void processors_enter(void);
void processors_leave(void);
