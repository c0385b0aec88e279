#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <net/if.h>
#include <string.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/import_files.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/hostconf.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/view/secret_source.h"

int cmd_query_cluster_status(struct ctl_client *c, Gantry__CtlStatus **ret, struct err *err)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlStatusRequest body = GANTRY__CTL_STATUS_REQUEST__INIT;

	request.body_case = GANTRY__CTL_MESSAGE__BODY_STATUS_REQUEST;
	request.status_request = &body;
	int rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_STATUS, &reply, err);
	if (rc < 0)
		return rc;
	*ret = reply->status;
	reply->body_case = GANTRY__CTL_MESSAGE__BODY__NOT_SET;
	reply->status = NULL;
	gantry__ctl_message__free_unpacked(reply, NULL);
	return 0;
}

static int split_string_at_separator(const char *text, char mark, char **ret_left, char **ret_right)
{
	const char *at = strchr(text, mark);

	if (!at || at == text || at[1] == '\0')
		return -EINVAL;
	*ret_left = str_printf("%.*s", (int)(at - text), text);
	*ret_right = str_dup(at + 1);
	return 0;
}

int cmd_split_pool_and_volume(struct invocation *inv, const char *text, char **ret_pool, char **ret_name)
{
	if (strchr(text, '/') != strrchr(text, '/') || split_string_at_separator(text, '/', ret_pool, ret_name) < 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid volume '%.60s': use POOL/NAME, such as vms/web1", text);
	return 0;
}

void cmd_split_comma_list(const char *text, char ***ret, size_t *ret_n)
{
	_cleanup_free_ char *copy = str_dup(text);
	char *rest = NULL;

	for (char *item = strtok_r(copy, ",", &rest); item; item = strtok_r(NULL, ",", &rest))
		pb_string_append(ret, ret_n, item);
}

int cmd_split_key_value(struct invocation *inv, const char *text, char **ret_key, char **ret_value)
{
	if (split_string_at_separator(text, '=', ret_key, ret_value) < 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "'%.60s' is not of the form key=value", text);
	return 0;
}

void cmd_warn_if_bridge_lacks_uplink(const struct invocation *inv, const Gantry__CtlModel *m,
				     const Gantry__DomainSpec *spec)
{
	_cleanup_free_ char *warning = inv->quiet ? NULL : view_bridge_no_uplink_warning(m, spec);

	if (warning)
		fprintf(stderr, "clusterctl: warning: %s\n", warning);
}

static bool is_defined_virtual_network(struct invocation *inv, const char *name)
{
	Gantry__CtlModel *m = NULL;
	bool found;

	if (cmd_fetch_objects(inv, NEEDS(SETTINGS), &m) < 0)
		return false;
	found = view_find_network(m, name) != NULL;
	gantry__ctl_model__free_unpacked(m, NULL);
	return found;
}

void cmd_warn_of_missing_bridges(struct invocation *inv, const Gantry__DomainSpec *spec)
{
	struct hostconf conf = {0};

	if (inv->quiet || !invocation_is_on_host(inv) || hostconf_read(PATH_HOST_CONFIG, &conf, NULL) < 0)
		return;
	for (size_t i = 0; i < spec->n_nics; i++) {
		const char *bridge = spec->nics[i]->bridge;
		if (bridge[0] != '\0' && strcmp(bridge, conf.bridge) != 0 && if_nametoindex(bridge) == 0 &&
		    !is_defined_virtual_network(inv, bridge))
			fprintf(stderr,
				"clusterctl: warning: host %s has no bridge '%s', and the cluster has no such network: "
				"the host creates the bridge without an uplink; NICs without an explicit "
				"bridge use '%s'\n",
				conf.name, bridge, conf.bridge);
	}
	hostconf_free(&conf);
}

int cmd_find_host(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Host **ret)
{
	*ret = view_find_host(m, inv->args[0]);
	if (*ret)
		return 0;
	return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
			      inv->args[0]);
}

int cmd_find_domain(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain **ret)
{
	*ret = view_find_domain(m, inv->args[0]);
	if (*ret)
		return 0;
	return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no domain '%.60s'; see 'clusterctl list'",
			      inv->args[0]);
}

int cmd_list_or_show(struct invocation *inv, struct output_table *t, const struct show_options *options)
{
	if (!invocation_has_verb(inv, "show"))
		return output_table_print_and_free(t, &inv->err);

	const char *name = options && options->name ? options->name : inv->args[inv->n_args - 1];
	_cleanup_free_ char *noun = str_printf("%.*s", (int)strcspn(inv->command->name, " "), inv->command->name);
	json_t *items = output_table_find_items(t, name);
	int rc = 0;

	if (json_array_size(items) == 0)
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no %s '%.60s'; see 'clusterctl %s list'", noun,
				    name, noun);
	else if (inv->format == OUTPUT_NAME)
		puts(name);
	else if (options && options->rows_key)
		rc = output_print_object(inv->format, json_pack("{s:s, s:O}", "name", name, options->rows_key, items),
					 &inv->err);
	else
		rc = output_print_object(inv->format, json_incref(json_array_get(items, 0)), &inv->err);
	json_decref(items);
	output_table_free(t);
	return rc;
}

