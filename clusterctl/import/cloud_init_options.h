/* The cloud-init options of all commands that create or change domains. */
#pragma once

#include "clusterctl/command.h"
#include "proto/domain.pb-c.h"

/* The rows for a command's option table. */
/* clang-format off */
#define CLOUD_INIT_OPTIONS \
	{"ssh-key", 0, "FILE", "SSH public keys that may log in to the guest", ARG_FILE}, \
	{"user", 0, "NAME", "the guest's user for these keys; default: that of the image", ARG_NAME}, \
	{"user-data", 0, "FILE", "a #cloud-config, or a script, for the guest", ARG_FILE}, \
	{"hostname", 0, "NAME", "the guest's host name; default: the domain's name", ARG_NAME}, \
	{"ip", 0, "ADDRESS", "the guest's address, as 192.0.2.7/24[,gateway=A][,dns=A]; default: dhcp", ARG_TEXT}
/* clang-format on */

/* Returns whether any of these options is given. */
bool cloud_init_options_given(const struct invocation *inv);
/* Parses the network of --ip: ADDRESS/PREFIX[,gateway=A][,dns=A...], or dhcp. -EINVAL. */
int cloud_init_parse_network(const char *value, Gantry__CloudInit *c, struct err *err);
/* Replaces the specification's values by those of the given options. -EINVAL: a value or a file is invalid. Also fails
 * like cmd_read_file(). */
int cloud_init_options_apply(struct invocation *inv, Gantry__DomainSpec *spec);
