/* Reads the short files in /sys that describe devices. */
#pragma once

#define SYSFS_LINE 256

/* Reads the first line of a file; "" if there is no file. Returns `line`. */
const char *sysfs_read_line(const char *directory, const char *name, char line[static SYSFS_LINE]);
/* Finds the first path that matches (glob(7)); "" if none does. Returns `found`. */
const char *sysfs_glob_first(const char *pattern, char found[static SYSFS_LINE]);
