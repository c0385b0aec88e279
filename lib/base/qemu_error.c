#include "lib/base/qemu_error.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "lib/base/cleanup.h"

/* test_qmp.c provokes each of them in the installed QEMU. */
static const struct {
	const char *text;
	int errnum;
} meanings[] = {
	{"Failed to find node with node-name='", ENOENT}, /* blockdev-del */
	{"' does not exist on device '", ENOENT},	  /* blockdev-snapshot-delete-internal-sync */
	{": snapshot not found", ENOENT},		  /* qemu-img snapshot -d */
	{"Duplicate nodes with node-name='", EEXIST},	  /* blockdev-add */
	{"Duplicate device ID '", EEXIST},		  /* device_mapping_create */
	{"Duplicate ID '", EEXIST},			  /* netdev_add */
	{"Tray of device '", EAGAIN},			  /* blockdev-remove-medium */
	{"\" lock", EAGAIN},				  /* of an image: 'Failed to get shared "write" lock' */
};

int qemu_error_to_errno(const char *text)
{
	for (size_t i = 0; text && i < ARRAY_SIZE(meanings); i++)
		if (strstr(text, meanings[i].text))
			return meanings[i].errnum;
	return EREMOTEIO;
}
