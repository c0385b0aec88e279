#include "agent/daemon/guest/guest_command.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_logs.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/guest/console.h"
#include "agent/daemon/guest/core_dump.h"
#include "agent/daemon/guest/guest_exit.h"
#include "hypervisor/qemu/guest_end.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qmp.h"
#include "lib/spec/spec.h"

#define GUEST_COMMAND(x) GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_##x
#define RESTART_GAP_MS 15000 /* between two QEMUs of a domain that the cluster starts here again */
#define REBOOT_TIMEOUT_MS 60000
#define KEYS_MAX 8 /* keys of one combination */

struct guest_command {
	struct client *client; /* NULL: the client has disconnected */
	struct host *host;
	Gantry__DomainAct *request;
	struct domain *domain;	      /* valid while `calls` is not 0; otherwise the domain is looked up */
	unsigned calls;		      /* callbacks that will still be called for this command */
	struct domain_call *qmp_call; /* one at a time */
	char *uuid;
	uint64_t generation, until_ms;
	unsigned resets;
	uint64_t seen_ms; /* of a reboot that needs a new QEMU: when the domain was last here; otherwise 0 */
	size_t next_key;
	char *path; /* path of a screenshot that QEMU writes */
	int fd;	    /* the file whose content is sent; -1: none */
	uint64_t size, sent;
	uint8_t *part;
	uv_fs_t read;
};

/* ---- the end of a command ---- */

static void guest_command_maybe_free(struct guest_command *guest_command)
{
	if (guest_command->client || guest_command->calls > 0)
		return;
	if (guest_command->fd >= 0)
		close(guest_command->fd);
	if (guest_command->path)
		unlink(guest_command->path);
	gantry__domain_act__free_unpacked(guest_command->request, NULL);
	free(guest_command->part);
	free(guest_command->path);
	free(guest_command->uuid);
	free(guest_command);
}

void guest_command_detach_client(struct client *c)
{
	struct guest_command *guest_command = TAKE_PTR(c->guest_command);

	if (!guest_command)
		return;
	guest_command->client = NULL;
	guest_command_maybe_free(guest_command);
}

static void guest_command_send_reply(struct guest_command *guest_command, const void *data, size_t len, bool ended,
				     const char *text)
{
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__DomainActed acted = GANTRY__DOMAIN_ACTED__INIT;
	struct client *c = guest_command->client;

	acted.data.data = (uint8_t *)data;
	acted.data.len = len;
	acted.ended = ended;
	acted.size_bytes = guest_command->size;
	acted.text = (char *)text;
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACTED;
	message.domain_acted = &acted;
	if (c)
		client_send(c, &message);
	if (c && ended)
		guest_command_detach_client(c);
}

static void guest_command_fail(struct guest_command *guest_command, int rc, const struct err *err)
{
	struct client *c = guest_command->client;

	if (!c)
		return;
	client_send_error(c, (Gantry__Status)err_exit_status(err, rc), err->text);
	guest_command_detach_client(c);
}

/* ---- QEMU ---- */

static int guest_command_send_qmp(struct guest_command *guest_command, struct domain *d, const char *command,
				  json_t *args, qmp_reply_cb cb)
{
	struct qmp *qmp = domain_qmp(d);
	int rc;

	if (!qmp) {
		json_decref(args);
		return -ENOTCONN;
	}
	rc = qmp_execute(qmp, command, args, cb, guest_command);
	if (rc == 0) {
		guest_command->domain = d;
		guest_command->calls++;
		guest_command->qmp_call = domain_call_new_async(d, JOB_NONE, NULL);
	}
	return rc;
}

/* Returns true if the command succeeded, and the client still waits for it. */
static bool guest_command_check_qmp_reply(struct guest_command *guest_command, int rc, const struct err *err)
{
	guest_command->calls--;
	domain_call_end_async(TAKE_PTR(guest_command->qmp_call));
	if (guest_command->client && rc == 0)
		return true;
	if (guest_command->client)
		guest_command_fail(guest_command, rc, err);
	else
		guest_command_maybe_free(guest_command);
	return false;
}

