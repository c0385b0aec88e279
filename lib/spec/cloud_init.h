/* The data for a guest's cloud-init in a domain's specification (docs/admin/cloud-init.md): its form in xl.cfg,
 * completion and checks. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"

/* Adds one item of gantry_cloud_init, such as "hostname=web1". -EINVAL: it is unknown, or given twice (only ssh_key and
 * dns may be). */
int cloud_init_parse_option(Gantry__CloudInit *c, const char *item, struct err *err);
/* Returns the items that gantry_cloud_init needs: all but the user-data, and but the instance-id if it is the domain's
 * uuid. Owner of the array and its texts: caller. */
char **cloud_init_to_option_list(const Gantry__DomainSpec *spec, size_t *ret_n);
/* Sets a missing instance-id to the domain's uuid, and a missing hostname to the domain's name. */
void cloud_init_fill_defaults(Gantry__DomainSpec *spec);
/* Call this before, for an edited domain: what its file leaves open stays as it was. */
void cloud_init_inherit_unset_fields(Gantry__DomainSpec *spec, const Gantry__DomainSpec *was);
/* Call this after: it makes a new instance-id if anything has changed, unless the user gave one. The guest reads the
 * data again only with a new one. */
void cloud_init_renew_instance_id(Gantry__DomainSpec *spec, const Gantry__DomainSpec *was);
/* Removes the instance-id, hostname and address, for a copy of the domain. */
void cloud_init_clear_identity(Gantry__DomainSpec *spec);
/* Checks the data. -EINVAL: the text begins with the key of xl.cfg. -EFBIG: the data are too large. */
int cloud_init_validate_config(const Gantry__DomainSpec *spec, struct err *err);
