/* Reads CmdDomainClone.options. */
#pragma once

#include "lib/cluster/derived.h"
#include "proto/command.pb-c.h"

/* Returns the options of the clone at this position; never NULL. */
static inline const Gantry__CloneOptions *clone_options_at(const Gantry__CmdDomainClone *c, size_t i)
{
	static const Gantry__CloneOptions none = GANTRY__CLONE_OPTIONS__INIT;

	return i < c->n_options ? c->options[i] : &none;
}

/* Returns the disk to which CloneOptions.disk_bytes applies, or NULL. */
static inline const Gantry__Disk *clone_resized_disk(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (derived_is_disk_writable(spec->disks[i]))
			return spec->disks[i];
	return NULL;
}
