/* login, logout, context: clusters that are reached from another machine (docs/admin/remote.md). */
#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>
#include <openssl/pem.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/remote/context_store.h"
#include "clusterctl/remote/remote.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/credential.h"
#include "lib/pb/pb.h"
#include "lib/view/secret_source.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x
#define LINE_CHARS 256
#define URLS_MAX 16

/* Makes the invocation use a context that is not stored, and takes that over. */
static void use_unstored_context(struct invocation *inv, Gantry__ClientContext *context)
{
	ctl_client_free(TAKE_PTR(inv->client));
	remote_free(inv->remote);
	inv->remote = mem_alloc(sizeof(*inv->remote));
	inv->remote->context = context;
}

/* A connection keeps the token and the trust that it began with. */
static int reconnect_to_cluster(struct invocation *inv)
{
	struct ctl_client *c;

	ctl_client_free(TAKE_PTR(inv->client));
	return invocation_get_ctl_client(inv, &c) ?: ctl_connect(c, &inv->err);
}

/* option: gives the same without a terminal. */
static int prompt_line(struct invocation *inv, const char *prompt, const char *option, char ret[LINE_CHARS])
{
	ctl_client_free(TAKE_PTR(inv->client)); /* it would catch Ctrl-C */
	if (!isatty(STDIN_FILENO))
		return err_set_status(&inv->err, ENOTTY, STATUS(USAGE), "without a terminal this login needs %s",
				      option);
	fprintf(stderr, "%s: ", prompt);
	if (!fgets(ret, LINE_CHARS, stdin))
		return err_set_status(&inv->err, ECANCELED, STATUS(USAGE), "nothing was typed");
	ret[strcspn(ret, "\r\n")] = '\0';
	return 0;
}

/* ---- trust */

static bool is_same_fingerprint(const char *typed, const char *hex)
{
	for (; *typed; typed++)
		if (*typed != ':' && tolower((unsigned char)*typed) != *hex++)
			return false;
	return !*hex;
}

/* Returns the one certificate in `offered` that has this fingerprint, or NULL. Owner: caller. */
static char *find_ca_by_fingerprint(const char *offered, const char *fingerprint)
{
	const struct buf text = pki_borrow_text(offered);
	STACK_OF(X509) *cas = pki_read_certs(&text);
	char *found = NULL;

	for (int i = 0; !found && i < sk_X509_num(cas); i++) {
		BIO *bio = BIO_new(BIO_s_mem());
		char hex[TLS_FINGERPRINT_HEX + 1];
		struct buf one = {0};

		PEM_write_bio_X509(bio, sk_X509_value(cas, i));
		one.len = (size_t)BIO_get_mem_data(bio, &one.data);
		if (pki_cert_fingerprint(&one, hex, NULL) == 0 && is_same_fingerprint(fingerprint, hex))
			found = str_printf("%.*s", (int)one.len, (char *)one.data);
		BIO_free(bio);
	}
	pki_free_certs(cas);
	return found;
}

static int confirm_fingerprint(struct invocation *inv, const char *offered, char ret[LINE_CHARS])
{
	const struct buf text = pki_borrow_text(offered);
	char hex[TLS_FINGERPRINT_HEX + 1];
	int rc = pki_cert_fingerprint(&text, hex, &inv->err);

	if (rc < 0)
		return rc;
	fprintf(stderr,
		"This machine does not know the cluster's CA. Its SHA-256 fingerprint is\n  %s\n"
		"Compare that with 'clusterctl cert show ca' on a host.\n",
		hex);
	rc = prompt_line(inv, "Trust it? (yes/no/fingerprint)", "--fingerprint or --ca", ret);
	if (rc == 0 && strcmp(ret, "yes") == 0)
		strcpy(ret, hex);
	return rc;
}

/* Nothing of the unverified answer is kept, except the CA that the user has confirmed. */
static int trust_by_fingerprint(struct invocation *inv, const char *fingerprint)
{
	Gantry__ClientContext *c = inv->remote->context, *probe = pb_clone(c);
	_cleanup_free_ char *ca = NULL;
	char typed[LINE_CHARS];
	int rc;

	inv->remote->context = probe;
	inv->remote->unverified = true;
	rc = reconnect_to_cluster(inv);
	if (rc == 0 && !fingerprint)
		rc = confirm_fingerprint(inv, probe->cluster->ca, typed);
	if (rc == 0 && !(ca = find_ca_by_fingerprint(probe->cluster->ca, fingerprint ?: typed)))
		rc = err_set_status(&inv->err, EACCES, STATUS(PERMISSION),
				    "the fingerprint of the CA at %s is not confirmed: check the URL, and 'clusterctl "
				    "cert show ca' on a host",
				    c->urls[0]);
	use_unstored_context(inv, c);
	c->system_trust = false;
	pb_set_string(&c->cluster->ca, ca);
	return rc ?: reconnect_to_cluster(inv);
}

