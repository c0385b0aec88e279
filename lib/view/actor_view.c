#include "lib/view/actor_view.h"

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

char *actor_view_request_source(const Gantry__Actor *by)
{
	const char *way = pbjson_enum_to_string(&gantry__way__descriptor, by->via);

	if (by->via != GANTRY__WAY__WAY_CLI)
		return str_printf("%s %s", way, by->address);
	return *by->address ? str_printf("%s on %s from %s", way, by->host, by->address)
			    : str_printf("%s on %s", way, by->host);
}

char *actor_view_user_and_source(const Gantry__Actor *by)
{
	_cleanup_free_ char *origin = actor_view_request_source(by);

	return *by->user ? str_printf("%s, %s", by->user, origin) : TAKE_PTR(origin);
}