static void guest_command_done(void *data, int rc, json_t *ret, const struct err *err)
{
	if (guest_command_check_qmp_reply(data, rc, err))
		guest_command_send_reply(data, NULL, 0, true, "");
}

/* A QEMU that a reset ends may not answer it. */
static void guest_command_final_reset_done(void *data, int rc, json_t *ret, const struct err *err)
{
	guest_command_done(data, rc == -ECONNRESET ? 0 : rc, ret, err);
}

static void guest_command_wake_done(void *data, int rc, json_t *ret, const struct err *err)
{
	const struct guest_command *guest_command = data;
	struct err awake = {0};

	if (rc < 0 && strstr(err->text, "not in suspended state")) {
		rc = err_set_status(&awake, EINVAL, GANTRY__STATUS__STATUS_CONSTRAINT,
				    "domain '%s' cannot be woken: its guest is not suspended",
				    guest_command->domain->name);
		err = &awake;
	}
	guest_command_done(data, rc, ret, err);
}

static int guest_command_send_power_or_nmi(struct guest_command *guest_command, struct domain *d)
{
	static const char *const commands[] = {[GUEST_COMMAND(RESET)] = "system_reset",
					       [GUEST_COMMAND(POWER)] = "system_powerdown",
					       [GUEST_COMMAND(NMI)] = "inject-nmi"};
	const bool ends =
		guest_command->request->guest_command == GUEST_COMMAND(RESET) && guest_end_reboot_stops_domain(d->spec);

	if (guest_command->request->guest_command == GUEST_COMMAND(WAKE))
		return guest_command_send_qmp(guest_command, d, "system_wakeup", NULL, guest_command_wake_done);
	return guest_command_send_qmp(guest_command, d, commands[guest_command->request->guest_command], NULL,
				      ends ? guest_command_final_reset_done : guest_command_done);
}

/* ---- keys ---- */

/* Converts "ctrl-alt-delete" to QEMU's form. */
static json_t *parse_key_combination(const char *text)
{
	static const char *const also[][2] = {{"enter", "ret"}, {"del", "delete"}, {"escape", "esc"},
					      {"space", "spc"}, {"win", "meta_l"}, {"print", "sysrq"}};
	_cleanup_free_ char *copy = str_dup(text);
	json_t *keys = json_array();
	char *rest = NULL;

	for (char *key = strtok_r(copy, "-+", &rest); key && json_array_size(keys) < KEYS_MAX;
	     key = strtok_r(NULL, "-+", &rest)) {
		const char *name = key;
		for (size_t i = 0; i < ARRAY_SIZE(also); i++)
			if (strcmp(key, also[i][0]) == 0)
				name = also[i][1];
		json_array_append_new(keys, json_pack("{s:s, s:s}", "type", "qcode", "data", name));
	}
	return json_pack("{s:o}", "keys", keys);
}

static void guest_command_on_key_sent(void *data, int rc, json_t *ret, const struct err *err)
{
	struct guest_command *guest_command = data;
	struct domain *d = guest_command->domain;
	struct err lost;

	if (!guest_command_check_qmp_reply(guest_command, rc, err))
		return;
	if (guest_command->next_key >= guest_command->request->n_keys)
		guest_command_send_reply(guest_command, NULL, 0, true, "");
	else if (guest_command_send_qmp(guest_command, d, "send-key",
					parse_key_combination(guest_command->request->keys[guest_command->next_key++]),
					guest_command_on_key_sent) < 0)
		guest_command_fail(guest_command, -ENOTCONN, (err_set(&lost, ENOTCONN, "QEMU does not answer"), &lost));
}

static int guest_command_send_keys(struct guest_command *guest_command, struct domain *d)
{
	return guest_command_send_qmp(guest_command, d, "send-key",
				      parse_key_combination(guest_command->request->keys[guest_command->next_key++]),
				      guest_command_on_key_sent);
}

