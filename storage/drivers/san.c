#include "storage/drivers/san.h"

#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/base/run_command.h"
#include "storage/sysfs.h"

#define SESSIONS "/sys/class/iscsi_session/session*"
#define RECORDS "/{etc,var/lib}/iscsi/nodes" /* the latter since Debian 13 */
#define MULTIPATH_DIRECTORY "/etc/multipath/conf.d"
#define MULTIPATH_DISKS "/etc/multipath/wwids"
#define MAPS "/dev/mapper/"
#define MAP_UUID "mpath-"
#define SCSI_ID "/usr/lib/udev/scsi_id"
#define COMMAND_MS 30000
#define REFUSED_MS 3000	    /* a target that is available refuses at once */
#define NO_AUTHORIZATION 24 /* iscsiadm(8), exit status */
#define RECORD_MAX 65536
#define DISKS_MAX (4 << 20)
#define LOGIN_MS 8000 /* how long to wait for a portal */
#define DEVICE_MS 20000
#define STEP_MS 100
#define LINE SYSFS_LINE
#define AUTH "node.session.auth." /* the settings in a record that begin with this */
#define ALGORITHMS AUTH "chap_algs"

/* ---- programs and files ---- */

/* line: has LINE bytes. */
static int run_san_command(const char *const *argv, char *line, struct err *err)
{
	return command_run_get_first_line(argv, COMMAND_MS, line, NULL, err);
}

static int write_line_to_file(const char *path, const char *text)
{
	FILE *f = fopen(path, "we");
	int rc = f && fputs(text, f) >= 0 ? 0 : -EIO;

	return f && fclose(f) == 0 ? rc : -EIO;
}

/* ---- sessions ---- */

/* Finds the session with a portal of the target in /sys; "": none. */
static const char *find_iscsi_session(const struct san *san, size_t portal, char found[static LINE])
{
	glob_t sessions = {0};
	char line[LINE], connection[LINE];

	*found = '\0';
	if (glob(SESSIONS, 0, NULL, &sessions) == 0)
		for (size_t i = 0; i < sessions.gl_pathc && !*found; i++) {
			const char *session = sessions.gl_pathv[i];
			_cleanup_free_ char *inside =
				str_printf("%s/device/connection*/iscsi_connection/connection*", session);

			if (strcmp(sysfs_read_line(session, "targetname", line), san->lun.target) == 0 &&
			    strcmp(sysfs_read_line(sysfs_glob_first(inside, connection), "persistent_address", line),
				   san->lun.portals[portal].address) == 0)
				snprintf(found, LINE, "%s", session);
		}
	globfree(&sessions);
	return found;
}

static bool is_iscsi_session_up(const struct san *san, size_t portal)
{
	char session[LINE], line[LINE];

	return *find_iscsi_session(san, portal, session) &&
	       strcmp(sysfs_read_line(session, "state", line), "LOGGED_IN") == 0;
}

static int run_iscsiadm_node(const struct san *san, size_t portal, const char *const *more, struct err *err)
{
	const char *argv[24] = {"iscsiadm", "-m", "node", "-T", san->lun.target, "-p", san->lun.portals[portal].text};
	size_t n = 7;

	while (*more && n + 1 < ARRAY_SIZE(argv))
		argv[n++] = *more++;
	return run_san_command(argv, NULL, err);
}

