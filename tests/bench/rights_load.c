/* What it costs to look whether a user may do what he asks, in a cluster with many domains and many roles: his commands
 * name one domain after the other, by its name, and he has a role of his own on each of a hundred labels.
 *     rights_load DOMAINS ROLES CHECKS      prints microseconds per check */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#include "clusterd/core/model/access/access.h"
#include "tests/unit/model_fixture.h"

static void apply(struct fixture *f, char *text)
{
	fixture_ok(f, text);
	free(text);
}

static void set_up(struct fixture *f, size_t n_domains, size_t n_roles)
{
	fixture_start(f);
	fixture_ok(f, "{'cluster_init': {'name': 'lab', 'uuid': 'u', 'host': {'node_id': 1, 'name': 'hostA', "
		      "'address': '10.79.0.1'}}}");
	fixture_ok(f, "{'user_set': {'name': 'anna', 'is_new': true}}");
	for (size_t i = 0; i < n_roles; i++) {
		apply(f, str_printf("{'role_create': {'role': {'name': 'role%zu', 'rights': ['view', 'console', "
				    "'operate']}}}",
				    i));
		apply(f, str_printf("{'grant_set': {'user': 'anna', 'grant': {'role': 'role%zu', 'label': "
				    "'group=%zu'}}}",
				    i, i));
	}
	for (size_t i = 0; i < n_domains; i++) {
		apply(f, str_printf("{'domain_create': {'spec': {'name': 'd%zu', 'uuid': "
				    "'%08zx-2222-4333-8444-555555555555', 'memory_bytes': 134217728, "
				    "'max_memory_bytes': 134217728, 'vcpus': 1, 'max_vcpus': 1}}}",
				    i, i));
		apply(f, str_printf("{'label_set': {'domain': 'd%zu', 'labels': ['group=%zu']}}", i, i % n_roles));
	}
}

static double cpu_us(void)
{
	struct timespec t;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

static bool may_start(const struct fixture *f, size_t domain)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdDomainStart start = GANTRY__CMD_DOMAIN_START__INIT;
	char name[32];

	snprintf(name, sizeof(name), "d%zu", domain);
	start.domain = name;
	command.body_case = GANTRY__COMMAND__BODY_DOMAIN_START;
	command.domain_start = &start;
	return access_check_command(&f->m, access_find_user(&f->m, "anna"), &command, &(struct err){0}) == 0;
}

int main(int argc, char **argv)
{
	size_t n[3] = {0};
	struct fixture f;
	double began;

	for (int i = 0; i < 3 && argc == 4; i++)
		n[i] = strtoul(argv[i + 1], NULL, 10);
	if (!n[0] || !n[1] || !n[2]) {
		fprintf(stderr, "Usage: rights_load DOMAINS ROLES CHECKS\n");
		return 64;
	}
	set_up(&f, n[0], n[1]);
	began = cpu_us();
	for (size_t i = 0; i < n[2]; i++)
		if (!may_start(&f, i % n[0])) {
			fprintf(stderr, "rights_load: refused: d%zu\n", i % n[0]);
			return 1;
		}
	printf("%.2f\n", (cpu_us() - began) / (double)n[2]);
	fixture_end(&f);
	return 0;
}
