#include "lib/cluster/domain_etag.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/base/fnv.h"
#include "lib/cluster/next_spec.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

void etag_of_bytes(const void *data, size_t len, char ret[DOMAIN_TAG_CHARS])
{
	snprintf(ret, DOMAIN_TAG_CHARS, "%016" PRIx64, fnv_add_bytes(FNV_BASIS, data, len));
}

void domain_etag(const Gantry__Domain *d, char ret[DOMAIN_TAG_CHARS])
{
	Gantry__DomainSpec *spec = next_spec_of_domain(d);
	Gantry__Domain shown = GANTRY__DOMAIN__INIT;
	struct buf packed = {0};

	secrets_redact(spec);
	shown.spec = spec;
	shown.policy = d->policy;
	shown.labels = d->labels;
	shown.n_labels = d->n_labels;
	pb_pack(&shown, &packed);
	etag_of_bytes(packed.data, packed.len, ret);
	buf_free(&packed);
	gantry__domain_spec__free_unpacked(spec, NULL);
}
