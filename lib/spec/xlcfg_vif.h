/* One NIC as xl writes it: "mac=00:16:3e:01:02:03,bridge=gbr0,rate=10Mb/s". Pure. Owner of *ret: caller. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg_disk.h"

/* Parses a NIC as in xl-network-configuration(5). -EINVAL: err has the error, *ret_offset its place in the text. note:
 * as in xlcfg_disk.h. Owner of *ret: caller. */
int xlcfg_vif_parse(const char *text, Gantry__Nic **ret, size_t *ret_offset, xlcfg_note_fn note, void *data,
		    struct err *err);
/* Reads a rate as in xl-network-configuration(5): "10Mb/s", "250KB/s@20ms". -EINVAL: it is malformed or out of
 * range. */
int xlcfg_parse_nic_rate_limit(const char *text, uint64_t *ret_bytes_per_interval, uint32_t *ret_interval_us,
			       struct err *err);
