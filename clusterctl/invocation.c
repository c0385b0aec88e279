/* What a running command gets from its invocation: options, and the connection to clusterd. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "clusterctl/command.h"
#include "clusterctl/ctl_client.h"
#include "proto/model.pb-c.h"

const char *invocation_option(const struct invocation *inv, const char *name)
{
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX && inv->command->options[i].name; i++)
		if (strcmp(inv->command->options[i].name, name) == 0)
			return inv->values[i];
	assert(!"an option in the table");
	return NULL;
}

bool invocation_has_verb(const struct invocation *inv, const char *verb)
{
	const char *space = strchr(inv->command->name, ' ');

	return space && strcmp(space + 1, verb) == 0;
}

void invocation_clear(struct invocation *inv)
{
	ctl_client_free(inv->client);
	free(inv->args);
	*inv = (struct invocation){0};
}

int invocation_get_ctl_client(struct invocation *inv, struct ctl_client **ret)
{
	struct ctl_options options = {.socket = inv->socket,
				      .host = inv->host,
				      .project = inv->project,
				      .credential = getenv("GANTRY_TOKEN"),
				      .timeout_ms = inv->timeout_s * 1000};
	int rc = inv->client ? 0 : ctl_client_new(&options, &inv->client, &inv->err);

	if (rc == 0)
		*ret = inv->client;
	return rc;
}
