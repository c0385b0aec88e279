/* Prints and verifies the audit log. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/units.h"
#include "lib/view/actor_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/cluster/event_filter.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/credential.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define DEFAULT_LINES 50
#define VERIFY_MS 600000

static char *string_or_dash(const char *text)
{
	return str_dup(*text ? text : "-");
}

static int parse_audit_time_option(struct invocation *inv, const char *option, uint64_t *ret_ms)
{
	const char *text = invocation_option(inv, option);
	int rc = text ? event_filter_parse_since(text, (uint64_t)time(NULL), ret_ms, NULL) : 0;

	return rc < 0 ? err_set_status(
				&inv->err, EINVAL, STATUS(USAGE),
				"invalid --%s '%.40s': use a duration, such as 2h or 30d, or a time, such as 07:30 "
				"or '2026-11-21 07:30'",
				option, text)
		      : 0;
}

static void print_audit_warning(char *const *texts, size_t n)
{
	for (size_t i = 0; i < n; i++)
		fprintf(stderr, "clusterctl: warning: %s\n", texts[i]);
}

/* Refuses the options that belong to the other form of the command. */
static int check_audit_options(struct invocation *inv, bool verify)
{
	for (size_t i = 0; inv->command->options[i].name; i++) {
		const char *name = inv->command->options[i].name;

		if (inv->values[i] && strcmp(name, "since") != 0 && (strcmp(name, "hash") == 0) != verify)
			return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--%s is %s for 'audit verify'", name,
					      verify ? "not" : "only");
	}
	return 0;
}

/* ---- audit */

static char *audit_entry_result_to_string(const Gantry__AuditEntry *e)
{
	struct buf text = {0};

	buf_printf(&text, "%s", pbjson_enum_to_string(&gantry__audit_outcome__descriptor, e->outcome));
	if (e->task)
		buf_printf(&text, ", task %" PRIu64, e->task);
	if (*e->reason)
		buf_printf(&text, ": %s", e->reason);
	if (e->omitted)
		buf_printf(&text, " (and %" PRIu64 " refusals before it)", e->omitted);
	return (char *)buf_str(&text);
}

/* entries: the newest first. */
static int print_audit_entries(struct invocation *inv, const Gantry__AuditPage *all)
{
	static const struct output_column columns[] = {{"Time", .rows = "matching audit entries"},
						       {"User", false},
						       {"From", false},
						       {"Action", false},
						       {"Object", false},
						       {"Result", false},
						       {"Token", false},
						       {"Details", false}};
	size_t n_columns = ARRAY_SIZE(columns) - (invocation_option(inv, "long") ? 0 : 2);
	struct output_table *t = output_table_new(inv->format, columns, n_columns);

	for (size_t i = all->n_entries; i-- > 0;) {
		const Gantry__AuditEntry *e = all->entries[i];
		char *const cells[] = {cmd_format_time(e->time_ms),
				       string_or_dash(e->by ? e->by->user : ""),
				       e->by ? actor_view_request_source(e->by) : string_or_dash(""),
				       str_dup(e->action),
				       string_or_dash(e->object),
				       audit_entry_result_to_string(e),
				       string_or_dash(e->by ? e->by->token : ""),
				       string_or_dash(e->details)};

		output_table_add_row(t, cells, pbjson_from_message(&e->base, true));
		for (size_t k = n_columns; k < ARRAY_SIZE(cells); k++)
			free(cells[k]);
	}
	return output_table_print_and_free(t, &inv->err);
}

/* Appends pages to `all` until it has so many entries. all->next tells whether there may be more. */
static int fetch_audit_log_pages(struct invocation *inv, Gantry__AuditQuery *query, uint64_t lines,
				 Gantry__AuditPage *all)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	request.body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_QUERY;
	request.audit_query = query;
	while (rc == 0) {
		query->after = all->next;
		query->limit =
			lines - all->n_entries < LIMIT_AUDIT_LOG_PAGE ? lines - all->n_entries : LIMIT_AUDIT_LOG_PAGE;
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_AUDIT_PAGE, &reply, &inv->err);
		if (rc < 0)
			break;
		const Gantry__AuditPage *page = reply->audit_page;
		for (size_t i = 0; i < page->n_entries; i++)
			PB_APPEND(all, entries, pb_clone(page->entries[i]));
		for (size_t i = 0; i < page->n_missing; i++)
			if (!pb_strings_contain(all->missing, all->n_missing, page->missing[i]))
				pb_string_append(&all->missing, &all->n_missing, page->missing[i]);
		pb_set_string(&all->next, page->next);
		gantry__ctl_message__free_unpacked(reply, NULL);
		if (!*all->next || all->n_entries >= lines)
			break;
	}
	return rc;
}

