/* Decides when the pre-copy of a running guest into an image ends: pure. QEMU pauses a guest that dirties little by
 * itself. For the others the rule differs from a migration's (migrate/convergence.h): the last round goes into a
 * buffer, so its size counts and not the pool's speed; each round takes space; and the guest is never throttled. */
#pragma once

#include <stdint.h>

#define PRE_COPY_LAST_ROUND_MIB 256 /* the most memory that is copied while the guest is paused */
#define PRE_COPY_BUFFER_MIB 320	    /* holds that, the state of the devices, and the kernel's overhead */
#define PRE_COPY_IMAGE_FACTOR 3	    /* no round begins that makes the image larger than so many times the memory */

/* The member `ram` of query-migrate. */
struct pre_copy_sample {
	uint64_t round; /* from 1 */
	uint64_t total_bytes, remaining_bytes, transferred_bytes;
};

/* Begins as zeros. */
struct pre_copy {
	uint64_t round, round_bytes;
	unsigned stalled; /* rounds that were hardly smaller than the one before */
};

enum pre_copy_action { PRE_COPY_CONTINUE, PRE_COPY_PAUSE, PRE_COPY_GIVE_UP };

/* Call it as soon as a round has begun. Further samples of that round are ignored: they do not include what the guest
 * has dirtied since. */
enum pre_copy_action pre_copy_decide(struct pre_copy *p, const struct pre_copy_sample *s);
