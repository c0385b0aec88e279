/* From the boot loader's 32 bits to 64, and to bare_main().
 *
 * The image is flat, and its header says where it goes (Multiboot Specification 0.6.96, 3.1):
 * no loader has to know ELF of 64 bits.
 */
#define MAGIC 0x1badb002
#define FLAGS 0x00010002 /* wants to know the memory; has addresses in the header */

#define PRESENT_WRITABLE 0x3
#define LARGE_PAGE 0x83
#define CR0_PAGING 0x80000000
#define CR4_PAE 0x20
#define EFER 0xc0000080
#define EFER_LONG_MODE 0x100

	.section .head, "ax"
	.align 4
header:
	.long MAGIC, FLAGS, -(MAGIC + FLAGS)
	.long header, image_start, image_file_end, image_end, entry

	.code32
	.globl entry
entry:
	cld
	movl $stack_top, %esp
	movl %ebx, %ebp /* struct multiboot_info */

	/* The first 4 GiB are where they are: four tables of 512 pages of 2 MiB. */
	movl $paging_low, %edi
	movl $LARGE_PAGE, %eax
	movl $2048, %ecx
1:	movl %eax, (%edi)
	addl $0x200000, %eax
	addl $8, %edi
	loop 1b
	movl $(paging_low + PRESENT_WRITABLE), %eax
	movl $paging_third, %edi
	movl $4, %ecx
2:	movl %eax, (%edi)
	addl $4096, %eax
	addl $8, %edi
	loop 2b
	movl $(paging_third + PRESENT_WRITABLE), paging_top

	movl $CR4_PAE, %eax
	movl %eax, %cr4
	movl $paging_top, %eax
	movl %eax, %cr3
	movl $EFER, %ecx
	rdmsr
	orl $EFER_LONG_MODE, %eax
	wrmsr
	movl %cr0, %eax
	orl $CR0_PAGING, %eax
	movl %eax, %cr0
	lgdt segments_pointer
	ljmp $8, $entry64

	.code64
entry64:
	movl $16, %eax
	movl %eax, %ds
	movl %eax, %es
	movl %eax, %ss
	movl %ebp, %edi
	call bare_main
3:	hlt
	jmp 3b

	.section .rodata
	.align 8
segments:
	.quad 0
	.quad 0x00209a0000000000 /* 8: code of 64 bits */
	.quad 0x0000920000000000 /* 16: data */
segments_pointer:
	.word . - segments - 1
	.long segments

	.bss
	.align 4096
paging_third:
	.skip 4096
paging_low:
	.skip 4 * 4096
	.skip 16384
stack_top:

	.section .note.GNU-stack, "", @progbits
