#include "clusterctl/import/takeover/source_ssh.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"

#define SSH_FAILED 255
#define CONNECT_TIMEOUT_MS 30000
#define POLL_MS 2
#define KEY_ALIAS "gantry-source"
#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* A program on this host. */
struct job {
	struct subprocess *process; /* NULL: it has ended */
	bool ready;		    /* it has printed something */
	int rc;
	bool unreached;
	char *out;
	struct err err;
};

struct source_ssh {
	struct ctl_client *client;
	char *user, *host, *port;
	char *directory, *socket, *known_hosts;
	char **args; /* of ssh, without the host and the command */
	size_t n_args;
	struct job master; /* holds the connection; it ends with its input, so also when clusterctl is killed */
};

static void on_ssh_process_exit(void *data, const struct subprocess_result *result)
{
	struct job *job = data;
	const char *output = result->err_out ? result->err_out : "";
	size_t end = strlen(output), begin;

	job->process = NULL;
	job->out = str_dup(result->out ? result->out : "");
	job->rc = subprocess_check_exit(result, "ssh", &job->err);
	job->unreached = result->rc < 0 || result->exit_status == SSH_FAILED;
	/* The reason is in the last line, after warnings and banners. */
	while (end > 0 && strchr(" \r\n", output[end - 1]))
		end--;
	for (begin = end; begin > 0 && output[begin - 1] != '\n'; begin--)
		;
	if (job->rc < 0 && result->rc == 0 && end > 0)
		err_set(&job->err, EIO, "%.*s", (int)(end - begin), output + begin);
}

static void on_ssh_master_ready(void *data, const char *text, size_t len)
{
	((struct job *)data)->ready = true;
}

static void cancel_ssh_process(struct source_ssh *s, struct job *job)
{
	if (job->process)
		subprocess_cancel(job->process);
	while (job->process)
		uv_run(ctl_client_get_event_loop(s->client), UV_RUN_ONCE);
}

/* Starts a program and waits until it has ended or is ready. */
static int run_local_program(struct source_ssh *s, const struct subprocess_options *options, struct job *job,
			     struct err *err)
{
	int rc = subprocess_run(ctl_client_get_event_loop(s->client), options, on_ssh_process_exit, job, &job->process,
				err);

	while (rc == 0 && job->process && !job->ready)
		rc = ctl_sleep(s->client, POLL_MS, err);
	if (rc < 0)
		cancel_ssh_process(s, job);
	return rc;
}

/* Returns the arguments of ssh. Owner of the array: caller; it borrows the words. */
static const char **ssh_argv(const struct source_ssh *s, const char *master, const char *command)
{
	const char *const last[] = {master, "--", s->host, command, NULL};
	const char **argv = mem_alloc(s->n_args * sizeof(*argv) + sizeof(last));

	memcpy(argv, s->args, s->n_args * sizeof(*argv));
	memcpy(argv + s->n_args, last, sizeof(last));
	return argv;
}

static void add_ssh_argument(struct source_ssh *s, const char *begin, const char *value)
{
	_cleanup_free_ char *arg = str_printf("%s%s", begin, value);

	pb_string_append(&s->args, &s->n_args, arg);
}

static bool has_only_chars(const char *text, const char *chars)
{
	return text[0] != '\0' && text[0] != '-' && text[strspn(text, chars)] == '\0';
}

static int parse_ssh_address(struct source_ssh *s, const char *address, struct err *err)
{
	const char *at = strchr(address, '@'), *host = at ? at + 1 : address;
	bool bracket = host[0] == '[' && strchr(host, ']');
	size_t len = bracket ? strcspn(host, "]") + 1 : strcspn(host, ":");

	s->user = at ? str_printf("%.*s", (int)(at - address), address) : str_dup("root");
	s->host = str_printf("%.*s", (int)len - 2 * bracket, host + bracket);
	s->port = host[len] != '\0' ? str_dup(host + len + 1) : NULL;
	if (has_only_chars(s->user, NAME_CHARS) && has_only_chars(s->host, NAME_CHARS ":") &&
	    (!s->port || (host[len] == ':' && has_only_chars(s->port, "0123456789"))))
		return 0;
	return err_set_status(err, EINVAL, STATUS(USAGE), "invalid address of the source: use [USER@]HOST[:PORT]");
}