/* All CAs of a cluster have the same subject. The user's copy of one must not outlast its retirement. */
static void drop_own_copy_of_cluster_ca(Gantry__ClientContext *c)
{
	const struct buf own_text = pki_borrow_text(c->own_ca), cluster_text = pki_borrow_text(c->cluster->ca);
	STACK_OF(X509) *own = pki_read_certs(&own_text), *cluster = pki_read_certs(&cluster_text);
	bool is_copy = own && cluster;

	for (int i = 0; is_copy && i < sk_X509_num(own); i++)
		is_copy = X509_subject_name_cmp(sk_X509_value(own, i), sk_X509_value(cluster, 0)) == 0;
	if (is_copy)
		pb_set_string(&c->own_ca, NULL);
	pki_free_certs(own);
	pki_free_certs(cluster);
}

static int establish_trust(struct invocation *inv)
{
	const char *ca = invocation_option(inv, "ca"), *fingerprint = invocation_option(inv, "fingerprint");
	Gantry__ClientContext *c = inv->remote->context;
	int rc;

	if (fingerprint)
		return trust_by_fingerprint(inv, fingerprint);
	if (ca)
		return remote_trust_ca_file(c, ca, &inv->err) ?: reconnect_to_cluster(inv);
	c->system_trust = true;
	rc = reconnect_to_cluster(inv);
	return rc == -EACCES ? trust_by_fingerprint(inv, NULL) : rc;
}

/* ---- credentials */

static int read_login_secret(struct invocation *inv, const char *what, const char *file, char **ret)
{
	_cleanup_free_ char *how = file ? str_printf(CLUSTER_FILE_FILE "%s", file) : str_dup(CLUSTER_FILE_PROMPT);

	ctl_client_free(TAKE_PTR(inv->client));
	return cmd_prompt_or_read_password(NULL, what, how, ret, &inv->err);
}

/* -ENOKEY: the user has one-time codes, and has to give one. */
static int take_login_reply(struct invocation *inv, const Gantry__CtlMessage *reply)
{
	Gantry__ClientContext *c = inv->remote->context;

	if (reply->body_case == BODY(LOGGED_IN)) {
		pb_set_string(&c->token, reply->logged_in->token);
		c->expires_ms = clock_wall_ms() + reply->logged_in->valid_ms;
		return 0;
	}
	for (size_t i = 0; reply->body_case == BODY(FACTOR_NEEDED) && i < reply->factor_needed->n_factors; i++)
		if (strcmp(reply->factor_needed->factors[i]->kind, "totp") == 0)
			return err_set_status(&inv->err, ENOKEY, STATUS(PERMISSION),
					      "this login needs a one-time code");
	return err_set_status(
		&inv->err, EACCES, STATUS(PERMISSION),
		"this login needs a security key: create a token in the web console, and pass it with --token-file");
}

/* It is never repeated: a code counts once, and each failure counts against the user. */
static int send_login(struct invocation *inv, Gantry__CtlLogin *login)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	uint64_t id;
	int rc;

	request.body_case = BODY(LOGIN);
	request.login = login;
	rc = reconnect_to_cluster(inv) ?: ctl_send(inv->client, &request, &id, &inv->err);
	if (rc == 0)
		rc = ctl_receive(inv->client, id, clock_monotonic_ms() + CTL_REPLY_TIMEOUT_MS, &reply, &inv->err);
	if (rc == 0)
		rc = take_login_reply(inv, reply);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

static int log_in_with_password(struct invocation *inv)
{
	Gantry__CtlLogin login = GANTRY__CTL_LOGIN__INIT;
	_cleanup_free_ char *password = NULL;
	char user[LINE_CHARS], code[LINE_CHARS];
	int rc;

	snprintf(user, sizeof(user), "%s", invocation_option(inv, "user") ?: inv->remote->context->cluster->user);
	snprintf(code, sizeof(code), "%s", invocation_option(inv, "code") ?: "");
	rc = *user ? 0 : prompt_line(inv, "User", "--user or --token-file", user);
	if (rc == 0)
		rc = read_login_secret(inv, user, invocation_option(inv, "password-file"), &password);
	if (rc < 0)
		return rc;
	login.user = user;
	login.password = password;
	login.code = code;
	rc = send_login(inv, &login);
	if (rc == -ENOKEY)
		rc = prompt_line(inv, "One-time code", "--code", code) ?: send_login(inv, &login);
	explicit_bzero(password, strlen(password));
	return rc;
}

static int log_in_with_token(struct invocation *inv, const char *file)
{
	_cleanup_free_ char *token = NULL;
	int rc = read_login_secret(inv, "token", file, &token);

	if (rc == 0 && !*token)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s has no token", file);
	pb_set_string(&inv->remote->context->token, token);
	return rc;
}

