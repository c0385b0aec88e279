/* mfa, oidc: second factors and the OpenID provider (docs/admin/login.md). */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/view/secret_source.h"

#define QR_MARGIN 4
#define CODE_CHARS 32

/* ---- second factors */

/* Asks about the user in the first argument. Owner of *ret: caller. */
static int send_mfa_factor_request(struct invocation *inv, Gantry__CtlFactors *body, Gantry__CtlMessage__BodyCase want,
				   Gantry__CtlMessage **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;

	body->user = (char *)inv->args[0];
	request.body_case = GANTRY__CTL_MESSAGE__BODY_FACTORS;
	request.factors = body;
	return invocation_call(inv, &request, want, ret);
}

static int change_mfa_factors(struct invocation *inv, Gantry__CtlFactors *body, const char *done)
{
	Gantry__CtlMessage *reply = NULL;
	const Gantry__CommandResult *result;
	int rc = send_mfa_factor_request(inv, body, GANTRY__CTL_MESSAGE__BODY_RESULT, &reply);

	if (rc < 0)
		return rc;
	result = reply->result->result;
	rc = result->status == STATUS(OK) ? task_print_command_result(inv, result, done)
					  : err_set_status(&inv->err, EREMOTEIO, result->status, "%s", result->text);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

static bool is_qr_module_dark(const char *qr, int width, int x, int y)
{
	return x >= 0 && x < width && y >= 0 && y < width && qr[y * (width + 1) + x] == '#';
}

/* Draws black on white, with two rows in each line. */
static void draw_qr_code(const char *qr)
{
	static const char *const blocks[] = {" ", "\u2580", "\u2584", "\u2588"};
	int width = (int)strcspn(qr, "\n");

	for (int y = -QR_MARGIN; y < width + QR_MARGIN; y += 2) {
		fputs("\033[30;107m", stderr);
		for (int x = -QR_MARGIN; x < width + QR_MARGIN; x++)
			fputs(blocks[is_qr_module_dark(qr, width, x, y) + 2 * is_qr_module_dark(qr, width, x, y + 1)],
			      stderr);
		fputs("\033[0m\n", stderr);
	}
}

int cmd_mfa_create(struct invocation *inv)
{
	_cleanup_free_ char *done = str_printf("user %s has the second factor %s", inv->args[0], inv->args[1]);
	Gantry__CtlFactors body = GANTRY__CTL_FACTORS__INIT;
	Gantry__CtlMessage *offer = NULL;
	char code[CODE_CHARS];
	int rc;

	body.verb = GANTRY__FACTOR_VERB__FACTOR_VERB_OFFER;
	body.name = (char *)inv->args[1];
	rc = send_mfa_factor_request(inv, &body, GANTRY__CTL_MESSAGE__BODY_FACTOR_OFFER, &offer);
	if (rc < 0)
		return rc;
	if (isatty(STDERR_FILENO))
		draw_qr_code(offer->factor_offer->qr);
	fprintf(stderr,
		"Secret for the authenticator app: %s\nCode that the app shows: ", offer->factor_offer->totp_secret);
	if (fgets(code, sizeof(code), stdin)) {
		code[strcspn(code, "\r\n")] = '\0';
		body.verb = GANTRY__FACTOR_VERB__FACTOR_VERB_ADD;
		body.totp_secret = offer->factor_offer->totp_secret;
		body.code = code;
		rc = change_mfa_factors(inv, &body, done);
	} else {
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "no code was typed, so nothing was changed");
	}
	gantry__ctl_message__free_unpacked(offer, NULL);
	return rc;
}

int cmd_mfa_delete(struct invocation *inv)
{
	Gantry__CtlFactors body = GANTRY__CTL_FACTORS__INIT;
	_cleanup_free_ char *done = NULL;

	if ((inv->n_args > 1 && *inv->args[1]) == (invocation_option(inv, "all") != NULL))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "give either the name of a second factor or --all; see 'clusterctl mfa list %s'",
				      inv->args[0]);
	body.verb = GANTRY__FACTOR_VERB__FACTOR_VERB_DELETE;
	if (inv->n_args > 1)
		body.name = (char *)inv->args[1];
	done = *body.name ? str_printf("user %s no longer has the second factor %s", inv->args[0], body.name)
			  : str_printf("user %s is logged out, and logs in with the password alone", inv->args[0]);
	return change_mfa_factors(inv, &body, done);
}

