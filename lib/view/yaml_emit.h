/* Writes JSON values as YAML with libyaml. Quotes texts that YAML would interpret differently. */
#pragma once

#include <jansson.h>
#include <stdio.h>

/* Returns 0 or a negative errno. At most YAML_EMIT_DEPTH levels. */
#define YAML_EMIT_DEPTH 32
/* Writes a JSON value as YAML. -E2BIG: it is nested too deeply; -EIO: libyaml cannot write it; -ENOMEM. */
int yaml_emit(const json_t *json, FILE *out);
