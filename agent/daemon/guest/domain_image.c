#include "agent/daemon/guest/domain_image.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_call.h"
#include "migrate/qemu_channel.h"
#include "lib/pb/pb.h"

int domain_image_pass_socket_to_qemu(struct domain *d, enum job_kind job, const char *name, qmp_reply_cb cb,
				     int *ret_qemu_fd, struct err *err)
{
	int fds[2], rc = domain_qmp(d) ? qemu_channel_socketpair(NULL, fds, err)
				       : err_set(err, ENOTCONN, "QEMU does not answer");

	if (rc < 0)
		return rc;
	rc = domain_job_send_qmp_fd(d, job, "getfd", json_pack("{s:s}", "fdname", name), fds[0], cb);
	if (rc == 0 && ret_qemu_fd)
		*ret_qemu_fd = fds[0];
	else
		close(fds[0]);
	if (rc == 0)
		return fds[1];
	close(fds[1]);
	return err_set(err, -rc, "QEMU takes no socket: %s", strerror(-rc));
}

Gantry__MigrationProgress *domain_image_transfer_progress(const struct domain *d, uint64_t task_id, uint64_t moved,
							  uint64_t began_ms, const char *note)
{
	Gantry__MigrationProgress *p = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);

	p->task_id = task_id;
	p->transferred_bytes = moved;
	p->total_bytes = d->spec ? d->spec->memory_bytes : 0;
	/* An estimate: the stream leaves out zero pages, and repeats those that a running guest has changed. */
	p->remaining_bytes = p->total_bytes > moved ? p->total_bytes - moved : 0;
	p->elapsed_ms = host_now_ms(d->host) - began_ms;
	p->throughput_bytes_per_s = p->elapsed_ms > 0 ? moved * 1000 / p->elapsed_ms : 0;
	pb_set_string(&p->note, note);
	return p;
}
