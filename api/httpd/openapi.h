/* The description of what can be asked (OpenAPI 3.1), made from the table of routes and the messages. Pure. */
#pragma once

#include <jansson.h>

/* New reference. */
json_t *openapi_document(void);
