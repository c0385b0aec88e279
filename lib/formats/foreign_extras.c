#include "lib/formats/foreign_extras.h"

#include "lib/cluster/ha_defaults.h"
#include "lib/pb/pb.h"

struct foreign_image foreign_extras_image(const struct foreign_extras *extras, const Gantry__Disk *disk)
{
	for (size_t i = 0; i < extras->n_images; i++)
		if (extras->images[i].disk == disk)
			return extras->images[i];
	return (struct foreign_image){0};
}

Gantry__HaPolicy *foreign_extras_policy(const struct foreign_extras *extras)
{
	if (extras->start_order == 0 && extras->start_delay_s == 0)
		return NULL;
	Gantry__HaPolicy *policy = PB_NEW(Gantry__HaPolicy, gantry__ha_policy__init);
	policy->priority = HA_PRIORITY_DEFAULT;
	policy->ready_s = HA_READY_S_DEFAULT;
	policy->restarts = HA_RESTARTS_DEFAULT;
	policy->order = (uint32_t)extras->start_order;
	policy->delay_s = (uint32_t)extras->start_delay_s;
	return policy;
}
