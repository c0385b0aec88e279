/* Writing corosync.conf, and refused values. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/corosync_conf.h"

static const struct corosync_node two[] = {{"hostA", {"10.79.0.1"}, 1}, {"hostB", {"fd00::2"}, 2}};

static int render(const char *name, uint32_t token_ms, const struct corosync_node *nodes, size_t n, struct buf *out)
{
	struct corosync_conf c = {.cluster_name = name, .token_ms = token_ms, .nodes = nodes, .n_nodes = n};

	return corosync_conf_render(&c, out);
}

static void test_corosync_conf_lists_nodes_and_token_timeout(void **state)
{
	struct buf out = {0};

	assert_int_equal(render("lab", 0, two, 2, &out), 0);
	const char *text = buf_str(&out);
	assert_non_null(strstr(text, "\tcluster_name: lab\n"));
	assert_non_null(strstr(text, "\ttoken: 1000\n\ttoken_coefficient: 0\n"));
	assert_non_null(strstr(text, "\tnode {\n\t\tring0_addr: 10.79.0.1\n\t\tname: hostA\n\t\tnodeid: 1\n"));
	assert_non_null(strstr(text, "\tnode {\n\t\tring0_addr: fd00::2\n\t\tname: hostB\n\t\tnodeid: 2\n"));
	buf_free(&out);
}

/* corosync reads a brace only at the end of its line. */
static void test_corosync_conf_puts_braces_at_line_ends(void **state)
{
	struct buf out = {0};
	int depth = 0;

	assert_int_equal(render("lab", 300, two, 2, &out), 0);
	for (char *save, *line = strtok_r((char *)buf_str(&out), "\n", &save); line;
	     line = strtok_r(NULL, "\n", &save)) {
		char *open = strchr(line, '{'), *close = strchr(line, '}');
		if (open) {
			assert_int_equal(open[1], '\0');
			depth++;
		}
		if (close) {
			assert_int_equal(strspn(line, "\t"), close - line);
			assert_int_equal(close[1], '\0');
			depth--;
		}
		assert_true(depth >= 0);
	}
	assert_int_equal(depth, 0);
	buf_free(&out);
}

