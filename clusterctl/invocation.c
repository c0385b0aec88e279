/* What a running command gets from its invocation: options, and the connection to clusterd. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterctl/command.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/remote/remote.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

enum arg_kind command_arg_kind(const struct command *command, size_t i)
{
	size_t at = 0;

	while (at < i && at + 1 < ARRAY_SIZE(command->kinds) && command->kinds[at + 1] != ARG_NONE)
		at++;
	return command->kinds[at];
}

const struct command_option *command_find_option(const struct command *command, const char *name)
{
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX && command->options[i].name; i++)
		if (strcmp(command->options[i].name, name) == 0)
			return &command->options[i];
	return NULL;
}

static bool has_option(const struct invocation *inv, const char *name)
{
	return command_find_option(inv->command, name) && invocation_option(inv, name);
}

enum arg_kind invocation_arg_kind(const struct invocation *inv, size_t i)
{
	enum arg_kind kind = command_arg_kind(inv->command, i);

	if (kind == ARG_RULE_MEMBER)
		return inv->n_args > 1 && strstr(inv->args[1], "hosts") ? ARG_HOST : ARG_DOMAIN;
	if (kind == ARG_USER && has_option(inv, "group"))
		return ARG_GROUP;
	return strcmp(inv->command->name, "shutdown") == 0 && has_option(inv, "all") ? ARG_HOST : kind;
}

const char *invocation_option(const struct invocation *inv, const char *name)
{
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX && inv->command->options[i].name; i++)
		if (strcmp(inv->command->options[i].name, name) == 0)
			return inv->values[i];
	assert(!"an option in the table");
	return NULL;
}

bool invocation_has_option(const struct invocation *inv, const char *name)
{
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX; i++)
		if (inv->values[i] && strcmp(inv->command->options[i].name, name) == 0)
			return true;
	return false;
}

bool invocation_has_verb(const struct invocation *inv, const char *verb)
{
	const char *space = strchr(inv->command->name, ' ');

	return space && strcmp(space + 1, verb) == 0;
}

void invocation_clear(struct invocation *inv)
{
	ctl_client_free(inv->client);
	remote_free(inv->remote);
	free(inv->args);
	*inv = (struct invocation){0};
}

int invocation_new_ctl_client(const struct invocation *inv, struct ctl_client **ret, struct err *err)
{
	struct ctl_options options = {.socket = inv->socket,
				      .host = inv->host,
				      .remote = inv->remote,
				      .project = inv->project,
				      .credential = getenv("GANTRY_TOKEN"),
				      .timeout_ms = inv->timeout_s * 1000};

	return ctl_client_new(&options, ret, err);
}

int invocation_get_ctl_client(struct invocation *inv, struct ctl_client **ret)
{
	int rc = inv->client ? 0 : invocation_new_ctl_client(inv, &inv->client, &inv->err);

	if (rc == 0)
		*ret = inv->client;
	return rc;
}

void invocation_close_ctl_client(struct invocation *inv)
{
	ctl_client_free(inv->client);
	inv->client = NULL;
}

int invocation_call(struct invocation *inv, Gantry__CtlMessage *request, Gantry__CtlMessage__BodyCase want,
		    Gantry__CtlMessage **ret)
{
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	return rc < 0 ? rc : ctl_call(c, request, want, ret, &inv->err);
}

void invocation_disable_fallback(struct invocation *inv)
{
	if (inv->remote)
		inv->remote->no_fallback = true;
}

bool invocation_is_on_host(const struct invocation *inv)
{
	return !inv->remote && !inv->host && !inv->socket;
}

int invocation_require_local(struct invocation *inv, const char *what)
{
	if (!inv->remote)
		return 0;
	return err_set_status(
		&inv->err, EINVAL, STATUS(USAGE),
		"'%s' works only on a host itself, not in a remote context: run it there as root; if this "
		"is that host, add --context local",
		what);
}
