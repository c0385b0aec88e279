/* The offsets are those of the UEFI specification (chapter 5), of Linux's x86 boot protocol, and of Multiboot 0.6. */
#include "lib/boot/boot_image.h"

#include <elf.h>
#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"

#define SECTOR 512
#define MBR_CODE_BYTES 440
#define MBR_ENTRY(sector, i) ((sector) + 446 + 16 * (i))
#define MBR_ACTIVE 0x80
#define MBR_TYPE_GPT 0xee
#define LINUX_SETUP_SECTORS 0x1f1
#define LINUX_ENTRY 0x200
#define LINUX_MAGIC 0x202
#define LINUX_VERSION_POINTER 0x20e
#define LINUX_LOAD_FLAGS 0x211
#define MULTIBOOT_MAGIC 0x1badb002
#define KERNEL_HEADER_BYTES 8192
#define XEN_NOTE_PVH_ENTRY 18

static uint64_t little_endian(const uint8_t *bytes, size_t len)
{
	uint64_t value = 0;

	while (len-- > 0)
		value = value << 8 | bytes[len];
	return value;
}

static int read_image(const struct boot_image *image, void *buffer, size_t len, uint64_t offset, struct err *err)
{
	memset(buffer, 0, len);
	return offset > INT64_MAX / 2 ? 0 : image->read(image->data, buffer, len, offset, err);
}

/* ---- disks ---- */

static bool has_boot_signature(const uint8_t *sector)
{
	return sector[SECTOR - 2] == 0x55 && sector[SECTOR - 1] == 0xaa;
}

static void add_partition(struct boot_layout *layout, uint64_t sector)
{
	if (sector != 0 && layout->n < LIMIT_BOOT_PARTITIONS)
		layout->offsets[layout->n++] = sector * SECTOR;
}

static int read_gpt(const struct boot_image *disk, struct boot_layout *layout, struct err *err)
{
	uint8_t header[SECTOR], entry[40];
	int rc = read_image(disk, header, SECTOR, SECTOR, err);
	const uint64_t table = little_endian(header + 72, 8) * SECTOR, size = little_endian(header + 84, 4),
		       count = memcmp(header, "EFI PART", 8) == 0 ? little_endian(header + 80, 4) : 0;

	for (size_t i = 0; rc == 0 && i < count && i < LIMIT_BOOT_PARTITIONS; i++) {
		rc = read_image(disk, entry, sizeof(entry), table + i * size, err);
		if (!mem_is_zero(entry, 16))
			add_partition(layout, little_endian(entry + 32, 8));
	}
	return rc;
}

static uint64_t first_sector_of(const uint8_t *entry)
{
	return little_endian(entry + 8, 4);
}

static int read_logical_partitions(const struct boot_image *disk, uint64_t extended, struct boot_layout *layout,
				   struct err *err)
{
	uint8_t table[SECTOR];
	uint64_t link = 0;

	for (size_t i = 0; i == 0 || (link != 0 && i < LIMIT_BOOT_PARTITIONS); i++) {
		int rc = read_image(disk, table, SECTOR, (extended + link) * SECTOR, err);

		if (rc < 0 || !has_boot_signature(table))
			return rc;
		add_partition(layout, extended + link + first_sector_of(MBR_ENTRY(table, 0)));
		link = first_sector_of(MBR_ENTRY(table, 1));
	}
	return 0;
}

int boot_image_read_layout(const struct boot_image *disk, struct boot_layout *ret, struct err *err)
{
	uint8_t mbr[SECTOR];
	int rc = read_image(disk, mbr, SECTOR, 0, err);

	*ret = (struct boot_layout){.n = 1};
	for (size_t i = 0; rc == 0 && has_boot_signature(mbr) && i < 4; i++)
		if (MBR_ENTRY(mbr, i)[0] == MBR_ACTIVE)
			add_partition(ret, first_sector_of(MBR_ENTRY(mbr, i)));
	for (size_t i = 0; rc == 0 && has_boot_signature(mbr) && i < 4; i++) {
		const uint8_t *entry = MBR_ENTRY(mbr, i), type = entry[4];

		if (type == MBR_TYPE_GPT)
			rc = read_gpt(disk, ret, err);
		else if (type == 0x05 || type == 0x0f || type == 0x85)
			rc = read_logical_partitions(disk, first_sector_of(entry), ret, err);
		else if (type != 0 && entry[0] != MBR_ACTIVE)
			add_partition(ret, first_sector_of(entry));
	}
	return rc;
}

int boot_image_check_boot_sector(const struct boot_image *disk, bool uefi, bool *ret, struct err *err)
{
	/* parted writes code into each new table, which only runs the boot sector of the active partition. */
	static const uint8_t parted[] = {0xfa, 0xb8, 0x00, 0x10, 0x8e, 0xd0, 0xbc, 0x00, 0xb0};
	uint8_t mbr[SECTOR], active[SECTOR] = {0};
	int rc = read_image(disk, mbr, SECTOR, 0, err);

	*ret = has_boot_signature(mbr) && (uefi || !mem_is_zero(mbr, MBR_CODE_BYTES));
	if (!*ret || uefi || memcmp(mbr, parted, sizeof(parted)) != 0)
		return rc;
	for (size_t i = 0; rc == 0 && i < 4; i++)
		if (MBR_ENTRY(mbr, i)[0] == MBR_ACTIVE)
			rc = read_image(disk, active, SECTOR, first_sector_of(MBR_ENTRY(mbr, i)) * SECTOR, err);
	*ret = has_boot_signature(active);
	return rc;
}