/* Else a stall shorter than the token costs a new membership. */
static void test_knet_link_timeout_outlasts_token_timeout(void **state)
{
	static const struct {
		uint32_t token_ms;
		const char *want;
	} cases[] = {
		{300,
		 "\tinterface {\n\t\tlinknumber: 0\n\t\tknet_ping_interval: 250\n\t\tknet_ping_timeout: 1000\n\t}\n"},
		{0, "\t\tknet_ping_interval: 250\n\t\tknet_ping_timeout: 2000\n"},
		{5000, "\t\tknet_ping_interval: 250\n\t\tknet_ping_timeout: 10000\n"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		struct buf out = {0};

		assert_int_equal(render("lab", cases[i].token_ms, two, 2, &out), 0);
		assert_non_null(strstr(buf_str(&out), cases[i].want));
		buf_free(&out);
	}
}

static void test_corosync_conf_is_not_generated_from_invalid_values(void **state)
{
	static const struct corosync_node no_id[] = {{"hostA", {"10.79.0.1"}, 0}}, brace[] = {{"a}", {"10.79.0.1"}, 1}},
					  newline[] = {{"a", {"10.0.0.1\nx: y"}, 1}},
					  no_name[] = {{"", {"10.0.0.1"}, 1}};
	struct buf out = {0};

	assert_int_equal(render("lab", 1000, two, 0, &out), -EINVAL);
	assert_int_equal(render("la b", 1000, two, 2, &out), -EINVAL);
	assert_int_equal(render("", 1000, two, 2, &out), -EINVAL);
	assert_int_equal(render("lab", 199, two, 2, &out), -EINVAL);
	assert_int_equal(render("lab", 5001, two, 2, &out), -EINVAL);
	assert_int_equal(render("lab", 1000, no_id, 1, &out), -EINVAL);
	assert_int_equal(render("lab", 1000, brace, 1, &out), -EINVAL);
	assert_int_equal(render("lab", 1000, newline, 1, &out), -EINVAL);
	assert_int_equal(render("lab", 1000, no_name, 1, &out), -EINVAL);
	assert_int_equal(out.len, 0);
}

static const struct corosync_node three[] = {
	{"hostA", {"10.79.0.1"}, 1}, {"hostB", {"fd00::2"}, 2}, {"hostC", {"10.79.0.3"}, 3}};

/* corosync is quorate with one of two; with three or one it must not have two_node. */
static void test_two_node_option_is_set_for_exactly_two_hosts(void **state)
{
	for (size_t n = 1; n <= 3; n++) {
		struct buf out = {0};

		assert_int_equal(render("lab", 0, three, n, &out), 0);
		assert_int_equal(strstr(buf_str(&out), "\ttwo_node: 1\n\twait_for_all: 1\n}") != NULL, n == 2);
		buf_free(&out);
	}
}

static char *update(const struct corosync_node *nodes, size_t n, const char *old)
{
	struct corosync_conf c = {.nodes = nodes, .n_nodes = n};
	struct buf out = {0};
	char *text;

	if (corosync_conf_update(&c, old, &out) < 0) {
		assert_int_equal(out.len, 0);
		buf_free(&out);
		return NULL;
	}
	text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

static void test_dlm_lengthens_consensus_timeout_while_it_runs(void **state)
{
	static const char plain[] = "totem {\n\ttoken: 1000\n}\n", own[] = "totem {\n\tconsensus: 2000\n}\n";
	struct buf text = {0};

	buf_printf(&text, plain);
	for (int i = 0; i < 2; i++) {
		corosync_conf_set_dlm(&text, true);
		assert_non_null(strstr(buf_str(&text), "membership.\n\tconsensus: 13000\n\ttoken: 1000\n}\n"));
	}
	corosync_conf_set_dlm(&text, false);
	assert_string_equal(buf_str(&text), plain);
	buf_consume(&text, text.len);
	buf_printf(&text, own);
	corosync_conf_set_dlm(&text, true);
	assert_string_equal(buf_str(&text), own);
	buf_free(&text);
}

/* From one to three hosts and back, each file from the one before: as if it had been rendered. */
static void test_updated_corosync_conf_equals_fresh_one(void **state)
{
	static const size_t steps[] = {1, 1, 2, 3, 3, 2, 1};
	struct buf first = {0};
	char *text;

	assert_int_equal(render("lab", 300, three, 1, &first), 0);
	text = str_dup(buf_str(&first));
	buf_free(&first);
	for (size_t i = 0; i < sizeof(steps) / sizeof(*steps); i++) {
		struct buf want = {0};
		char *next = update(three, steps[i], text);

		assert_int_equal(render("lab", 300, three, steps[i], &want), 0);
		assert_non_null(next);
		assert_string_equal(next, buf_str(&want));
		free(text);
		text = next;
		buf_free(&want);
	}
	free(text);
}

static const char administrators[] =
	"# ours\n"
	"totem {\n  version: 2\n  token: 5000\n  interface {\n    linknumber: 1\n    knet_transport: udp\n  }\n}\n"
	"nodelist {\n  # first\n  node {\n    ring0_addr: 10.79.0.1\n    ring1_addr: 10.80.0.1\n    nodeid: 1\n  }\n"
	"  node {\n    ring0_addr: fd00::2\n    name: hostB\n    quorum_votes: 1\n    nodeid: 2\n  }\n}\n"
	"quorum {\n  provider: corosync_votequorum\n%s  device {\n    model: net\n    votes: 1\n    timeout: 4000\n    "
	"sync_timeout: 5000\n    net {\n      host: 192.0.2.9\n"
	"      algorithm: ffsplit\n    }\n  }\n}\n"
	"system {\n  qb_ipc_type: native\n}\n";

static void file(char *out, size_t size, const char *quorum)
{
	const char *at = strstr(administrators, "%s");

	snprintf(out, size, "%.*s%s%s", (int)(at - administrators), administrators, quorum, at + 2);
}

static bool same_but_for_checksums(const char *text, const char *old)
{
	struct corosync_conf_reader r = {.at = text};
	struct buf rest = {0};
	bool same;

	while (corosync_conf_next_line(&r))
		if (!memmem(r.line, r.len, "checksum", 8))
			buf_printf(&rest, "%.*s\n", (int)r.len, r.line);
	same = !strcmp(buf_str(&rest), old);
	buf_free(&rest);
	return same;
}

static void test_corosync_conf_update_keeps_manual_settings(void **state)
{
	const struct corosync_node moved[] = {{"hostB", {"fd00::9"}, 2}};
	char old[2048];
	char *text, *next;

	file(old, sizeof(old), "");
	text = update(three, 2, old);
	assert_true(same_but_for_checksums(text, old));
	free(text);
	text = update(three, 3, old);
	assert_non_null(strstr(text, "  }\n\tnode {\n\t\tring0_addr: 10.79.0.3\n\t\tname: hostC\n\t\tnodeid: 3\n"));
	assert_non_null(strstr(text, "    ring1_addr: 10.80.0.1\n"));
	assert_non_null(strstr(text, "      algorithm: ffsplit\n    }\n  }\n}\nsystem {\n  qb_ipc_type: native\n}\n"));
	assert_non_null(strstr(text, "  interface {\n    linknumber: 1\n"));
	/* hostC is gone, and hostB has another address. */
	next = update(moved, 1, text);
	assert_null(strstr(next, "hostC"));
	assert_null(strstr(next, "fd00::2\n"));
	assert_non_null(strstr(next, "\t\tring0_addr: fd00::9\n    name: hostB\n    quorum_votes: 1\n"));
	assert_non_null(strstr(next, "  # first\n"));
	free(text);
	free(next);
}

static const struct corosync_node redundant[] = {{"hostA", {"10.79.0.1", "", "10.83.0.1"}, 1},
						 {"hostB", {"fd00::2", "", "10.83.0.2"}, 2}};

static char *rendered(const struct corosync_node *nodes, size_t n)
{
	struct buf out = {0};
	char *text;

	assert_int_equal(render("lab", 0, nodes, n, &out), 0);
	text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

/* Hosts that start dlm after a change of the links have to talk to those that have started it before. */
static void test_protocol_of_dlm_is_chosen_only_when_the_cluster_is_created(void **state)
{
	static const struct corosync_node mixed[] = {{"hostA", {"10.79.0.1", "fd00::1"}, 1}};
	char *single = rendered(three, 2), *both = rendered(redundant, 2);
	char *tcp[] = {single, update(redundant, 2, single), rendered(mixed, 1)},
	     *sctp[] = {both, update(three, 2, both)};

	for (size_t i = 0; i < ARRAY_SIZE(tcp); i++) {
		assert_null(strstr(tcp[i], "rrp_mode"));
		free(tcp[i]);
	}
	for (size_t i = 0; i < ARRAY_SIZE(sctp); i++) {
		assert_non_null(strstr(sctp[i], "\trrp_mode: active\n"));
		free(sctp[i]);
	}
}

static char *without_dlm_protocol(char *text)
{
	const char *rest = strchr(strstr(text, "rrp_mode"), '\n') + 1;

	memmove(strstr(text, "\t# Makes dlm"), rest, strlen(rest) + 1);
	return text;
}

static void test_link_timers_follow_the_number_of_links(void **state)
{
	char *single = rendered(three, 2), *both = without_dlm_protocol(rendered(redundant, 2));
	char *added = update(redundant, 2, single), *removed = update(three, 2, both);

	assert_non_null(strstr(both, "\t\tring0_addr: 10.79.0.1\n\t\tring2_addr: 10.83.0.1\n"));
	assert_non_null(strstr(both, "linknumber: 0\n\t\tknet_ping_interval: 100\n\t\tknet_ping_timeout: 500\n"));
	assert_non_null(strstr(both, "linknumber: 2\n"));
	assert_null(strstr(both, "linknumber: 1\n"));
	assert_string_equal(added, both);
	assert_string_equal(removed, single);
	free(added);
	/* An administrator's timers stay, and the link gets no second section. */
	memcpy(strstr(single, "timeout: 2000"), "timeout: 2345", 13);
	added = update(redundant, 2, single);
	assert_non_null(strstr(added, "timeout: 2345"));
	assert_null(strstr(strstr(added, "linknumber: 0") + 1, "linknumber: 0"));
	free(single);
	free(both);
	free(added);
	free(removed);
}

static void test_ping_interval_of_release_1_0_is_shortened(void **state)
{
	char *text = update(two, 2,
			    "totem {\n\ttoken: 5000\n\tinterface {\n\t\tlinknumber: 0\n\t\tknet_ping_interval: 1250\n"
			    "\t\tknet_ping_timeout: 10000\n\t}\n}\n");

	assert_non_null(strstr(text, "\t\tknet_ping_interval: 250\n\t\tknet_ping_timeout: 10000\n"));
	assert_null(strstr(text, "1250"));
	free(text);
}

static void test_edited_address_is_kept_until_the_cluster_has_it(void **state)
{
	const struct corosync_node reported[] = {{"hostA", {"10.79.0.71"}, 1}, three[1]};
	char *old = rendered(three, 2), *text, *adopted, *back;
	struct corosync_nodes nodes;
	struct buf edited = {0};

	assert_int_equal(corosync_conf_edit_address(old, "hostC", 0, "10.79.0.71", &edited), -ENOENT);
	assert_int_equal(corosync_conf_edit_address(old, "hostA", 1, "10.79.0.71", &edited), -ENOENT);
	assert_int_equal(corosync_conf_edit_address(old, "hostA", 0, "10.79.0.71", &edited), 0);
	text = update(three, 3, buf_str(&edited));
	corosync_conf_parse_nodes(text, &nodes);
	assert_int_equal(nodes.n, 3);
	assert_string_equal(nodes.node[0].addresses[0], "10.79.0.71");
	assert_true(corosync_node_is_edited(&nodes, &nodes.node[0], &three[0]));
	assert_false(corosync_node_is_edited(&nodes, &nodes.node[1], &three[1]));
	adopted = update(reported, 2, text);
	back = update(three, 2, adopted);
	assert_string_equal(back, old);
	buf_free(&edited);
	free(old);
	free(text);
	free(adopted);
	free(back);
}

static void test_node_that_was_added_by_hand_is_kept(void **state)
{
	char *first = rendered(three, 1), *text;
	char *old = str_printf("%snodelist {\n\tnode {\n\t\tring0_addr: 10.79.0.7\n\t\tnodeid: 7\n\t}\n}\n", first);

	text = update(three, 1, old);
	assert_string_equal(text, old);
	free(first);
	free(old);
	free(text);
}

/* A file of a release without checksums still loses removed hosts, and gets new links. */
static void test_file_without_checksums_follows_the_cluster(void **state)
{
	char *text = update(redundant, 1,
			    "nodelist {\n\tnode {\n\t\tring0_addr: 10.79.0.1\n\t\tnodeid: 1\n\t}\n"
			    "\tnode {\n\t\tring0_addr: 10.79.0.3\n\t\tnodeid: 3\n\t}\n}\n");

	assert_non_null(strstr(text, "ring2_addr: 10.83.0.1\n"));
	assert_null(strstr(text, "10.79.0.3"));
	free(text);
}

/* votequorum takes either: a device that was added to two hosts ends two_node. */
static void test_qdevice_disables_two_node_option(void **state)
{
	char old[2048], want[2048];
	char *text;

	file(old, sizeof(old), "  two_node: 1\n  wait_for_all: 1\n");
	file(want, sizeof(want), "");
	text = update(three, 2, old);
	assert_true(same_but_for_checksums(text, want));
	free(text);
	/* Without two_node it is an administrator's. */
	file(old, sizeof(old), "  wait_for_all: 1\n");
	text = update(three, 2, old);
	assert_true(same_but_for_checksums(text, old));
	free(text);
}

/* While qnetd hangs, by default a lost host is missed 10 s later than it could be. */
static void test_qdevice_gets_short_timeouts(void **state)
{
	char *text =
		update(three, 3, "quorum {\n\tdevice {\n\t\tmodel: net\n\t\tnet {\n\t\t\ttimeout: 1\n\t\t}\n\t}\n}\n");

	assert_non_null(strstr(text, "\t\t}\n\t\ttimeout: 2000\n\t\tsync_timeout: 2500\n\t}\n}\n"));
	free(text);
}

static void test_corosync_conf_update_adds_missing_sections_and_rejects_bad_braces(void **state)
{
	char *text = update(three, 2, "totem {\n\tversion: 2\n}");

	assert_non_null(strstr(text, "}\nnodelist {\n\tnode {\n"));
	assert_non_null(
		strstr(text, "quorum {\n\tprovider: corosync_votequorum\n\ttwo_node: 1\n\twait_for_all: 1\n}\n"));
	free(text);
	assert_null(update(three, 2, "totem {\n"));
	assert_null(update(three, 2, "totem {\n}\n}\n"));
	assert_null(update(three, 2, "}\ntotem {\n"));
	assert_null(update(three, 0, ""));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_corosync_conf_lists_nodes_and_token_timeout),
		cmocka_unit_test(test_corosync_conf_puts_braces_at_line_ends),
		cmocka_unit_test(test_knet_link_timeout_outlasts_token_timeout),
		cmocka_unit_test(test_corosync_conf_is_not_generated_from_invalid_values),
		cmocka_unit_test(test_two_node_option_is_set_for_exactly_two_hosts),
		cmocka_unit_test(test_updated_corosync_conf_equals_fresh_one),
		cmocka_unit_test(test_corosync_conf_update_keeps_manual_settings),
		cmocka_unit_test(test_dlm_lengthens_consensus_timeout_while_it_runs),
		cmocka_unit_test(test_protocol_of_dlm_is_chosen_only_when_the_cluster_is_created),
		cmocka_unit_test(test_link_timers_follow_the_number_of_links),
		cmocka_unit_test(test_ping_interval_of_release_1_0_is_shortened),
		cmocka_unit_test(test_edited_address_is_kept_until_the_cluster_has_it),
		cmocka_unit_test(test_node_that_was_added_by_hand_is_kept),
		cmocka_unit_test(test_file_without_checksums_follows_the_cluster),
		cmocka_unit_test(test_qdevice_disables_two_node_option),
		cmocka_unit_test(test_qdevice_gets_short_timeouts),
		cmocka_unit_test(test_corosync_conf_update_adds_missing_sections_and_rejects_bad_braces),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
