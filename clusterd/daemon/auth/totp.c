#include "clusterd/daemon/auth/totp.h"

#include <errno.h>
#include <liboath/oath.h>
#include <openssl/crypto.h>
#include <qrencode.h>
#include <string.h>
#include <sys/random.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define STEP_MS 30000
#define DIGITS 6
#define SECRET_BYTES 20
#define SECRET_MIN_CHARS 26 /* 128 bits */

/* Appends a name to a URI. A ':' would end the issuer's part of the label. */
static void append_uri_escaped(struct buf *uri, const char *name)
{
	for (const char *p = name; *p; p++)
		buf_printf(uri, strchr("+:@", *p) ? "%%%02X" : "%c", *p);
}

static int draw_totp_qr_code(Gantry__CtlFactorOffer *offer, struct err *err)
{
	QRcode *qr = QRcode_encodeString8bit(offer->uri, 0, QR_ECLEVEL_L);
	struct buf rows = {0};

	if (!qr)
		return err_set(err, EIO, "cannot make the QR code: %s", strerror(errno));
	for (int i = 0; i < qr->width * qr->width; i++)
		buf_printf(&rows, "%c%s", qr->data[i] & 1 ? '#' : '.', (i + 1) % qr->width ? "" : "\n");
	pb_set_string(&offer->qr, buf_str(&rows));
	buf_free(&rows);
	QRcode_free(qr);
	return 0;
}

int totp_new_enrollment(const char *cluster, const char *user, Gantry__CtlFactorOffer *offer, struct err *err)
{
	_cleanup_free_ char *secret = NULL;
	char random[SECRET_BYTES];
	struct buf uri = {0};

	if (getrandom(random, sizeof(random), 0) != sizeof(random) ||
	    oath_base32_encode(random, sizeof(random), &secret, NULL) != OATH_OK)
		return err_set(err, EIO, "cannot make a secret: %s", strerror(errno));
	buf_printf(&uri, "otpauth://totp/Gantry%%20");
	append_uri_escaped(&uri, cluster);
	buf_printf(&uri, ":");
	append_uri_escaped(&uri, user);
	buf_printf(&uri, "?secret=%s&issuer=Gantry%%20", secret);
	append_uri_escaped(&uri, cluster);
	pb_set_string(&offer->totp_secret, secret);
	pb_set_string(&offer->uri, buf_str(&uri));
	buf_free(&uri);
	return draw_totp_qr_code(offer, err);
}

bool totp_secret_ok(const char *secret)
{
	size_t len = strspn(secret, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567");

	return !secret[len] && len >= SECRET_MIN_CHARS && len <= LIMIT_TOTP_SECRET_CHARS;
}

uint64_t totp_match_code(const char *secret, const char *code, uint64_t now_ms)
{
	uint64_t now = now_ms / STEP_MS, found = 0;
	char typed[DIGITS], right[DIGITS + 1];
	_cleanup_free_ char *key = NULL;
	size_t n = 0, len;

	for (; *code; code++)
		if (*code != ' ' && n++ < DIGITS)
			typed[n - 1] = *code;
	if (n != DIGITS || !totp_secret_ok(secret) || oath_base32_decode(secret, strlen(secret), &key, &len) != OATH_OK)
		return 0;
	for (uint64_t step = now > 0 ? now - 1 : 0; step <= now + 1; step++)
		if (oath_hotp_generate(key, len, step, DIGITS, false, OATH_HOTP_DYNAMIC_TRUNCATION, right) == OATH_OK &&
		    CRYPTO_memcmp(typed, right, DIGITS) == 0)
			found = step;
	return found;
}