/* iscsiadm can neither read nor replace a record that a power loss has left empty. */
static void drop_empty_iscsi_node_records(const struct san *san)
{
	_cleanup_free_ char *pattern = str_printf(RECORDS "/%s/*", san->lun.target);
	glob_t records = {0};
	struct stat st;

	if (glob(pattern, GLOB_BRACE, NULL, &records) == 0)
		for (size_t i = 0; i < records.gl_pathc; i++)
			if (stat(records.gl_pathv[i], &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0)
				unlink(records.gl_pathv[i]);
	globfree(&records);
}

/* Everybody on this host can read command lines, so secrets are written into the records that `-o new` has created
 * (iscsiadm(8) keeps them). */
static int write_chap_credentials(const char *path, const Gantry__Pool *pool, struct err *err)
{
	struct buf before = {0}, text = {0};
	int rc = atomic_file_read(path, RECORD_MAX, &before, err);
	char *rest = str_dup(rc == 0 ? buf_str(&before) : ""), *at = rest, *line;

	while ((line = strsep(&at, "\n")))
		if (*line && strncmp(line, "# END", 5) != 0 &&
		    (strncmp(line, AUTH, strlen(AUTH)) != 0 || strncmp(line, ALGORITHMS, strlen(ALGORITHMS)) == 0))
			buf_printf(&text, "%s\n", line);
	buf_printf(&text, AUTH "authmethod = CHAP\n" AUTH "username = %s\n" AUTH "password = %s\n", pool->chap_user,
		   pool->chap_secret);
	if (pool->chap_mutual_user[0])
		buf_printf(&text, AUTH "username_in = %s\n" AUTH "password_in = %s\n", pool->chap_mutual_user,
			   pool->chap_mutual_secret);
	buf_printf(&text, "# END RECORD\n");
	if (rc == 0)
		rc = atomic_file_write(path, buf_str(&text), text.len, 0600, err);
	free(rest);
	buf_free(&before);
	buf_free(&text);
	return rc;
}

/* A record is a file, or a directory with a file for each network interface. */
static int write_chap_to_iscsi_records(const struct san *san, struct err *err)
{
	_cleanup_free_ char *files = str_printf(RECORDS "/%s/*", san->lun.target);
	_cleanup_free_ char *deeper = str_printf(RECORDS "/%s/*/*", san->lun.target);
	glob_t records = {0};
	struct stat st;
	int rc = 0;

	if (!san->pool->chap_user[0])
		return 0;
	glob(files, GLOB_BRACE, NULL, &records);
	glob(deeper, GLOB_BRACE | GLOB_APPEND, NULL, &records);
	for (size_t i = 0; i < records.gl_pathc && rc == 0; i++)
		if (stat(records.gl_pathv[i], &st) == 0 && S_ISREG(st.st_mode))
			rc = write_chap_credentials(records.gl_pathv[i], san->pool, err);
	globfree(&records);
	return rc;
}

/* The name of the target is known, so discovery is not necessary. Starts the login and does not wait for it. */
static int start_iscsi_login(const struct san *san, size_t portal, struct err *err)
{
	/* multipath decides soon what to do about a lost path. Other disks of the target are not scanned. */
	static const char *const settings[][7] = {
		{"-o", "new"},
		{"-o", "update", "-n", "node.startup", "-v", "automatic"},
		{"-o", "update", "-n", "node.session.scan", "-v", "manual"},
		{"-o", "update", "-n", "node.session.timeo.replacement_timeout", "-v", "10"},
		{"--login", "--no_wait"},
	};
	int rc = 0;

	drop_empty_iscsi_node_records(san);
	for (size_t i = 0; i < ARRAY_SIZE(settings) && rc == 0; i++) {
		rc = run_iscsiadm_node(san, portal, settings[i], err);
		if (rc == 0 && i == 0)
			rc = write_chap_to_iscsi_records(san, err);
	}
	return rc;
}

/* The login was not waited for, so it is repeated to learn the reason. */
static int diagnose_iscsi_login_failure(const struct san *san, struct err *err)
{
	const char *argv[] = {"iscsiadm", "-m", "node", "-T", san->lun.target, "-p", san->lun.portals[0].text,
			      "--login",  NULL};
	int status = 0;

	if (command_run_get_first_line(argv, REFUSED_MS, NULL, &status, NULL) == -EIO && status == NO_AUTHORIZATION)
		return err_set(err, EACCES,
			       san->pool->chap_user[0] ? "%s refuses the CHAP user or its secret"
						       : "%s requires CHAP: use --chap-user",
			       san->lun.target);
	return err_set(err, ETIMEDOUT, "no portal of %s answers", san->lun.target);
}

/* Returns the number of paths. */
static size_t log_in_all_iscsi_portals(struct san *san, struct err *err)
{
	char session[LINE];
	size_t up = 0;

	for (size_t i = 0; i < san->lun.n_portals; i++)
		if (!*find_iscsi_session(san, i, session))
			start_iscsi_login(san, i, err);
	for (unsigned waited = 0; waited <= LOGIN_MS; waited += STEP_MS) {
		up = 0;
		for (size_t i = 0; i < san->lun.n_portals; i++)
			up += is_iscsi_session_up(san, i);
		/* A disk that is in use does not wait for its other paths. */
		if (up == san->lun.n_portals || (up > 0 && san->wwid[0]))
			break;
		command_retry_sleep(STEP_MS);
	}
	san->warning[0] = '\0';
	for (size_t i = 0; i < san->lun.n_portals; i++)
		if (!is_iscsi_session_up(san, i))
			snprintf(san->warning, sizeof(san->warning), "portal %s of the SAN does not answer",
				 san->lun.portals[i].text);
	return up;
}

/* ---- the disk ---- */

/* Finds the device of the disk by one portal: "sdb"; "": none. */
static const char *find_lun_block_device(const struct san *san, size_t portal, char name[static LINE])
{
	char session[LINE], found[LINE];

	*name = '\0';
	if (*find_iscsi_session(san, portal, session)) {
		_cleanup_free_ char *pattern =
			str_printf("%s/device/target*/*:*:*:%u/block/*", session, san->lun.number);

		if (*sysfs_glob_first(pattern, found))
			snprintf(name, LINE, "%s", strrchr(found, '/') + 1);
	}
	return name;
}

/* Scans for the disk by a portal that is logged in. */
static int scan_iscsi_portal_for_lun(const struct san *san, size_t portal, char name[static LINE], struct err *err)
{
	_cleanup_free_ char *which = str_printf("- - %u", san->lun.number);
	char session[LINE], host[LINE];

	for (unsigned waited = 0; !*find_lun_block_device(san, portal, name) && waited < LOGIN_MS; waited += STEP_MS) {
		if (waited == 0 && *find_iscsi_session(san, portal, session)) {
			_cleanup_free_ char *pattern = str_printf("%s/device/../scsi_host/host*/scan", session);

			write_line_to_file(sysfs_glob_first(pattern, host), which);
		}
		command_retry_sleep(STEP_MS);
	}
	if (*name)
		return 0;
	return err_set(err, ENOENT, "%s has no LUN %u for this host", san->lun.target, san->lun.number);
}

/* Asks the disk itself: the number of a LUN may have been given to another disk. */
static int read_disk_wwid(const char *disk, char wwid[static LINE], struct err *err)
{
	_cleanup_free_ char *device = str_printf("--device=/dev/%s", disk);
	const char *argv[] = {SCSI_ID, "--whitelisted", device, NULL};
	int rc = run_san_command(argv, wwid, err);

	if (rc == 0 && (*wwid == '\0' || strpbrk(wwid, "\"/ ")))
		return err_set(err, EINVAL, "the disk has no identity (WWID) that multipath could use");
	return rc;
}

static char *multipath_conf_path(const char *wwid)
{
	return str_printf(MULTIPATH_DIRECTORY "/gantry-%s.conf", wwid);
}

/* Whether multipath has this disk on its list. multipath does not sync that file, so a power loss may have reverted it.
 */
static bool is_known_to_multipath(const char *wwid)
{
	_cleanup_free_ char *entry = str_printf("\n/%s/", wwid);
	struct buf disks = {0};
	bool found = atomic_file_read(MULTIPATH_DISKS, DISKS_MAX, &disks, NULL) == 0 && strstr(buf_str(&disks), entry);

	buf_free(&disks);
	return found;
}

/* fencing/fence_pool needs the first line: it knows only the name of the pool. */
static int configure_multipath(const char *wwid, const char *pool, struct err *err)
{
	_cleanup_free_ char *path = multipath_conf_path(wwid);
	_cleanup_free_ char *text = str_printf("# The disk of pool %s: gantry-agent's.\n"
					       "multipaths {\n\tmultipath {\n\t\twwid \"%s\"\n\t\tno_path_retry queue\n"
					       "\t}\n}\n",
					       pool, wwid);
	const char *add[] = {"multipath", "-a", wwid, NULL}, *again[] = {"multipathd", "reconfigure", NULL};
	int rc;

	if (atomic_file_has_content(path, text) && is_known_to_multipath(wwid))
		return 0;
	rc = path_make_dirs(MULTIPATH_DIRECTORY, 0755, err);
	if (rc == 0)
		rc = run_san_command(add, NULL, err);
	if (rc == 0)
		rc = atomic_file_write(path, text, strlen(text), 0644, err);
	return rc < 0 ? rc : run_san_command(again, NULL, err);
}

/* Finds the map over a path in /sys, and the identity that multipath knows it by; "": none. */
static const char *multipath_map_of_path(const char *disk, char map[static LINE], char wwid[static LINE])
{
	_cleanup_free_ char *pattern = str_printf("/sys/block/%s/holders/dm-*", disk);
	char line[LINE] = "";

	*wwid = '\0';
	if (*sysfs_glob_first(pattern, map) &&
	    strncmp(sysfs_read_line(map, "dm/uuid", line), MAP_UUID, strlen(MAP_UUID)) == 0)
		memcpy(wwid, line + strlen(MAP_UUID), LINE - strlen(MAP_UUID));
	return wwid;
}

/* Waits until udev has created the device. */
static int wait_for_multipath_map(struct san *san, const char *disk, struct err *err)
{
	char map[LINE], line[LINE];

	for (unsigned waited = 0; waited < DEVICE_MS; waited += STEP_MS) {
		if (*multipath_map_of_path(disk, map, line)) {
			if (strcmp(line, san->wwid) != 0)
				return err_set(err, ESTALE, "multipath has the disk %s for %.100s", san->wwid, line);
			snprintf(san->device, sizeof(san->device), MAPS "%.140s",
				 sysfs_read_line(map, "dm/name", line));
			if (access(san->device, F_OK) == 0)
				return 0;
		}
		command_retry_sleep(STEP_MS);
	}
	return err_set(err, ENODEV,
		       "multipath creates no device for the disk %s: check that multipathd runs, and does "
		       "not have the disk on its blacklist",
		       san->wwid);
}

/* Checks the disk by one portal. A path that has just broken only causes a warning. */
static int check_iscsi_lun_path(struct san *san, size_t portal, char disk[static LINE], struct err *err)
{
	char wwid[LINE];
	int rc = scan_iscsi_portal_for_lun(san, portal, disk, err);

	if (rc == 0)
		rc = read_disk_wwid(disk, wwid, err);
	if (rc < 0) {
		snprintf(san->warning, sizeof(san->warning), "portal %s of the SAN does not lead to the disk",
			 san->lun.portals[portal].text);
		return rc;
	}
	if (san->pool->wwid[0] && strcmp(wwid, san->pool->wwid) != 0)
		return err_set(err, ESTALE,
			       "LUN %u of %s is now the disk %.100s, and the pool is on %.100s: give that disk its "
			       "number back, or delete the pool and add it again",
			       san->lun.number, san->lun.target, wwid, san->pool->wwid);
	if (san->wwid[0] && strcmp(wwid, san->wwid) != 0)
		return err_set(err, ESTALE, "LUN %u of %s is the disk %.100s by portal %s, and not %s", san->lun.number,
			       san->lun.target, wwid, san->lun.portals[portal].text, san->wwid);
	snprintf(san->wwid, sizeof(san->wwid), "%.127s", wwid);
	return 0;
}

int san_connect_lun(struct san *san, struct err *err)
{
	char disk[LINE], good[LINE] = "";
	int rc = 0;

	if (log_in_all_iscsi_portals(san, err) == 0)
		return diagnose_iscsi_login_failure(san, err);
	for (size_t i = 0; i < san->lun.n_portals; i++) {
		if (!is_iscsi_session_up(san, i))
			continue;
		rc = check_iscsi_lun_path(san, i, disk, err);
		if (rc == -ESTALE)
			return rc;
		if (rc == 0)
			memcpy(good, disk, sizeof(good));
	}
	if (!*good)
		return rc < 0 ? rc : err_set(err, ETIMEDOUT, "no portal of %s answers", san->lun.target);
	rc = san->device[0] ? 0 : configure_multipath(san->wwid, san->pool->name, err);
	return rc == 0 ? wait_for_multipath_map(san, good, err) : rc;
}

/* If san_connect_lun() has failed early the identity is unknown; and a disk that was removed cannot be asked. */
static void find_lun_wwid(struct san *san)
{
	char disk[LINE], map[LINE], wwid[LINE];

	for (size_t i = 0; i < san->lun.n_portals && !san->wwid[0]; i++)
		if (*find_lun_block_device(san, i, disk) &&
		    (*multipath_map_of_path(disk, map, wwid) || read_disk_wwid(disk, wwid, NULL) == 0))
			snprintf(san->wwid, sizeof(san->wwid), "%.127s", wwid);
}

static bool blockdev_has_sysfs_holders(const char *disk)
{
	_cleanup_free_ char *holders = str_printf("/sys/block/%s/holders/*", disk);
	char holder[LINE];

	return *sysfs_glob_first(holders, holder) != '\0';
}

void san_read_path_facts(const struct san *san, Gantry__PoolFacts *facts)
{
	char session[LINE], line[LINE];

	for (size_t i = 0; i < san->lun.n_portals; i++) {
		unsigned held_s;

		if (!is_iscsi_session_up(san, i)) {
			pb_string_append(&facts->lost_portals, &facts->n_lost_portals, san->lun.portals[i].text);
			continue;
		}
		/* "off" means forever. */
		sysfs_read_line(find_iscsi_session(san, i, session), "recovery_tmo", line);
		held_s = *line < '0' || *line > '9' ? UINT32_MAX : (unsigned)strtoul(line, NULL, 10);
		if (held_s > facts->path_timeout_s)
			facts->path_timeout_s = held_s;
	}
}

void san_set_queue_if_no_path(const struct san *san, bool wait)
{
	const char *argv[] = {"multipathd", wait ? "restorequeueing" : "disablequeueing", "map", san->wwid, NULL};

	if (san->wwid[0])
		run_san_command(argv, NULL, NULL);
}

int san_disconnect_lun(struct san *san, struct err *err)
{
	static const char *const out[] = {"--logout", NULL}, *const forget[] = {"-o", "delete", NULL};
	const char *flush[] = {"multipath", "-f", san->wwid, NULL}, *drop[] = {"multipath", "-w", san->wwid, NULL};
	_cleanup_free_ char *settings = NULL, *map = NULL;
	int rc;

	find_lun_wwid(san);
	settings = multipath_conf_path(san->wwid);
	map = str_printf("/dev/disk/by-id/dm-uuid-" MAP_UUID "%s", san->wwid);
	san_set_queue_if_no_path(san, false); /* programs that wait for a removed disk get an error */
	rc = access(map, F_OK) == 0 ? run_san_command(flush, NULL, err) : 0;
	if (rc < 0) {
		san_set_queue_if_no_path(san, true);
		return rc;
	}
	for (size_t i = 0; i < san->lun.n_portals; i++) {
		char disk[LINE], session[LINE], other[LINE];

		if (*find_lun_block_device(san, i, disk) && !blockdev_has_sysfs_holders(disk)) {
			_cleanup_free_ char *remove = str_printf("/sys/block/%s/device/delete", disk);

			write_line_to_file(remove, "1");
		}
		if (*find_iscsi_session(san, i, session)) {
			_cleanup_free_ char *others = str_printf("%s/device/target*/*:*:*:*/block/*", session);

			if (*sysfs_glob_first(others, other))
				continue;
			run_iscsiadm_node(san, i, out, err);
		}
		run_iscsiadm_node(san, i, forget, err);
	}
	if (san->wwid[0])
		run_san_command(drop, NULL, NULL);
	unlink(settings);
	return 0;
}