static char *cli_option_value_or_empty(const struct invocation *inv, const char *name)
{
	return (char *)(invocation_option(inv, name) ? invocation_option(inv, name) : "");
}

static int list_audit_entries(struct invocation *inv)
{
	Gantry__AuditQuery query = GANTRY__AUDIT_QUERY__INIT;
	const char *last = invocation_option(inv, "lines");
	bool capped = !last && !invocation_option(inv, "since");
	uint64_t lines = capped ? DEFAULT_LINES : UINT64_MAX;
	Gantry__AuditPage *all;
	int rc = parse_audit_time_option(inv, "since", &query.since_ms);

	if (rc == 0)
		rc = parse_audit_time_option(inv, "until", &query.until_ms);
	if (rc == 0 && last)
		rc = units_parse_number("--lines", last, 1, UINT32_MAX, &lines, &inv->err);
	if (rc < 0)
		return rc;
	query.user = cli_option_value_or_empty(inv, "user");
	query.object = cli_option_value_or_empty(inv, "object");
	query.action = cli_option_value_or_empty(inv, "action");
	if (invocation_option(inv, "refused"))
		query.outcome = GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_REFUSED;
	all = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);
	rc = fetch_audit_log_pages(inv, &query, lines, all);
	if (rc == 0)
		rc = print_audit_entries(inv, all);
	if (rc == 0 && capped && *all->next)
		fprintf(stderr, "clusterctl: these are the last %d entries; --since and --lines show older ones\n",
			DEFAULT_LINES);
	print_audit_warning(all->missing, all->n_missing);
	gantry__audit_page__free_unpacked(all, NULL);
	return rc;
}

/* ---- audit verify */

static int print_audit_hash_chains(struct invocation *inv, const Gantry__AuditVerified *found)
{
	static const struct output_column columns[] = {{"Host", .rows = "audit entries"},
						       {"Chain", true},
						       {"Entries", true},
						       {"Newest", false},
						       {"Hash", false}};
	struct output_table *t = output_table_new(OUTPUT_TABLE, columns, ARRAY_SIZE(columns));
	int rc;

	for (size_t i = 0; i < found->n_chains; i++) {
		const Gantry__AuditHead *h = found->chains[i];
		char *const cells[] = {str_dup(h->writer), str_printf("%" PRIu64, h->chain),
				       str_printf("%" PRIu64, h->number), cmd_format_time(h->time_ms),
				       str_dup(h->hash)};

		output_table_add_row(t, cells, json_object());
	}
	rc = output_table_print_and_free(t, &inv->err);
	for (size_t i = 0; i < found->n_faults; i++)
		printf("FAULT: %s\n", found->faults[i]);
	if (!found->n_faults)
		printf("%" PRIu64 " entries are intact\n", found->entries);
	fflush(stdout);
	return rc;
}

static int verify_audit_log(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply;
	Gantry__AuditVerify body = GANTRY__AUDIT_VERIFY__INIT;
	const Gantry__AuditVerified *found;
	struct ctl_client *c;
	int rc = parse_audit_time_option(inv, "since", &body.since_ms);

	body.hash = cli_option_value_or_empty(inv, "hash");
	if (rc == 0 && invocation_option(inv, "hash") &&
	    (strlen(body.hash) != CREDENTIAL_HEX || body.hash[strspn(body.hash, "0123456789abcdef")]))
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				    "--hash needs %d hexadecimal digits, from syslog or an earlier 'audit verify'",
				    CREDENTIAL_HEX);
	if (rc == 0)
		rc = invocation_get_ctl_client(inv, &c);
	if (rc < 0)
		return rc;
	if (!inv->timeout_s)
		ctl_client_set_timeout(c, VERIFY_MS);
	request.body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY;
	request.audit_verify = &body;
	rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFIED, &reply, &inv->err);
	if (rc < 0)
		return rc;
	found = reply->audit_verified;
	rc = inv->format == OUTPUT_TABLE || inv->format == OUTPUT_NAME
		     ? print_audit_hash_chains(inv, found)
		     : output_print_object(inv->format, pbjson_from_message(&found->base, true), &inv->err);
	print_audit_warning(found->missing, found->n_missing);
	if (rc == 0 && found->n_faults)
		rc = err_set_status(&inv->err, EBADMSG, STATUS(FAILED),
				    "the audit log is not intact; see 'Repair' in audit.md");
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

int cmd_audit(struct invocation *inv)
{
	bool verifies = inv->n_args > 0;
	int rc;

	if (verifies && strcmp(inv->args[0], "verify") != 0)
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"unknown command 'audit %.40s': use 'audit verify', or select entries with --user or "
			"--object",
			inv->args[0]);
	rc = check_audit_options(inv, verifies);
	if (rc < 0)
		return rc;
	return verifies ? verify_audit_log(inv) : list_audit_entries(inv);
}
