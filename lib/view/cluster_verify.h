/* Finds problems in a cluster, and those that a host failure would cause. Uses only the cluster's state. Pure. */
#pragma once

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/ctl.pb-c.h"

/* The strings belong to the list. */
struct finding {
	Gantry__EventSeverity
		severity; /* error: something is down or unprotected; warning: it would be after the next failure */
	const char *kind; /* machine-readable, stable */
	char *subject, *text, *remedy;
};

struct findings {
	struct finding *list;
	size_t n;
};

struct verify_input {
	const Gantry__CtlModel *m;
	const Gantry__CtlStatus *status;
	Gantry__CtlPlan *const *plans;	 /* effect of a failure of m->model->hosts[i]; NULL if not known */
	const Gantry__CtlPlanned *rules; /* NULL: not known */
};

void cluster_verify_health(const struct verify_input *in, struct findings *out);
/* Adds the findings about repositories and backup plans, for cluster_verify_health(). */
void verify_backups_rpo_and_replicas(const struct verify_input *in, struct findings *out);
void verify_no_firewall_bypass(const struct verify_input *in, struct findings *out);
/* Adds a finding; takes over subject and remedy. */
void findings_add_health_issue(struct findings *f, Gantry__EventSeverity severity, const char *kind, char *subject,
			       char *remedy, const char *fmt, ...) __attribute__((format(printf, 6, 7)));
void findings_free_health_report(struct findings *f);
/* Returns {"findings": [...]} for programs. New reference. */
json_t *findings_health_report_json(const struct findings *f);
