/* URLs of images. Their user and their query may be credentials. Pure. */
#pragma once

#include "lib/base/err.h"
#include "proto/import.pb-c.h"

/* Returns whether the text begins with a scheme, of any protocol. */
bool image_url_has_scheme(const char *text);
/* Checks the URL and its checksums, and sets `shown`. -EINVAL, with a status and without the URL in its text. */
int image_url_complete(Gantry__ImportUrl *url, struct err *err);
/* Returns the last part of the path, without the suffixes of packed files. Owner: caller. */
char *image_url_file_name(const char *url);
