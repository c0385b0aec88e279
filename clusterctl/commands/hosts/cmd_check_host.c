/* Checks a host before it is set up: for cluster init, cluster join, and cluster check-host. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/hosts/host_facts.h"

/* token: NULL if the host creates a cluster */
static int run_host_preflight_checks(struct invocation *inv, const struct host_setup *s, const char *token,
				     struct findings *found)
{
	struct host_peer reply = {0};
	struct host_facts facts;
	int rc = 0;

	host_facts_gather(s, token ? inv->args[0] : NULL, &facts);
	if (token && !facts.peer_is_self) {
		rc = host_peer_run_prejoin_check(inv, s, token, &reply);
		facts.reply = &reply;
	}
	if (rc == 0)
		host_check_prerequisites(&facts, found);
	host_peer_free(&reply);
	return rc;
}

int cmd_check_host_setup(struct invocation *inv, const struct host_setup *s, const char *token)
{
	struct findings found = {0};
	size_t errors = 0;
	int rc = run_host_preflight_checks(inv, s, token, &found);

	while (errors < found.n && found.list[errors].severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR)
		errors++;
	if (!inv->quiet || errors)
		cmd_write_health_issues(stderr, &found);
	findings_free_health_report(&found);
	if (rc < 0 || errors == 0 || s->force)
		return rc;
	return err_set_status(&inv->err, EINVAL, STATUS(NEEDS_FORCE),
			      "nothing was changed on this host: fix the errors above, or ignore them with --force");
}

int cmd_cluster_check_host(struct invocation *inv)
{
	const char *peer = inv->n_args ? inv->args[0] : NULL, *token = invocation_option(inv, "token");
	struct findings found = {0};
	struct host_setup s = {0};
	int rc = 0;

	if ((!peer) != (!token))
		rc = err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"to check whether this host can join, give both an address of the cluster and --token; "
			"'clusterctl cluster token' prints a token there, and this check does not use it up");
	if (rc == 0 && token)
		rc = host_setup_require_root(&inv->err);
	if (rc == 0)
		rc = host_setup_read_options(inv, peer, &s);
	if (rc < 0)
		return rc;
	s.replace = invocation_option(inv, "replace") != NULL;
	s.worker = invocation_option(inv, "worker") != NULL;
	rc = run_host_preflight_checks(inv, &s, token, &found);
	if (rc == 0)
		rc = cmd_print_health_report(inv, &found);
	if (rc == 0 && found.n)
		rc = STATUS(FAILED);
	findings_free_health_report(&found);
	host_setup_clear(&s);
	return rc;
}
