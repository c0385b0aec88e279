/* Who has sent a request, as users read it. Pure. The caller owns the texts. */
#pragma once

#include "proto/model.pb-c.h"

/* Returns the way in and the address: "console 192.0.2.7", "cli on hostA". */
char *actor_view_request_source(const Gantry__Actor *by);
/* Returns "anna, console 192.0.2.7". */
char *actor_view_user_and_source(const Gantry__Actor *by);
