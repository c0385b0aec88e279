/* Whether somebody is connected to a socket, by what the kernel lists. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/unix_clients.h"

static void test_unix_socket_counts_as_in_use_until_server_closes_connection(void **state)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char directory[] = "/tmp/unix-clients-XXXXXX";
	int server = socket(AF_UNIX, SOCK_STREAM, 0), client = socket(AF_UNIX, SOCK_STREAM, 0), accepted;

	assert_non_null(mkdtemp(directory));
	snprintf(address.sun_path, sizeof(address.sun_path), "%s/a socket", directory);
	assert_int_equal(bind(server, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(server, 1), 0);
	assert_false(unix_clients_exist(address.sun_path));

	assert_int_equal(connect(client, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(unlink(address.sun_path), 0);
	assert_true(unix_clients_exist(address.sun_path));
	assert_false(unix_clients_exist(directory));
	accepted = accept(server, NULL, NULL);
	assert_true(accepted >= 0);
	assert_true(unix_clients_exist(address.sun_path));
	close(client);
	assert_true(unix_clients_exist(address.sun_path));
	close(accepted);
	assert_false(unix_clients_exist(address.sun_path));
	close(server);
	rmdir(directory);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_unix_socket_counts_as_in_use_until_server_closes_connection)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
