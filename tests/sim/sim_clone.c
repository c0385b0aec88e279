/* Templates, and domains that are made of them, beside the volumes that come and go (--volumes). */
#include "lib/pb/pb.h"
#include "tests/sim/sim.h"

#include <stdio.h>
#include <string.h>

#define AT_ONCE 2
#define CLONES_MAX 4
#define TEMPLATE "mould"
#define PREFIX "spare" /* their volumes are deleted as the other spare ones are */

Gantry__DomainSpec *sim_spare_spec(const char *name, unsigned no)
{
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	char uuid[48];

	snprintf(uuid, sizeof(uuid), "%08x-0000-0000-0000-00000000c10e", no);
	pb_set_string(&spec->name, name);
	pb_set_string(&spec->uuid, uuid);
	spec->memory_bytes = spec->max_memory_bytes = 1u << 30;
	spec->vcpus = spec->max_vcpus = 1;
	pb_set_string(&spec->accel, "tcg");
	return spec;
}

static bool is_disk(const Gantry__ClusterModel *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->n_domains; i++)
		for (size_t k = 0; k < m->domains[i]->spec->n_disks; k++)
			if (!strcmp(m->domains[i]->spec->disks[k]->volume, v->name))
				return true;
	return false;
}

/* Of a spare volume. False: there is none. */
static bool make_template(const Gantry__ClusterModel *m, unsigned no, Gantry__Command *c)
{
	Gantry__Disk *disk;

	for (size_t i = 0; i < m->n_volumes; i++) {
		const Gantry__Volume *v = m->volumes[i];

		if (strncmp(v->name, PREFIX, strlen(PREFIX)) != 0 ||
		    v->state != GANTRY__VOLUME_STATE__VOLUME_STATE_READY || is_disk(m, v))
			continue;
		c->body_case = GANTRY__COMMAND__BODY_TEMPLATE_CREATE;
		c->template_create = PB_NEW(Gantry__CmdTemplateCreate, gantry__cmd_template_create__init);
		c->template_create->spec = sim_spare_spec(TEMPLATE, no);
		disk = PB_NEW(Gantry__Disk, gantry__disk__init);
		pb_set_string(&disk->vdev, "xvda");
		pb_set_string(&disk->pool, v->pool);
		pb_set_string(&disk->volume, v->name);
		PB_APPEND(c->template_create->spec, disks, disk);
		return true;
	}
	return false;
}

static void make_undefine_command(const char *name, Gantry__Command *c)
{
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_UNDEFINE;
	c->domain_undefine = PB_NEW(Gantry__CmdDomainUndefine, gantry__cmd_domain_undefine__init);
	c->domain_undefine->force = true;
	pb_set_string(&c->domain_undefine->domain, name);
}

static void make_clone_command(struct sim_rng *rng, unsigned no, Gantry__Command *c)
{
	char name[32];

	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_CLONE;
	c->domain_clone = PB_NEW(Gantry__CmdDomainClone, gantry__cmd_domain_clone__init);
	pb_set_string(&c->domain_clone->source, TEMPLATE);
	c->domain_clone->start = sim_chance(rng, 0.8);
	c->domain_clone->full = sim_chance(rng, 0.2);
	for (unsigned i = 0; i < AT_ONCE; i++) {
		snprintf(name, sizeof(name), PREFIX "%u-%u", no, i);
		PB_APPEND(c->domain_clone, clones, sim_spare_spec(name, no * AT_ONCE + i));
	}
}

Gantry__Command *sim_random_clone_command(struct sim_rng *rng, const Gantry__ClusterModel *m, unsigned no,
					  Gantry__Command *c)
{
	const Gantry__Domain *template = NULL, *stopped = NULL;
	size_t n = 0;

	for (size_t i = 0; i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];

		if (d->is_template)
			template = d;
		if (strncmp(d->spec->name, PREFIX, strlen(PREFIX)) != 0)
			continue;
		n++;
		if (!*d->host && !d->task_id)
			stopped = d;
	}
	if (!template && make_template(m, no * AT_ONCE, c))
		return c;
	if (template && n < CLONES_MAX)
		make_clone_command(rng, no, c);
	else if (stopped)
		make_undefine_command(stopped->spec->name, c);
	else if (template)
		make_undefine_command(TEMPLATE, c); /* refused while it is in use */
	if (c->body_case)
		return c;
	gantry__command__free_unpacked(c, NULL);
	return NULL;
}
