/* The watchdog's thread over /dev/null, with a driver that is played by wrappers of ioctl() and write(). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <linux/watchdog.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/selffence.h"
#include "agent/daemon/host/fence/watchdog_device.h"
#include "lib/base/clock.h"

static struct {
	atomic_int timeout_s, pretimeout_s, pretimeout_at_keepalive_s;
	atomic_bool keeps_pretimeout;
	atomic_uint keepalives, magic_closes, delay_ms;
} driver;
static char armed_file[64];

// NOLINTBEGIN(bugprone-reserved-identifier): the linker's names
int __wrap_ioctl(int fd, unsigned long request, int *value);
ssize_t __wrap_write(int fd, const void *data, size_t len);
ssize_t __real_write(int fd, const void *data, size_t len);

int __wrap_ioctl(int fd, unsigned long request, int *value)
{
	if (request == WDIOC_SETTIMEOUT)
		driver.timeout_s = *value;
	else if (request == WDIOC_SETPRETIMEOUT && !driver.keeps_pretimeout)
		driver.pretimeout_s = *value;
	else if (request == WDIOC_GETPRETIMEOUT)
		*value = driver.pretimeout_s;
	else
		return errno = EINVAL, -1;
	return 0;
}

ssize_t __wrap_write(int fd, const void *data, size_t len)
{
	if (len == 1 && *(const char *)data == 'f') {
		driver.pretimeout_at_keepalive_s = driver.pretimeout_s;
		driver.keepalives++;
		usleep(driver.delay_ms * 1000);
	}
	driver.magic_closes += len == 1 && *(const char *)data == 'V';
	return __real_write(fd, data, len);
}
// NOLINTEND(bugprone-reserved-identifier)

/* As HPE's iLO is when it is opened. */
static struct watchdog_device *start(unsigned timeout_s)
{
	driver.pretimeout_s = 9;
	driver.keepalives = driver.magic_closes = driver.delay_ms = 0;
	driver.keeps_pretimeout = false;
	snprintf(armed_file, sizeof(armed_file), "/tmp/gantry-test-watchdog-%d", (int)getpid());
	struct watchdog_device *w = watchdog_device_start("/dev/null", timeout_s, armed_file);
	watchdog_device_set_relied_on(w, true);
	return w;
}

/* Waits for the result of the first keepalive. */
static bool await_result(struct watchdog_device *w, struct err *fault)
{
	for (int i = 0; i < 3000 && !watchdog_device_is_armed(w, fault) && !*fault->text; i++)
		usleep(10'000);
	return watchdog_device_is_armed(w, fault);
}

static void test_pretimeout_is_off_before_the_first_keepalive(void **state)
{
	struct watchdog_device *w = start(10);
	struct err fault;

	watchdog_device_feed_until(w, UINT64_MAX);
	assert_true(await_result(w, &fault));
	assert_string_equal(fault.text, "");
	assert_int_equal(driver.timeout_s, 10);
	assert_int_equal(driver.pretimeout_at_keepalive_s, 0);
	assert_int_equal(access(armed_file, F_OK), 0);
	watchdog_device_stop(w, true);
	assert_int_equal(driver.magic_closes, 1);
	assert_int_equal(access(armed_file, F_OK), -1);
}

static void test_device_whose_pretimeout_stays_is_refused_and_disarmed(void **state)
{
	struct watchdog_device *w = start(10);
	struct err fault;

	driver.keeps_pretimeout = true;
	watchdog_device_feed_until(w, UINT64_MAX);
	assert_false(await_result(w, &fault));
	assert_non_null(strstr(fault.text, "9 s before its time-out"));
	watchdog_device_stop(w, false);
	assert_int_equal(driver.keepalives, 0);
	assert_true(driver.magic_closes > 0);
}

static void test_slow_keepalive_does_not_block_the_caller_and_is_reported(void **state)
{
	struct watchdog_device *w = start(4);
	struct err fault;

	driver.delay_ms = 1500;
	watchdog_device_feed_until(w, UINT64_MAX);
	while (!driver.keepalives)
		usleep(1000);
	watchdog_device_feed_until(w, UINT64_MAX);
	assert_false(watchdog_device_is_armed(w, &fault)); /* the keepalive has not returned yet */
	assert_true(await_result(w, &fault));
	assert_non_null(strstr(fault.text, "for a keepalive"));
	watchdog_device_stop(w, true);
}

static void test_keepalives_end_at_their_deadline_without_the_caller(void **state)
{
	struct watchdog_device *w = start(10);
	struct err fault;
	unsigned fed;

	watchdog_device_feed_until(w, UINT64_MAX);
	assert_true(await_result(w, &fault));
	watchdog_device_feed_until(w, clock_boot_ms() + SELFFENCE_FEED_MS);
	usleep(3 * SELFFENCE_FEED_MS * 1000);
	fed = driver.keepalives;
	usleep(3 * SELFFENCE_FEED_MS * 1000);
	assert_int_equal(driver.keepalives, fed);
	watchdog_device_stop(w, false);
	assert_int_equal(driver.magic_closes, 0);
	assert_int_equal(unlink(armed_file), 0);
}

static void test_end_of_the_agent_disarms_only_a_device_that_nobody_relies_on(void **state)
{
	struct watchdog_device *w = start(10);
	struct err fault;

	watchdog_device_set_relied_on(w, false);
	watchdog_device_feed_until(w, UINT64_MAX);
	assert_true(await_result(w, &fault));
	assert_true(driver.magic_closes > 0);
	assert_int_equal(driver.keepalives, 0);
	watchdog_device_set_relied_on(w, true);
	assert_true(await_result(w, &fault));
	assert_true(driver.keepalives > 0);
	watchdog_device_stop(w, true);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pretimeout_is_off_before_the_first_keepalive),
		cmocka_unit_test(test_device_whose_pretimeout_stays_is_refused_and_disarmed),
		cmocka_unit_test(test_slow_keepalive_does_not_block_the_caller_and_is_reported),
		cmocka_unit_test(test_keepalives_end_at_their_deadline_without_the_caller),
		cmocka_unit_test(test_end_of_the_agent_disarms_only_a_device_that_nobody_relies_on),
	};
	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
