/* Completes the specification of a domain. */
#pragma once

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Fills in what the file leaves open; the uuid and the MAC addresses come from `like` if there is one. */
void domain_fill_defaults(Gantry__DomainSpec *spec, const Gantry__DomainSpec *like);
/* The same with a random UUID and MAC addresses, to check or convert a file without a cluster. -EINVAL, status
 * 65: the result is not a valid domain. -EIO: there are no random numbers. */
int domain_complete_and_check_spec(Gantry__DomainSpec *spec, const Gantry__DomainSpec *like, struct err *err);
/* Checks a file, and gives it the defaults with which it can be compared to a domain. A new UUID and new MAC addresses
 * are left to clusterd. Fails like domain_complete_and_check_spec(). */
int domain_prepare_request(Gantry__DomainSpec *spec, const Gantry__DomainSpec *like, struct err *err);
/* Checks whether cloud-init will understand the user-data. name: for errors, which have line and column. -EINVAL,
 * status 65. */
int cloud_init_check_user_data(const char *name, const char *text, struct err *err);
