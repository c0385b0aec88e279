/* The errors of QEMU and qemu-img by which programs decide. Pure. Most of them have the class GenericError, and the
 * programs have one exit status for all, so only the text tells them apart. No other code may search in these texts. */
#pragma once

/* Returns the errno for an error, or for the output of a program that failed: ENOENT: there is no such thing; EEXIST:
 * there is one already; EAGAIN: another process or the guest still holds it; EREMOTEIO: any other error. text: may be
 * NULL. Cannot fail. */
int qemu_error_to_errno(const char *text);
