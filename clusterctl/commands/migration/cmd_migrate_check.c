/* migrate --dry-run: what blocks a migration, and its predicted duration. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static const char *const result_names[] = {"ok", "warning", "FAILED"};

static const char *migrate_check_result_to_string(Gantry__CheckResult result)
{
	return (size_t)result < ARRAY_SIZE(result_names) ? result_names[result] : "?";
}

/* ---- as JSON */

static json_t *migration_prediction_to_json(const Gantry__MigrationPrediction *p)
{
	if (!p)
		return json_null();
	return json_pack("{s:I, s:i, s:I, s:I, s:I, s:I, s:b, s:b, s:b, s:s}", "total_ms", (json_int_t)p->total_ms,
			 "rounds", (int)p->rounds, "downtime_ms", (json_int_t)p->downtime_ms, "bandwidth_bytes_per_s",
			 (json_int_t)p->bandwidth_bytes_per_s, "dirty_rate_bytes_per_s",
			 (json_int_t)p->dirty_rate_bytes_per_s, "working_set_bytes", (json_int_t)p->working_set_bytes,
			 "converges", p->converges, "completes", p->completes, "post_copy", p->post_copy, "text",
			 p->text);
}

static json_t *migration_checks_to_json(const Gantry__CtlMigrateChecked *c)
{
	json_t *findings = json_array();

	for (size_t i = 0; i < c->n_findings; i++)
		json_array_append_new(findings,
				      json_pack("{s:s, s:s, s:s}", "check", c->findings[i]->check, "result",
						c->findings[i]->result == GANTRY__CHECK_RESULT__CHECK_FAILED
							? "failed"
							: migrate_check_result_to_string(c->findings[i]->result),
						"text", c->findings[i]->text));
	return json_pack("{s:s, s:s, s:s, s:b, s:o, s:o}", "domain", c->domain, "source", c->source, "destination",
			 c->destination, "failed", c->failed, "findings", findings, "prediction",
			 migration_prediction_to_json(c->prediction));
}

/* ---- as text */

static void print_migration_prediction(const Gantry__MigrationPrediction *p)
{
	_cleanup_free_ char *total = units_format_ms(p->total_ms), *downtime = units_format_ms(p->downtime_ms);
	_cleanup_free_ char *way = units_format_bytes(p->bandwidth_bytes_per_s),
			    *writes = units_format_bytes(p->dirty_rate_bytes_per_s);

	if (p->completes)
		printf("\nPredicted: %s in %u round%s, downtime %s%s\n", total, p->rounds, p->rounds == 1 ? "" : "s",
		       downtime, p->post_copy ? ", then post-copy" : "");
	else
		printf("\nPredicted: fails to converge, aborted after %s\n", total);
	printf("Measured: %s/s bandwidth to the other host; the guest dirties %s/s\n", way, writes);
}

static int print_migration_check_results(struct invocation *inv, const Gantry__CtlMigrateChecked *c)
{
	static const struct output_column columns[] = {{"Check", false}, {"Result", false}, {"Details", false}};
	struct output_table *t;
	int rc;

	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, migration_checks_to_json(c), &inv->err);
	t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < c->n_findings; i++) {
		char *const cells[] = {str_dup(c->findings[i]->check),
				       str_dup(migrate_check_result_to_string(c->findings[i]->result)),
				       str_dup(c->findings[i]->text)};
		output_table_add_row(t, cells, json_null());
	}
	rc = output_table_print_and_free(t, &inv->err);
	if (rc == 0 && inv->format == OUTPUT_TABLE && c->prediction)
		print_migration_prediction(c->prediction);
	return rc;
}

int migrate_request_precheck(struct invocation *inv, const char *domain, const char *host,
			     const Gantry__MigrationOptions *options, bool predict, Gantry__CtlMessage **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlMigrateCheck body = GANTRY__CTL_MIGRATE_CHECK__INIT;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	body.domain = (char *)domain;
	body.destination = (char *)host;
	body.options = (Gantry__MigrationOptions *)options;
	body.predict = predict;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_MIGRATE_CHECK;
	request.migrate_check = &body;
	return rc < 0 ? rc : ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_MIGRATE_CHECKED, ret, &inv->err);
}

int migrate_precheck_and_print(struct invocation *inv, const char *domain, const char *host,
			       const Gantry__MigrationOptions *options)
{
	Gantry__CtlMessage *reply = NULL;
	int rc = migrate_request_precheck(inv, domain, host, options, true, &reply);

	if (rc < 0)
		return rc;
	rc = print_migration_check_results(inv, reply->migrate_checked);
	if (rc == 0 && reply->migrate_checked->failed)
		rc = STATUS(CONSTRAINT);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}
