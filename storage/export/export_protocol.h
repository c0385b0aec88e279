/* How the agent talks to gantry-export, which owns the files of one export. It is a program of its own because the
 * user's directory may hang, and because the kernel deletes its unnamed files however it ends.
 *
 *     gantry-export BYTES RECEIPT
 *
 * It reads a VolumeGoal of BYTES bytes from its input, and prints a line EXPORT_DISK for each disk. The agent writes
 * the images to these paths and sends one byte. gantry-export completes the file and prints EXPORT_DONE. It gives up
 * at the end of its input. RECEIPT: see export_file_is_published(). */
#pragma once

#define EXPORT_PROGRAM "gantry-export"
#define EXPORT_DISK "disk "	/* PATH NAME */
#define EXPORT_PACKED "packed " /* PERCENT */
#define EXPORT_FULL "full"	/* when it gives up: the file system is full */
#define EXPORT_DONE "done"
