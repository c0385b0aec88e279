/* Rules for image files outside the pools (ImageFile), shared by the cluster's model, agents and clusterctl. Pure.
 */
#pragma once

#include <ctype.h>
#include <string.h>

/* The names that qemu-img uses. */
#define IMAGE_FILE_FORMATS "qcow2, raw, vmdk, vhdx, vdi, vpc"

static inline bool image_file_format_is_valid(const char *name)
{
	static const char *const formats[] = {"qcow2", "raw", "vmdk", "vhdx", "vdi", "vpc"};

	for (size_t i = 0; i < sizeof(formats) / sizeof(*formats); i++)
		if (strcmp(name, formats[i]) == 0)
			return true;
	return false;
}

/* An ISO image is a raw volume whose name ends with this. */
#define IMAGE_ISO_SUFFIX ".iso"
/* The identifier of the first descriptor of ISO 9660 and UDF. */
#define IMAGE_ISO_MAGIC_OFFSET 32769
#define IMAGE_ISO_MAGIC_BYTES 5

static inline bool image_is_iso_name(const char *name)
{
	size_t len = strlen(name), end = strlen(IMAGE_ISO_SUFFIX);

	return len > end && strcmp(name + len - end, IMAGE_ISO_SUFFIX) == 0;
}

static inline bool image_is_iso_magic(const char mark[IMAGE_ISO_MAGIC_BYTES])
{
	return memcmp(mark, "CD001", IMAGE_ISO_MAGIC_BYTES) == 0 || memcmp(mark, "BEA01", IMAGE_ISO_MAGIC_BYTES) == 0;
}

/* Whether the path is "/proc/PID/fd/N", or a file in a directory that is open there: a user's program has opened it
 * with its own rights, so agents read and write nothing that the user could not. */
static inline bool image_is_proc_fd_path(const char *path)
{
	static const char *const parts[] = {"/proc/", "/fd/"};

	for (size_t i = 0; i < sizeof(parts) / sizeof(*parts); i++) {
		if (strncmp(path, parts[i], strlen(parts[i])) != 0 || !isdigit((unsigned char)path[strlen(parts[i])]))
			return false;
		path += strlen(parts[i]);
		path += strspn(path, "0123456789");
	}
	return *path == '\0' || (*path == '/' && path[1] != '\0' && path[1] != '.' && !strchr(path + 1, '/'));
}
