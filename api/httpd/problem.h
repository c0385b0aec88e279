/* Errors over HTTP in the format of RFC 9457, with the same text and remedy as on the command line. Pure. */
#pragma once

#include "lib/base/buf.h"
#include "proto/model.pb-c.h"

/* Returns the HTTP status code. nobody: the client is not logged in, or its token is not valid. Cannot fail. */
int problem_error_to_http_status(Gantry__Status status, bool nobody);
/* Appends the JSON. status: the exit status that clusterctl would have. */
void problem_write_http_error_json(int code, Gantry__Status status, const char *text, struct buf *out);
