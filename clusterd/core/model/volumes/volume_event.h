/* Events about volumes. */
#pragma once

#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"

/* Like model__log_event(). The subject is POOL/NAME, which decides who sees the event. */
#define LOG_VOLUME_EVENT(a, severity, v, ...)                                                                          \
	do {                                                                                                           \
		_cleanup_free_ char *path_ = str_printf("%s/%s", (v)->pool, (v)->name);                                \
		model__log_event(a, severity, "volume", path_, __VA_ARGS__);                                           \
	} while (0)
