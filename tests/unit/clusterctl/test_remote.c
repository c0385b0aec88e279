/* URLs, and what a remote context takes from the hosts that answer. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "clusterctl/command.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/remote/remote.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

static void test_url_has_only_https_a_host_and_a_port(void **state)
{
	static const char *const valid[][2] = {{"https://a.example/", "a.example 8443"},
					       {"a:443", "a 443"},
					       {"https://[fd00::1]:1", "fd00::1 1"},
					       {"fd00::1", "fd00::1 8443"}};
	static const char *const invalid[] = {"", "http://a", "a:0", "a:65536", "a/b", "u@a", "[::1", "a\r\nb", "a,b"};
	struct remote_endpoint e;

	for (size_t i = 0; i < ARRAY_SIZE(valid); i++) {
		assert_int_equal(remote_parse_url(valid[i][0], &e, NULL), 0);
		_cleanup_free_ char *text = str_printf("%s %d", e.address, e.port);
		assert_string_equal(text, valid[i][1]);
	}
	for (size_t i = 0; i < ARRAY_SIZE(invalid); i++)
		assert_int_equal(remote_parse_url(invalid[i], &e, NULL), -EINVAL);
}

static void test_fallback_comes_first_and_stale_host_replaces_no_ca(void **state)
{
	Gantry__CtlEndpoints cluster = GANTRY__CTL_ENDPOINTS__INIT;
	struct remote *r = remote_select("x", NULL);

	free(TAKE_PTR(r->name));
	r->context = remote_new_context();
	pb_string_append(&r->context->urls, &r->context->n_urls, "a");
	pb_string_append(&r->context->urls, &r->context->n_urls, "b");
	pb_set_string(&r->context->cluster->user, "anna");
	cluster.user = "anna";
	cluster.ca = "retired";
	assert_int_equal(remote_list_endpoints(r, NULL), 0);
	remote_on_connected(r, 1, &cluster);
	assert_string_equal(r->context->cluster->ca, "");
	assert_int_equal(remote_list_endpoints(r, NULL), 0);
	assert_string_equal(r->endpoints[0].address, "b");
	r->context->fallback_ms = 1;
	assert_int_equal(remote_list_endpoints(r, NULL), 0);
	assert_string_equal(r->endpoints[0].address, "a");
	remote_free(r);
}

static void test_token_for_gantry_hosts_goes_to_no_context(void **state)
{
	struct remote *r;

	setenv("GANTRY_HOSTS", "a", 1);
	setenv("GANTRY_TOKEN", "t", 1);
	r = remote_select("x", NULL);
	assert_null(r->token);
	remote_free(r);
}

static void test_chosen_host_is_reached_outside_the_cluster_network(void **state)
{
	Gantry__Endpoint member = GANTRY__ENDPOINT__INIT;
	struct remote r = {.context = remote_new_context(), .host = "b"};

	member.host = "b";
	member.address = "192.0.2.2";
	PB_APPEND(r.context->cluster, members, pb_clone(&member));
	pb_string_append(&r.context->urls, &r.context->n_urls, "bb.example");
	assert_int_equal(remote_list_endpoints(&r, NULL), 0);
	assert_int_equal(r.n_endpoints, 2);
	assert_string_equal(r.endpoints[1].address, "b");
	pb_string_append(&r.context->urls, &r.context->n_urls, "b.example:443");
	assert_int_equal(remote_list_endpoints(&r, NULL), 0);
	assert_int_equal(r.n_endpoints, 2);
	assert_int_equal(r.endpoints[0].port, 443);
	assert_false(r.endpoints[1].is_fallback);
	gantry__client_context__free_unpacked(r.context, NULL);
	free(r.endpoints);
}

static size_t count_endpoints_tried(const char *command, const char *option, const char *host)
{
	struct invocation inv = {.command = command_table_find(command), .args = mem_alloc(2 * sizeof(*inv.args))};
	size_t n;

	inv.args[0] = host;
	inv.n_args = host != NULL;
	if (option)
		inv.values[command_find_option(inv.command, option) - inv.command->options] = "";
	inv.remote = remote_select("x", NULL);
	free(TAKE_PTR(inv.remote->name));
	inv.remote->unverified = true;
	inv.remote->context = remote_new_context();
	pb_string_append(&inv.remote->context->urls, &inv.remote->context->n_urls, "127.0.0.1:1");
	pb_string_append(&inv.remote->context->urls, &inv.remote->context->n_urls, "127.0.0.2:1");
	assert_int_equal(invocation_get_ctl_client(&inv, &inv.client), 0);
	ctl_client_interrupt(inv.client); /* or it would wait for a host */
	assert_true(inv.command->run(&inv) < 0);
	n = inv.remote->n_endpoints;
	invocation_clear(&inv);
	return n;
}

static void test_no_other_host_is_emptied_in_place_of_the_one_that_is_down(void **state)
{
	assert_int_equal(count_endpoints_tried("shutdown", "all", "a"), 2);
	assert_int_equal(count_endpoints_tried("shutdown", "all", NULL), 1);
	assert_int_equal(count_endpoints_tried("shutdown", "all", "."), 1);
	assert_int_equal(count_endpoints_tried("host drain", NULL, "a"), 2);
	assert_int_equal(count_endpoints_tried("host drain", NULL, "."), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_url_has_only_https_a_host_and_a_port),
		cmocka_unit_test(test_fallback_comes_first_and_stale_host_replaces_no_ca),
		cmocka_unit_test(test_token_for_gantry_hosts_goes_to_no_context),
		cmocka_unit_test(test_chosen_host_is_reached_outside_the_cluster_network),
		cmocka_unit_test(test_no_other_host_is_emptied_in_place_of_the_one_that_is_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
