/* The part of the boot loader that runs in the sandbox. */
#pragma once

#include "lib/boot/bootloader.h"

/* Does the work of bootloader_read(), with reads of any size. Fails like bootloader_read(). */
int boot_search_disk(const struct boot_image *disk, const struct boot_request *request, struct boot_result *ret,
		     struct err *err);
