#include "clusterctl/import/cloud_init_options.h"

#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/domain_finish.h"

/* Reads a text option that may name a file. Owner of *ret: caller. */
static int read_cloud_init_text(struct invocation *inv, const char *path, char **ret)
{
	struct buf text = {0};
	int rc = cmd_read_file(path, LIMIT_CLOUD_INIT_BYTES, &text, &inv->err);
	json_t *utf8 = rc == 0 ? json_string(buf_str(&text)) : NULL;

	if (rc == 0 && json_string_length(utf8) != text.len)
		rc = err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s is not UTF-8 text", path);
	if (rc == 0)
		*ret = str_dup(buf_str(&text));
	json_decref(utf8);
	buf_free(&text);
	return rc;
}

static int read_cloud_init_user_data(struct invocation *inv, const char *path, Gantry__CloudInit *c)
{
	_cleanup_free_ char *text = NULL;
	int rc = read_cloud_init_text(inv, path, &text);

	if (rc == 0)
		rc = cloud_init_check_user_data(path, text, &inv->err);
	if (rc == 0)
		pb_set_string(&c->user_data, text);
	return rc;
}

/* The file's keys replace the existing ones. */
static int read_cloud_init_ssh_keys(struct invocation *inv, const char *path, Gantry__CloudInit *c)
{
	_cleanup_free_ char *text = NULL;
	char *rest = NULL;
	int rc = read_cloud_init_text(inv, path, &text);

	if (rc < 0)
		return rc;
	pb_set_string_array(&c->ssh_keys, &c->n_ssh_keys, NULL, 0);
	for (char *line = strtok_r(text, "\r\n", &rest); line; line = strtok_r(NULL, "\r\n", &rest))
		if (line[strspn(line, " \t")] != '\0' && line[0] != '#')
			pb_string_append(&c->ssh_keys, &c->n_ssh_keys, line);
	return c->n_ssh_keys > 0
		       ? 0
		       : err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s contains no public key", path);
}

int cloud_init_parse_network(const char *value, Gantry__CloudInit *c, struct err *err)
{
	_cleanup_free_ char *copy = str_dup(value);
	char *rest = NULL, *token = strtok_r(copy, ",", &rest);
	struct err why;

	pb_set_string(&c->address, token && strcmp(token, "dhcp") != 0 ? token : NULL);
	pb_set_string(&c->gateway, NULL);
	pb_set_string_array(&c->dns, &c->n_dns, NULL, 0);
	while ((token = strtok_r(NULL, ",", &rest)))
		if ((strncmp(token, "gateway=", 8) != 0 && strncmp(token, "dns=", 4) != 0) ||
		    cloud_init_parse_option(c, token, &why) < 0)
			return err_set_status(err, EINVAL, STATUS(USAGE),
					      "invalid --ip part '%.60s': use gateway=ADDRESS (once) or dns=ADDRESS",
					      token);
	return 0;
}

bool cloud_init_options_given(const struct invocation *inv)
{
	return invocation_option(inv, "ssh-key") || invocation_option(inv, "user") ||
	       invocation_option(inv, "user-data") || invocation_option(inv, "hostname") ||
	       invocation_option(inv, "ip");
}

int cloud_init_options_apply(struct invocation *inv, Gantry__DomainSpec *spec)
{
	const char *keys = invocation_option(inv, "ssh-key"), *user_data = invocation_option(inv, "user-data"),
		   *hostname = invocation_option(inv, "hostname"), *ip = invocation_option(inv, "ip");
	int rc = 0;

	if (!cloud_init_options_given(inv))
		return 0;
	if (!spec->cloud_init)
		spec->cloud_init = PB_NEW(Gantry__CloudInit, gantry__cloud_init__init);
	if (keys)
		rc = read_cloud_init_ssh_keys(inv, keys, spec->cloud_init);
	if (rc == 0 && user_data)
		rc = read_cloud_init_user_data(inv, user_data, spec->cloud_init);
	if (rc == 0 && ip)
		rc = cloud_init_parse_network(ip, spec->cloud_init, &inv->err);
	if (invocation_option(inv, "user"))
		pb_set_string(&spec->cloud_init->user, invocation_option(inv, "user"));
	if (hostname)
		pb_set_string(&spec->cloud_init->hostname, hostname);
	return rc;
}
