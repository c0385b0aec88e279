#include "lib/rpc/ctl_send.h"

#include <pwd.h>

#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define NOBODY 65534

int ctl_send_to_clusterd(struct rpc_conn *conn, const Gantry__CtlMessage *message)
{
	Gantry__CtlMessage first = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPresent present = GANTRY__CTL_PRESENT__INIT;
	struct buf packed = {0};
	int rc = 0;

	pb_pack(&message->base, &packed);
	if (*message->credential && packed.len > LIMIT_RPC_ANONYMOUS_FRAME_BYTES) {
		first.id = message->id;
		first.credential = message->credential;
		first.address = message->address;
		first.body_case = GANTRY__CTL_MESSAGE__BODY_PRESENT;
		first.present = &present;
		rc = rpc_send_message(conn, FRAME_CTL, &first.base);
	}
	if (rc == 0)
		rc = rpc_send(conn, FRAME_CTL, packed.data, packed.len);
	buf_free(&packed);
	return rc;
}

uid_t ctl_httpd_uid(void)
{
	const struct passwd *user = getpwnam("gantry-httpd");

	return user ? user->pw_uid : NOBODY;
}
