/* What this host remembers of a user's second factors between requests. */
#include <string.h>
#include <sys/param.h>

#include "clusterd/daemon/api/api_internal.h"

static void free_second_factor_state(struct api_factor_user **at)
{
	struct api_factor_user *u = *at;

	*at = u->next;
	free(u->name);
	free(u);
}

void api__second_factors_free(struct api *api)
{
	while (api->factor_users)
		free_second_factor_state(&api->factor_users);
}

struct api_factor_user *api__second_factor_state(struct api *api, const char *name)
{
	struct api_factor_user **at = &api->factor_users;

	while (*at && strcmp((*at)->name, name) != 0)
		if (access_find_user(api__model(api), (*at)->name))
			at = &(*at)->next;
		else
			free_second_factor_state(at);
	if (!*at) {
		*at = mem_alloc(sizeof(**at));
		(*at)->name = str_dup(name);
	}
	return *at;
}
