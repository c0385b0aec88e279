/* The conditions for certificates near their end: the host's, the CA's and the console's. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Call this in each pass. It reads the files when they have changed, and once a minute. */
void host_certificates_check(struct agent *a);
