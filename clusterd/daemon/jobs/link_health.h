/* Decides from an observation a second whether a cluster link works. A short outage is no fault, but one that keeps
 * returning is. Pure. */
#pragma once

enum link_observation {
	LINK_REACHES_ALL,
	LINK_REACHES_SOME,
	LINK_REACHES_NONE,
};

enum link_verdict {
	LINK_VERDICT_UNDECIDED,
	LINK_VERDICT_UP,
	LINK_VERDICT_DOWN,
};

/* Initialize it with zero. */
struct link_health {
	unsigned score;
	bool isolated;
};

/* A host that reaches nobody decides on DOWN earlier, and on UP later, than the hosts that miss it. So the cluster
 * never blames these. */
enum link_verdict link_health_observe(struct link_health *health, enum link_observation observation);
