#include "lib/spec/domain_finish.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "lib/pb/pb.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/guest_os.h"
#include "lib/spec/spec.h"
#include "lib/spec/yaml_tree.h"

#define BAD_DATA GANTRY__STATUS__STATUS_BAD_DATA
#define CLOUD_CONFIG "#cloud-config"

/* ---- user-data ---- */

static int check_cloud_config_yaml(const char *name, const char *text, struct err *err)
{
	struct yaml_tree tree;
	const yaml_node_t *root;
	int rc = yaml_tree_read(&tree, name, text, strlen(text), err);

	if (rc < 0)
		return rc;
	root = yaml_tree_root(&tree);
	if (root && root->type != YAML_MAPPING_NODE)
		rc = yaml_tree_fail_at(&tree, root, err,
				       "a " CLOUD_CONFIG " consists of lines such as 'packages: [nginx]'");
	yaml_tree_free(&tree);
	return rc;
}

int cloud_init_check_user_data(const char *name, const char *text, struct err *err)
{
	size_t begin = strlen(CLOUD_CONFIG);

	if (text[0] == '\0' || strncmp(text, "#!", 2) == 0)
		return 0;
	if (strncmp(text, CLOUD_CONFIG, begin) == 0 && (text[begin] == '\0' || strchr(" \t\r\n", text[begin])))
		return check_cloud_config_yaml(name, text, err);
	return err_set_status(err, EINVAL, BAD_DATA,
			      "%s:1:1: the first line must be " CLOUD_CONFIG ", or that of a script, such as #!/bin/sh",
			      name);
}

/* ---- the whole ---- */

/* Whether a NIC that names no model in either specification would still change it. */
static bool would_nic_model_change(const Gantry__DomainSpec *spec, const Gantry__Nic *nic,
				   const Gantry__DomainSpec *like)
{
	const Gantry__DomainType hvm = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;

	return (spec->type == hvm) != (like->type == hvm) || (spec->type == hvm && !nic->ioemu);
}

/* Copies what the file leaves open: uuid, MAC addresses and the older model of NICs; and the formats of
 * volumes, which the cluster decides. */
static void inherit_unset_spec_fields(Gantry__DomainSpec *spec, const Gantry__DomainSpec *like)
{
	if (spec->uuid[0] == '\0')
		pb_set_string(&spec->uuid, like->uuid);
	for (size_t i = 0; i < spec->n_nics && i < like->n_nics; i++) {
		if (spec->nics[i]->mac[0] == '\0')
			pb_set_string(&spec->nics[i]->mac, like->nics[i]->mac);
		spec->nics[i]->number = like->nics[i]->number;
		if (spec->nics[i]->model[0] == '\0' && like->nics[i]->model[0] == '\0' &&
		    would_nic_model_change(spec, spec->nics[i], like))
			pb_set_string(&spec->nics[i]->model, spec_nic_model(like, like->nics[i]));
	}
	for (size_t i = 0; i < spec->n_disks; i++)
		for (size_t k = 0; k < like->n_disks; k++)
			if (spec->disks[i]->volume[0] != '\0' &&
			    strcmp(spec->disks[i]->volume, like->disks[k]->volume) == 0 &&
			    strcmp(spec->disks[i]->pool, like->disks[k]->pool) == 0)
				spec->disks[i]->format = like->disks[k]->format;
	cloud_init_inherit_unset_fields(spec, like);
}

void domain_fill_defaults(Gantry__DomainSpec *spec, const Gantry__DomainSpec *like)
{
	if (like)
		inherit_unset_spec_fields(spec, like);
	/* A specification that is not from a file, and only names its system. */
	if (spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS && spec->firmware[0] == '\0') {
		spec->type = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
		pb_set_string(&spec->firmware, "uefi");
		guest_os_set_windows_defaults(spec);
	}
	spec_default_hvm_nic_models(spec, "virtio");
	spec_fill_defaults(spec, NULL);
	if (like)
		cloud_init_renew_instance_id(spec, like);
}

int domain_complete_and_check_spec(Gantry__DomainSpec *spec, const Gantry__DomainSpec *like, struct err *err)
{
	uint8_t random[64];

	if (getrandom(random, sizeof(random), 0) != sizeof(random))
		return err_set(err, EIO, "the system has no random numbers for the uuid");
	domain_fill_defaults(spec, like);
	spec_fill_defaults(spec, random);
	int rc = spec_check(spec, err);
	if (rc == 0 && spec->cloud_init)
		rc = cloud_init_check_user_data("user-data", spec->cloud_init->user_data, err);
	return rc;
}

int domain_prepare_request(Gantry__DomainSpec *spec, const Gantry__DomainSpec *like, struct err *err)
{
	Gantry__DomainSpec *complete = pb_clone(spec);
	int rc = domain_complete_and_check_spec(complete, like, err);

	gantry__domain_spec__free_unpacked(complete, NULL);
	domain_fill_defaults(spec, like);
	return rc;
}
