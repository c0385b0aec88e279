#include "lib/boot/guest_fs.h"

#include <errno.h>
#include <string.h>
#include <sys/types.h>

#include <ext2fs/ext2fs.h>

#include "lib/base/cleanup.h"
#include "lib/boot/guest_journal.h"

struct guest_fs {
	struct struct_io_channel channel;
	const struct boot_image *disk;
	uint64_t offset;
	ext2_filsys ext;
	struct guest_journal journal; /* its copies are blocks of the file system here */
};

static struct guest_fs *opening; /* libext2fs passes only a name to open_channel() */

static errcode_t open_channel(const char *name, int flags, io_channel *ret)
{
	*ret = &opening->channel;
	return 0;
}

static errcode_t leave_channel_alone(io_channel channel)
{
	return 0;
}

static errcode_t set_block_size(io_channel channel, int size)
{
	channel->block_size = size;
	return 0;
}

/* A negative count is in bytes. */
static errcode_t read_blocks64(io_channel channel, unsigned long long block, int count, void *buffer)
{
	const struct guest_fs *fs = channel->private_data;
	const size_t size = (size_t)channel->block_size, len = count < 0 ? (size_t)-count : (size_t)count * size;
	int rc = fs->disk->read(fs->disk->data, memset(buffer, 0, len), len, fs->offset + block * size, NULL);

	for (size_t i = 0; rc == 0 && i < len / size; i++) {
		const struct journal_record *newer = guest_journal_find(&fs->journal, block + i);
		char *part = (char *)buffer + i * size;

		if (newer)
			rc = fs->disk->read(fs->disk->data, part, size, fs->offset + newer->copy * size, NULL);
		if (newer && newer->escaped)
			memcpy(part, GUEST_JOURNAL_MAGIC, sizeof(GUEST_JOURNAL_MAGIC) - 1);
	}
	return -rc;
}

static errcode_t read_blocks(io_channel channel, unsigned long block, int count, void *buffer)
{
	return read_blocks64(channel, block, count, buffer);
}

struct guest_fs *guest_fs_open(const struct boot_image *disk, uint64_t offset)
{
	static struct struct_io_manager manager = {.magic = EXT2_ET_MAGIC_IO_MANAGER,
						   .name = "guest",
						   .open = open_channel,
						   .close = leave_channel_alone,
						   .flush = leave_channel_alone,
						   .set_blksize = set_block_size,
						   .read_blk = read_blocks,
						   .read_blk64 = read_blocks64};
	_cleanup_free_ struct guest_fs *fs = opening = mem_alloc(sizeof(*fs));

	*fs = (struct guest_fs){
		{.magic = EXT2_ET_MAGIC_IO_CHANNEL, .manager = &manager, .private_data = fs}, disk, offset};
	initialize_ext2_error_table();
	/* The checksums of a file system that is mounted, or has crashed, need not fit. */
	if (ext2fs_open("disk", EXT2_FLAG_64BITS | EXT2_FLAG_IGNORE_CSUM_ERRORS | EXT2_FLAG_SKIP_MMP, 0, 0, &manager,
			&fs->ext) != 0)
		return NULL;
	return TAKE_PTR(fs);
}

void guest_fs_replay_journal(struct guest_fs *fs)
{
	struct guest_file file = {fs, fs->ext->super->s_journal_inum};
	struct guest_journal journal =
		guest_journal_read(&(struct boot_image){guest_fs_read, &file}, fs->ext->blocksize);

	for (size_t i = 0; i < journal.n; i++) {
		blk64_t physical = 0;

		if (ext2fs_bmap2(fs->ext, file.inode, NULL, NULL, 0, journal.records[i].copy, NULL, &physical) != 0)
			journal.n = 0;
		journal.records[i].copy = physical;
	}
	fs->journal = journal;
	ext2fs_flush_icache(fs->ext);
}

void guest_fs_close(struct guest_fs *fs)
{
	if (!fs)
		return;
	ext2fs_free(fs->ext);
	free(fs->journal.records);
	free(fs);
}

static bool find_inode(struct guest_fs *fs, const char *path, ext2_ino_t *ret)
{
	if (*path == '(' && strchr(path, ')'))
		path = strchr(path, ')') + 1;
	return ext2fs_namei_follow(fs->ext, EXT2_ROOT_INO, EXT2_ROOT_INO, path, ret) == 0 ||
	       (strncmp(path, "/boot/", strlen("/boot/")) == 0 &&
		ext2fs_namei_follow(fs->ext, EXT2_ROOT_INO, EXT2_ROOT_INO, path + strlen("/boot"), ret) == 0);
}

bool guest_fs_find(struct guest_fs *fs, const char *path, struct guest_file *ret)
{
	struct ext2_inode inode;
	ext2_ino_t number;

	if (!find_inode(fs, path, &number) || ext2fs_read_inode(fs->ext, number, &inode) != 0 ||
	    !LINUX_S_ISREG(inode.i_mode))
		return false;
	*ret = (struct guest_file){fs, number, EXT2_I_SIZE(&inode)};
	return true;
}

int guest_fs_read(void *file, void *buffer, size_t len, uint64_t offset, struct err *err)
{
	const struct guest_file *f = file;
	ext2_file_t opened;
	unsigned got;
	errcode_t code = ext2fs_file_open(f->fs->ext, f->inode, 0, &opened);

	if (code == 0) {
		code = ext2fs_file_llseek(opened, offset, EXT2_SEEK_SET, NULL)
			       ?: ext2fs_file_read(opened, buffer, (unsigned)len, &got);
		ext2fs_file_close(opened);
	}
	return code ? err_set(err, ENOEXEC, "its file system is damaged (%s): run fsck on it", error_message(code)) : 0;
}

int guest_fs_append(struct guest_file *file, struct buf *ret, struct err *err)
{
	void *end = memset(buf_reserve(ret, file->size + 1), 0, file->size + 1);

	ret->len += file->size;
	return guest_fs_read(file, end, file->size, 0, err);
}

char *guest_fs_read_text(void *fs, const char *path)
{
	struct guest_file file;

	if (!guest_fs_find(fs, path, &file) || file.size > LIMIT_BOOT_TEXT_BYTES)
		return NULL;
	_cleanup_free_ char *text = mem_alloc(file.size + 1);
	return guest_fs_read(&file, text, file.size, 0, NULL) == 0 ? str_dup(text) : NULL;
}

static int append_name(struct ext2_dir_entry *entry, int offset, int block_size, char *block, void *data)
{
	struct buf *names = data;

	buf_printf(names, "%.*s\n", ext2fs_dirent_name_len(entry), entry->name);
	return names->len > LIMIT_BOOT_TEXT_BYTES ? DIRENT_ABORT : 0;
}

char *guest_fs_list(void *fs, const char *directory)
{
	struct buf names = {0};
	ext2_ino_t number;
	char *text = NULL;

	if (find_inode(fs, directory, &number) &&
	    ext2fs_dir_iterate(((struct guest_fs *)fs)->ext, number, 0, NULL, append_name, &names) == 0 &&
	    names.len <= LIMIT_BOOT_TEXT_BYTES)
		text = str_dup(buf_str(&names));
	buf_free(&names);
	return text;
}
