#include "clusterd/daemon/jobs/link_health.h"

#define ISOLATED_SCORE 5
#define PARTIAL_SCORE 8
#define PARTIAL_RECOVERY 4 /* for each good observation; 1 if it was isolated */

enum link_verdict link_health_observe(struct link_health *health, enum link_observation observation)
{
	unsigned recovery = health->isolated ? 1 : PARTIAL_RECOVERY, limit;

	if (observation == LINK_REACHES_ALL) {
		health->score -= health->score < recovery ? health->score : recovery;
		return health->score ? LINK_VERDICT_UNDECIDED : LINK_VERDICT_UP;
	}
	health->isolated = observation == LINK_REACHES_NONE;
	limit = health->isolated ? ISOLATED_SCORE : PARTIAL_SCORE;
	health->score = health->score < limit ? health->score + 1 : limit;
	return health->score == limit ? LINK_VERDICT_DOWN : LINK_VERDICT_UNDECIDED;
}
