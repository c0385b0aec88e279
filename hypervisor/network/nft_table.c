#include "hypervisor/network/nft_table.h"

#include <errno.h>
#include <nftables/libnftables.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

/* Returns 0, and the output (owner: caller). */
static int run_nft(const struct nft_table *t, const char *commands, char **ret, struct err *err)
{
	struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);
	int rc = 0;

	if (!nft)
		return err_set(err, ENOMEM, "nftables: no context");
	nft_ctx_output_set_flags(nft, NFT_CTX_OUTPUT_STATELESS | (t->has_meters ? NFT_CTX_OUTPUT_TERSE : 0));
	nft_ctx_buffer_output(nft);
	nft_ctx_buffer_error(nft);
	if (nft_run_cmd_from_buffer(nft, commands) != 0) {
		_cleanup_free_ char *why = str_dup(nft_ctx_get_error_buffer(nft));

		rc = err_set(err, EIO, "the kernel refuses the rules of the nftables table '%s %s': %.*s", t->family,
			     t->name, (int)strcspn(why, "\n"), why);
	} else if (ret) {
		*ret = str_dup(nft_ctx_get_output_buffer(nft));
	}
	nft_ctx_free(nft);
	return rc;
}

/* With "list table", nftables 1.0.6 fetches all elements of the sets even for terse output, which can take seconds. */
static int list_nft_table_tersely(const struct nft_table *t, char **ret, struct err *err)
{
	_cleanup_free_ char *command = str_printf("list ruleset %s", t->family), *all = NULL;
	_cleanup_free_ char *heading = str_printf("table %s %s {", t->family, t->name);
	const int rc = run_nft(t, command, &all, err);
	const char *from = rc == 0 ? strstr(all, heading) : NULL, *end = from ? strstr(from, "\n}") : NULL;

	if (!end)
		return rc ?: err_set(err, EIO, "the nftables table '%s %s' is missing", t->family, t->name);
	*ret = str_printf("%.*s", (int)(end - from), from);
	return 0;
}

static int list_nft_table(const struct nft_table *t, char **ret, struct err *err)
{
	_cleanup_free_ char *command = str_printf("list table %s %s", t->family, t->name);

	return t->has_meters ? list_nft_table_tersely(t, ret, err) : run_nft(t, command, ret, err);
}

/* Cuts the learnt elements, which are between braces, out of a listing. Owner: caller; NULL: there are none. */
static char *extract_dynamic_nft_elements(char *listing)
{
	char *set = strstr(listing, "\tset " NFT_LEARNT " {"), *end = set ? strstr(set, "\n\t}") : NULL;
	char *from = set ? strstr(set, "\n\t\telements = ") : NULL, *learnt;

	if (!end || !from || from > end)
		return NULL;
	learnt = str_printf("%.*s", (int)(end - from), from + strlen("\n\t\telements = "));
	*strchr(learnt, '}') = '\0';
	memmove(from, end, strlen(end) + 1);
	return learnt;
}

/* The new table keeps what was learnt before. */
static char *format_nft_dynamic_set_restore(const struct nft_table *t, const char *text)
{
	_cleanup_free_ char *now = NULL, *learnt = NULL;

	if (!text || !strstr(text, "set " NFT_LEARNT " ") || list_nft_table(t, &now, NULL) < 0)
		return str_dup("");
	learnt = extract_dynamic_nft_elements(now);
	return learnt ? str_printf("add element %s %s " NFT_LEARNT " %s}\n", t->family, t->name, learnt) : str_dup("");
}

/* "add" before "delete", which fails if the table does not exist. */
static int recreate_nft_table(struct nft_table *t, const char *text, struct err *err)
{
	_cleanup_free_ char *learnt = format_nft_dynamic_set_restore(t, text);
	_cleanup_free_ char *whole = text ? str_printf("table %s %s {\n%s}\n", t->family, t->name, text) : str_dup("");
	_cleanup_free_ char *commands = str_printf("add table %s %s\ndelete table %s %s\n%s%s", t->family, t->name,
						   t->family, t->name, whole, learnt);
	char *found = NULL;
	int rc = run_nft(t, commands, NULL, err);

	if (rc == 0 && text)
		rc = list_nft_table(t, &found, err);
	if (rc < 0)
		return rc;
	free(t->found);
	if (found)
		free(extract_dynamic_nft_elements(found));
	t->found = found;
	return 0;
}

int nft_table_replace(struct nft_table *t, const char *text, struct err *err)
{
	int rc;

	if (t->known && (text ? t->text && strcmp(t->text, text) == 0 : !t->text))
		return 0;
	rc = recreate_nft_table(t, text, err);
	/* A kernel without nftables has no rules either. */
	if (rc < 0 && text)
		return rc;
	t->known = true;
	free(t->text);
	t->text = text ? str_dup(text) : NULL;
	return 0;
}

int nft_table_repair(struct nft_table *t, bool *ret_mended, struct err *err)
{
	_cleanup_free_ char *now = NULL;
	int rc = t->text ? list_nft_table(t, &now, NULL) : 0;

	*ret_mended = false;
	if (now)
		free(extract_dynamic_nft_elements(now));
	if (!t->text || (rc == 0 && strcmp(now, t->found) == 0))
		return 0;
	*ret_mended = true;
	return recreate_nft_table(t, t->text, err);
}

/* Whether this table names the interface. */
static bool is_interface_in_nft_table(const struct nft_table *t, const char *ifname)
{
	_cleanup_free_ char *text = NULL, *quoted = str_printf("\"%s\"", ifname);

	return list_nft_table(t, &text, NULL) == 0 && strstr(text, quoted);
}

int nft_list_forward_drop_chains(const char *ifname, char ***ret, size_t *ret_n, struct err *err)
{
	const struct nft_table any = {.family = "of", .name = "others"};
	char family[16] = "", table[128] = "", chain[128] = "", *rest = NULL;
	_cleanup_free_ char *text = NULL;
	int rc = run_nft(&any, "list chains", &text, err);

	*ret = NULL;
	*ret_n = 0;
	if (rc < 0)
		return rc;
	for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
		const struct nft_table t = {.family = family, .name = table};

		if (sscanf(line, "table %15s %127s", family, table) == 2 || sscanf(line, " chain %127s", chain) == 1 ||
		    !strstr(line, "hook forward") || !strstr(line, "policy drop") ||
		    is_interface_in_nft_table(&t, ifname))
			continue;
		*ret = mem_realloc(*ret, (*ret_n + 1) * sizeof(**ret));
		(*ret)[(*ret_n)++] = str_printf("%s %s %s", family, table, chain);
	}
	return 0;
}

void nft_table_free(struct nft_table *t)
{
	free(t->text);
	free(t->found);
	t->text = t->found = NULL;
}
