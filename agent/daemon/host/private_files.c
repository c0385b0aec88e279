#include "agent/daemon/host/private_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/log.h"
#include "lib/base/paths.h"

/* Subdirectories are left alone: one may be the mount point of a server that hangs. */
static void remove_permissions(const char *directory, mode_t unwanted)
{
	DIR *dir = opendir(directory);
	const struct dirent *e;
	struct stat st;

	while (dir && (e = readdir(dir)))
		if ((e->d_type == DT_REG || strcmp(e->d_name, ".") == 0) &&
		    fstatat(dirfd(dir), e->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && (st.st_mode & unwanted) &&
		    fchmodat(dirfd(dir), e->d_name, st.st_mode & ALLPERMS & ~unwanted, 0) < 0)
			log_warning("%s/%s stays open to other users: %s", directory, e->d_name, strerror(errno));
	if (dir)
		closedir(dir);
}

void private_files_repair(void)
{
	remove_permissions(PATH_STATE, S_IRWXG | S_IRWXO);
	remove_permissions(PATH_LOG, S_IRWXO);
}
