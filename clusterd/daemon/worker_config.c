#include "clusterd/daemon/worker_config.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"

size_t worker_config_render(const Gantry__ClusterModel *s, uint32_t node_id, struct buf *out)
{
	size_t n = 0;

	buf_printf(out, "# Written by gantry. This host is a worker, and follows one of these members.\n");
	buf_printf(out, "node %" PRIu32 "\n", node_id);
	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *h = s->hosts[i];

		if (!derived_is_corosync_member(h) || h->node_id == node_id)
			continue;
		buf_printf(out, "member %" PRIu32 " %s %s", h->node_id, h->name, h->address);
		/* An unused link keeps its place, so that an address can be found by its link's number. */
		for (size_t link = 1; link < h->n_links; link++)
			buf_printf(out, ",%s", h->links[link]);
		buf_printf(out, "\n");
		n++;
	}
	return n;
}

static bool parse_worker_config_line(const char *line, struct worker_file *f)
{
	char name[64], addresses[512], more;
	const char *rest = addresses;
	Gantry__Host *h;
	uint32_t id;

	if (!*line || *line == '#' || sscanf(line, "node %9" SCNu32 " %c", &f->node_id, &more) == 1)
		return true;
	if (sscanf(line, "member %9" SCNu32 " %63s %511s %c", &id, name, addresses, &more) != 3 || !id ||
	    *addresses == ',' || f->n_members == LIMIT_MEMBERS)
		return false;
	h = PB_NEW(Gantry__Host, gantry__host__init);
	h->node_id = id;
	pb_set_string(&h->name, name);
	for (char *address; (address = address_list_next(&rest)); free(address))
		pb_string_append(&h->links, &h->n_links, address);
	pb_set_string(&h->address, h->links[0]);
	PB_APPEND(f, members, h);
	return true;
}

int worker_config_parse(const char *text, struct worker_file *ret, struct err *err)
{
	_cleanup_free_ char *copy = str_dup(text);
	char *rest = copy;

	*ret = (struct worker_file){0};
	for (unsigned number = 1; rest; number++)
		if (!parse_worker_config_line(strsep(&rest, "\n"), ret))
			return err_set(err, EINVAL, "line %u is neither 'node ID' nor 'member ID NAME ADDRESS'",
				       number);
	if (!ret->node_id || !ret->n_members)
		return err_set(err, EINVAL, "it needs the lines 'node ID' and 'member ID NAME ADDRESS'");
	return 0;
}

void worker_config_free(struct worker_file *f)
{
	for (size_t i = 0; i < f->n_members; i++)
		gantry__host__free_unpacked(f->members[i], NULL);
	free(f->members);
	*f = (struct worker_file){0};
}