/* ---- kernels ---- */

static bool has_pvh_note(const uint8_t *notes, size_t len)
{
	Elf32_Nhdr note;

	for (size_t at = 0; at + sizeof(note) + 4 <= len;
	     at += sizeof(note) + (note.n_namesz + 3ull) / 4 * 4 + (note.n_descsz + 3ull) / 4 * 4) {
		memcpy(&note, notes + at, sizeof(note));
		if (note.n_type == XEN_NOTE_PVH_ENTRY && memcmp(notes + at + sizeof(note), "Xen", 4) == 0)
			return true;
	}
	return false;
}

#define MEMBER(bytes, type, name) little_endian((bytes) + offsetof(type, name), sizeof(((type *)NULL)->name))
#define ELF_MEMBER(wide, bytes, type, name)                                                                            \
	((wide) ? MEMBER(bytes, Elf64_##type, name) : MEMBER(bytes, Elf32_##type, name))

static int check_elf_kernel(const struct boot_image *kernel, const uint8_t *header, const char *name, struct err *err)
{
	const bool wide = header[EI_CLASS] == ELFCLASS64;
	const size_t size = wide ? sizeof(Elf64_Phdr) : sizeof(Elf32_Phdr);
	uint64_t at = ELF_MEMBER(wide, header, Ehdr, e_phoff), count = ELF_MEMBER(wide, header, Ehdr, e_phnum);
	uint8_t notes[KERNEL_HEADER_BYTES];

	for (; count > 0 && at <= KERNEL_HEADER_BYTES - size; count--, at += size) {
		if (ELF_MEMBER(wide, header + at, Phdr, p_type) != PT_NOTE)
			continue;
		const uint64_t len = ELF_MEMBER(wide, header + at, Phdr, p_filesz);
		int rc = read_image(kernel, notes, sizeof(notes), ELF_MEMBER(wide, header + at, Phdr, p_offset), err);
		if (rc < 0 || has_pvh_note(notes, len < sizeof(notes) ? len : sizeof(notes)))
			return rc;
	}
	return err_set(err, ENOEXEC,
		       "the kernel %.200s only runs under Xen (it has no PVH entry point): install a standard kernel",
		       name);
}

/* Virtio 1.0 came with Linux 4.0, and was added to the 3.10 of RHEL 7. */
static int check_linux_has_virtio_1(const struct boot_image *kernel, const uint8_t *header, const char *name,
				    struct err *err)
{
	char version[64] = "";
	int rc = read_image(kernel, version, sizeof(version) - 1,
			    LINUX_ENTRY + little_endian(header + LINUX_VERSION_POINTER, 2), err);

	if (rc < 0 || (version[0] != '2' && version[0] != '3') || version[1] != '.' || strstr(version, ".el7"))
		return rc;
	return err_set(err, ENOEXEC,
		       "the kernel %.200s is older than Linux 4.0, and would not find the disks of a q35 machine: add "
		       "gantry_machine = \"pc\" to the configuration",
		       name);
}

int boot_image_check_kernel(const struct boot_image *kernel, const char *name, bool needs_virtio_1, struct err *err)
{
	uint8_t header[KERNEL_HEADER_BYTES];
	int rc = read_image(kernel, header, sizeof(header), 0, err);

	if (rc < 0)
		return rc;
	if (memcmp(header + LINUX_MAGIC, "HdrS", 4) == 0)
		return needs_virtio_1 ? check_linux_has_virtio_1(kernel, header, name, err) : 0;
	for (const uint8_t *p = header; p + 12 <= header + sizeof(header); p += 4)
		if (little_endian(p, 4) == MULTIBOOT_MAGIC &&
		    (uint32_t)(MULTIBOOT_MAGIC + little_endian(p + 4, 4) + little_endian(p + 8, 4)) == 0)
			return 0;
	if (memcmp(header, ELFMAG, SELFMAG) == 0)
		return check_elf_kernel(kernel, header, name, err);
	return err_set(err, ENOEXEC, "the kernel %.200s %s: install a standard kernel", name,
		       header[0] == 0x1f && header[1] == 0x8b ? "only runs under Xen (it is a gzip file)"
							      : "is neither a bzImage nor a PVH or Multiboot image");
}

void boot_image_make_reset_kernel(uint8_t ret[BOOT_RESET_KERNEL_BYTES])
{
	static const uint8_t header[] = {0xeb, 0x7e, 'H', 'd', 'r', 'S', 0x02, 0x02};	/* jmp +0x80; protocol 2.02 */
	static const uint8_t code[] = {0xba, 0xf9, 0x0c, 0xb0, 0x06, 0xee, 0xeb, 0xfe}; /* out 0xcf9, 6; jmp . */

	memset(ret, 0, BOOT_RESET_KERNEL_BYTES);
	ret[LINUX_SETUP_SECTORS] = 1;
	ret[LINUX_LOAD_FLAGS] = 1;
	memcpy(ret + LINUX_ENTRY, header, sizeof(header));
	memcpy(ret + LINUX_ENTRY + 0x80, code, sizeof(code));
}
