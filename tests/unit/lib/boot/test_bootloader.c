/* Reads kernels from disks that mke2fs and sfdisk have made. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/boot/bootloader.h"
#include "tests/unit/lib/boot/text_files.h"

/* `fs DIRECTORY MIB` puts a file system on the disk; `modules NAME...` prints an initrd. */
#define PRELUDE                                                                                                        \
	"set -e; PATH=$PATH:/usr/sbin; d=$(mktemp -d); trap 'rm -r $d' EXIT; cd $d; truncate -s 8M disk;"              \
	"fs() { mkfs.ext4 -qF -O ^has_journal -E offset=$(($2 << 20)),nodiscard -d $1 disk 1M; };"                     \
	"table() { printf \"$1\" | sfdisk -q --no-tell-kernel disk; };"                                                \
	"modules() { touch \"$@\"; ls \"$@\" | cpio --quiet -oH newc; };"                                              \
	"linux() { printf '%514sHdrS%8s\\020\\000%s' '' '' $1 > r/boot/vmlinuz-1; };"                                  \
	"mkdir -p r/boot/grub r/etc; linux 6.1; printf abcde > r/boot/initrd; ln -s boot/vmlinuz-1 r/vmlinuz;"         \
	"printf 'title a\nkernel (hd0,0)/boot/vmlinuz-1 ro\ninitrd /boot/initrd' > r/boot/grub/menu.lst;"
/* The directory /boot lacks the initrd. The file `new` has the block $b with it, and `old` without. */
#define CRASHED(mkfs, journal)                                                                                         \
	"mkfs.ext4 -qF -b 1024 " mkfs " -d r disk; edit() { debugfs -w \"$@\" disk 2> /dev/null; };"                   \
	"b=$(edit -R 'bmap /boot 0'); save() { dd if=disk of=$1 bs=1k skip=$b count=1 status=none; };"                 \
	"save new; edit -R 'unlink /boot/initrd'; save old; cat old new > both;"                                       \
	"printf \"" journal "\njc\n\" | edit -f - > /dev/null"
#define BOOTS "531 5 ro extra"

static struct boot_request request;

static int reset_request(void **state)
{
	request = (struct boot_request){"", "", "extra", "", 1 << 20, LIMIT_BOOT_MS};
	return 0;
}

/* expected: "KERNEL-BYTES INITRD-BYTES COMMAND-LINE", or a part of the error. */
static void check(const char *commands, const char *expected)
{
	_cleanup_free_ char *script = str_printf("%s %s; cat disk", PRELUDE, commands);
	FILE *maker = popen(script, "r");
	struct boot_result r = {0};
	struct buf disk = {0};
	struct err err;

	disk.len = fread(buf_reserve(&disk, 8 << 20), 1, 8 << 20, maker);
	assert_int_equal(pclose(maker), 0);
	int rc = bootloader_read(&(struct boot_image){read_buffer, &disk}, &request, &r, &err);
	_cleanup_free_ char *got =
		rc == 0 ? str_printf("%zu %zu %s", r.kernel.len, r.initrd.len, buf_str(&r.cmdline))
			: str_dup(rc == -ENOEXEC && strstr(err.text, expected) ? expected : err.text);
	assert_string_equal(got, expected);
	boot_result_free(&r);
	buf_free(&disk);
}

static void test_kernel_is_found_on_bare_and_partitioned_disks(void **state)
{
	check("fs r 0", BOOTS);
	check("table '2048,1M\n4096,1M\n'; fs r/etc 1; fs r/boot 2", BOOTS);
	check("table 'label: gpt\n2048,1M\n4096,1M\n'; fs r 2", BOOTS);
	check("table '2048,,E\n4096,1M\n8192,1M\n'; fs r 4", BOOTS);
	check("table '2048,1M\n4096,1M,L,*\n'; fs r 2; rm r/boot/initrd; fs r 1", BOOTS);
	check("echo ' /boot/initrd' >> r/boot/grub/menu.lst; fs r 0", "531 13 ro extra");
}

static void test_bootloader_args_replace_menu(void **state)
{
	request.options = "-q --offset=3145728 --kernel=/vmlinuz --ramdisk /boot/initrd --args='a b'";
	check("fs r 3", "531 5 a b");
	check("ln -sf /bin/sh r/vmlinuz; fs r 3", "has no file /vmlinuz");
}