/* A break on a serial line turns the next character into a command to the kernel, as Alt-SysRq does on a keyboard. */
static void guest_command_on_serial_break(void *data, int rc, json_t *ret, const struct err *err)
{
	struct guest_command *guest_command = data;
	struct domain *d = guest_command->domain;

	if (!guest_command_check_qmp_reply(guest_command, rc, err))
		return;
	console_send_keys(d, guest_command->request->keys[0], 1);
	guest_command_send_reply(guest_command, NULL, 0, true, "");
}

static int guest_command_sysrq(struct guest_command *guest_command, struct domain *d)
{
	bool has_display = d->spec->vga[0] != '\0' && strcmp(d->spec->vga, "none") != 0;
	_cleanup_free_ char *chord = str_printf("alt-sysrq-%c", guest_command->request->keys[0][0]);

	for (size_t i = 0; i < d->spec->n_displays; i++)
		has_display |= d->spec->displays[i]->vnc;
	if (!has_display)
		return guest_command_send_qmp(guest_command, d, "chardev-send-break",
					      json_pack("{s:s}", "id", "console"), guest_command_on_serial_break);
	guest_command->next_key = guest_command->request->n_keys;
	return guest_command_send_qmp(guest_command, d, "send-key", parse_key_combination(chord),
				      guest_command_on_key_sent);
}

/* ---- files that are sent ---- */

static void guest_command_on_file_chunk_read(uv_fs_t *read)
{
	struct guest_command *guest_command = read->data;
	ssize_t n = read->result;
	struct err err;

	uv_fs_req_cleanup(read);
	guest_command->calls--;
	if (!guest_command->client) {
		guest_command_maybe_free(guest_command);
		return;
	}
	if (n < 0) {
		guest_command_fail(
			guest_command, (int)n,
			(err_set(&err, (int)-n, "the data of the domain cannot be read: %s", uv_strerror((int)n)),
			 &err));
		return;
	}
	guest_command->sent += (uint64_t)n;
	guest_command_send_reply(guest_command, guest_command->part, (size_t)n,
				 n == 0 || guest_command->sent >= guest_command->size, "");
}

void guest_command_send_chunk_to_client(struct client *c)
{
	struct guest_command *guest_command = c->guest_command;
	uv_buf_t buf;

	if (!guest_command || guest_command->fd < 0 || guest_command->calls > 0)
		return;
	if (!guest_command->part)
		guest_command->part = mem_alloc(LIMIT_GUEST_COMMAND_PART_BYTES);
	buf = uv_buf_init((char *)guest_command->part, LIMIT_GUEST_COMMAND_PART_BYTES);
	guest_command->read.data = guest_command;
	guest_command->calls++;
	uv_fs_read(guest_command->host->loop, &guest_command->read, guest_command->fd, &buf, 1,
		   (int64_t)guest_command->sent, guest_command_on_file_chunk_read);
}

/* The first part is sent without a request. */
static void guest_command_send_file_to_client(struct guest_command *guest_command)
{
	struct stat st;

	guest_command->size = fstat(guest_command->fd, &st) == 0 ? (uint64_t)st.st_size : 0;
	guest_command_send_chunk_to_client(guest_command->client);
}

static void guest_command_on_screenshot(void *data, int rc, json_t *ret, const struct err *err)
{
	struct guest_command *guest_command = data;
	struct err failure;

	if (!guest_command_check_qmp_reply(guest_command, rc, err))
		return;
	guest_command->fd =
		open(guest_command->path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK |
						  O_CLOEXEC); /* an untrusted QEMU may have put anything there */
	if (guest_command->fd < 0)
		guest_command_fail(
			guest_command, -errno,
			(err_set(&failure, errno, "QEMU wrote no screenshot: %s", strerror(errno)), &failure));
	else
		guest_command_send_file_to_client(guest_command);
}

static int guest_command_screenshot(struct guest_command *guest_command, struct domain *d)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid);

	/* A directory in which QEMU may write, whatever its user is. */
	guest_command->path = str_printf("%s/%sscreen-%" PRIxPTR ".png", run_dir,
					 d->uid != 0 ? QEMU_OWN_DIRECTORY "/" : "", (uintptr_t)guest_command);
	return guest_command_send_qmp(guest_command, d, "screendump",
				      json_pack("{s:s, s:s}", "filename", guest_command->path, "format", "png"),
				      guest_command_on_screenshot);
}

