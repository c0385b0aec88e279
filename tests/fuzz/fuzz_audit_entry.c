/* Any request becomes an entry of the audit log that is small, can be read again, and is one line for syslog. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/audit/audit_entry.h"
#include "clusterd/daemon/audit/audit_syslog.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "tests/fuzz/random_message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const struct model *m, const Gantry__CtlMessage *request)
{
	Gantry__Actor by = GANTRY__ACTOR__INIT;
	Gantry__AuditEntry *e = audit_entry_of_request(m, &by, request, 1), *again;
	struct buf packed = {0}, line = {0};

	pb_pack(e, &packed);
	again = pb_unpack(&gantry__audit_entry__descriptor, packed.len, packed.data);
	audit_syslog_format(e, "", &line);
	if (!again || packed.len > 2 * LIMIT_AUDIT_LOG_TEXT_CHARS || memchr(line.data, '\n', line.len))
		abort();
	gantry__audit_entry__free_unpacked(again, NULL);
	gantry__audit_entry__free_unpacked(e, NULL);
	buf_free(&packed);
	buf_free(&line);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const dictionary[] = {"web1", "destroy", "a\nb", "\xc3\xa4"};
	struct choices c = {
		.data = data, .size = size, .dictionary = dictionary, .n_dictionary = ARRAY_SIZE(dictionary)};
	Gantry__CtlMessage proposal = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPropose propose = GANTRY__CTL_PROPOSE__INIT;
	ProtobufCMessage *request;
	struct model m = {0};

	model_init(&m);
	propose.command = (Gantry__Command *)random_message(&c, &gantry__command__descriptor, 4);
	proposal.body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	proposal.propose = &propose;
	check(&m, &proposal);
	request = random_message(&c, &gantry__ctl_message__descriptor, 4);
	check(&m, (Gantry__CtlMessage *)request);
	protobuf_c_message_free_unpacked(request, NULL);
	gantry__command__free_unpacked(propose.command, NULL);
	model_free(&m);
	return 0;
}
