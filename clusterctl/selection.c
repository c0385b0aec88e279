#include "clusterctl/selection.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/name_range.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"

static bool takes(const struct invocation *inv, unsigned flags)
{
	return inv->command->names & flags;
}

/* Names of users and of recovery objectives may begin with '@'. */
static bool is_label_selector(const struct invocation *inv, const char *token)
{
	return token[0] == '@' && (takes(inv, NAMES_DOMAINS) || inv->command->kinds[0] == ARG_HOST);
}

static bool is_name_range(const char *token)
{
	return strchr(token, '[') && isdigit((unsigned char)strchr(token, '[')[1]);
}

static bool is_plain_name(const struct invocation *inv, const char *token)
{
	bool is_path = token[0] == '/' || token[0] == '.' || strstr(token, ":/");

	return is_path || !(is_label_selector(inv, token) || is_name_range(token) ||
			    (takes(inv, NAMES_DOMAINS) && strchr(token, ',')));
}

/* ---- where the names end */

/* Decides whether the last of the tokens is the command's optional host or file. */
static int leave_optional_argument(struct invocation *inv, struct selection *s)
{
	const char *last = inv->args[s->end - 1];
	const struct model_needs needs = {
		.kinds = NEEDS(HOST) | NEEDS(DOMAIN), .domains = &last, .n_domains = 1, .brief = true};
	bool file = takes(inv, NAMES_THEN_FILE);
	Gantry__CtlModel *m = NULL;

	if (!is_plain_name(inv, last) || (file && (s->end > 2 || !is_plain_name(inv, inv->args[0]))))
		return 0;
	if (file ? strchr(last, '/') || strcmp(last, inv->args[0]) == 0 : invocation_has_option(inv, "to-cluster")) {
		s->end--;
		return 0;
	}
	int rc = cmd_fetch_cluster_state_subset(inv, &needs, &m);
	if (rc == 0 && (!view_find_domain(m, last) || (!file && view_find_host(m, last))))
		s->end--;
	else if (rc == 0 && file && access(last, F_OK) == 0)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				    "'%.60s' is a domain and a file: write %.60s,%.60s for both domains, or ./%.60s "
				    "for the file",
				    last, inv->args[0], last, last);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int find_name_arguments(struct invocation *inv, struct selection *s)
{
	s->begin = takes(inv, NAMES_AFTER_FIRST);
	s->end = inv->n_args;
	if (takes(inv, NAMES_BY_COMMA))
		s->end = 1;
	else if (s->begin == 0 && inv->command->min_args > 1)
		s->end -= inv->command->min_args - 1;
	for (size_t i = 1; takes(inv, NAMES_THEN_SETTINGS) && i < s->end; i++)
		if (inv->args[i][0] != '@' && strchr(inv->args[i], '='))
			s->end = i;
	return s->end > 1 && takes(inv, NAMES_THEN_HOST | NAMES_THEN_FILE) ? leave_optional_argument(inv, s) : 0;
}

static bool is_domain_id(const char *text)
{
	return *text && !text[strspn(text, "0123456789")];
}

/* In "destroy web 1" or "shutdown web1 60", the number is hardly meant as the ID of another domain. */
static int check_no_stray_number(struct invocation *inv, const struct selection *s)
{
	if (!takes(inv, NAMES_DOMAINS) || takes(inv, NAMES_QUERY | NAMES_TOGETHER))
		return 0;
	for (size_t i = s->begin + 1; i < s->end; i++) {
		const char *before = inv->args[i - 1], *next = inv->args[i];

		if (is_domain_id(before) != is_domain_id(next))
			return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
					      "%s: '%.20s' would be the ID of a further domain, so nothing was done; "
					      "if you mean that, write %.60s,%.60s",
					      inv->command->name, is_domain_id(next) ? next : before, before, next);
	}
	return 0;
}

/* An editor or a pipe can serve only one object. */
static int check_arguments_suit_several(struct invocation *inv, const struct selection *s)
{
	const struct command *c = inv->command;
	struct stat st;

	if (takes(inv, NAMES_THEN_SETTINGS) && takes(inv, NAMES_THEN_FILE) && s->end == inv->n_args)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "%s: several domains need KEY=VALUE; the editor and a file are for one", c->name);
	if (invocation_has_option(inv, "all"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--all accepts only one host");
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX; i++) {
		const char *path = c->options[i].kind == ARG_FILE ? inv->values[i] : NULL;

		if (path && (strcmp(path, "-") == 0 || (stat(path, &st) == 0 && !S_ISREG(st.st_mode))))
			return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
					      "--%s is read once for each name: give a regular file",
					      c->options[i].name);
	}
	return 0;
}

