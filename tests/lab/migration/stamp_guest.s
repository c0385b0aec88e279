# A guest that is only a boot sector, for migrations between clusters, to which no kernel of a host goes along.
# 18 times a second it writes a counter into the second sector of its disk, and compares that with its memory.
# The sector has three numbers of 32 bits: the counter, how often the guest has booted, and how often they differed.
	.code16
	.set	SECTOR, 0x8000
	.set	COUNTER, 0x9000
	.set	READ, 0x0201
	.set	WRITE, 0x0301

	xor	%ax, %ax
	mov	%ax, %ds
	mov	%ax, %es
	mov	%ax, %ss
	mov	$0x7c00, %sp
	sti
	mov	$READ, %si
	call	disk
	incl	SECTOR + 4
	mov	SECTOR, %eax
	mov	%eax, COUNTER
stamp:	incl	COUNTER
	mov	COUNTER, %eax
	mov	%eax, SECTOR
	mov	$WRITE, %si
	call	disk
	hlt
	movl	$0, SECTOR
	mov	$READ, %si
	call	disk
	mov	COUNTER, %eax
	cmp	SECTOR, %eax
	je	stamp
	incl	SECTOR + 8
	jmp	stamp

# Reads or writes the sector, as %si says. The BIOS gives up on a slow disk; that is no fault of the disk's content.
disk:	mov	%si, %ax
	mov	$SECTOR, %bx
	mov	$0x0002, %cx
	mov	$0x0080, %dx
	int	$0x13
	jc	disk
	ret

	.org	510
	.word	0xaa55
