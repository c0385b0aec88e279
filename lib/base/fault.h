/* Fault injection for tests: a daemon with GANTRY_FAULT=NAME=exit or NAME=pause in its environment exits or pauses at
 * the point of this name ("migrate.source.pre-copy"). Otherwise a point costs one branch. With GANTRY_FAULT_FILE=PATH
 * each point looks for the text in that file, so that tests can inject a fault into a running daemon; the file is
 * removed when its point is reached, so that a restarted daemon does not exit again. exit: _exit(1), as if killed.
 * pause: the whole process waits until the file PATH_RUN/fault-continue exists.
 *
 * A build with -Dtests=false, such as that of the packages, contains none of this. */
#pragma once

#ifdef GANTRY_NO_FAULT_POINTS
static inline bool fault_injection_init(void)
{
	return false;
}

static inline void fault_point(const char *name)
{
}
#else
extern bool fault_armed;

/* Reads the environment once; call it at the beginning of main(). Returns whether fault injection is enabled. */
bool fault_injection_init(void);
void fault__hit_injection_point(const char *name);

static inline void fault_point(const char *name)
{
	if (__builtin_expect(fault_armed, 0))
		fault__hit_injection_point(name);
}
#endif
