/* gantry-pool: runs the file operations of a pool whose directory may hang. See dir_process.c. */
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/drivers/drivers_internal.h"

int main(void)
{
	struct stat input;

	if (fstat(STDIN_FILENO, &input) < 0 || !S_ISSOCK(input.st_mode)) {
		fputs("gantry-pool is started by gantry-agent, for a pool that the kernel mounts\n", stderr);
		return 2;
	}
	dir_process__serve(STDIN_FILENO);
	return 0;
}
