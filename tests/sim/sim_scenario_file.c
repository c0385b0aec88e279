/* Reads and writes the files of scenarios. */
#include "tests/sim/sim_scenario.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

/* Returns the line from this word on. */
static const char *rest_of_line(const struct sim_step *step, size_t token)
{
	return step->text + (step->token[token] - step->split);
}

static bool parse_time(const char *token, uint64_t *ret_us)
{
	if (!str_parse_number(&token, ret_us))
		return false;
	*ret_us *= *token == 's' ? 1000000 : 1000;
	return !strcmp(token, "s") || !strcmp(token, "ms");
}

static bool parse_host(struct sim_step *step, const char *token)
{
	unsigned id;
	char more;

	if (sscanf(token, "host%u%c", &id, &more) != 1 || !id || id > SIM_HOSTS_MAX)
		return false;
	step->hosts |= UINT64_C(1) << id;
	step->host = id > step->host ? id : step->host;
	return true;
}

/* KIND HOST DURATION [VARIANT], from this word on. */
static bool parse_fault(struct sim_step *step, size_t first)
{
	struct sim_planned_fault *f = &step->fault;
	char **token = step->token + first, more;

	if (step->n_tokens < first + 3 || step->n_tokens > first + 4 || !parse_host(step, token[1]))
		return false;
	f->host = step->host;
	while (f->kind < FAULT_KINDS && strcmp(sim_fault_names[f->kind], token[0]) != 0)
		f->kind++;
	return f->kind < FAULT_KINDS && parse_time(token[2], &f->for_us) &&
	       (!token[3] || sscanf(token[3], "%u%c", &f->variant, &more) == 1);
}

static bool parse_command(struct sim_step *step, struct err *err)
{
	uint32_t token[8] = {step->line};
	ProtobufCMessage *message;
	json_t *json;
	int rc;

	if (step->n_tokens < 4 || !parse_host(step, step->token[1]))
		return false;
	json = json_pack("{s:o}", step->token[2], json_loads(rest_of_line(step, 3), 0, NULL));
	rc = json ? pbjson_to_message(json, &gantry__command__descriptor, &message, err) : -EINVAL;
	json_decref(json);
	if (rc < 0)
		return false;
	step->command = (Gantry__Command *)message;
	pb_set_string(&step->command->client, "script");
	step->command->seq = step->line;
	if (step->command->body_case == GANTRY__COMMAND__BODY_MIGRATE_START)
		pb_set_bytes(&step->command->migrate_start->token, token, sizeof(token));
	return step->command->body_case;
}

static bool parse_condition(struct sim_step *step)
{
	static char *const objects[] = {"cluster", "host", "domain", "task", "volume"};

	if (step->n_tokens > 2 && !strcmp(step->token[1], "trace")) {
		step->pattern = str_printf("*%s*", rest_of_line(step, 2));
		return true;
	}
	for (size_t i = 3; i < step->n_tokens; i++)
		if (!strchr(step->token[i], '='))
			return false;
	return step->n_tokens > 3 && pb_strings_contain(objects, ARRAY_SIZE(objects), step->token[1]);
}

static bool parse_step(struct sim_step *step, struct err *err)
{
	static const char *const verbs[STEP_KINDS] = {"sleep",	 "fault",  "heal",  "disaster", "panic",
						      "command", "submit", "await", "expect"};

	while (step->kind < STEP_KINDS && strcmp(verbs[step->kind], step->token[0]) != 0)
		step->kind++;
	switch (step->kind) {
	case STEP_SLEEP:
		return step->n_tokens == 2 && parse_time(step->token[1], &step->us);
	case STEP_FAULT:
		return parse_fault(step, 1);
	case STEP_HEAL:
		return step->n_tokens == 1;
	case STEP_DISASTER:
		for (size_t i = 1; i < step->n_tokens; i++)
			if (!parse_host(step, step->token[i]))
				return false;
		return step->hosts;
	case STEP_PANIC:
		return step->n_tokens == 2;
	case STEP_COMMAND:
	case STEP_SUBMIT:
		return parse_command(step, err);
	case STEP_AWAIT:
	case STEP_EXPECT:
		return parse_condition(step);
	default:
		return false;
	}
}

static void step_free(struct sim_step *step)
{
	free(step->text);
	free(step->split);
	free(step->pattern);
	if (step->command)
		gantry__command__free_unpacked(step->command, NULL);
}

static bool parse_line(struct sim_scenario *sc, const char *text, unsigned line, struct err *err)
{
	struct sim_step step = {.line = line, .text = str_dup(text), .split = str_dup(text)};
	char *left = step.split;
	bool ok;

	while (step.n_tokens < STEP_TOKENS_MAX - 1 && (step.token[step.n_tokens] = strtok_r(left, " \t", &left)))
		step.n_tokens++;
	if (!strcmp(step.token[0], "options") && !sc->options.text) {
		sc->options = step;
		return !*left;
	}
	if (!strcmp(step.token[0], "at")) {
		ok = parse_fault(&step, 3) && !strcmp(step.token[2], "fault") &&
		     parse_time(step.token[1], &step.fault.at_us);
		sc->faults = mem_realloc(sc->faults, (sc->n_faults + 1) * sizeof(*sc->faults));
		sc->faults[sc->n_faults++] = step.fault;
		step_free(&step);
	} else {
		ok = parse_step(&step, err) && (!*left || step.command || step.pattern);
		sc->steps = mem_realloc(sc->steps, (sc->n_steps + 1) * sizeof(*sc->steps));
		sc->steps[sc->n_steps++] = step;
	}
	sc->last_host = step.host > sc->last_host ? step.host : sc->last_host;
	return ok;
}

int scenario_read(const char *path, struct sim_scenario *ret, struct err *err)
{
	_cleanup_free_ char *line = NULL;
	FILE *f = fopen(path, "re");
	size_t size = 0;
	int rc = 0;

	if (!f)
		return err_set(err, errno, "cannot read %s: %s", path, strerror(errno));
	for (unsigned no = 1; !rc && getline(&line, &size, f) >= 0; no++) {
		char *text = line + strspn(line, " \t");
		struct err why = {.text = "docs/internals/simulation.md has the syntax"};

		text[strcspn(text, "\n")] = '\0';
		if (*text && *text != '#' && !parse_line(ret, text, no, &why))
			rc = err_set(err, EINVAL, "%s:%u: invalid line: %s", path, no, why.text);
	}
	fclose(f);
	return rc;
}

void scenario_free(struct sim_scenario *sc)
{
	step_free(&sc->options);
	for (size_t i = 0; i < sc->n_steps; i++)
		step_free(&sc->steps[i]);
	free(sc->steps);
	free(sc->faults);
}

void scenario_write_faults(FILE *f, const struct sim_scenario *sc)
{
	for (size_t i = 0; i < sc->n_faults; i++) {
		const struct sim_planned_fault *one = &sc->faults[i];

		fprintf(f, "at %lums fault %s host%u %lums %u\n", one->at_us / 1000, sim_fault_names[one->kind],
			one->host, one->for_us / 1000, one->variant);
	}
}
