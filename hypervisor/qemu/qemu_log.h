/* Quotes the log of a QEMU and its helpers for a message. Pure. */
#pragma once

/* In the run directory: where QEMU writes its messages, and the output of the serial console. */
#define QEMU_LOG_FIFO "qemu.fifo"
#define QEMU_CONSOLE_FIFO "console.fifo"

#define QEMU_LOG_STARTING "starting " /* begins the agent's line with QEMU's arguments */
#define QEMU_QUOTE_BYTES 320	      /* with the terminator; leaves space in a struct err for what has failed */

/* Writes the lines of `log` that explain a failure as one line: the last errors, or the beginning of KVM's report
 * without its registers. Long lines lose their middle. warnings: they fill the rest of the space. Modifies `log`. */
void qemu_log_quote(char *log, bool warnings, char ret[QEMU_QUOTE_BYTES]);
