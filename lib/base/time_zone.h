/* The time zone of this process, from the host's copy of the IANA database. */
#pragma once

#include <stdint.h>

/* A time zone for pure code: returns the seconds by which local time is ahead of UTC at a time (seconds since 1970).
 * NULL stands for UTC. */
typedef int32_t (*utc_offset_fn)(int64_t time_s);

/* Returns whether this host has the rules of a zone such as "Europe/Berlin". */
bool time_zone_exists(const char *name);
/* Sets the zone of this process and of the programs that it starts. "": the one with which it was started. The first
 * call changes the size of the environment, so make it before there are other threads. */
void time_zone_select(const char *name);
/* The utc_offset_fn of that zone. */
int32_t time_zone_utc_offset_s(int64_t time_s);
