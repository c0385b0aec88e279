/* Translates the keys of xm, Xen's older tool, into those of xl. Internal to the reader of domain files. Pure. */
#pragma once

#include "lib/spec/xlcfg_reader.h"

/* Translates nics, restart, dhcp, disks of three to five fields, and applies xm's defaults. -EINVAL: a setting is
 * invalid. */
int xm__translate_to_xlcfg(struct xlcfg_reader *r, const char *file_name);
