#include "lib/view/model_pages.h"

#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* Moves all items of the lists in `from` to the end of those in `to`, a message of the same type. */
static void move_repeated_pb_fields(ProtobufCMessage *to, ProtobufCMessage *from)
{
	for (unsigned i = 0; i < to->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &to->descriptor->fields[i];
		size_t *n = (size_t *)((char *)to + f->quantifier_offset);
		size_t *more = (size_t *)((char *)from + f->quantifier_offset);
		void ***items = (void ***)((char *)to + f->offset), ***new = (void ***)((char *)from + f->offset);

		if (f->label != PROTOBUF_C_LABEL_REPEATED || f->type != PROTOBUF_C_TYPE_MESSAGE || *more == 0)
			continue;
		*items = mem_realloc(*items, (*n + *more) * sizeof(void *));
		memcpy(*items + *n, *new, *more * sizeof(void *));
		*n += *more;
		*more = 0;
	}
}

/* Merges a host's reports on the domains of this page with its other reports. */
void model_pages_merge_paginated_reply(Gantry__CtlModel *all, Gantry__CtlModel *page)
{
	move_repeated_pb_fields(&all->model->base, &page->model->base);
	for (size_t i = 0; i < page->n_soft; i++) {
		size_t at = derived_host_report_index(all, page->soft[i]->node_id);

		if (at < all->n_soft && all->soft[at]->node_id == page->soft[i]->node_id)
			move_repeated_pb_fields(&all->soft[at]->base, &page->soft[i]->base);
		else
			PB_INSERT(all, soft, at, TAKE_PTR(page->soft[i]));
	}
	all->quorate = all->quorate && page->quorate;
	gantry__model_place__free_unpacked(all->last, NULL);
	all->last = page->last;
	page->last = NULL;
	gantry__ctl_model__free_unpacked(page, NULL);
}