char *cmd_format_time(uint64_t ms)
{
	time_t seconds = (time_t)(ms / 1000);
	struct tm tm;
	char text[32];

	if (ms == 0 || !localtime_r(&seconds, &tm) || strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S", &tm) == 0)
		return str_dup("-");
	return str_dup(text);
}

bool cmd_argument_is_file(const char *name)
{
	struct stat st;

	return strcmp(name, "-") == 0 || (strpbrk(name, "/.") && stat(name, &st) == 0 && !S_ISDIR(st.st_mode));
}

int cmd_read_file(const char *path, size_t max, struct buf *out, struct err *err)
{
	bool is_stdin = strcmp(path, "-") == 0 && !import_files_get(0);
	_cleanup_close_ int opened = is_stdin ? -1 : import_file_open(path, O_RDONLY | O_CLOEXEC);
	int fd = is_stdin ? STDIN_FILENO : opened;

	if (fd < 0)
		return err_set_status(err, errno, STATUS(BAD_DATA), "cannot read %s: %s", path, strerror(errno));
	for (;;) {
		ssize_t n = read(fd, buf_reserve(out, 65536), 65536);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return err_set_status(err, errno, STATUS(BAD_DATA), "cannot read %s: %s", path,
					      strerror(errno));
		if (n == 0)
			return 0;
		out->len += (size_t)n;
		if (out->len > max)
			return err_set_status(err, EFBIG, STATUS(BAD_DATA), "%s is larger than %zu bytes", path, max);
	}
}

#define PASSWORD_MAX 1024

static void strip_newline(struct buf *text)
{
	while (text->len > 0 && (text->data[text->len - 1] == '\n' || text->data[text->len - 1] == '\r'))
		text->len--;
}

/* Reads a password from the terminal, even if stdin is redirected. */
static int prompt_password(const char *what, struct buf *text, struct err *err)
{
	_cleanup_close_ int tty = open("/dev/tty", O_RDWR | O_CLOEXEC);
	struct termios before, silent;
	ssize_t n;

	if (tty < 0 || tcgetattr(tty, &before) < 0)
		return err_set_status(err, ENOTTY, STATUS(USAGE),
				      "cannot ask for the password without a terminal: pass it in a file");
	silent = before;
	silent.c_lflag &= ~(tcflag_t)ECHO;
	tcsetattr(tty, TCSAFLUSH, &silent);
	dprintf(tty, "Password (%s): ", what);
	n = read(tty, buf_reserve(text, PASSWORD_MAX), PASSWORD_MAX);
	tcsetattr(tty, TCSAFLUSH, &before);
	dprintf(tty, "\n");
	if (n <= 0)
		return err_set(err, n < 0 ? errno : ECANCELED, "the password is empty");
	text->len += (size_t)n;
	return 0;
}

int cmd_prompt_or_read_password(void *data, const char *what, const char *how, char **ret, struct err *err)
{
	struct buf text = {0};
	int rc = strcmp(how, CLUSTER_FILE_PROMPT) == 0
			 ? prompt_password(what, &text, err)
			 : cmd_read_file(how + strlen(CLUSTER_FILE_FILE), PASSWORD_MAX, &text, err);

	if (rc == 0) {
		strip_newline(&text);
		*ret = str_dup(text.len ? buf_str(&text) : "");
	}
	buf_free(&text);
	return rc;
}

int cmd_call_for_result(struct invocation *inv, Gantry__CtlMessage *request, Gantry__CommandResult **ret)
{
	Gantry__CtlMessage *reply = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0)
		rc = ctl_call(c, request, GANTRY__CTL_MESSAGE__BODY_RESULT, &reply, &inv->err);
	if (rc == 0)
		*ret = TAKE_PTR(reply->result->result);
	gantry__ctl_message__free_unpacked(reply, NULL);
	if (rc == 0 && !*ret)
		return err_set(&inv->err, EBADMSG, "clusterd sent no result");
	if (rc == 0 && (*ret)->status != STATUS(OK))
		return err_set_status(&inv->err, EREMOTEIO, (*ret)->status, "%s", (*ret)->text);
	return rc;
}

void cmd_advise_ca_rotation(const struct invocation *inv, const char *host)
{
	if (inv->format == OUTPUT_TABLE && !inv->quiet)
		fprintf(stderr,
			"clusterctl: as a member, %s had the cluster's keys. That of corosync is being replaced. "
			"Unless you trust that machine, also run 'clusterctl cert rotate-ca'\n",
			host);
}
