/* Answers of guest agents, including hostile ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qga_addresses.h"
#include "hypervisor/qemu/qga_disks.h"
#include "hypervisor/qemu/qga_parser.h"

static const struct {
	const char *text;
	bool is_reply;
} cases[] = {
	{"\xff{\"return\": 41}\n", true},
	{"\xff{\"return\": 42}\r\n", true},
	{"{\"return\": 42}\n", true}, /* guest-sync's answer has no delimiter */
	{"half a line \xff{\"return\": 42}\n", true},
	{"\xff{\"return\": 40}\n", false},
	{"\xff{\"return\": 43}\n", false},
	{"\xff{\"return\": 42}", false}, /* not ended */
	{"\xff{\"return\": \"42\"}\n", false},
	{"\xff{\"return\": 42.0}\n", false},
	{"\xff{\"return\": -42}\n", false},
	{"\xff[42]\n", false},
	{"\xff{\"error\": {\"class\": \"GenericError\", \"desc\": \"no\"}}\n", false},
	{"\n\n\n", false},
};

static void test_guest_agent_replies_are_parsed(void **state)
{
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct qga_parser whole, bytes;
		bool by_bytes = false;

		qga_parser_init(&whole);
		qga_parser_init(&bytes);
		for (const char *c = cases[i].text; *c; c++)
			by_bytes |= qga_parser_feed(&bytes, c, 1, 41, 42);
		if (qga_parser_feed(&whole, cases[i].text, strlen(cases[i].text), 41, 42) != cases[i].is_reply ||
		    by_bytes != cases[i].is_reply)
			fail_msg("%zu: %s", i, cases[i].text);
	}
}

static void test_fsfreeze_replies_are_parsed(void **state)
{
	static const struct {
		const char *text;
		enum qga_freeze freeze;
	} cases[] = {
		{"{\"return\": \"frozen\"}\n", QGA_FREEZE_FROZEN},
		{"{\"return\": 3}\n{\"return\": \"frozen\"}\n", QGA_FREEZE_FROZEN},
		{"{\"return\": \"thawed\"}\n{\"return\": 3}\n", QGA_FREEZE_THAWED},
		{"{\"error\": {\"class\": \"GenericError\", \"desc\": \"no\"}}\n", QGA_FREEZE_REFUSED},
		{"{\"return\": \"melted\"}\n", QGA_FREEZE_UNKNOWN},
		{"{\"return\": \"frozen\"}", QGA_FREEZE_UNKNOWN},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct qga_parser p = {0};
		assert_false(qga_parser_feed(&p, cases[i].text, strlen(cases[i].text), 41, 42));
		assert_int_equal(p.freeze, cases[i].freeze);
	}
}

static void test_oversized_guest_agent_reply_is_dropped(void **state)
{
	static const char reply[] = "{\"return\": 1}\n";
	struct qga_parser p;

	qga_parser_init(&p);
	for (size_t i = 0; i < 100u * LIMIT_QGA_LINE_BYTES; i++) {
		assert_false(qga_parser_feed(&p, "[", 1, 1, 1));
		assert_true(p.len <= LIMIT_QGA_LINE_BYTES);
	}
	assert_false(qga_parser_feed(&p, reply, strlen(reply), 1, 1)); /* the end of the flood's own line */
	assert_true(qga_parser_feed(&p, reply, strlen(reply), 1, 1));
}

static void test_guest_agent_ping_is_formatted_as_guest_sync_delimited(void **state)
{
	char text[QGA_QUERY_MAX];
	size_t len = qga_format_ping(text, sizeof(text), UINT32_MAX);

	assert_int_equal(len, strlen(text));
	assert_string_equal(text, "\xff{\"execute\":\"guest-sync-delimited\",\"arguments\":{\"id\":4294967295}}\n");
}

/* The first answer is shortened from that of QEMU 7.2's agent on Debian 12. */
static void test_guest_fsinfo_reveals_mounted_disks(void **state)
{
	static const struct {
		const char *line;
		enum qga_disk expected;
		const char *where;
	} rows[] = {
		{"{\"return\": [{\"name\": \"vdb1\", \"total-bytes\": 1020702720, \"mountpoint\": \"/srv\", \"disk\": "
		 "[{\"serial\": \"xvdb\", \"bus-type\": \"virtio\", \"bus\": 0, \"unit\": 0, \"pci-controller\": "
		 "{\"bus\": 4, \"slot\": 0, \"domain\": 0, \"function\": 0}, \"dev\": \"/dev/vdb1\", \"target\": 0}], "
		 "\"used-bytes\": 24576, \"type\": \"ext4\"}, {\"name\": \"vda1\", \"mountpoint\": \"/\", \"disk\": "
		 "[{\"serial\": \"xvda\"}]}]}",
		 QGA_DISK_MOUNTED, "/srv"},
		{"{\"return\": [{\"mountpoint\": \"/a\", \"disk\": [{\"serial\": \"xvda\"}, {\"serial\": \"xvdb\"}]}, "
		 "{\"mountpoint\": \"/b\\nc\", \"disk\": [{\"serial\": \"xvdb\"}]}]}",
		 QGA_DISK_MOUNTED, "/a, /b?c"},
		{"{\"return\": [{\"mountpoint\": \"/\", \"disk\": [{\"serial\": \"xvda\"}]}, {\"mountpoint\": "
		 "\"/run\", \"disk\": []}, {}]}",
		 QGA_DISK_FREE, NULL},
		{"{\"return\": []}", QGA_DISK_FREE, NULL},
		{"half \xff{\"return\": []}", QGA_DISK_FREE, NULL},
		{"{\"error\": {\"class\": \"CommandNotFound\", \"desc\": \"disabled\"}}", QGA_DISK_UNKNOWN, NULL},
		{"{\"return\": 42}", QGA_DISK_PENDING, NULL},
		{"{\"return\": {\"mountpoint\": \"/\"}}", QGA_DISK_PENDING, NULL},
		{"[[[", QGA_DISK_PENDING, NULL},
		{"", QGA_DISK_PENDING, NULL},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *where = NULL;
		if (qga_disk_parse_mounts(rows[i].line, strlen(rows[i].line), "xvdb", &where) != rows[i].expected ||
		    (!!where) != (!!rows[i].where) || (where && strcmp(where, rows[i].where) != 0))
			fail_msg("%s: %s", rows[i].line, where ? where : "-");
	}
}

