/* Code and what is written to share no page: QEMU would translate the code anew after each write. */
ENTRY(entry)
SECTIONS
{
	. = 0x100000;
	image_start = .;
	.text : { *(.head) *(.text .text.*) }
	. = ALIGN(4096);
	.rodata : { *(.rodata .rodata.*) }
	. = ALIGN(4096);
	/* Never empty: the file has to reach image_file_end. */
	.data : { *(.data .data.*) BYTE(0) . = ALIGN(4096); }
	image_file_end = .;
	.bss : { *(.bss .bss.*) . = ALIGN(4096); }
	image_end = .;
	/DISCARD/ : { *(.note.*) *(.eh_frame) *(.comment) }
}
