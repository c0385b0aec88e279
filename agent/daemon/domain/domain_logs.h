/* The logs of a domain on this host. QEMU and its helpers write to FIFOs in the run directory, and gantry-log
 * (lib/sandbox/log_writer.h) copies those to PATH_DOMAIN_LOGS/ID-UUID. clusterd deletes that with the domain. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "lib/base/log.h"

/* Starts the logs of a new QEMU; its run directory has to exist. Returns a descriptor that writes to QEMU's log, which
 * the caller closes once QEMU has its own. Fails with the errno of symlink(2), or like log_writer_start(). */
int domain_logs_open(const struct domain *d, struct err *err);
/* Returns the path of the log "qemu" or "console", which is valid as long as the run directory. Owner: caller. */
char *domain_logs_path(const struct domain *d, const char *log);

/* Returns whether the guest may cause another line in the agent's own log, and counts it. */
bool domain_logs_admit_line(const struct domain *d);
/* Logs something that a guest can repeat at will. */
#define log_guest(d, level, ...)                                                                                       \
	do {                                                                                                           \
		if (domain_logs_admit_line(d))                                                                         \
			log_##level(__VA_ARGS__);                                                                      \
	} while (0)