static void test_disk_that_cannot_boot_is_explained(void **state)
{
	check("table '2048,1M\n'", "no boot sector, and no ext2");
	check("fs r/etc 0", "no boot sector, and no grub.cfg");
	check("table '2048,1M\n'; echo code 1<> disk", "0 0 ");
	check("table '2048,1M\n'; printf '\\372\\270\\0\\20\\216\\320\\274\\0\\260' 1<> disk", "no boot sector");
	check("echo | gzip > r/boot/vmlinuz-1; fs r 0", "only runs under Xen");
	check("cp /bin/true r/boot/vmlinuz-1; fs r 0", "no PVH entry point");
	check("printf '\\033' >> r/boot/grub/menu.lst; fs r 0", "/boot/initrd? does not exist");
}

static void test_size_and_time_are_limited(void **state)
{
	request.max_bytes = 535;
	check("fs r 0", "/boot/initrd is too large");
	request.timeout_ms = 0;
	check("fs r 0", "was not read within");
}

static void test_check_finds_guest_that_would_miss_its_disks(void **state)
{
	request.only_check = request.needs_virtio_1 = true;
	check("echo CONFIG_XEN=y > r/boot/config-1; fs r 0", "it has no virtio_blk");
	check("(modules ucode; modules xen-blkfront.ko | gzip) > r/boot/initrd; fs r 0", "lacks virtio_blk");
	check("(modules xen-blkfront.ko; modules virtio_blk.ko.xz | zstd) > r/boot/initrd; fs r 0", "0 0 ro extra");
	check("echo CONFIG_VIRTIO_BLK=y > r/boot/config-1; modules xen-blkfront.ko > r/boot/initrd; fs r 0",
	      "0 0 ro extra");
	check("echo CONFIG_VIRTIO_BLK=m CONFIG_VIRTIO_PCI=m > r/boot/config-1; modules virtio_blk.ko > r/boot/initrd;"
	      "fs r 0",
	      "lacks virtio_pci");
	check("table '2048,1M\n'; echo code 1<> disk", "untried boot sector");
	check("linux 3.16; fs r 0", "older than Linux 4.0");
	check("printf '/dev/xvda2 / ext4\n/dev/xvda1 none swap sw\n/dev/xvdb /srv xfs' > r/etc/fstab; fs r 0",
	      "mounts /srv from /dev/xvdb");
}

static void test_kernel_update_is_found_in_journal_after_crash(void **state)
{
	check(CRASHED("", "jo\njw -b $b old\njw -b 8000,$b both"), BOOTS);
	check(CRASHED("", "jo -c -v 3\njw -r $b\njw -b 8000,$b both"), BOOTS);
	check(CRASHED("", "jo -c -v 2\njw -b 8000,$b both"), BOOTS);
	check(CRASHED("-O ^64bit,^extent", "jo\njw -b 8000,$b both"), BOOTS);
	check(CRASHED("", "jo\njw -b $b -c new"), "/boot/initrd does not exist");
	check(CRASHED("", "jo\njw -b $b new\njw -r $b"), "/boot/initrd does not exist");
}

static void test_fstab_is_checked_on_disk_without_kernel(void **state)
{
	request.only_check = request.only_fstab = true;
	check("true", "0 0 ");
	check("rm -r r/boot; echo /dev/xvda3 /var ext4 > r/etc/fstab; fs r 0", "mounts /var from /dev/xvda3");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_kernel_is_found_on_bare_and_partitioned_disks, reset_request),
		cmocka_unit_test_setup(test_bootloader_args_replace_menu, reset_request),
		cmocka_unit_test_setup(test_disk_that_cannot_boot_is_explained, reset_request),
		cmocka_unit_test_setup(test_size_and_time_are_limited, reset_request),
		cmocka_unit_test_setup(test_check_finds_guest_that_would_miss_its_disks, reset_request),
		cmocka_unit_test_setup(test_kernel_update_is_found_in_journal_after_crash, reset_request),
		cmocka_unit_test_setup(test_fstab_is_checked_on_disk_without_kernel, reset_request),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
