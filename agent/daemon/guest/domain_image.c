#include "agent/daemon/guest/domain_image.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "migrate/qemu_channel.h"
#include "lib/pb/pb.h"

int domain_image_socket(struct domain *d, const char *name, qmp_reply_cb cb, struct err *err)
{
	struct qmp *qmp = domain_qmp(d);
	int fds[2], rc = qmp ? qemu_channel_pair(NULL, fds, err) : err_set(err, ENOTCONN, "QEMU does not answer");

	if (rc < 0)
		return rc;
	d->life.pending++;
	rc = qmp_send_fd(qmp, name, fds[0], cb, d);
	close(fds[0]);
	if (rc == 0)
		return fds[1];
	d->life.pending--;
	close(fds[1]);
	return err_set(err, -rc, "QEMU takes no socket: %s", strerror(-rc));
}

Gantry__MigrationProgress *domain_image_progress(const struct domain *d, uint64_t task_id, uint64_t moved,
						 uint64_t began_ms, const char *note)
{
	Gantry__MigrationProgress *p = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);

	p->task_id = task_id;
	p->transferred_bytes = moved;
	p->total_bytes = d->spec ? d->spec->memory_bytes : 0;
	p->elapsed_ms = host_now_ms(d->host) - began_ms;
	p->throughput_bytes_per_s = p->elapsed_ms > 0 ? moved * 1000 / p->elapsed_ms : 0;
	pb_set_string(&p->note, note);
	return p;
}