/* Trusts the key in a line of ssh-keyscan if it has the fingerprint. Returns 1 if so. */
static int trust_ssh_host_key_if_matching(struct source_ssh *s, const char *line, const char *fingerprint,
					  struct err *err)
{
	const char *argv[] = {"ssh-keygen", "-l", "-f", "-", NULL};
	_cleanup_free_ char *key = str_printf(KEY_ALIAS "%s\n", line + strcspn(line, " ")),
			    *wanted = str_printf(" %s ", fingerprint);
	struct job job = {0};
	int rc = run_local_program(s, &(struct subprocess_options){.argv = argv, .stdin_text = key}, &job, err);
	_cleanup_free_ char *out = job.out;

	/* "256 SHA256:... NAME (ED25519)" */
	if (rc < 0 || job.rc < 0 || strncmp(out + strcspn(out, " "), wanted, strlen(wanted)) != 0)
		return rc;
	rc = atomic_file_write(s->known_hosts, key, strlen(key), 0600, err);
	add_ssh_argument(s, "-oUserKnownHostsFile=", s->known_hosts);
	add_ssh_argument(s, "-oGlobalKnownHostsFile=", "/dev/null");
	add_ssh_argument(s, "-oHostKeyAlias=", KEY_ALIAS);
	return rc < 0 ? rc : 1;
}

static int trust_ssh_fingerprint(struct source_ssh *s, const char *fingerprint, struct err *err)
{
	const char *argv[] = {"ssh-keyscan", "-p", s->port ? s->port : "22", s->host, NULL};
	struct job job = {0};
	int rc = run_local_program(s, &(struct subprocess_options){.argv = argv, .timeout_ms = CONNECT_TIMEOUT_MS},
				   &job, err);
	_cleanup_free_ char *keys = job.out;
	char *rest = keys;

	if (rc == 0 && keys[0] == '\0')
		return err_set_status(err, ENOTCONN, STATUS(UNAVAILABLE), "no SSH server answers at %s", s->host);
	while (rc == 0 && rest)
		rc = trust_ssh_host_key_if_matching(s, strsep(&rest, "\n"), fingerprint, err);
	if (rc != 0)
		return rc < 0 ? rc : 0;
	return err_set_status(err, EPERM, STATUS(PERMISSION),
			      "%s has no host key with the fingerprint %.60s: another machine may answer in its place; "
			      "compare 'ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub' on its console",
			      s->host, fingerprint);
}

static int connect_ssh_master(struct source_ssh *s, struct err *err)
{
	_cleanup_free_ const char **argv = ssh_argv(s, "-oControlMaster=yes", "echo ready; exec cat");
	struct subprocess_options options = {
		.argv = argv, .stdin_text = "", .stdin_stays = true, .on_output = on_ssh_master_ready};
	int rc = run_local_program(s, &options, &s->master, err);

	if (rc < 0 || s->master.process)
		return rc;
	if (strstr(s->master.err.text, "Host key verification failed"))
		return err_set_status(err, EPERM, STATUS(PERMISSION),
				      "the host key of %s is unknown or has changed: run 'ssh-keygen -lf "
				      "/etc/ssh/ssh_host_ed25519_key.pub' on its console, and pass the result as "
				      "--fingerprint SHA256:...",
				      s->host);
	if (strstr(s->master.err.text, "Permission denied"))
		return err_set_status(err, EPERM, STATUS(PERMISSION),
				      "%s refuses the login of %s: install your key there ('ssh-copy-id'), or name "
				      "another one with --identity",
				      s->host, s->user);
	return err_set_status(err, ENOTCONN, STATUS(UNAVAILABLE), "cannot reach %s: %s", s->host, s->master.err.text);
}

/* What the shell's start-up files print would become part of every file that is read. */
static int check_remote_shell_is_quiet(struct source_ssh *s, struct err *err)
{
	_cleanup_free_ char *out = NULL;
	int rc = source_ssh_run(s, (const char *const[]){"true", NULL}, NULL, CONNECT_TIMEOUT_MS / 1000, &out, err);

	if (rc == 0 && out[0] != '\0')
		return err_set(err, EPROTO,
			       "the shell of %s on %s prints text at each login: remove that from its .bashrc", s->user,
			       s->host);
	return rc;
}

