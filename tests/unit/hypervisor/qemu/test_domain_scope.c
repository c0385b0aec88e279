/* Requests for scopes. The test plays systemd on the thread of the loop, so a request that blocked the loop would hang.
 * tests/lab/packages/test_packages.py has the real one. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/un.h>
#include <systemd/sd-bus.h>
#include <unistd.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "hypervisor/qemu/domain_scope.h"
#include "lib/base/buf.h"

static const struct domain_cgroup capped = {200, 50000, 100000, 4096}, uncapped = {100, 0, 100000, 4096};
static struct domain_scopes scopes;
static int listener = -1;
static struct buf calls; /* of the last connection */

static void record_property(sd_bus_message *m)
{
	const char *name, *type, *text;
	uint64_t number;

	assert_true(sd_bus_message_read(m, "s", &name) > 0 && sd_bus_message_peek_type(m, NULL, &type) > 0);
	if (strcmp(type, "t") == 0 && sd_bus_message_read(m, "v", "t", &number) > 0) {
		buf_printf(&calls, "%s=%" PRId64 " ", name, (int64_t)number);
	} else if (strcmp(type, "as") == 0) {
		sd_bus_message_enter_container(m, 'v', "as");
		sd_bus_message_enter_container(m, 'a', "s");
		while (sd_bus_message_read(m, "s", &text) > 0)
			buf_printf(&calls, "%s=%s ", name, text);
		sd_bus_message_exit_container(m);
		sd_bus_message_exit_container(m);
	} else {
		sd_bus_message_skip(m, "v");
	}
}

static int on_call(sd_bus_message *m, void *create_error, sd_bus_error *error)
{
	bool create = sd_bus_message_is_method_call(m, NULL, "StartTransientUnit");
	const char *unit;

	assert_string_equal(sd_bus_message_get_signature(m, true), create ? "ssa(sv)a(sa(sv))" : "sba(sv)");
	if (create && create_error)
		return sd_bus_error_set(error, create_error, "refused by the test");
	sd_bus_message_read(m, create ? "ss" : "sb", &unit, NULL);
	buf_printf(&calls, "%s %s ", sd_bus_message_get_member(m), unit);
	sd_bus_message_enter_container(m, 'a', "(sv)");
	for (; sd_bus_message_enter_container(m, 'r', "sv") > 0; sd_bus_message_exit_container(m))
		record_property(m);
	return sd_bus_reply_method_return(m, "");
}

/* Serves one connection, and lets the loop take the result. create_error: the reply to StartTransientUnit, or NULL. */
static void serve(const char *create_error)
{
	int fd = accept(listener, NULL, NULL), rc;
	sd_bus *bus;

	buf_free(&calls);
	assert_true(fd >= 0 && sd_bus_new(&bus) >= 0 && sd_bus_set_fd(bus, fd, fd) >= 0);
	sd_bus_set_server(bus, true, (sd_id128_t){.bytes = {1}});
	sd_bus_add_object(bus, NULL, "/org/freedesktop/systemd1", on_call, (void *)create_error);
	assert_true(sd_bus_start(bus) >= 0);
	while ((rc = sd_bus_process(bus, NULL)) >= 0)
		if (rc == 0)
			sd_bus_wait(bus, UINT64_MAX);
	sd_bus_close_unref(bus);
	uv_run(scopes.loop, UV_RUN_ONCE);
}

static int listen_as_systemd(void **state)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int len = snprintf(address.sun_path + 1, sizeof(address.sun_path) - 1, "gantry-test-%d", getpid());

	scopes.loop = uv_default_loop();
	scopes.address = str_printf("unix:abstract=%s", address.sun_path + 1);
	listener = socket(AF_UNIX, SOCK_STREAM, 0);
	setsockopt(listener, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){.tv_sec = 15}, sizeof(struct timeval));
	return bind(listener, (struct sockaddr *)&address, offsetof(struct sockaddr_un, sun_path) + 1 + len)
		       ?: listen(listener, 8);
}

static struct domain_scope *requested(const char *uuid)
{
	struct domain_scope *scope = domain_scope_new_systemd_handle(&scopes, uuid, "web1", 77);

	assert_int_equal(domain_scope_set_cgroup_limits(scope, &capped, NULL), 0);
	return scope;
}

static void assert_called(const char *text)
{
	if (!strstr(buf_str(&calls), text))
		fail_msg("no '%s' in '%s'", text, buf_str(&calls));
}

static void test_domain_systemd_scope_is_created_with_limits_and_shutdown_ordering(void **state)
{
	struct domain_scope *scope = requested("a");

	serve(NULL);
	assert_called("StartTransientUnit gantry-a-77.scope ");
	assert_called("Before=gantry-domains.service Before=gantry-agent.service ");
	assert_called("CPUWeight=200 CPUQuotaPerSecUSec=500000 CPUQuotaPeriodUSec=100000 MemoryMax=4096 ");
	domain_scope_free_systemd_handle(scope);
}

static void test_limit_change_during_systemd_scope_creation_is_applied_afterwards(void **state)
{
	struct domain_scope *scope = requested("a");

	assert_int_equal(domain_scope_set_cgroup_limits(scope, &uncapped, NULL), 0);
	serve(NULL);
	serve("org.freedesktop.systemd1.UnitExists");
	assert_called("SetUnitProperties gantry-a-77.scope CPUWeight=100 CPUQuotaPerSecUSec=-1 ");
	assert_null(scopes.queue);
	domain_scope_free_systemd_handle(scope);
}

static void test_denied_systemd_scope_creation_is_reported_and_retried(void **state)
{
	struct domain_scope *scope = requested("a");
	struct err err;

	serve(SD_BUS_ERROR_ACCESS_DENIED);
	assert_int_equal(domain_scope_set_cgroup_limits(scope, &capped, &err), -EACCES);
	assert_non_null(strstr(err.text, "gantry-a-77.scope: refused by the test"));
	serve(NULL);
	assert_called("StartTransientUnit");
	domain_scope_free_systemd_handle(scope);
}

static void test_queued_systemd_scope_request_of_stopped_domain_is_dropped(void **state)
{
	struct domain_scope *running = requested("a"), *dropped = requested("b"), *last = requested("c");

	domain_scope_free_systemd_handle(running);
	domain_scope_free_systemd_handle(dropped);
	serve(NULL);
	serve(NULL);
	assert_called("gantry-c-77.scope");
	assert_null(scopes.queue);
	domain_scope_free_systemd_handle(last);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_domain_systemd_scope_is_created_with_limits_and_shutdown_ordering),
		cmocka_unit_test(test_limit_change_during_systemd_scope_creation_is_applied_afterwards),
		cmocka_unit_test(test_denied_systemd_scope_creation_is_reported_and_retried),
		cmocka_unit_test(test_queued_systemd_scope_request_of_stopped_domain_is_dropped),
	};

	return cmocka_run_group_tests(tests, listen_as_systemd, NULL);
}
