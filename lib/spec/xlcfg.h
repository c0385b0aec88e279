/* Xen's domain configuration language (xl.cfg) <-> DomainSpec. Errors and warnings have file:line:column. Pure. Owner
 * of results: caller. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg_warnings.h"

#define XLCFG_CWD_PREFIX "./" /* begins a disk's path that is relative to the caller's directory */

/* Parses an xl.cfg file. text: the file's content; name: for messages; extra: n "k=v" arguments of the command line,
 * each appended as a line. spec_fill_defaults() has to complete the result. -EINVAL with status 65 for any error in the
 * file, including those that spec_check() finds. Paths of kernels and disks may be relative to the caller's directory.
 * Owner of *ret: caller. */
int xlcfg_parse(const char *name, const char *text, size_t len, const char *const *extra, size_t n_extra,
		Gantry__DomainSpec **ret, struct xlcfg_warnings *warnings, struct err *err);
/* Checks "KEY=VALUE" settings as far as that is possible without their domain. Fails like xlcfg_parse(). */
int xlcfg_check_settings(const char *const *settings, size_t n, struct err *err);
/* Reads what xlcfg_write() wrote of an existing domain. spec_check() is not applied: older domains may not pass it.
 * Fails like xlcfg_parse(). Owner of *ret: caller. */
int xlcfg_parse_existing_domain(const char *name, const char *text, Gantry__DomainSpec **ret, struct err *err);
/* The same for a file of xm, with xm's keys and defaults. text: the program's variables as
 * clusterctl/import/xm_program.py prints them. Errors have lines but no columns. extra may set variables of the
 * program. Fails like xlcfg_parse(). Owner of *ret: caller. */
int xlcfg_parse_xm(const char *name, const char *text, size_t len, const char *const *extra, size_t n_extra,
		   Gantry__DomainSpec **ret, struct xlcfg_warnings *warnings, struct err *err);
/* Writes a specification, including its VNC password, so that xlcfg_parse() returns the same one. Owner: caller. */
char *xlcfg_write(const Gantry__DomainSpec *spec);
