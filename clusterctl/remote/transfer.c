#include "clusterctl/remote/transfer.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterctl/ctl_client.h"
#include "clusterctl/progress_line.h"
#include "clusterctl/remote/remote.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/write_all.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"

#define VERB(x) GANTRY__TRANSFER_VERB__TRANSFER_VERB_##x
#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x

static int send_transfer_request(struct invocation *inv, Gantry__TransferVerb verb, const char *id, uint64_t offset,
				 const struct buf *data, Gantry__CtlMessage **ret)
{
	Gantry__CtlTransferRequest body = GANTRY__CTL_TRANSFER_REQUEST__INIT;
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;

	body.verb = verb;
	body.id = (char *)id;
	body.offset = offset;
	if (data)
		body.data = (ProtobufCBinaryData){.data = data->data, .len = data->len};
	request.body_case = BODY(TRANSFER_REQUEST);
	request.transfer_request = &body;
	return invocation_call(inv, &request,
			       verb == VERB(READ)   ? BODY(TRANSFER_PART)
			       : verb == VERB(LIST) ? BODY(TRANSFERS)
						    : BODY(TRANSFER),
			       ret);
}

/* An interrupted upload of another file would block its name for hours. Returns whether the user had one. */
static bool delete_earlier_upload(struct invocation *inv, const Gantry__CtlUploadBegin *upload)
{
	Gantry__CtlMessage *reply = NULL;
	bool found = false;

	send_transfer_request(inv, VERB(LIST), "", 0, NULL, &reply);
	for (size_t i = 0; reply && !found && i < reply->transfers->n_transfers; i++) {
		const Gantry__Transfer *t = reply->transfers->transfers[i];

		found = t->state == GANTRY__TRANSFER_STATE__TRANSFER_STATE_UPLOADING &&
			strcmp(t->pool, upload->pool) == 0 && strcmp(t->name, upload->name) == 0 &&
			strcmp(t->user, inv->remote->context->cluster->user) == 0;
		if (found)
			transfer_delete(inv, t->id);
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	return found;
}

int transfer_begin(struct invocation *inv, Gantry__CtlMessage *request, Gantry__Transfer **ret)
{
	Gantry__CtlMessage *reply = NULL;
	int rc = invocation_call(inv, request, BODY(TRANSFER), &reply);

	if (rc == -EREMOTEIO && inv->err.status == STATUS(EXISTS) && inv->remote &&
	    request->body_case == BODY(UPLOAD_BEGIN) && delete_earlier_upload(inv, request->upload_begin))
		rc = invocation_call(inv, request, BODY(TRANSFER), &reply);
	if (rc == 0)
		*ret = pb_clone(reply->transfer);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

static void show_transfer_progress(struct progress_line *line, const char *verb, uint64_t done, uint64_t size)
{
	_cleanup_free_ char *part = units_format_bytes(done), *whole = units_format_bytes(size),
			    *text = str_printf("%s %s of %s", verb, part, whole);

	if (line->form == PROGRESS_TEXT)
		progress_line_overwrite(line, text);
}

/* A part whose answer was lost with its connection is sent twice, and refused the second time. */
static int upload_part(struct invocation *inv, const char *id, uint64_t offset, const struct buf *part)
{
	Gantry__CtlMessage *reply = NULL;
	int rc = send_transfer_request(inv, VERB(WRITE), id, offset, part, &reply);

	if (rc == -EREMOTEIO && send_transfer_request(inv, VERB(SHOW), id, 0, NULL, &reply) == 0 &&
	    reply->transfer->done_bytes == offset + part->len)
		rc = 0;
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

int transfer_upload(struct invocation *inv, const Gantry__Transfer *transfer, int fd)
{
	struct progress_line line;
	struct buf part = {0};
	int rc = 0;

	buf_reserve(&part, LIMIT_TRANSFER_PART_BYTES);
	progress_line_begin(&line, inv);
	for (uint64_t at = transfer->done_bytes; rc == 0 && at < transfer->size_bytes; at += part.len) {
		ssize_t n = pread(fd, part.data, MIN(transfer->size_bytes - at, LIMIT_TRANSFER_PART_BYTES), (off_t)at);

		part.len = n > 0 ? (size_t)n : 0;
		rc = n > 0 ? upload_part(inv, transfer->id, at, &part)
			   : err_set(&inv->err, n < 0 ? errno : EIO, "cannot read the file to upload: %s",
				     n < 0 ? strerror(errno) : "it has become shorter");
		show_transfer_progress(&line, "uploaded", at + part.len, transfer->size_bytes);
	}
	progress_line_end(&line);
	buf_free(&part);
	return rc;
}

static int write_downloaded_part(int fd, bool holes, const ProtobufCBinaryData *part, struct err *err)
{
	int rc;

	if (holes && part->len && mem_is_zero(part->data, part->len))
		rc = ftruncate(fd, lseek(fd, (off_t)part->len, SEEK_CUR)) < 0 ? -errno : 0;
	else
		rc = write_all(fd, part->data, part->len);
	return rc < 0 ? err_set(err, -rc, "cannot write the downloaded file: %s", strerror(-rc)) : 0;
}

int transfer_download(struct invocation *inv, const char *id, int fd)
{
	struct progress_line line;
	struct stat st;
	bool holes = fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0;
	size_t len = 1;
	int rc = 0;

	progress_line_begin(&line, inv);
	for (uint64_t at = 0; rc == 0 && len > 0; at += len) {
		Gantry__CtlMessage *reply = NULL;

		rc = send_transfer_request(inv, VERB(READ), id, at, NULL, &reply);
		if (rc < 0)
			break;
		len = reply->transfer_part->data.len;
		rc = write_downloaded_part(fd, holes, &reply->transfer_part->data, &inv->err);
		if (reply->transfer_part->transfer)
			show_transfer_progress(&line, "downloaded", at + len,
					       reply->transfer_part->transfer->size_bytes);
		gantry__ctl_message__free_unpacked(reply, NULL);
	}
	progress_line_end(&line);
	return rc;
}

void transfer_delete(struct invocation *inv, const char *id)
{
	Gantry__CtlMessage *reply = NULL;
	const struct err before = inv->err;

	if (send_transfer_request(inv, VERB(DELETE), id, 0, NULL, &reply) == -EINTR) {
		ctl_client_resume(inv->client);
		send_transfer_request(inv, VERB(DELETE), id, 0, NULL, &reply);
		ctl_client_interrupt(inv->client);
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	inv->err = before;
}
