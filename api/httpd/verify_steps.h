/* 'clusterctl cluster verify' over HTTPS, as a sequence of questions to clusterd. Pure. */
#pragma once

#include <jansson.h>

#include "proto/ctl.pb-c.h"

struct verify_steps;

struct verify_steps *verify_steps_new_health_check(void);
void verify_steps_free_health_check(struct verify_steps *v);
/* Returns the next question, or NULL when all have been answered. m: the whole state of the cluster. Owner: caller. */
Gantry__CtlMessage *verify_steps_next_health_query(struct verify_steps *v, const Gantry__CtlModel *m);
/* Takes the answer to it over. */
void verify_steps_add_health_reply(struct verify_steps *v, Gantry__CtlMessage *reply);
/* Returns {"findings": [...]}, as the command prints it with -o json. New reference. */
json_t *verify_steps_health_report_json(const struct verify_steps *v, const Gantry__CtlModel *m);
