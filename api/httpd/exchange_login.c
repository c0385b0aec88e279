/* Logins and logouts. The token of a session goes into a cookie. */
#include <errno.h>

#include "api/httpd/exchange_internal.h"
#include "lib/base/credential.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

int exchange__ask_login(struct exchange *x, const char *address, struct err *err)
{
	json_t *whole = json_pack("{s:O}", "login", x->body ? x->body : json_null());
	ProtobufCMessage *message = NULL;
	int rc = pbjson_to_message(whole, &gantry__ctl_message__descriptor, &message, err);

	json_decref(whole);
	x->question = (Gantry__CtlMessage *)message;
	if (rc == 0 && !x->question->login)
		rc = -EINVAL;
	if (rc < 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "a login needs 'user' and 'password'");
	pb_set_string(&x->question->login->address, address);
	return 0;
}

void exchange__ask_logout(struct exchange *x)
{
	Gantry__CmdTokenDelete *end = PB_NEW(Gantry__CmdTokenDelete, gantry__cmd_token_delete__init);
	Gantry__Command *command = PB_NEW(Gantry__Command, gantry__command__init);
	char name[CREDENTIAL_LOGIN_CHARS];

	credential_login_name(x->token, name);
	pb_set_string(&end->name, name);
	command->body_case = GANTRY__COMMAND__BODY_TOKEN_DELETE;
	command->token_delete = end;
	x->question = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->question->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	x->question->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	x->question->propose->command = command;
	x->answer.set_token = str_dup("");
}

void exchange__on_logged_in(struct exchange *x, const Gantry__CtlLoggedIn *in)
{
	x->answer.set_token = str_dup(in->token);
	x->answer.set_token_s = (unsigned)(in->valid_ms / 1000);
	exchange__answer_json(x, 200,
			      json_pack("{s:I, s:s}", "valid_s", (json_int_t)(in->valid_ms / 1000), "user", in->user));
}
