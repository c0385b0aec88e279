/* QEMU's command line for people (`showcmd`), with examples for what a host chooses at the start. Pure. */
#pragma once

#include "hypervisor/qemu/qemu_args.h"
#include "proto/model.pb-c.h"

struct qemu_preview {
	const Gantry__DomainSpec *spec;
	const Gantry__ClusterModel *state; /* with hosts and pools; NULL: unknown */
	const Gantry__Domain *domain;	   /* NULL: the specification is from a file */
	const char *binary;		   /* NULL: the usual one */
	const char *accel;
	int64_t now_s;
};

/* Fails like qemu_args_build(). Owner of *ret: caller (strv_free). */
int qemu_preview_arguments(const struct qemu_preview *p, char ***ret, struct err *err);
