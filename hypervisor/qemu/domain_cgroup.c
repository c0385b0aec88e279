#include "hypervisor/qemu/domain_cgroup.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define FILE_BYTES_MAX 4096

static int write_cgroup_file(const char *path, const char *text)
{
	_cleanup_close_ int fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	/* The kernel takes a value in a single write. */
	return write(fd, text, strlen(text)) < 0 ? -errno : 0;
}

/* Returns whether the file already has this value, or, for cgroup.procs, this line. */
static bool cgroup_file_has_value(const char *path, const char *text)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	char have[FILE_BYTES_MAX + 1];
	ssize_t n = fd < 0 ? -1 : read(fd, have, FILE_BYTES_MAX);

	if (n < 0)
		return false;
	have[n] = '\0';
	for (char *rest = have, *line; (line = strsep(&rest, "\n"));)
		if (strcmp(line, text) == 0)
			return true;
	return false;
}

static int set_cgroup_value(const char *root, const char *name, const char *file, const char *text)
{
	_cleanup_free_ char *path = str_printf("%s/%s/%s", root, name, file);

	return cgroup_file_has_value(path, text) ? 0 : write_cgroup_file(path, text);
}

/* Enables the controllers one by one, because a kernel may lack one of them. */
static int enable_cgroup_controllers(const char *directory)
{
	_cleanup_free_ char *path = str_printf("%s/cgroup.subtree_control", directory);
	int cpu = write_cgroup_file(path, "+cpu"), memory = write_cgroup_file(path, "+memory");

	return cpu < 0 && memory < 0 ? cpu : 0;
}

int domain_cgroup_prepare_root(const char *root, struct err *err)
{
	_cleanup_free_ char *parent = str_printf("%.*s", (int)(strrchr(root, '/') - root), root);
	_cleanup_free_ char *controllers = str_printf("%s/cgroup.controllers", parent);
	int rc = 0;

	if (access(controllers, R_OK) < 0)
		return err_set(err, ENOTSUP, "there is no cgroup v2 in %s", parent);
	if (mkdir(root, 0755) < 0 && errno != EEXIST)
		return err_set(err, errno, "cannot create %s: %s", root, strerror(errno));
	rc = enable_cgroup_controllers(parent);
	if (rc == 0)
		rc = enable_cgroup_controllers(root);
	if (rc < 0)
		return err_set(err, -rc, "the kernel enables neither cpu nor memory in %s: %s", root, strerror(-rc));
	return 0;
}

int domain_cgroup_set_limits(const char *root, const char *name, pid_t pid, const struct domain_cgroup *want,
			     struct err *err)
{
	_cleanup_free_ char *directory = str_printf("%s/%s", root, name), *process = str_printf("%d", (int)pid);
	_cleanup_free_ char *weight = str_printf("%" PRIu32, want->cpu_weight),
			    *memory = str_printf("%" PRIu64, want->memory_bytes);
	_cleanup_free_ char *quota =
		want->cpu_quota_us ? str_printf("%" PRIu64 " %" PRIu64, want->cpu_quota_us, want->cpu_period_us)
				   : str_printf("max %" PRIu64, want->cpu_period_us);
	const struct {
		const char *file, *text;
	} settings[] = {{"cpu.weight", weight}, {"cpu.max", quota}, {"memory.max", memory}, {"cgroup.procs", process}};
	int rc = 0;

	if (mkdir(directory, 0755) < 0 && errno != EEXIST)
		return err_set(err, errno, "cannot create %s: %s", directory, strerror(errno));
	for (size_t i = 0; i < ARRAY_SIZE(settings) - (pid == 0); i++) {
		int one = set_cgroup_value(root, name, settings[i].file, settings[i].text);
		if (one < 0 && rc == 0)
			rc = err_set(err, -one, "%s/%s does not accept '%s': %s", directory, settings[i].file,
				     settings[i].text, strerror(-one));
	}
	return rc;
}

int domain_cgroup_join(const char *root, pid_t member, pid_t pid, struct err *err)
{
	_cleanup_free_ char *mount = str_printf("%.*s", (int)(strrchr(root, '/') - root), root);
	_cleanup_free_ char *process = str_printf("%d", (int)pid), *path = str_printf("/proc/%d/cgroup", (int)member);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	char text[FILE_BYTES_MAX + 1] = "";
	char *line = fd >= 0 && read(fd, text, FILE_BYTES_MAX) > 0 ? strstr(text, "0::/") : NULL;
	int rc = line ? set_cgroup_value(mount, strsep(&line, "\n") + strlen("0::/"), "cgroup.procs", process)
		      : -ENODATA;

	return rc < 0 ? err_set(err, -rc, "cannot join the control group in %s: %s", path, strerror(-rc)) : 0;
}

void domain_cgroup_remove_empty(const char *root)
{
	DIR *dir = opendir(root);

	if (!dir)
		return;
	for (struct dirent *entry; (entry = readdir(dir));)
		if (entry->d_type == DT_DIR && entry->d_name[0] != '.')
			unlinkat(dirfd(dir), entry->d_name, AT_REMOVEDIR); /* the kernel refuses a group in use */
	closedir(dir);
}
