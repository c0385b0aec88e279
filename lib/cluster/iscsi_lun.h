/* The address of a disk of a SAN, as users write it and the model stores it: iscsi://PORTAL[,PORTAL]/IQN/LUN. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"

#define ISCSI_SCHEME "iscsi://"
#define ISCSI_PORTALS_MAX 4

struct iscsi_lun {
	size_t n_portals;
	struct {
		char text[64];	  /* "10.0.0.9:3261", "[fd00::9]" */
		char address[48]; /* "10.0.0.9", "fd00::9" */
	} portals[ISCSI_PORTALS_MAX];
	char target[224]; /* "iqn.2020-01.com.example:san" */
	unsigned number;
};

/* Reads an address. The default LUN is 0. -EINVAL: the text says what is invalid. */
int iscsi_lun_parse(const char *text, struct iscsi_lun *ret, struct err *err);
/* Whether the first len characters are an IP address with an optional port: "10.0.0.9:3261", "[fd00::9]". */
bool iscsi_portal_is_valid(const char *text, size_t len);
/* Whether open-iscsi can store this CHAP account: both strings or neither. */
bool iscsi_account_is_valid(const char *user, const char *secret);
/* Whether two addresses mean the same disk. Their portals may differ. */
bool iscsi_lun_equal(const char *a, const char *b);
/* Returns the address, always with the LUN. Owner: caller. */
char *iscsi_lun_to_string(const struct iscsi_lun *lun);
