/* Cleanup attributes for owned locals. */
#pragma once

#include <stdlib.h>

static inline void cleanup_free_ptr(void *p)
{
	free(*(void **)p);
}
#define _cleanup_free_ __attribute__((cleanup(cleanup_free_ptr)))
/* Transfers ownership: returns the pointer and sets the variable to NULL. */
#define TAKE_PTR(p)                                                                                                    \
	({                                                                                                             \
		typeof(p) take_ptr_ = (p);                                                                             \
		(p) = NULL;                                                                                            \
		take_ptr_;                                                                                             \
	})
#define ARRAY_SIZE(a) (sizeof(a) / sizeof((a)[0]))