static void guest_command_on_core_dumped(void *data, int rc, const struct err *err)
{
	struct guest_command *guest_command = data;

	guest_command->calls--;
	if (!guest_command->client)
		guest_command_maybe_free(guest_command);
	else if (rc < 0)
		guest_command_fail(guest_command, rc, err);
	else
		guest_command_send_file_to_client(guest_command);
}

static int guest_command_dump_core(struct guest_command *guest_command, struct domain *d, struct err *err)
{
	int rc = core_dump_create_file(d, &guest_command->fd, NULL, err);

	if (rc == 0)
		rc = core_dump_write(d, guest_command->fd, guest_command_on_core_dumped, guest_command, err);
	guest_command->calls += rc == 0;
	return rc;
}

/* ---- restart ---- */

static void guest_command_await_new_qemu(struct guest_command *guest_command, const struct domain *d)
{
	struct err err;

	if (d && d->life.actual == ACTUAL_RUNNING)
		guest_command_send_reply(guest_command, NULL, 0, true, "");
	else if (host_now_ms(guest_command->host) >= guest_command->seen_ms + RESTART_GAP_MS)
		guest_command_fail(guest_command,
				   err_set(&err, ECANCELED,
					   "the domain has shut down, and has not started on this host again; see "
					   "'clusterctl events'"),
				   &err);
}

static void guest_command_poll_reboot(struct guest_command *guest_command)
{
	const struct domain *d = host_find_domain(guest_command->host, guest_command->uuid);
	const bool ended = !d || d->life.actual == ACTUAL_STOPPING || d->life.actual == ACTUAL_ENDED ||
			   d->life.actual == ACTUAL_ABSENT;
	struct err err;

	if (!ended && guest_command->seen_ms)
		guest_command->seen_ms = host_now_ms(guest_command->host);
	if (guest_command->seen_ms && (ended || d->life.generation != guest_command->generation))
		guest_command_await_new_qemu(guest_command, d);
	else if (ended || d->life.generation != guest_command->generation)
		guest_command_fail(
			guest_command,
			err_set(&err, ECANCELED,
				"the domain has stopped or moved before its guest restarted; see 'clusterctl "
				"events'. If it was migrated or saved, the restart follows when it runs again"),
			&err);
	else if (guest_reset_count(d) != guest_command->resets && d->life.actual == ACTUAL_RUNNING)
		guest_command_send_reply(guest_command, NULL, 0, true, "");
	else if (host_now_ms(guest_command->host) >= guest_command->until_ms)
		guest_command_fail(guest_command, -ETIMEDOUT,
				   (err_set(&err, ETIMEDOUT,
					    "domain '%s': its guest was asked to restart and has not shut down for %d "
					    "s; it restarts when it does. 'clusterctl reboot -F %s' forces a restart",
					    d->name, REBOOT_TIMEOUT_MS / 1000, d->name),
				    &err));
}

void guest_command_poll_all_reboots(struct host *h)
{
	for (struct client *c = h->clients, *next; c; c = next) {
		next = c->next;
		if (c->guest_command && c->guest_command->until_ms != 0)
			guest_command_poll_reboot(c->guest_command);
	}
}

static int guest_command_reboot(struct guest_command *guest_command, struct domain *d, struct err *err)
{
	int rc = guest_request_reboot(d, err);

	if (rc < 0)
		return rc;
	guest_command->resets = guest_reset_count(d);
	guest_command->seen_ms = spec_has_bootloader(d->spec) ? host_now_ms(d->host) : 0;
	guest_command->until_ms = host_now_ms(d->host) + REBOOT_TIMEOUT_MS;
	if (guest_command->request->no_wait)
		guest_command_send_reply(guest_command, NULL, 0, true, "");
	return 0;
}

/* ---- */

