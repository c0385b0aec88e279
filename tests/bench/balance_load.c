/* Balances one cluster from a seed, for tools/bench balance:
 *     balance_load HOSTS DOMAINS SEED DIRECTORY
 * writes the cluster before and after as text files of Ganeti's htools (before.data, after.data, load.util) into the
 * directory, and prints processor time and moves as JSON. */
#include "clusterd/core/sched/sched_balance.h"
#include "tests/unit/sched_cluster.h"

#include <time.h>

#define CPUS 32
#define HOST_GIB 256
#define RATIO 16 /* vCPUs for each processor: hbal's limit for instances, too */
#define ROUNDS 200

/* Most domains are on the first hosts. */
static void make(struct test_cluster *t, size_t hosts, size_t domains, uint64_t seed)
{
	uint64_t used[SCHED_HOSTS_MAX] = {0};

	test_cluster_new(t, hosts, domains);
	for (size_t h = 0; h < hosts; h++) {
		t->hosts[h] = test_host(t->names[h], HOST_GIB, CPUS);
		t->hosts[h].vcpus_max = CPUS * RATIO;
	}
	for (size_t d = 0; d < domains; d++) {
		struct sched_domain *domain = &t->domains[d];

		domain->memory_bytes = (2 + test_random(&seed, 15)) * GIB;
		domain->vcpus = (uint32_t)(1 + test_random(&seed, 8));
		domain->load_1m = domain->load_10m = test_beta(&seed, 2, 5) * domain->vcpus;
		do {
			double at = (double)test_random(&seed, 1u << 20) / (1u << 20);

			domain->host = (int)(at * at * (double)hosts);
		} while (used[domain->host] + domain->memory_bytes > HOST_GIB * GIB * 9 / 10);
		used[domain->host] += domain->memory_bytes;
	}
	test_measure(t);
	t->c.policy = SCHED_EVEN;
	t->c.reserve_hosts = 1;
}

static FILE *open_file(const char *directory, const char *name)
{
	char path[4096];
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s", directory, name);
	file = fopen(path, "w");
	if (!file) {
		perror(path);
		exit(1);
	}
	return file;
}

/* As the man page htools(1) has it: groups, nodes, instances, tags, policies. */
static void write_data(const struct test_cluster *t, const char *directory, const char *name)
{
	static const char policy[] = "128,1,0,1,1,0|128,1,0,1,1,0;32768,16,1048576,16,8,12|ext|16.0|32.0\n";
	uint64_t used[SCHED_HOSTS_MAX] = {0};
	FILE *file = open_file(directory, name);

	for (size_t d = 0; d < t->c.n_domains; d++)
		used[t->domains[d].host] += t->domains[d].memory_bytes >> 20;
	fprintf(file, "all|all|preferred||\n\n");
	for (size_t h = 0; h < t->c.n_hosts; h++)
		fprintf(file, "%s|%u|0|%llu|1000000|1000000|%u|%c|all|1000\n", t->names[h], HOST_GIB * 1024u,
			HOST_GIB * 1024ull - used[h], CPUS, h ? 'N' : 'M');
	fprintf(file, "\n");
	for (size_t d = 0; d < t->c.n_domains; d++)
		fprintf(file, "%s|%llu|0|%u|running|Y|%s||ext||0\n", t->domains[d].name,
			(unsigned long long)t->domains[d].memory_bytes >> 20, t->domains[d].vcpus,
			t->names[t->domains[d].host]);
	fprintf(file, "\n\n|%sall|%s", policy, policy);
	fclose(file);
}

static void write_load(const struct test_cluster *t, const char *directory)
{
	FILE *file = open_file(directory, "load.util");

	for (size_t d = 0; d < t->c.n_domains; d++)
		fprintf(file, "%s %.9f 0 0 0\n", t->domains[d].name, t->domains[d].load_10m);
	fclose(file);
}

static double cpu_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

/* With the snapshot's planner made anew each time, as one question costs it. */
static double place_ms(struct test_cluster *t)
{
	int host = t->domains[0].host;
	double began = cpu_ms(), took;

	t->domains[0].host = SCHED_NOWHERE;
	for (int i = 0; i < ROUNDS; i++) {
		struct sched *s = sched_new(&t->c);

		if (!s || sched_place_domain(s, 0, NULL) < 0)
			abort();
		sched_free(s);
	}
	took = (cpu_ms() - began) / ROUNDS;
	t->domains[0].host = host;
	return took;
}

static double reserve_ms(struct test_cluster *t, size_t *ret_without)
{
	double began = cpu_ms();

	for (int i = 0; i < ROUNDS; i++) {
		struct sched *s = sched_new(&t->c);

		*ret_without = sched_check_failover_reserve(s, NULL, 0);
		sched_free(s);
	}
	return (cpu_ms() - began) / ROUNDS;
}

/* hbal's score is of the same measures, with these weights: load counts in processors, not as a share. The plan is
 * made to its end. */
static double balance_ms(struct test_cluster *t, struct sched_plan *plan)
{
	struct sched_balance how = sched_balance_default;
	double began = cpu_ms();
	struct sched *s = sched_new(&t->c);

	how.busy = 0;
	how.weights[SCHED_BY_MEMORY] = how.weights[SCHED_BY_VCPUS] = 1;
	how.weights[SCHED_BY_LOAD] = CPUS;
	how.link_bytes_per_s = 1.25e9;
	if (!s || sched_balance(s, &how, plan))
		abort();
	sched_free(s);
	return cpu_ms() - began;
}

int main(int argc, char **argv)
{
	size_t hosts = argc == 5 ? strtoul(argv[1], NULL, 10) : 0, domains = hosts ? strtoul(argv[2], NULL, 10) : 0;
	struct sched_plan plan = {0};
	struct test_cluster t;
	size_t without;
	double took;

	if (!domains || hosts > SCHED_HOSTS_MAX) {
		fprintf(stderr, "Usage: balance_load HOSTS DOMAINS SEED DIRECTORY\n");
		return 64;
	}
	make(&t, hosts, domains, strtoull(argv[3], NULL, 10));
	write_data(&t, argv[4], "before.data");
	write_load(&t, argv[4]);
	printf("{\"place_ms\": %.4f, ", place_ms(&t));
	printf("\"reserve_ms\": %.4f, ", reserve_ms(&t, &without));
	took = balance_ms(&t, &plan);
	for (size_t i = 0; i < plan.n_steps; i++)
		t.domains[plan.steps[i].domain].host = plan.steps[i].to;
	write_data(&t, argv[4], "after.data");
	printf("\"without_place\": %zu, \"balance_s\": %.5f, \"moves\": %zu, \"before\": %.5f, \"after\": %.5f}\n",
	       without, took / 1e3, plan.n_steps, plan.score_before, plan.score_after);
	sched_plan_clear(&plan);
	test_cluster_free(&t);
	return 0;
}