/* Ends the login session of a context, and takes the context over. A token of `token create` may have other uses. */
static void end_login_session(struct invocation *inv, Gantry__ClientContext *context)
{
	Gantry__CmdTokenDelete body = GANTRY__CMD_TOKEN_DELETE__INIT;
	char name[CREDENTIAL_LOGIN_CHARS];

	use_unstored_context(inv, context);
	if (!*context->token || context->expires_ms <= clock_wall_ms())
		return;
	credential_login_token_name(context->token, name);
	body.name = name;
	int rc = reconnect_to_cluster(inv) ?: ctl_propose_command(inv->client, &body.base, NULL, &inv->err);
	if (rc < 0 && (rc != -EREMOTEIO || inv->err.status != STATUS(PERMISSION)))
		fprintf(stderr, "clusterctl: warning: the session %s stays valid until it expires: %s\n", name,
			inv->err.text);
}

static void forget_token(Gantry__ClientContext *context)
{
	pb_set_string(&context->token, NULL);
	context->expires_ms = 0;
}

/* ---- commands */

static json_t *context_to_json(const char *name, const Gantry__ClientContext *c, bool current)
{
	json_t *urls = json_array();

	for (size_t i = 0; i < c->n_urls; i++)
		json_array_append_new(urls, json_string(c->urls[i]));
	return json_pack("{s:s, s:b, s:o, s:s, s:s, s:b, s:I}", "name", name, "current", current, "urls", urls,
			 "cluster", c->cluster->cluster_name, "user", c->cluster->user, "logged_in", *c->token != '\0',
			 "expires_ms", (json_int_t)c->expires_ms);
}

static int print_context_change(struct invocation *inv, const char *name, const char *change)
{
	if (inv->format != OUTPUT_TABLE)
		return output_print_object(inv->format, json_pack("{s:s}", "name", name), &inv->err);
	printf("context %s %s\n", name, change);
	return 0;
}

static int load_selected_context(struct invocation *inv, char **ret_name, Gantry__ClientContext **ret)
{
	if (!inv->remote || !inv->remote->name)
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"no context is selected: choose one with --context, or run 'clusterctl login https://HOST'");
	*ret_name = str_dup(inv->remote->name);
	return context_store_load(*ret_name, ret, &inv->err);
}

static int begin_first_login(struct invocation *inv)
{
	Gantry__ClientContext *c = remote_new_context();

	for (size_t i = 0; i < inv->n_args; i++)
		pb_string_append(&c->urls, &c->n_urls, inv->args[i]);
	pb_set_string(&c->server_name, invocation_option(inv, "server-name"));
	use_unstored_context(inv, c);
	return (inv->context ? context_store_check_name(inv->context, &inv->err) : 0) ?: establish_trust(inv);
}

