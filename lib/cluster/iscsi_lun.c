#include "lib/cluster/iscsi_lun.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "proto/model.pb-c.h"

#define LUN_MAX 16383 /* maximum of SCSI's flat addressing */
#define CHAP_MAX 255
/* Maximum length of iSCSI names, RFC 7143. */
#define TARGET_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:-_"

static int fail_invalid_iscsi_address(const char *what, const char *text, struct err *err)
{
	return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_USAGE, "'%.200s': %s; use %s", text, what,
			      ISCSI_SCHEME "PORTAL[,PORTAL]/IQN[/LUN]");
}

/* Reads an IP address with an optional port. Names are invalid: the storage would depend on DNS. */
static bool parse_iscsi_portal(const char *text, size_t len, struct iscsi_lun *ret)
{
	size_t at = ret->n_portals;
	unsigned char binary[16];
	char *address, *port;

	if (at == ISCSI_PORTALS_MAX || len >= sizeof(ret->portals[at].address))
		return false;
	snprintf(ret->portals[at].text, sizeof(ret->portals[at].text), "%.*s", (int)len, text);
	address = ret->portals[at].address;
	snprintf(address, sizeof(ret->portals[at].address), "%.*s", (int)len - (*text == '['), text + (*text == '['));
	port = strchr(address, *text == '[' ? ']' : ':');
	if (!port && *text == '[')
		return false;
	if (port) {
		*port++ = '\0';
		port += *text == '[' && *port == ':';
		if (strspn(port, "0123456789") != strlen(port))
			return false;
	}
	ret->n_portals++;
	return inet_pton(*text == '[' ? AF_INET6 : AF_INET, address, binary) == 1;
}

bool iscsi_portal_is_valid(const char *text, size_t len)
{
	struct iscsi_lun one = {0};

	return parse_iscsi_portal(text, len, &one);
}

int iscsi_lun_parse(const char *text, struct iscsi_lun *ret, struct err *err)
{
	const char *at = text + strlen(ISCSI_SCHEME);
	size_t len;
	char *end;

	*ret = (struct iscsi_lun){0};
	if (strncmp(text, ISCSI_SCHEME, strlen(ISCSI_SCHEME)) != 0)
		return fail_invalid_iscsi_address("not a disk of a SAN", text, err);
	do {
		len = strcspn(at, ",/");
		if (!parse_iscsi_portal(at, len, ret))
			return fail_invalid_iscsi_address("invalid portals (up to 4 IP addresses)", text, err);
		at += len;
	} while (*at++ == ',');
	len = at[-1] == '/' ? strspn(at, TARGET_CHARS) : 0;
	if (len < 5 || len >= sizeof(ret->target) ||
	    (strncmp(at, "iqn.", 4) && strncmp(at, "eui.", 4) && strncmp(at, "naa.", 4)))
		return fail_invalid_iscsi_address("missing or invalid name of the iSCSI target", text, err);
	snprintf(ret->target, sizeof(ret->target), "%.*s", (int)len, at);
	at += len;
	if (*at == '\0')
		return 0;
	ret->number = (unsigned)strtoul(at + 1, &end, 10);
	if (*at != '/' || at[1] < '0' || at[1] > '9' || *end || ret->number > LUN_MAX)
		return fail_invalid_iscsi_address("the LUN is not a number", text, err);
	return 0;
}

bool iscsi_account_is_valid(const char *user, const char *secret)
{
	const char *const texts[] = {user, secret};

	/* The records of open-iscsi have one line per value, without trailing blanks. */
	for (size_t i = 0; i < 2; i++)
		for (const char *c = texts[i]; *c; c++)
			if (*c <= ' ' || *c > '~')
				return false;
	return !*user == !*secret && strlen(user) <= CHAP_MAX && strlen(secret) <= CHAP_MAX;
}

bool iscsi_lun_equal(const char *a, const char *b)
{
	struct iscsi_lun one, other;

	return iscsi_lun_parse(a, &one, NULL) == 0 && iscsi_lun_parse(b, &other, NULL) == 0 &&
	       strcmp(one.target, other.target) == 0 && one.number == other.number;
}

char *iscsi_lun_to_string(const struct iscsi_lun *lun)
{
	struct buf text = {0};
	char *result;

	for (size_t i = 0; i < lun->n_portals; i++)
		buf_printf(&text, "%s%s", i ? "," : ISCSI_SCHEME, lun->portals[i].text);
	buf_printf(&text, "/%s/%u", lun->target, lun->number);
	result = str_dup(buf_str(&text));
	buf_free(&text);
	return result;
}