/* ---- what they stand for */

struct resolver {
	struct invocation *inv;
	struct selection *s;
	const struct command *list; /* `list` or `NOUN list` */
	char **tokens;		    /* names and labels, without commas and ranges */
	size_t n_tokens;
	bool has_label;
	Gantry__CtlModel *m;	     /* domains or hosts, if needed */
	struct output_table *listed; /* for NAMES_LISTED */
	json_t *selected;	     /* the set of s->names */
};

static void free_name_array(char **names, size_t n)
{
	while (n > 0)
		free(names[--n]);
	free(names);
}

static int expand_name_argument(struct resolver *r, const char *argument)
{
	_cleanup_free_ char *copy = str_dup(argument);
	char *rest = copy;
	int rc = 0;

	while (rc == 0 && rest) {
		const char *token = strsep(&rest, takes(r->inv, NAMES_DOMAINS) ? "," : "");
		char **names = NULL;
		size_t n = 0;

		r->has_label |= is_label_selector(r->inv, token);
		if (is_name_range(token))
			rc = name_range_expand(token, &names, &n, &r->inv->err);
		else
			pb_string_append(&names, &n, token);
		for (size_t i = 0; i < n; i++)
			pb_string_append(&r->tokens, &r->n_tokens, names[i]);
		free_name_array(names, n);
	}
	return rc;
}

static const struct command *find_list_command(const struct invocation *inv)
{
	int noun = takes(inv, NAMES_DOMAINS) ? 0 : (int)strcspn(inv->command->name, " ") + 1;
	_cleanup_free_ char *name = str_printf("%.*slist", noun, inv->command->name);

	return command_table_find(name);
}

/* Reads them as the list command does, so that --project and the user's rights limit both in the same way. */
static int fetch_selectable_objects(struct resolver *r)
{
	const struct model_needs needs = {.kinds = takes(r->inv, NAMES_DOMAINS) ? NEEDS(DOMAIN) : NEEDS(HOST),
					  .domains = (const char *const *)r->tokens,
					  .n_domains = r->has_label ? 0 : r->n_tokens,
					  .brief = true};
	struct invocation list = *r->inv;
	json_t *objects;
	int rc = 0;

	list.command = r->list;
	list.n_args = 0;
	list.format = OUTPUT_NAME;
	memset(list.values, 0, sizeof(list.values));
	if (r->has_label || takes(r->inv, NAMES_DOMAINS))
		rc = cmd_fetch_cluster_state_subset(&list, &needs, &r->m);
	if (rc == 0 && takes(r->inv, NAMES_LISTED)) {
		output_collect_begin();
		rc = r->list->run(&list);
		r->listed = output_collect_end(&objects);
		json_decref(objects);
	}
	r->inv->client = list.client;
	r->inv->warned = list.warned;
	r->inv->err = list.err;
	return rc < 0 ? rc : 0;
}

static void add_selected_name(struct resolver *r, const char *name)
{
	if (!json_object_get(r->selected, name))
		pb_string_append(&r->s->names, &r->s->n_names, name);
	json_object_set_new_nocheck(r->selected, name, json_true());
}

static bool select_if_labelled(struct resolver *r, const char *name, char **labels, size_t n, const char *label)
{
	bool matches = derived_has_label((const char *const *)labels, n, label);

	if (matches)
		add_selected_name(r, name);
	return matches;
}

static bool select_by_label(struct resolver *r, const char *label)
{
	const Gantry__ClusterModel *m = r->m->model;
	bool found = false;

	for (size_t i = 0; i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];

		found |= !d->is_template && select_if_labelled(r, d->spec->name, d->labels, d->n_labels, label);
	}
	for (size_t i = 0; i < m->n_hosts; i++)
		found |= select_if_labelled(r, m->hosts[i]->name, m->hosts[i]->labels, m->hosts[i]->n_labels, label);
	return found;
}