static int begin_repeated_login(struct invocation *inv, char **ret_name)
{
	Gantry__ClientContext *c = NULL;
	int rc;

	if (invocation_option(inv, "ca") || invocation_option(inv, "fingerprint") ||
	    invocation_option(inv, "server-name"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--ca, --fingerprint and --server-name need a URL");
	rc = load_selected_context(inv, ret_name, &c);
	if (rc < 0)
		return rc;
	forget_token(c);
	use_unstored_context(inv, c);
	return 0;
}

/* A cluster chooses its own name, so it must not replace the context of another one. chosen: by the user. */
static int store_login(struct invocation *inv, const char *name, bool chosen)
{
	Gantry__ClientContext *c = inv->remote->context, *old = NULL;
	int rc = 0;

	drop_own_copy_of_cluster_ca(c);
	if (context_store_load(name, &old, NULL) == 0 && !chosen && strcmp(old->urls[0], c->urls[0]) != 0)
		rc = err_set_status(
			&inv->err, EEXIST, STATUS(EXISTS),
			"context '%s' exists already, for %s: replace it or add another one with --context NAME", name,
			old->urls[0]);
	gantry__client_context__free_unpacked(old, NULL);
	if (rc == 0)
		rc = context_store_save(name, c, &inv->err);
	return rc == 0 && inv->n_args ? context_store_set_current(name, &inv->err) : rc;
}

static int cmd_login(struct invocation *inv)
{
	const char *token_file = invocation_option(inv, "token-file");
	_cleanup_free_ char *chosen = inv->n_args ? str_dup(inv->context) : NULL, *done = NULL;
	int rc = inv->n_args ? begin_first_login(inv) : begin_repeated_login(inv, &chosen);

	if (rc == 0)
		rc = token_file ? log_in_with_token(inv, token_file) : log_in_with_password(inv);
	if (rc == 0)
		rc = reconnect_to_cluster(inv);
	if (rc < 0)
		return rc;
	const Gantry__CtlEndpoints *cluster = inv->remote->context->cluster;
	const char *name = chosen ?: cluster->cluster_name;

	done = str_printf("is logged in to cluster %s as %s", cluster->cluster_name, cluster->user);
	return store_login(inv, name, chosen) ?: print_context_change(inv, name, done);
}

static int cmd_logout(struct invocation *inv)
{
	Gantry__ClientContext *c = NULL;
	_cleanup_free_ char *name = NULL;
	int rc = load_selected_context(inv, &name, &c);

	if (rc < 0)
		return rc;
	end_login_session(inv, c);
	forget_token(c);
	return context_store_save(name, c, &inv->err) ?: print_context_change(inv, name, "is logged out");
}

static void add_context_row(struct output_table *t, const char *name, const Gantry__ClientContext *c, bool current)
{
	char *const cells[] = {str_dup(name), str_dup(current ? "*" : ""), str_dup(c->urls[0]),
			       str_dup(c->cluster->user),
			       *c->token ? cmd_format_time(c->expires_ms) : str_dup("logged out")};

	output_table_add_row(t, cells, context_to_json(name, c, current));
}

static int cmd_context_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Name", .rows = "contexts"}, {"Current"}, {"URL"}, {"User"}, {"Login ends"}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	const char *current = inv->remote && inv->remote->name ? inv->remote->name : "";
	char **names = NULL;
	size_t n = 0;

	context_store_list(&names, &n);
	for (size_t i = 0; i < n; i++) {
		Gantry__ClientContext *c = NULL;
		struct err err = {0};

		if (context_store_load(names[i], &c, &err) == 0)
			add_context_row(t, names[i], c, strcmp(names[i], current) == 0);
		else
			fprintf(stderr, "clusterctl: warning: %s\n", err.text);
		gantry__client_context__free_unpacked(c, NULL);
		free(names[i]);
	}
	free(names);
	return cmd_list_or_show(inv, t, NULL);
}

static int cmd_context_use(struct invocation *inv)
{
	return context_store_set_current(inv->args[0], &inv->err)
		       ?: print_context_change(inv, inv->args[0], "is the current one");
}

static int cmd_context_delete(struct invocation *inv)
{
	Gantry__ClientContext *c = NULL;

	if (context_store_load(inv->args[0], &c, NULL) == 0)
		end_login_session(inv, c);
	return context_store_delete(inv->args[0], &inv->err) ?: print_context_change(inv, inv->args[0], "is deleted");
}

#define ONE_CONTEXT .arguments = "NAME", .min_args = 1, .max_args = 1, .kinds = {ARG_CONTEXT}

const struct command commands_context[] = {
	{.name = "login",
	 .arguments = "[URL...]",
	 .max_args = URLS_MAX,
	 .kinds = {ARG_TEXT, ARG_TEXT, ARG_TEXT},
	 .run = cmd_login,
	 .summary = "Log in to a cluster from another machine",
	 .details =
		 "Stores a context and makes it the current one, so that further commands go to this cluster. It has "
		 "the cluster's name, or that of --context. Further URLs are tried when the first one does not answer. "
		 "Without a URL you log in to the current context again.\n\n"
		 "  clusterctl login https://hostA.example.com --user anna\n"
		 "  clusterctl login https://192.0.2.1 --ca ca.crt --token-file token",
	 .options = {{"user", 'u', "USER", "the user; default: ask", ARG_NAME},
		     {"password-file", 0, "FILE", "read the password from this file (-: stdin)", ARG_FILE},
		     {"code", 0, "CODE", "a one-time code; default: ask if the user needs one", ARG_TEXT},
		     {"token-file", 0, "FILE", "use the token in this file (-: stdin) instead of a password", ARG_FILE},
		     {"ca", 0, "FILE", "trust this CA instead of those of the machine", ARG_FILE},
		     {"fingerprint", 0, "SHA256", "trust the cluster's CA if it has this fingerprint", ARG_TEXT},
		     {"server-name", 0, "NAME", "the name in the certificate, if the URL has another one", ARG_NAME}}},
	{.name = "logout",
	 .arguments = "",
	 .run = cmd_logout,
	 .summary = "End the login of a context, and forget its token"},
	{.name = "context list",
	 .arguments = "",
	 .run = cmd_context_list,
	 .summary = "List the clusters that you have logged in to"},
	{COMMAND_SHOW("context show", "NAME", ARG_CONTEXT, cmd_context_list, "Show a context")},
	{.name = "context use",
	 ONE_CONTEXT,
	 .run = cmd_context_use,
	 .summary = "Choose the cluster for further commands; 'local' is this host"},
	{.name = "context delete",
	 ONE_CONTEXT,
	 .names = NAMES_LISTED | NAMES_IN_TURN,
	 .run = cmd_context_delete,
	 .summary = "Log out of a context and delete it"},
	{.name = NULL}};