int source_ssh_open(struct ctl_client *client, const struct source_ssh_options *options, struct source_ssh **ret,
		    struct err *err)
{
	static const char *const always[] = {"ssh",
					     "-T",
					     "-oBatchMode=yes",
					     "-oStrictHostKeyChecking=yes",
					     "-oUpdateHostKeys=no",
					     "-oForwardAgent=no",
					     "-oForwardX11=no",
					     "-oClearAllForwardings=yes",
					     "-oControlPersist=no",
					     "-oConnectTimeout=15",
					     "-oServerAliveInterval=5"};
	struct source_ssh *s = *ret = mem_alloc(sizeof(*s));
	_cleanup_free_ char *directory = str_printf("%s/gantry-ssh-XXXXXX", geteuid() == 0 ? "/run" : "/tmp");
	int rc = parse_ssh_address(s, options->address, err);

	s->client = client;
	if (rc < 0)
		return rc;
	if (!mkdtemp(directory))
		return err_set(err, errno, "cannot create %s: %s", directory, strerror(errno));
	s->directory = str_dup(directory);
	s->socket = str_printf("%s/socket", directory);
	s->known_hosts = str_printf("%s/known_hosts", directory);
	for (size_t i = 0; i < ARRAY_SIZE(always); i++)
		add_ssh_argument(s, always[i], "");
	add_ssh_argument(s, "-S", s->socket);
	add_ssh_argument(s, "-l", s->user);
	if (s->port)
		add_ssh_argument(s, "-p", s->port);
	if (options->identity) {
		add_ssh_argument(s, "-i", "");
		add_ssh_argument(s, options->identity, "");
	}
	rc = options->fingerprint ? trust_ssh_fingerprint(s, options->fingerprint, err) : 0;
	if (rc == 0)
		rc = connect_ssh_master(s, err);
	return rc == 0 ? check_remote_shell_is_quiet(s, err) : rc;
}

void source_ssh_close(struct source_ssh *s)
{
	if (!s)
		return;
	cancel_ssh_process(s, &s->master);
	if (s->directory) {
		unlink(s->socket);
		unlink(s->known_hosts);
		rmdir(s->directory);
	}
	pb_set_string_array(&s->args, &s->n_args, NULL, 0);
	char *const texts[] = {s->user, s->host, s->port, s->directory, s->socket, s->known_hosts, s->master.out};
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		free(texts[i]);
	free(s);
}

/* sshd hands a command to the user's shell, so each word is quoted. Failures become status 1: Perl programs exit with
 * 255, which ssh uses for its own errors. Owner: caller. */
static char *quote_command_line(const char *const *argv)
{
	struct buf line = {0};

	buf_printf(&line, "umask 077; LC_ALL=C");
	for (; *argv; argv++) {
		buf_printf(&line, " '");
		for (const char *p = *argv; *p != '\0'; p++)
			buf_printf(&line, *p == '\'' ? "'\\%c'" : "%c", *p);
		buf_printf(&line, "'");
	}
	char *text = str_printf("%s || exit 1", buf_str(&line));
	buf_free(&line);
	return text;
}

int source_ssh_run(void *ssh, const char *const *argv, const char *input, uint32_t timeout_s, char **ret,
		   struct err *err)
{
	struct source_ssh *s = ssh;
	_cleanup_free_ char *command = quote_command_line(argv);
	_cleanup_free_ const char **args = ssh_argv(s, "-oControlMaster=no", command);
	struct subprocess_options options = {.argv = args,
					     .stdin_text = input,
					     .output_bytes = LIMIT_XLCFG_BYTES + 1,
					     .timeout_ms = timeout_s * 1000};
	struct job job = {0};
	int rc = run_local_program(s, &options, &job, err);
	_cleanup_free_ char *out = job.out;

	if (rc < 0)
		return rc;
	if (job.unreached)
		return err_set_status(err, ENOTCONN, STATUS(UNAVAILABLE), "lost the connection to %s during '%s': %s",
				      s->host, argv[0], job.err.text);
	if (job.rc < 0)
		return err_set(err, EIO, "'%s' failed on %s: %s", argv[0], s->host, job.err.text);
	if (strlen(out) > LIMIT_XLCFG_BYTES)
		return err_set_status(err, EFBIG, STATUS(BAD_DATA), "'%s' on %s prints more than %u bytes", argv[0],
				      s->host, LIMIT_XLCFG_BYTES);
	*ret = TAKE_PTR(out);
	return 0;
}
