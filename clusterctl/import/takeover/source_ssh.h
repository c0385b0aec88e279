/* Runs commands on another host with the system's ssh, over one connection. The host's key has to be in the user's
 * known_hosts, or to have the given fingerprint. ssh never asks for a password. */
#pragma once

#include <stdint.h>

#include "clusterctl/ctl_client.h"
#include "lib/base/err.h"

struct source_ssh_options {
	const char *address;	 /* [USER@]HOST[:PORT]; the user's default is root */
	const char *fingerprint; /* "SHA256:..."; NULL: use known_hosts */
	const char *identity;	 /* file of a private key; NULL: ssh's defaults, and its agent */
};

struct source_ssh;

/* Connects. client: its loop runs while a command does, so that Ctrl-C ends the command with -EINTR. -EINVAL: the
 * address is invalid; -ENOTCONN: the host is unreachable; -EPERM: its host key is not trusted, or it refuses the login;
 * -EPROTO: its shell prints text at each login. Also fails like subprocess_run(). Owner of *ret: caller, also after an
 * error. */
int source_ssh_open(struct ctl_client *client, const struct source_ssh_options *options, struct source_ssh **ret,
		    struct err *err);
void source_ssh_close(struct source_ssh *ssh);
/* Runs a command and waits for it. Each word arrives as it is. input: for its stdin, or NULL. timeout_s 0: none. -EIO
 * with the command's own words if it fails. -ENOTCONN, status 69: the connection is lost, and its result is unknown;
 * -EFBIG: it prints too much; -EINTR: Ctrl-C. Owner of *ret (its stdout): caller. */
int source_ssh_run(void *ssh, const char *const *argv, const char *input, uint32_t timeout_s, char **ret,
		   struct err *err);
