#include "lib/view/image_url.h"

#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define BAD(...) err_set_status(err, EINVAL, STATUS(BAD_DATA), __VA_ARGS__)
#define SHOWN_CHARS 200

bool image_url_has_scheme(const char *text)
{
	return strncmp(text + strcspn(text, ":/="), "://", 3) == 0;
}

static int check_checksum_digits(const char *name, const char *sum, size_t digits, struct err *err)
{
	if (!*sum || (strlen(sum) == digits && strspn(sum, "0123456789abcdefABCDEF") == digits))
		return 0;
	return BAD("invalid %s '%.130s': it has %zu hexadecimal digits", name, sum, digits);
}

static bool is_printable_ascii(const char *text)
{
	while (*text > ' ' && *text <= '~')
		text++;
	return !*text;
}

int image_url_complete(Gantry__ImportUrl *url, struct err *err)
{
	const char *text = url->url;

	pb_set_string(&url->shown, NULL);
	if (strncasecmp(text, "http://", 7) != 0 && strncasecmp(text, "https://", 8) != 0)
		return BAD("the URL of an image begins with https:// or http://");
	if (strlen(text) > LIMIT_DOWNLOAD_URL_CHARS || !is_printable_ascii(text))
		return BAD("a URL has at most %d characters of ASCII, without blanks: write a blank as %%20",
			   LIMIT_DOWNLOAD_URL_CHARS);
	const char *authority = strchr(text, ':') + 3, *at = strrchr(authority, '@'), *host = at ? at + 1 : authority;
	/* Nobody could tell a password with a slash from a path with an @. */
	if (host >= authority + strcspn(authority, "/?#"))
		return BAD(
			"the URL's host is unclear: in a password write / as %%2F, ? as %%3F and # as %%23; after the "
			"host write @ as %%40");
	size_t len = strcspn(host, "?#");
	url->shown =
		str_printf("%.*s%.*s", (int)(authority - text), text, len < SHOWN_CHARS ? (int)len : SHOWN_CHARS, host);
	return check_checksum_digits("sha256", url->sha256, 64, err)
		       ?: check_checksum_digits("sha512", url->sha512, 128, err);
}

char *image_url_file_name(const char *url)
{
	static char *const packed[] = {".xz", ".gz", ".zst", ".bz2", ".zip", ".tar", ".tgz"};
	const char *end = url + strcspn(url, "?#"), *last = end;

	while (last > url && last[-1] != '/' && last[-1] != '@')
		last--;
	char *name = last < end ? str_printf("%.*s", (int)(end - last), last) : str_dup("download"), *dot;
	while ((dot = strrchr(name + 1, '.')) && pb_strings_contain(packed, ARRAY_SIZE(packed), dot))
		*dot = '\0';
	return name;
}
