/* Reads domain files in all supported formats: xl.cfg, xm's Python, libvirt's XML, and our own JSON. */
#pragma once

#include <jansson.h>

#include "clusterctl/command.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg.h"

/* Reads path ("-": stdin) with "k=v" settings (only for xl and xm), prints warnings to stderr, and completes and checks
 * the specification. rename: its new name, or NULL. Fails like domain_file_parse() or domain_complete_and_check_spec().
 * Owner of *ret: caller. */
int domain_file_read(struct invocation *inv, const char *path, const char *const *extra, size_t n_extra,
		     const char *rename, Gantry__DomainSpec **ret);
/* Reads the file without calling domain_complete_and_check_spec(). -EINVAL, -ERANGE: the file or a setting is invalid.
 * Also fails like cmd_read_file() or xm_run_config(). Owner of *ret: caller. */
int domain_file_parse(struct invocation *inv, const char *path, const char *const *extra, size_t n_extra,
		      Gantry__DomainSpec **ret);
/* Appends unsupported settings to warnings instead of printing them. Fails like domain_file_parse(). */
int domain_file_parse_with_warnings(struct invocation *inv, const char *path, const char *const *extra, size_t n_extra,
				    struct xlcfg_warnings *warnings, Gantry__DomainSpec **ret);
/* Makes the disks' paths absolute, relative to the current directory. Fails with the errno of getcwd(3). */
int domain_file_resolve_disk_path(struct invocation *inv, Gantry__Disk *disk);
/* Returns the specification as JSON for programs: enums and booleans are always included, empty values are not. New
 * reference. */
json_t *domain_file_to_json(const Gantry__DomainSpec *spec);
/* Prints it, as JSON unless the user has chosen a format. Fails like output_print_object(). */
int domain_file_print(struct invocation *inv, const Gantry__DomainSpec *spec);
/* Defines the domain in the cluster. Does not read any options of `inv`. */
struct domain_file_way {
	const char *host; /* NULL: any host */
	bool start, paused, no_ha, to_cordoned, break_reserve;
	bool dry_run; /* prints the specification that the domain would get */
	char **labels;
	size_t n_labels;
};
/* Returns the command for that, which borrows from both arguments. */
Gantry__CmdDomainCreate domain_file_create_request(Gantry__DomainSpec *spec, const struct domain_file_way *way);
/* Defines the domain in the cluster, and starts it if way->start is set. Fails like task_run(). */
int domain_file_define_in_cluster(struct invocation *inv, Gantry__DomainSpec *spec, const struct domain_file_way *way);
/* Checks whether this host has the domain's kernel and disks if it will start here, or if no host is given. Only a
 * warning if the domain is just defined. -EINVAL: a file is missing. */
int domain_file_check_paths_exist(struct invocation *inv, const Gantry__DomainSpec *spec,
				  const struct domain_file_way *way);
