/* reboot, trigger, sysrq, send-key, screenshot, dump-core: clusterd passes these commands to the agent of the domain's
 * host. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/write_all.h"

#define GUEST_COMMAND(x) GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_##x

/* Receives a file from the agent. The file is created with the first part, so that a refusal leaves none. */
struct capture_file {
	const char *path;
	int fd;
	uint64_t bytes;
};

static int write_screenshot_or_dump_chunk(struct capture_file *t, const ProtobufCBinaryData *part, struct err *err)
{
	if (t->fd < 0)
		t->fd = strcmp(t->path, "-") == 0 ? dup(STDOUT_FILENO)
						  : open(t->path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (t->fd < 0 || write_all(t->fd, part->data, part->len) < 0)
		return err_set(err, errno, "cannot write %s: %s", t->path, strerror(errno));
	t->bytes += part->len;
	return 0;
}

static int request_screenshot_or_dump_chunk(struct ctl_client *c, struct err *err)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__DomainActMore more = GANTRY__DOMAIN_ACT_MORE__INIT;
	uint64_t id;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT_MORE;
	message.domain_act_more = &more;
	return ctl_send(c, &message, &id, err);
}

/* Handles one answer; *ended is set by the last one. */
static int handle_domain_control_reply(struct invocation *inv, uint64_t id, struct capture_file *taken, bool *ended)
{
	uint64_t deadline = inv->timeout_s ? clock_monotonic_ms() + inv->timeout_s * 1000ull : 0;
	Gantry__CtlMessage *reply = NULL;
	int rc = ctl_receive(inv->client, id, deadline, &reply, &inv->err);

	if (rc < 0)
		return rc;
	*ended = reply->body_case != GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACTED || reply->domain_acted->ended;
	if (taken && reply->body_case == GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACTED)
		rc = write_screenshot_or_dump_chunk(taken, &reply->domain_acted->data, &inv->err);
	if (rc == 0 && !*ended)
		rc = request_screenshot_or_dump_chunk(inv->client, &inv->err);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

static int send_domain_control_request(struct invocation *inv, Gantry__DomainAct *act, struct capture_file *taken)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct ctl_client *c;
	bool ended = false;
	uint64_t id;
	int rc = invocation_get_ctl_client(inv, &c);

	act->domain = (char *)inv->args[0];
	act->no_wait = inv->no_wait;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT;
	message.domain_act = act;
	if (rc == 0)
		rc = ctl_connect(c, &inv->err);
	if (rc == 0)
		rc = ctl_send(c, &message, &id, &inv->err);
	while (rc == 0 && !ended)
		rc = handle_domain_control_reply(inv, id, taken, &ended);
	return rc;
}

static int print_domain_control_result(struct invocation *inv, const char *done)
{
	if (inv->format == OUTPUT_TABLE)
		puts(done);
	else if (inv->format != OUTPUT_NAME)
		return output_print_object(inv->format, json_pack("{s:s, s:s}", "name", inv->args[0], "text", done),
					   &inv->err);
	return 0;
}

int cmd_reboot(struct invocation *inv)
{
	Gantry__DomainAct act = GANTRY__DOMAIN_ACT__INIT;
	bool force = invocation_option(inv, "force") != NULL;
	_cleanup_free_ char *done = str_printf("%s %s", inv->args[0],
					       force	      ? "was reset"
					       : inv->no_wait ? "is restarting"
							      : "has restarted");

	act.guest_command = force ? GUEST_COMMAND(RESET) : GUEST_COMMAND(REBOOT);
	int rc = send_domain_control_request(inv, &act, NULL);
	return rc < 0 ? rc : print_domain_control_result(inv, done);
}

int cmd_trigger(struct invocation *inv)
{
	static const struct {
		const char *name;
		Gantry__DomainGuestCommand guest_command;
		const char *done;
	} triggers[] = {
		{"nmi", GUEST_COMMAND(NMI), "received an NMI"},
		{"reset", GUEST_COMMAND(RESET), "was reset"},
		{"power", GUEST_COMMAND(POWER), "received a power button press"},
		{"sleep", GUEST_COMMAND(SLEEP), "received a sleep button press"},
		{"s3resume", GUEST_COMMAND(WAKE), "was woken"},
	};
	Gantry__DomainAct act = GANTRY__DOMAIN_ACT__INIT;

	for (size_t i = 0; i < ARRAY_SIZE(triggers); i++) {
		if (strcmp(inv->args[1], triggers[i].name) != 0)
			continue;
		_cleanup_free_ char *done = str_printf("%s %s", inv->args[0], triggers[i].done);
		act.guest_command = triggers[i].guest_command;
		int rc = send_domain_control_request(inv, &act, NULL);
		return rc < 0 ? rc : print_domain_control_result(inv, done);
	}
	return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
			      "invalid trigger '%.20s': use nmi, reset, power, sleep or s3resume", inv->args[1]);
}

static int send_keys_to_guest(struct invocation *inv, Gantry__DomainGuestCommand guest_command)
{
	Gantry__DomainAct act = GANTRY__DOMAIN_ACT__INIT;

	act.guest_command = guest_command;
	act.keys = (char **)(inv->args + 1);
	act.n_keys = inv->n_args - 1;
	int rc = send_domain_control_request(inv, &act, NULL);
	return rc < 0 || inv->format == OUTPUT_TABLE ? rc : print_domain_control_result(inv, "");
}

int cmd_sysrq(struct invocation *inv)
{
	if (strlen(inv->args[1]) != 1)
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"invalid SysRq key '%.20s': use one letter, such as h for help or s to sync the disks",
			inv->args[1]);
	return send_keys_to_guest(inv, GUEST_COMMAND(SYSRQ));
}

int cmd_send_key(struct invocation *inv)
{
	return send_keys_to_guest(inv, GUEST_COMMAND(KEYS));
}

static int save_screenshot_or_core_dump(struct invocation *inv, Gantry__DomainGuestCommand guest_command,
					const char *what)
{
	Gantry__DomainAct act = GANTRY__DOMAIN_ACT__INIT;
	_cleanup_free_ char *here = str_printf("%s.core", inv->args[0]);
	struct capture_file taken = {.path = inv->n_args > 1 ? inv->args[1] : here, .fd = -1};

	act.guest_command = guest_command;
	int rc = send_domain_control_request(inv, &act, &taken);
	if (taken.fd >= 0 && close(taken.fd) < 0 && rc == 0)
		rc = err_set(&inv->err, errno, "cannot write %s: %s", taken.path, strerror(errno));
	/* Removes an incomplete file, which could be mistaken for a complete one. */
	if (rc < 0 && taken.fd >= 0 && strcmp(taken.path, "-") != 0)
		unlink(taken.path);
	if (rc < 0 || strcmp(taken.path, "-") == 0)
		return rc;
	_cleanup_free_ char *size = units_format_bytes(taken.bytes),
			    *done = str_printf("%s of %s is saved to %s (%s)", what, inv->args[0], taken.path, size);
	return print_domain_control_result(inv, done);
}

int cmd_screenshot(struct invocation *inv)
{
	return save_screenshot_or_core_dump(inv, GUEST_COMMAND(SCREENSHOT), "the display");
}

int cmd_dump_core(struct invocation *inv)
{
	return save_screenshot_or_core_dump(inv, GUEST_COMMAND(CORE), "the memory");
}
