/* Keeps the IP addresses of the infrastructure's DNS names. One name at a time is resolved, in the thread pool. An
 * address stays for a while after its name has lost it, and for as long as the name cannot be resolved. */
#pragma once

#include <uv.h>

#include "hypervisor/network/infra_scan.h"

struct infra_names;

/* changed() is called when a name has another result than before. The object lives as long as the loop. */
struct infra_names *infra_names_new(uv_loop_t *loop, void (*changed)(void *data), void *data);
/* Sets the names, from a sorted list, and resolves those that are due. Call it every few seconds. */
void infra_names_update(struct infra_names *names, const struct infra_list *wanted);
/* Appends the addresses of a name. -EAGAIN: its first lookup has not ended; -ENOENT: it has never been resolved. */
int infra_names_get(const struct infra_names *names, const char *name, struct infra_list *ret, struct err *err);
