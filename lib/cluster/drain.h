/* The defaults and limits of a drain (HostDrain). */
#pragma once

#define DRAIN_SHUTDOWN_S_DEFAULT 60
#define DRAIN_SAVE_S_DEFAULT 300
#define DRAIN_TIME_S_MAX 3600
