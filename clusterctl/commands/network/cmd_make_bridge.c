/* cluster make-bridge: moves the host's only NIC, with its address, to a bridge. A background process reverts
 * this after a while unless somebody who can still reach the host runs it with --keep. Until then
 * /etc/network/interfaces does not change, so that a reboot reverts it, too. */
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/hosts/host_setup.h"
#include "clusterctl/hosts/interfaces_file.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/base/spawn.h"

#define INTERFACES "/etc/network/interfaces"
#define INTERFACES_BACKUP INTERFACES ".gantry-before"
#define INTERFACES_MAX (256 << 10)
#define CONFIRM_TIMEOUT_S 60 /* time to confirm with --keep */
/* Both sides rename the new file, and the one that succeeds decides. */
#define PENDING_FILE PATH_RUN "/interfaces.waiting"
#define CONFIRMED_FILE PATH_RUN "/interfaces.kept"
#define ROLLED_BACK_FILE PATH_RUN "/interfaces.taken-back"
#define LOG PATH_LOG "/make-bridge.log"

static bool run_external_program(const char *const *argv)
{
	return spawn_run(&(struct spawn_options){.argv = argv, SPAWN_INHERIT_STDIO}, NULL) == 0;
}

static bool bring_interface_up(const char *file, const char *interface)
{
	return run_external_program((const char *const[]){"ifup", "-i", file, interface, NULL});
}

/* --force: also replace what somebody else has configured */
static void bring_interface_down(const char *file, const char *interface)
{
	run_external_program((const char *const[]){"ifdown", "--force", "-i", file, interface, NULL});
}

/* ---- the background process ---- */

static void roll_back_host_network_config(const char *bridge, const char *nic)
{
	if (rename(PENDING_FILE, ROLLED_BACK_FILE) < 0)
		return;
	bring_interface_down(ROLLED_BACK_FILE, bridge);
	/* Removes what may be only half set up. */
	run_external_program((const char *const[]){"ip", "link", "delete", bridge, NULL});
	bring_interface_up(INTERFACES, nic);
	unlink(ROLLED_BACK_FILE);
}

struct change {
	const char *bridge, *nic;
	int result_fd; /* receives one byte, whether the bridge is up */
};

static int apply_bridge_and_await_confirm(void *data)
{
	const struct change *c = data;
	int log = open(LOG, O_WRONLY | O_CREAT | O_TRUNC, 0640), null = open("/dev/null", O_RDONLY);
	char up;

	/* The terminal may disappear with the network. */
	setsid();
	signal(SIGHUP, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	dup2(null, STDIN_FILENO);
	dup2(log, STDOUT_FILENO);
	dup2(log, STDERR_FILENO);
	bring_interface_down(INTERFACES, c->nic);
	up = bring_interface_up(PENDING_FILE, c->bridge);
	if (!up)
		roll_back_host_network_config(c->bridge, c->nic);
	/* The caller may have ended. */
	if (write(c->result_fd, &up, 1) < 0)
		fprintf(stderr, "the caller has ended\n");
	if (!up)
		return 1;
	sleep(CONFIRM_TIMEOUT_S);
	roll_back_host_network_config(c->bridge, c->nic);
	return 0;
}

/* ---- the command ---- */

static int check_can_bridge_host_nic(struct invocation *inv, const char *bridge, const char *nic)
{
	int rc = host_setup_require_root(&inv->err);

	if (rc < 0)
		return rc;
	if (!if_nametoindex(nic))
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no interface %s; see 'ip link'", nic);
	if (if_nametoindex(bridge))
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS), "interface %s already exists", bridge);
	if (strlen(bridge) >= IFNAMSIZ || strpbrk(bridge, " \t/:#"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid interface name '%s': use at most %d letters and digits", bridge,
				      IFNAMSIZ - 1);
	return 0;
}

static int stage_etc_network_interfaces(struct invocation *inv, const char *bridge, const char *nic)
{
	struct buf before = {0}, after = {0};
	int rc = atomic_file_read(INTERFACES, INTERFACES_MAX, &before, &inv->err);

	if (rc == 0)
		rc = interfaces_file_add_bridge(buf_str(&before), nic, bridge, &after, &inv->err);
	if (rc == 0)
		rc = path_make_dirs(PATH_RUN, 0755, &inv->err);
	if (rc == 0)
		rc = path_make_dirs(PATH_LOG, 0750, &inv->err);
	if (rc == 0)
		rc = atomic_file_write(PENDING_FILE, after.data, after.len, 0600, &inv->err);
	buf_free(&before);
	buf_free(&after);
	return rc;
}

static int make_host_bridge(struct invocation *inv, const char *bridge, const char *nic)
{
	int ends[2], rc = check_can_bridge_host_nic(inv, bridge, nic);
	char up = 0;

	if (rc == 0)
		rc = stage_etc_network_interfaces(inv, bridge, nic);
	if (rc < 0)
		return rc;
	if (pipe2(ends, O_CLOEXEC) < 0 ||
	    spawn_function_in_child(apply_bridge_and_await_confirm, &(struct change){bridge, nic, ends[1]}) < 0)
		return err_set(&inv->err, errno, "cannot start a process: %s", strerror(errno));
	close(ends[1]);
	if (read(ends[0], &up, 1) != 1)
		up = 0;
	close(ends[0]);
	if (!up)
		return err_set(&inv->err, EIO, "cannot set up %s, so all changes are reverted; " LOG " says why",
			       bridge);
	printf("%s now has %s and its addresses. If you can still reach this host, confirm within %d s, or the change "
	       "is reverted:\n  clusterctl cluster make-bridge --keep\n",
	       bridge, nic, CONFIRM_TIMEOUT_S);
	return 0;
}

static int confirm_host_bridge_change(struct invocation *inv)
{
	struct buf before = {0}, after = {0};
	int rc = host_setup_require_root(&inv->err);

	if (rc < 0)
		return rc;
	if (rename(PENDING_FILE, CONFIRMED_FILE) < 0)
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				      "nothing to confirm: the bridge was already kept or reverted");
	rc = atomic_file_read(INTERFACES, INTERFACES_MAX, &before, &inv->err);
	if (rc == 0)
		rc = atomic_file_write(INTERFACES_BACKUP, before.data, before.len, 0644, &inv->err);
	if (rc == 0)
		rc = atomic_file_read(CONFIRMED_FILE, 2 * INTERFACES_MAX, &after, &inv->err);
	if (rc == 0)
		rc = atomic_file_write(INTERFACES, after.data, after.len, 0644, &inv->err);
	buf_free(&before);
	buf_free(&after);
	if (rc == 0) {
		unlink(CONFIRMED_FILE);
		printf(INTERFACES
		       " creates the bridge at each boot; the previous configuration is in " INTERFACES_BACKUP "\n");
	}
	return rc;
}

int cmd_cluster_make_bridge(struct invocation *inv)
{
	bool kept = invocation_option(inv, "keep") != NULL;

	if (kept != (inv->n_args == 0) || inv->n_args == 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "specify either a bridge and its NIC, or --keep");
	return kept ? confirm_host_bridge_change(inv) : make_host_bridge(inv, inv->args[0], inv->args[1]);
}
