/* What a guest has on its disk gives an entry or an error. The input is a series of files, each a line with its path
 * and then its text, with form feeds between them. It is also read as a disk and as a kernel. */
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/boot/boot_image.h"
#include "lib/boot/guest_journal.h"
#include "tests/unit/lib/boot/text_files.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = str_printf("%.*s", (int)size, (const char *)data);
	const struct boot_image image = {read_buffer, &(struct buf){(uint8_t *)data, size}};
	struct boot_entry entry = {0};
	struct err err = {0};

	if (boot_menu_choose(TEXT_FILES(text), size % 4 ? "" : "1>0", &entry, &err) == 0 ? !*entry.kernel : !*err.text)
		abort();
	boot_entry_clear(&entry);
	free(boot_option_value(text, "--entry", ""));
	boot_image_read_layout(&image, &(struct boot_layout){0}, &err);
	boot_image_check_boot_sector(&image, false, &(bool){false}, &err);
	boot_image_check_kernel(&image, "it", true, &err);
	free(guest_journal_read(&image, 1024).records);
	return 0;
}