static bool select_by_name(struct resolver *r, const char *name)
{
	/* `project assign` also takes volumes. */
	bool unchecked = takes(r->inv, NAMES_UNCHECKED) || (takes(r->inv, NAMES_AFTER_FIRST) && strchr(name, '/'));
	const Gantry__Domain *d = r->m && !unchecked ? view_find_domain(r->m, name) : NULL;
	json_t *rows = r->listed ? output_table_find_items(r->listed, name) : NULL;
	bool found = unchecked || d || json_array_size(rows) > 0;

	json_decref(rows);
	if (found)
		add_selected_name(r, d ? d->spec->name : name);
	return found;
}

static int select_token(struct resolver *r, const char *token)
{
	const char *noun = takes(r->inv, NAMES_DOMAINS)		     ? "domain"
			   : r->inv->command->kinds[0] == ARG_VOLUME ? "volume"
								     : r->list->name;
	bool label = is_label_selector(r->inv, token);

	if (label ? select_by_label(r, token + 1) : select_by_name(r, token))
		return 0;
	r->s->unknown = str_dup(token);
	return err_set_status(&r->inv->err, ENOENT, STATUS(NO_SUCH), "no %.*s %s'%.100s'%s; see 'clusterctl %s'",
			      (int)strcspn(noun, " "), noun, label ? "has the label " : "", token + label,
			      takes(r->inv, NAMES_QUERY | NAMES_TOGETHER) ? "" : ", so nothing was done",
			      r->list->name);
}

static void find_start_orders(const struct resolver *r)
{
	r->s->orders = mem_alloc((r->s->n_names + 1) * sizeof(*r->s->orders));
	for (size_t i = 0; i < r->s->n_names; i++) {
		const Gantry__Domain *d = view_find_domain(r->m, r->s->names[i]);

		r->s->orders[i] = d && d->policy ? d->policy->order : 0;
	}
}

int selection_resolve(struct invocation *inv, struct selection *ret)
{
	*ret = (struct selection){0};
	if (!inv->command->names || inv->n_args == 0)
		return 0;
	int rc = find_name_arguments(inv, ret);
	ret->several = ret->end - ret->begin > 1 || !is_plain_name(inv, inv->args[ret->begin]);
	if (rc < 0 || !ret->several)
		return rc;

	struct resolver r = {.inv = inv, .s = ret, .list = find_list_command(inv), .selected = json_object()};
	rc = check_arguments_suit_several(inv, ret) ?: check_no_stray_number(inv, ret);
	for (size_t i = ret->begin; rc == 0 && i < ret->end; i++)
		rc = expand_name_argument(&r, inv->args[i]);
	rc = rc ?: fetch_selectable_objects(&r);
	for (size_t i = 0; rc == 0 && i < r.n_tokens; i++)
		rc = select_token(&r, r.tokens[i]);
	if (rc == 0 && takes(inv, NAMES_IN_START_ORDER))
		find_start_orders(&r);
	free_name_array(r.tokens, r.n_tokens);
	gantry__ctl_model__free_unpacked(r.m, NULL);
	if (r.listed)
		output_table_free(r.listed);
	json_decref(r.selected);
	return rc;
}

void selection_free(struct selection *s)
{
	free_name_array(s->names, s->n_names);
	free(s->unknown);
	free(s->orders);
}

static int run_with_names(struct invocation *inv, const struct selection *s, char *const *names, size_t n)
{
	const char **given = inv->args;
	size_t n_given = inv->n_args;

	inv->n_args = s->begin + n + n_given - s->end;
	inv->args = mem_alloc((inv->n_args + 1) * sizeof(*given));
	memcpy(inv->args, given, s->begin * sizeof(*given));
	memcpy(inv->args + s->begin, names, n * sizeof(*given));
	memcpy(inv->args + s->begin + n, given + s->end, (n_given - s->end) * sizeof(*given));
	inv->err = (struct err){0};
	int rc = inv->command->run(inv);
	free(inv->args);
	inv->args = given;
	inv->n_args = n_given;
	return rc;
}

int selection_run_nth(struct invocation *inv, const struct selection *s, size_t i)
{
	return run_with_names(inv, s, s->names + i, 1);
}

int selection_run_together(struct invocation *inv, const struct selection *s)
{
	return run_with_names(inv, s, s->names, s->n_names);
}