static int guest_command_dispatch(struct guest_command *guest_command, struct domain *d, struct err *err)
{
	int rc;

	switch (guest_command->request->guest_command) {
	case GUEST_COMMAND(REBOOT):
		return guest_command_reboot(guest_command, d, err);
	case GUEST_COMMAND(CORE):
		return guest_command_dump_core(guest_command, d, err);
	case GUEST_COMMAND(RESET):
	case GUEST_COMMAND(POWER):
	case GUEST_COMMAND(WAKE):
	case GUEST_COMMAND(NMI):
		rc = guest_command_send_power_or_nmi(guest_command, d);
		break;
	case GUEST_COMMAND(SLEEP):
		rc = guest_command_send_qmp(guest_command, d, "send-key", parse_key_combination("sleep"),
					    guest_command_done);
		break;
	case GUEST_COMMAND(SYSRQ):
		rc = guest_command_sysrq(guest_command, d);
		break;
	case GUEST_COMMAND(KEYS):
		rc = guest_command_send_keys(guest_command, d);
		break;
	case GUEST_COMMAND(SCREENSHOT):
		rc = guest_command_screenshot(guest_command, d);
		break;
	default:
		return err_set(err, EINVAL, "the agent %s of host '%s' does not support this", GANTRY_VERSION,
			       guest_command->host->conf.name);
	}
	return rc < 0 ? err_set(err, -rc, "domain '%s': its QEMU does not answer", d->name) : 0;
}

static int guest_command_check_allowed(const struct client *c, const struct domain *d, const Gantry__DomainAct *act,
				       struct err *err)
{
	bool takes = act->guest_command == GUEST_COMMAND(CORE) || act->guest_command == GUEST_COMMAND(SCREENSHOT),
	     keys = act->guest_command == GUEST_COMMAND(KEYS) || act->guest_command == GUEST_COMMAND(SYSRQ);

	if (!domain_has_qemu(d) || !d->spec)
		return err_set(err, ENOENT, "domain '%s' does not run on host '%s'", act->domain, c->host->conf.name);
	if (d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED)
		return err_set(err, EAGAIN,
			       d->life.actual == ACTUAL_OUTGOING
				       ? "domain '%s' on host '%s' is just being moved (%s): wait for it"
				       : "domain '%s' is busy on host '%s' (%s): try again",
			       d->name, c->host->conf.name, reconcile_state_to_string(d->life.actual));
	if (act->guest_command == GUEST_COMMAND(CORE) && domain_job_is_active(d, JOB_SAVE))
		return err_set(err, EAGAIN, "domain '%s': its memory is being saved: try again afterwards", d->name);
	if (act->guest_command == GUEST_COMMAND(SCREENSHOT) && d->spec->n_displays == 0 &&
	    d->spec->type != GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM)
		return err_set(err, EINVAL,
			       "domain '%s' has no display: 'clusterctl edit %s vnc=1' adds one at its next start",
			       d->name, d->name);
	if (guest_exit_has_occurred(d) && !takes)
		return err_set(err, EINVAL, "domain '%s': its guest has ended, and is only kept for examination",
			       d->name);
	if (keys && (act->n_keys == 0 || act->keys[0][0] == '\0'))
		return err_set(err, EINVAL, "domain '%s': no key is named", d->name);
	return 0;
}

int guest_command_begin(struct client *c, const Gantry__DomainAct *act, struct err *err)
{
	struct domain *d = host_find_domain_by_name_or_uuid(c->host, act->domain);
	struct guest_command *guest_command;
	int rc = c->guest_command ? err_set(err, EBUSY, "this connection has a command in progress already")
				  : guest_command_check_allowed(c, d, act, err);

	if (rc < 0)
		return rc;
	guest_command = mem_alloc(sizeof(*guest_command));
	*guest_command = (struct guest_command){.client = c,
						.host = c->host,
						.request = pb_clone(act),
						.uuid = str_dup(d->uuid),
						.generation = d->life.generation,
						.fd = -1};
	c->guest_command = guest_command;
	log_guest(d, info, "domain %s: guest_command %d is requested", d->name, act->guest_command);
	rc = guest_command_dispatch(guest_command, d, err);
	if (rc < 0)
		guest_command_detach_client(c);
	return rc;
}
