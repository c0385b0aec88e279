/* How the self-test talks to its guest: through one key of the domain's XenStore, which the model has, too. The guest
 * includes this file, so it has only constants.
 *
 * The cluster writes "check ROUND DISKS". The guest checks its memory, and that each disk has the data of the previous
 * round. It writes and flushes those of this round. Then it replaces the value by "ok ROUND", or by "bad ROUND WHAT":
 * "memory PAGES", "disks FOUND", "data VDEV OFFSET" or "io VDEV OFFSET". Rounds count from 1. */
#pragma once

#define SELFTEST_GUEST_FILE "gantry-selftest-guest"
#define SELFTEST_KEY "data/selftest"
#define SELFTEST_SEED_OPTION "seed=" /* on the command line: a number, by which the data of two tests differ */
#define SELFTEST_DISKS_MAX 16u
#define SELFTEST_DISK_MIB 16u
#define SELFTEST_MEMORY_MIB 128u
#define SELFTEST_CHECKED_MIB 64u /* of that memory */
#define SELFTEST_ROUND_MIB 2u	 /* written to each disk in a round */