/* interfaces: with ' for ". Returns the addresses, each with a space after it, or "no list". Owner: caller. */
static char *addresses_of(const char *interfaces)
{
	_cleanup_free_ char *line = str_printf("{'return': %s}", interfaces);
	Gantry__Nic nic = {.mac = (char *)"00:16:3e:00:00:0a"}, *nics = &nic;
	struct qga_addresses found;
	struct buf text = {0};

	for (char *quote; (quote = strchr(line, '\''));)
		*quote = '"';
	if (!qga_addresses_parse(line, strlen(line), &(Gantry__DomainSpec){.nics = &nics, .n_nics = 1}, &found))
		return str_dup("no list");
	for (size_t i = 0; i < found.n; i++)
		buf_printf(&text, "%s ", found.text[i]);
	return text.len > 0 ? (char *)buf_str(&text) : str_dup("");
}

static void test_guest_ip_addresses_are_parsed(void **state)
{
#define IP(text) "{'ip-address': '" text "'}, "
#define NIC(mac, addresses) "{'hardware-address': '" mac "', 'ip-addresses': [" addresses "{}]}"
	/* clang-format off */
	static const char *const rows[][2] = {
		{"[" NIC("02:42:00:00:00:01", IP("172.17.0.1")) ","
		 NIC("00:16:3E:00:00:0A", IP("2001:DB8:0::5") IP("10.0.0.5") IP("10.0.0.5")) "]",
		 "10.0.0.5 2001:db8::5 172.17.0.1 "},
		{"[" NIC("", IP("127.0.0.1") IP("::1") IP("fe80::1") IP("fe80::1%4") IP("169.254.0.9") IP("0.0.0.0")
			  IP("224.0.0.1") IP("ff02::1")) "]", ""},
		{"[" NIC("", IP("<b>10.0.0.5</b>") IP("10.0.0.5\\u001b[2J") IP("10.0.0.256") IP("")) "]", ""},
		{"[" NIC("", IP("1.0.0.1") IP("1.0.0.2") IP("1.0.0.3") IP("1.0.0.4") IP("1.0.0.5") IP("1.0.0.6")
			  IP("1.0.0.7") IP("1.0.0.8") IP("1.0.0.9")) "]",
		 "1.0.0.1 1.0.0.2 1.0.0.3 1.0.0.4 1.0.0.5 1.0.0.6 1.0.0.7 1.0.0.8 "},
		{"[1, null, {'ip-addresses': 2}, {'hardware-address': 3, 'ip-addresses': [{'ip-address': 4}]}]", ""},
		{"42", "no list"},
		{"[", "no list"},
	};
	/* clang-format on */

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *found = addresses_of(rows[i][0]);

		assert_string_equal(found, rows[i][1]);
	}
}

static void test_guest_time_is_read_and_written_in_nanoseconds(void **state)
{
	static const char replies[] = "{\"return\": 1800000000123456789}\n\xff{\"return\": 42}\n";
	struct qga_parser p = {0};
	char text[QGA_QUERY_MAX];

	assert_true(qga_parser_feed(&p, replies, strlen(replies), 41, 42));
	assert_int_equal(p.time_ms, 1800000000123);
	qga_format_set_time(text, sizeof(text), 1800000000123);
	assert_string_equal(text, "{\"execute\":\"guest-set-time\",\"arguments\":{\"time\":1800000000123000000}}\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_guest_agent_replies_are_parsed),
		cmocka_unit_test(test_guest_ip_addresses_are_parsed),
		cmocka_unit_test(test_fsfreeze_replies_are_parsed),
		cmocka_unit_test(test_guest_time_is_read_and_written_in_nanoseconds),
		cmocka_unit_test(test_oversized_guest_agent_reply_is_dropped),
		cmocka_unit_test(test_guest_agent_ping_is_formatted_as_guest_sync_delimited),
		cmocka_unit_test(test_guest_fsinfo_reveals_mounted_disks),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
