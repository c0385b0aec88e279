/* A rule, as words with blanks between them. One that is read has a text that is read as the same rule, and its words
 * also go through the other readers of the firewall. */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/firewall.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define TOKENS_MAX 6

static Gantry__FirewallRule *read_rule(char *text)
{
	const char *tokens[TOKENS_MAX];
	Gantry__FirewallRule *rule = NULL;
	struct firewall_packet packet = {0};
	uint8_t address[FIREWALL_IP_BYTES];
	struct err err = {0};
	size_t n = 0;

	for (const char *list = text; firewall_parse_next_nic_ip(&list, address);)
		;
	while (text && n < TOKENS_MAX) {
		tokens[n] = strsep(&text, " ");
		firewall_mac_parse(tokens[n], address);
		firewall_service_parse(tokens[n++], &packet, NULL);
	}
	if (firewall_rule_parse(tokens, n, &rule, &err) < 0 && !*err.text)
		abort();
	return rule;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = str_printf("%.*s", (int)size, size ? (const char *)data : "");
	Gantry__FirewallRule *rule = read_rule(text), *again;

	if (!rule)
		return 0;
	_cleanup_free_ char *written = firewall_rule_to_string(rule);
	if (strpbrk(written, "\r\n\x1b"))
		abort();
	again = read_rule(written);
	if (!again || !firewall_rule_equal(rule, again))
		abort();
	gantry__firewall_rule__free_unpacked(again, NULL);
	gantry__firewall_rule__free_unpacked(rule, NULL);
	return 0;
}
