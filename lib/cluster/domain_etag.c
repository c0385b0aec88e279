#include "lib/cluster/domain_etag.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/cluster/next_spec.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

/* FNV-1a, 64 bits: http://www.isthe.com/chongo/tech/comp/fnv/ */
void etag_of_bytes(const void *data, size_t len, char ret[DOMAIN_TAG_CHARS])
{
	uint64_t hash = 14695981039346656037u;

	for (size_t i = 0; i < len; i++)
		hash = (hash ^ ((const uint8_t *)data)[i]) * 1099511628211u;
	snprintf(ret, DOMAIN_TAG_CHARS, "%016" PRIx64, hash);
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