int cmd_mfa_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Name", .rows = "second factors"}, {"Kind", false}, {"Added", false}, {"Works at", false}};
	Gantry__CtlFactors body = GANTRY__CTL_FACTORS__INIT;
	Gantry__CtlMessage *reply = NULL;
	int rc = send_mfa_factor_request(inv, &body, GANTRY__CTL_MESSAGE__BODY_FACTORS_ARE, &reply);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < reply->factors_are->n_factors; i++) {
		const Gantry__FactorShown *f = reply->factors_are->factors[i];
		char *const cells[] = {str_dup(f->name), str_dup(f->kind), cmd_format_time(f->created_ms),
				       str_dup(*f->origin ? f->origin : "all hosts")};

		output_table_add_row(t, cells, pbjson_from_message(&f->base, true));
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	return cmd_list_or_show(inv, t, NULL);
}

/* ---- the OpenID provider */

static int read_oidc_provider_options(struct invocation *inv, Gantry__OidcProvider *p)
{
	const char *secret_file = invocation_option(inv, "secret-file"), *ca_file = invocation_option(inv, "ca-file");
	_cleanup_free_ char *how =
		secret_file ? str_printf(CLUSTER_FILE_FILE "%s", secret_file) : str_dup(CLUSTER_FILE_PROMPT);
	_cleanup_free_ char *secret = NULL;
	struct buf ca = {0};
	int rc = 0;

	if (!invocation_option(inv, "client-id"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--client-id is missing: register the cluster as a client at the provider first");
	if (secret_file && invocation_option(inv, "public"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "use only one of --public and --secret-file");
	if (ca_file)
		rc = cmd_read_file(ca_file, LIMIT_OIDC_CA_BYTES, &ca, &inv->err);
	if (rc == 0 && !invocation_option(inv, "public"))
		rc = cmd_prompt_or_read_password(NULL, "the client's secret", how, &secret, &inv->err);
	pb_set_string(&p->issuer, inv->args[0]);
	pb_set_string(&p->client_id, invocation_option(inv, "client-id"));
	pb_set_string(&p->client_secret, secret);
	pb_set_string(&p->label, invocation_option(inv, "label"));
	pb_set_string(&p->scopes, invocation_option(inv, "scopes"));
	pb_set_string(&p->user_claim, invocation_option(inv, "user-claim"));
	pb_set_string(&p->groups_claim, invocation_option(inv, "groups-claim"));
	pb_set_bytes(&p->ca, ca.data, ca.len);
	buf_free(&ca);
	return rc;
}

int cmd_oidc_set(struct invocation *inv)
{
	Gantry__CmdOidcSet body = GANTRY__CMD_OIDC_SET__INIT;
	int rc;

	body.provider = PB_NEW(Gantry__OidcProvider, gantry__oidc_provider__init);
	rc = read_oidc_provider_options(inv, body.provider);
	if (rc == 0)
		rc = task_run(
			inv, &body.base,
			"the OpenID provider is set: 'clusterctl oidc test' checks it, and 'clusterctl grant --group "
			"GROUP ROLE' lets its users in");
	gantry__oidc_provider__free_unpacked(body.provider, NULL);
	return rc;
}

int cmd_oidc_delete(struct invocation *inv)
{
	Gantry__CmdOidcDelete body = GANTRY__CMD_OIDC_DELETE__INIT;

	return task_run(inv, &body.base, "the OpenID provider is removed, with its users");
}

static int query_oidc_provider(struct invocation *inv, bool test, Gantry__CtlMessage **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlOidcRequest query = GANTRY__CTL_OIDC_REQUEST__INIT;

	query.test = test;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_OIDC_REQUEST;
	request.oidc_request = &query;
	return invocation_call(inv, &request, GANTRY__CTL_MESSAGE__BODY_OIDC_IS, ret);
}

int cmd_oidc_show(struct invocation *inv)
{
	Gantry__CtlMessage *reply = NULL;
	int rc = query_oidc_provider(inv, false, &reply);
	json_t *shown;

	if (rc < 0)
		return rc;
	shown = pbjson_from_message(&reply->oidc_is->base, false);
	if (!reply->oidc_is->provider)
		json_object_set_new(shown, "provider", inv->format == OUTPUT_TABLE ? json_string("none") : json_null());
	gantry__ctl_message__free_unpacked(reply, NULL);
	return output_print_object(inv->format, shown, &inv->err);
}

int cmd_oidc_test(struct invocation *inv)
{
	Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;
	Gantry__CtlMessage *reply = NULL;
	_cleanup_free_ char *done = NULL;
	int rc = query_oidc_provider(inv, true, &reply);

	if (rc < 0)
		return rc;
	done = str_printf(
		"the OpenID provider answers and has %u signing key%s%s", reply->oidc_is->keys,
		reply->oidc_is->keys == 1 ? "" : "s",
		reply->oidc_is->n_group_grants > 0 ? "" : ", but no group has a role: see 'clusterctl grant --group'");
	gantry__ctl_message__free_unpacked(reply, NULL);
	return task_print_command_result(inv, &result, done);
}
