/* Puts the secrets that users configure back into a redacted copy of a specification, which must be on the heap. Those
 * that it has stay. Pure. */
#pragma once

#include "lib/pb/pb.h"
#include "proto/domain.pb-c.h"

static inline void spec_secrets_fill_displays(const Gantry__DomainSpec *from, Gantry__DomainSpec *to)
{
	for (size_t i = 0; i < from->n_displays && i < to->n_displays; i++)
		if (!*to->displays[i]->vnc_password)
			pb_set_string(&to->displays[i]->vnc_password, from->displays[i]->vnc_password);
}

static inline void spec_secrets_fill_cloud_init(const Gantry__DomainSpec *from, Gantry__DomainSpec *to)
{
	if (!from->cloud_init || !to->cloud_init || *to->cloud_init->password_hash || *to->cloud_init->user_data)
		return;
	pb_set_string(&to->cloud_init->password_hash, from->cloud_init->password_hash);
	pb_set_string(&to->cloud_init->user_data, from->cloud_init->user_data);
}
