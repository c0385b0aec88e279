/* What the model knows of the infrastructure that guests must not reach (docs/internals/isolation.md). Pure. */
#pragma once

#include "proto/agent.pb-c.h"
#include "proto/model.pb-c.h"

/* Returns the lists for the agents. They borrow from the model. Owner: caller (infrastructure_free()). */
Gantry__Infrastructure *infrastructure_of_model(const Gantry__ClusterModel *s);
void infrastructure_free(Gantry__Infrastructure *view);
/* Returns whether the lists have this IP address. Only the agents resolve DNS names. */
bool infrastructure_has_address(const Gantry__ClusterModel *s, const char *address);
/* Returns whether the text can be an IP address or a DNS name. */
bool infrastructure_is_server_name(const char *text);
