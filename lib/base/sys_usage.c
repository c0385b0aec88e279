#include "lib/base/sys_usage.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define TEXT_BYTES 4096
#define SECTOR_BYTES 512 /* in a disk's stat file, whatever its own sectors are */

/* Takes ownership of path. Returns text, which is empty if the file cannot be read. */
static const char *read_kernel_stats_file(char *path, char text[TEXT_BYTES])
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd >= 0 ? read(fd, text, TEXT_BYTES - 1) : 0;

	free(path);
	text[n > 0 ? n : 0] = '\0';
	return text;
}

/* Returns the name of the directory's next entry that is hardware, or NULL. */
static const char *next_sysfs_hardware_device(DIR *directory)
{
	for (const struct dirent *entry; directory && (entry = readdir(directory));) {
		_cleanup_free_ char *link = str_printf("%s/device", entry->d_name);

		if (entry->d_name[0] != '.' && faccessat(dirfd(directory), link, F_OK, 0) == 0)
			return entry->d_name;
	}
	return NULL;
}

/* The fields: Linux, Documentation/block/stat.rst. */
static void add_host_disk_io_stats(const char *text, struct sys_disks *total)
{
	enum { READS, READ_MERGES, READ_SECTORS, READ_MS, WRITES, WRITE_MERGES, WRITE_SECTORS, WRITE_MS, FIELDS };
	uint64_t field[FIELDS];

	for (size_t i = 0; i < FIELDS; i++) {
		text += strspn(text, " ");
		if (!str_parse_number(&text, &field[i]))
			return;
	}
	total->reads += field[READS];
	total->writes += field[WRITES];
	total->read_bytes += field[READ_SECTORS] * SECTOR_BYTES;
	total->written_bytes += field[WRITE_SECTORS] * SECTOR_BYTES;
	total->read_us += field[READ_MS] * 1000;
	total->write_us += field[WRITE_MS] * 1000;
}

struct sys_disks sys_usage_sum_disk_io(const char *sys)
{
	_cleanup_free_ char *path = str_printf("%s/block", sys);
	struct sys_disks total = {0};
	DIR *directory = opendir(path);
	char text[TEXT_BYTES];

	for (const char *name; (name = next_sysfs_hardware_device(directory));)
		add_host_disk_io_stats(read_kernel_stats_file(str_printf("%s/%s/stat", path, name), text), &total);
	if (directory)
		closedir(directory);
	return total;
}

static uint64_t read_interface_counter(const char *sys, const char *name, const char *file)
{
	char text[TEXT_BYTES];

	return strtoull(read_kernel_stats_file(str_printf("%s/class/net/%s/statistics/%s", sys, name, file), text),
			NULL, 10);
}

void sys_usage_add_nic_traffic(const char *sys, const char *name, struct sys_traffic *total)
{
	total->received_bytes += read_interface_counter(sys, name, "rx_bytes");
	total->sent_bytes += read_interface_counter(sys, name, "tx_bytes");
}

struct sys_traffic sys_usage_sum_nic_traffic(const char *sys, const char *also)
{
	_cleanup_free_ char *path = str_printf("%s/class/net", sys);
	struct sys_traffic total = {0};
	DIR *directory = opendir(path);
	bool found = false;

	for (const char *name; (name = next_sysfs_hardware_device(directory)); found = true)
		sys_usage_add_nic_traffic(sys, name, &total);
	if (directory)
		closedir(directory);
	if (!found && also)
		sys_usage_add_nic_traffic(sys, also, &total);
	return total;
}

/* Returns the bytes of a line such as "MemTotal:  16384 kB". */
static uint64_t parse_meminfo_bytes(const char *text, const char *key)
{
	const char *line = strstr(text, key);

	return line ? strtoull(line + strlen(key), NULL, 10) << 10 : 0;
}

void sys_usage_read_host_memory(uint64_t *ret_bytes, uint64_t *ret_used_bytes)
{
	char text[TEXT_BYTES];

	read_kernel_stats_file(str_dup("/proc/meminfo"), text);
	*ret_bytes = parse_meminfo_bytes(text, "MemTotal:");
	*ret_used_bytes = *ret_bytes - parse_meminfo_bytes(text, "MemAvailable:");
}

static uint64_t allocated_bytes_of_open_file(pid_t pid, int fd)
{
	_cleanup_free_ char *path = str_printf("/proc/%d/fd/%d", (int)pid, fd);
	struct statx st;

	/* The process chooses the file, so never wait for a server. */
	return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_BLOCKS, &st) == 0 ? st.stx_blocks * S_BLKSIZE : 0;
}

struct sys_process_memory sys_usage_process_memory(pid_t pid, int shared_fd)
{
	char text[TEXT_BYTES];
	uint64_t in_ram;

	read_kernel_stats_file(str_printf("/proc/%d/status", (int)pid), text);
	in_ram = parse_meminfo_bytes(text, "\nRssAnon:");
	if (shared_fd >= 0)
		in_ram += allocated_bytes_of_open_file(pid, shared_fd);
	else
		in_ram += parse_meminfo_bytes(text, "\nRssShmem:") + parse_meminfo_bytes(text, "\nHugetlbPages:");
	return (struct sys_process_memory){.resident_bytes = in_ram + parse_meminfo_bytes(text, "\nRssFile:"),
					   .data_bytes = in_ram + parse_meminfo_bytes(text, "\nVmSwap:")};
}
