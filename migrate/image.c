#include "migrate/image.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/cluster/next_spec.h"
#include "migrate/stream.h"
#include "lib/pb/pb.h"

#define MAGIC "GANTRY-IMAGE"
#define MAGIC_BYTES (sizeof(MAGIC) - 1)
#define START_BYTES (MAGIC_BYTES + 4)
#define HEAD_BYTES 32
#define DIGEST_BYTES 32
#define ZSTD_LEVEL 1	 /* the guest is paused meanwhile */
#define GAIN_PART 16	 /* if less than this share is saved, decompression does not pay */
#define PLAIN_RUN_MAX 32 /* chunks that are not compressed after some that gained nothing */

enum kind { KIND_HEAD = 0x48454144, KIND_DATA = 0x44415441, KIND_END = 0x454e4420 };
enum coding { CODING_NONE, CODING_ZSTD };

struct record {
	uint32_t kind, coding;
	uint64_t number;
	uint32_t length, stored, crc32c;
};

static void put_big_endian(uint8_t *out, uint64_t value, int bytes)
{
	for (int i = bytes - 1; i >= 0; i--, value >>= 8)
		out[i] = (uint8_t)value;
}

static uint64_t get_big_endian(const uint8_t *in, int bytes)
{
	uint64_t value = 0;

	for (int i = 0; i < bytes; i++)
		value = value << 8 | in[i];
	return value;
}

static void pack_save_file_record_header(const struct record *r, uint8_t out[HEAD_BYTES])
{
	put_big_endian(out, r->kind, 4);
	put_big_endian(out + 4, r->coding, 4);
	put_big_endian(out + 8, r->number, 8);
	put_big_endian(out + 16, r->length, 4);
	put_big_endian(out + 20, r->stored, 4);
	put_big_endian(out + 24, r->crc32c, 4);
	put_big_endian(out + 28, stream_crc32c(out, 28), 4);
}

/* Returns false if these bytes are no valid head. */
static bool unpack_save_file_record_header(const uint8_t in[HEAD_BYTES], struct record *ret)
{
	*ret = (struct record){
		.kind = (uint32_t)get_big_endian(in, 4),
		.coding = (uint32_t)get_big_endian(in + 4, 4),
		.number = get_big_endian(in + 8, 8),
		.length = (uint32_t)get_big_endian(in + 16, 4),
		.stored = (uint32_t)get_big_endian(in + 20, 4),
		.crc32c = (uint32_t)get_big_endian(in + 24, 4),
	};
	return get_big_endian(in + 28, 4) == stream_crc32c(in, 28);
}

static EVP_MD_CTX *saved_image_digest_new(void)
{
	EVP_MD_CTX *md = EVP_MD_CTX_new();

	if (!md || EVP_DigestInit_ex(md, EVP_sha256(), NULL) != 1)
		abort();
	return md;
}

/* The heads contain the checksums of what follows them: so the digest covers everything without the cost of hashing it
 * twice. */
static void saved_image_digest_add(EVP_MD_CTX *md, const uint8_t head[HEAD_BYTES])
{
	if (EVP_DigestUpdate(md, head, HEAD_BYTES) != 1)
		abort();
}

static void saved_image_digest_end(EVP_MD_CTX *md, uint8_t ret[DIGEST_BYTES])
{
	unsigned int len = 0;

	if (EVP_DigestFinal_ex(md, ret, &len) != 1 || len != DIGEST_BYTES)
		abort();
}

/* ---- writing ---- */

struct image_writer {
	image_write_fn write;
	void *data;
	EVP_MD_CTX *md;
	ZSTD_CCtx *zstd; /* NULL: no compression */
	uint8_t *packed; /* LIMIT_IMAGE_RECORD_BYTES */
	unsigned plain_left, plain_run;
	uint64_t chunks, bytes;
};

static int write_saved_image_record(struct image_writer *w, struct record *r, const void *bytes, struct err *err)
{
	uint8_t head[HEAD_BYTES];
	int rc;

	r->crc32c = stream_crc32c(bytes, r->stored);
	pack_save_file_record_header(r, head);
	if (r->kind != KIND_END)
		saved_image_digest_add(w->md, head);
	rc = w->write(w->data, head, sizeof(head), err);
	return rc < 0 ? rc : w->write(w->data, bytes, r->stored, err);
}

int image_writer_begin_save_file(const Gantry__ImageHeader *header, bool compress, image_write_fn write, void *data,
				 struct image_writer **ret, struct err *err)
{
	struct image_writer *w;
	struct record r = {.kind = KIND_HEAD};
	uint8_t start[START_BYTES] = MAGIC;
	struct buf packed = {0};
	int rc;

	pb_pack(header, &packed);
	if (packed.len > LIMIT_IMAGE_RECORD_BYTES) {
		buf_free(&packed);
		return err_set(err, EFBIG, "the specification of the domain is larger than an image can hold");
	}
	w = mem_alloc(sizeof(*w));
	w->write = write;
	w->data = data;
	w->md = saved_image_digest_new();
	if (compress) {
		w->zstd = ZSTD_createCCtx();
		if (!w->zstd)
			abort();
		ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_compressionLevel, ZSTD_LEVEL);
		w->packed = mem_alloc(LIMIT_IMAGE_RECORD_BYTES);
	}
	r.length = r.stored = (uint32_t)packed.len;
	put_big_endian(start + MAGIC_BYTES, IMAGE_VERSION, 4);
	rc = write(data, start, sizeof(start), err);
	if (rc == 0)
		rc = write_saved_image_record(w, &r, packed.data, err);
	buf_free(&packed);
	if (rc < 0) {
		image_writer_free(w);
		return rc;
	}
	*ret = w;
	return 0;
}

/* Returns true if w->packed is worth it. After chunks that gained nothing compression pauses for a while: most guests
 * have long runs of both kinds. */
static bool try_compress_saved_image_chunk(struct image_writer *w, const void *bytes, struct record *r)
{
	size_t most = r->length - r->length / GAIN_PART, n;

	if (!w->zstd)
		return false;
	if (w->plain_left) {
		w->plain_left--;
		return false;
	}
	n = ZSTD_compress2(w->zstd, w->packed, most, bytes, r->length);
	if (ZSTD_isError(n)) {
		w->plain_left = w->plain_run;
		w->plain_run = w->plain_run ? 2 * w->plain_run : 1;
		if (w->plain_run > PLAIN_RUN_MAX)
			w->plain_run = PLAIN_RUN_MAX;
		return false;
	}
	w->plain_run = 0;
	r->coding = CODING_ZSTD;
	r->stored = (uint32_t)n;
	return true;
}

int image_writer_add_vmstate_chunk(struct image_writer *w, const void *bytes, size_t len, struct err *err)
{
	struct record r = {
		.kind = KIND_DATA, .number = w->chunks + 1, .length = (uint32_t)len, .stored = (uint32_t)len};
	int rc;

	assert(len > 0 && len <= LIMIT_IMAGE_RECORD_BYTES);
	rc = write_saved_image_record(w, &r, try_compress_saved_image_chunk(w, bytes, &r) ? w->packed : bytes, err);
	if (rc < 0)
		return rc;
	w->chunks++;
	w->bytes += len;
	return 0;
}

int image_writer_end_save_file(struct image_writer *w, struct err *err)
{
	Gantry__ImageEnd end = GANTRY__IMAGE_END__INIT;
	struct record r = {.kind = KIND_END, .number = w->chunks + 1};
	uint8_t digest[DIGEST_BYTES];
	struct buf packed = {0};
	int rc;

	saved_image_digest_end(w->md, digest);
	end.chunks = w->chunks;
	end.bytes = w->bytes;
	end.digest = (ProtobufCBinaryData){.data = digest, .len = sizeof(digest)};
	pb_pack(&end, &packed);
	r.length = r.stored = (uint32_t)packed.len;
	rc = write_saved_image_record(w, &r, packed.data, err);
	buf_free(&packed);
	return rc;
}

void image_writer_free(struct image_writer *w)
{
	if (!w)
		return;
	EVP_MD_CTX_free(w->md);
	ZSTD_freeCCtx(w->zstd);
	free(w->packed);
	free(w);
}

/* ---- reading ---- */

struct image_reader {
	image_read_fn read;
	void *data;
	EVP_MD_CTX *md;
	ZSTD_DCtx *zstd;
	struct buf stored, unpacked; /* as large as the largest record so far */
	Gantry__ImageHeader *header;
	uint64_t offset, at; /* in the file: bytes read so far; start of the current record */
	uint64_t chunks, bytes;
};

static int set_corrupt_saved_image_error(const struct image_reader *r, struct err *err, const char *what)
{
	if (!r->header)
		return err_set(err, EBADMSG, "the image is damaged at byte %" PRIu64 ", in its header: %s", r->at,
			       what);
	return err_set(err, EBADMSG, "the image is damaged at byte %" PRIu64 ", chunk %" PRIu64 ": %s", r->at,
		       r->chunks + 1, what);
}

/* Returns how much was read, up to len. */
static ssize_t read_saved_image_bytes(struct image_reader *r, void *into, size_t len, struct err *err)
{
	size_t done = 0;

	while (done < len) {
		ssize_t n = r->read(r->data, (uint8_t *)into + done, len - done, err);

		if (n < 0)
			return n;
		if (n == 0)
			break;
		done += (size_t)n;
	}
	r->offset += done;
	return (ssize_t)done;
}

/* The values of a head are checked for plausibility. */
static int check_saved_image_record(const struct image_reader *r, const struct record *rec, struct err *err)
{
	char text[96];

	if (!r->header && rec->kind != KIND_HEAD)
		return set_corrupt_saved_image_error(r, err, "another record is in its place");
	if (r->header && rec->kind != KIND_DATA && rec->kind != KIND_END)
		return set_corrupt_saved_image_error(r, err, "a record of an unknown kind");
	if (rec->number != (r->header ? r->chunks + 1 : 0)) {
		snprintf(text, sizeof(text), "chunk %" PRIu64 " is in its place", rec->number);
		return set_corrupt_saved_image_error(r, err, text);
	}
	if (rec->length == 0 || rec->length > LIMIT_IMAGE_RECORD_BYTES || rec->stored == 0 ||
	    rec->stored > rec->length || rec->coding > CODING_ZSTD ||
	    (rec->coding == CODING_NONE && rec->stored != rec->length) || (rec->coding && rec->kind != KIND_DATA))
		return set_corrupt_saved_image_error(r, err, "its lengths are invalid");
	return 0;
}

/* Reads one record, checks it, and leaves it in r->stored. */
static int read_saved_image_record(struct image_reader *r, struct record *ret, uint8_t head[HEAD_BYTES],
				   struct err *err)
{
	ssize_t n;
	int rc;

	r->at = r->offset;
	n = read_saved_image_bytes(r, head, HEAD_BYTES, err);
	if (n < 0)
		return (int)n;
	if (n == 0)
		return set_corrupt_saved_image_error(r, err,
						     "the file ends here, without the record that ends an image");
	if (n < HEAD_BYTES)
		return set_corrupt_saved_image_error(r, err, "the file ends in the middle of it");
	if (!unpack_save_file_record_header(head, ret))
		return set_corrupt_saved_image_error(r, err, "the checksum of its head is wrong");
	rc = check_saved_image_record(r, ret, err);
	if (rc < 0)
		return rc;
	r->stored.len = 0;
	n = read_saved_image_bytes(r, buf_reserve(&r->stored, ret->stored), ret->stored, err);
	if (n < 0)
		return (int)n;
	if ((size_t)n < ret->stored)
		return set_corrupt_saved_image_error(r, err, "the file ends in the middle of it");
	if (stream_crc32c(r->stored.data, ret->stored) != ret->crc32c)
		return set_corrupt_saved_image_error(r, err, "its checksum (crc32c) is wrong");
	return 0;
}

static int read_saved_image_magic(struct image_reader *r, struct err *err)
{
	uint8_t start[START_BYTES];
	ssize_t n = read_saved_image_bytes(r, start, sizeof(start), err);
	uint32_t version;

	if (n < 0)
		return (int)n;
	if ((size_t)n < sizeof(start) || memcmp(start, MAGIC, MAGIC_BYTES) != 0)
		return err_set(err, EINVAL, "not a saved image: the file begins differently");
	version = (uint32_t)get_big_endian(start + MAGIC_BYTES, 4);
	if (version != IMAGE_VERSION)
		return err_set(err, ENOTSUP,
			       "the image has version %" PRIu32
			       ", this program reads version %d: upgrade gantry on this host",
			       version, IMAGE_VERSION);
	return 0;
}

static int read_saved_image_header(struct image_reader *r, struct err *err)
{
	uint8_t head[HEAD_BYTES];
	struct record rec;
	int rc = read_saved_image_magic(r, err);

	if (rc == 0)
		rc = read_saved_image_record(r, &rec, head, err);
	if (rc < 0)
		return rc;
	saved_image_digest_add(r->md, head);
	r->header = pb_unpack_bounded(&gantry__image_header__descriptor, rec.length, r->stored.data);
	if (!r->header || !r->header->spec)
		return err_set(err, EBADMSG, "the image's header names no domain");
	return 0;
}

int image_reader_open_save_file(image_read_fn read, void *data, struct image_reader **ret, struct err *err)
{
	struct image_reader *r = mem_alloc(sizeof(*r));
	int rc;

	r->read = read;
	r->data = data;
	r->md = saved_image_digest_new();
	rc = read_saved_image_header(r, err);
	if (rc < 0) {
		image_reader_free(r);
		return rc;
	}
	*ret = r;
	return 0;
}

const Gantry__ImageHeader *image_reader_save_file_header(const struct image_reader *r)
{
	return r->header;
}

static int read_saved_image_trailer(struct image_reader *r, const struct record *rec, struct err *err)
{
	Gantry__ImageEnd *end = pb_unpack_bounded(&gantry__image_end__descriptor, rec->length, r->stored.data);
	uint8_t digest[DIGEST_BYTES], more;
	bool same;
	ssize_t n;

	saved_image_digest_end(r->md, digest);
	same = end && end->chunks == r->chunks && end->bytes == r->bytes && end->digest.len == sizeof(digest) &&
	       memcmp(end->digest.data, digest, sizeof(digest)) == 0;
	if (end)
		gantry__image_end__free_unpacked(end, NULL);
	if (!same)
		return set_corrupt_saved_image_error(r, err,
						     "the data before the end differ from what was written (digest)");
	r->at = r->offset;
	n = read_saved_image_bytes(r, &more, 1, err);
	if (n < 0)
		return (int)n;
	return n ? set_corrupt_saved_image_error(r, err, "there are data after the end") : 0;
}

static int decompress_saved_image_chunk(struct image_reader *r, const struct record *rec, struct err *err)
{
	if (!r->zstd)
		r->zstd = ZSTD_createDCtx();
	if (!r->zstd)
		abort();
	r->unpacked.len = 0;
	if (ZSTD_decompressDCtx(r->zstd, buf_reserve(&r->unpacked, rec->length), rec->length, r->stored.data,
				rec->stored) != rec->length)
		return set_corrupt_saved_image_error(r, err, "it cannot be decompressed");
	return 0;
}

int image_reader_next_vmstate_chunk(struct image_reader *r, const uint8_t **ret, size_t *ret_len, struct err *err)
{
	uint8_t head[HEAD_BYTES];
	struct record rec;
	int rc = read_saved_image_record(r, &rec, head, err);

	if (rc < 0)
		return rc;
	if (rec.kind == KIND_END)
		return read_saved_image_trailer(r, &rec, err);
	rc = rec.coding == CODING_ZSTD ? decompress_saved_image_chunk(r, &rec, err) : 0;
	if (rc < 0)
		return rc;
	*ret = rec.coding == CODING_ZSTD ? r->unpacked.data : r->stored.data;
	saved_image_digest_add(r->md, head);
	r->chunks++;
	r->bytes += rec.length;
	*ret_len = rec.length;
	return 1;
}

uint64_t image_reader_vmstate_chunks_read(const struct image_reader *r)
{
	return r->chunks;
}

uint64_t image_reader_vmstate_bytes_read(const struct image_reader *r)
{
	return r->bytes;
}

void image_reader_free(struct image_reader *r)
{
	if (!r)
		return;
	if (r->header)
		gantry__image_header__free_unpacked(r->header, NULL);
	EVP_MD_CTX_free(r->md);
	ZSTD_freeDCtx(r->zstd);
	buf_free(&r->stored);
	buf_free(&r->unpacked);
	free(r);
}

/* ---- does an image fit a domain? ---- */

/* Before there were run records, the cluster wrote the CPU model that it had chosen into the specification. */
static bool has_cpu_of_cluster(const Gantry__ImageHeader *h, const Gantry__DomainSpec *spec)
{
	return !h->run && *h->spec->cpu_model && !*spec->cpu_model;
}

/* Ignores what may have changed in the meantime. The volumes of a snapshot may have moved to other pools. */
static bool spec_matches_saved_image(const Gantry__ImageHeader *h, const Gantry__DomainSpec *spec, bool of_snapshot)
{
	Gantry__DomainSpec *like = pb_clone(h->spec);
	bool same;

	/* Pinning can be changed at any time. */
	pb_set_string_array(&like->cpus, &like->n_cpus, spec->cpus, spec->n_cpus);
	pb_set_string_array(&like->cpus_soft, &like->n_cpus_soft, spec->cpus_soft, spec->n_cpus_soft);
	pb_set_string(&like->vm_genid, spec->vm_genid);
	if (has_cpu_of_cluster(h, spec))
		pb_set_string(&like->cpu_model, NULL);
	for (size_t i = 0; i < like->n_disks && i < spec->n_disks; i++) {
		if (of_snapshot) {
			pb_set_string(&like->disks[i]->pool, spec->disks[i]->pool);
			like->disks[i]->format = spec->disks[i]->format;
		}
		/* Memory fits a drive with another medium, or without one. */
		if (!like->disks[i]->cdrom || !spec->disks[i]->cdrom ||
		    strcmp(like->disks[i]->vdev, spec->disks[i]->vdev) != 0)
			continue;
		gantry__disk__free_unpacked(like->disks[i], NULL);
		like->disks[i] = pb_clone(spec->disks[i]);
	}
	/* Last, because it takes the limits only of disks that are otherwise equal. */
	next_spec_copy_metadata(like, spec);
	same = pb_equal(like, spec);
	gantry__domain_spec__free_unpacked(like, NULL);
	return same;
}

int image_header_check_domain(const Gantry__ImageHeader *h, const Gantry__DomainSpec *spec,
			      const Gantry__RunRecord *run, bool of_snapshot, struct err *err)
{
	if (!spec_matches_saved_image(h, spec, of_snapshot))
		return err_set(err, EBADMSG, "the domain was changed after it was saved: its memory no longer fits");
	if (has_cpu_of_cluster(h, spec) && strcmp(h->spec->cpu_model, run->cpu->model) != 0)
		return err_set(err, EBADMSG,
			       "its guest has the CPU model %s, but the cluster has recorded %s: restore a copy of the "
			       "file with --force",
			       h->spec->cpu_model, run->cpu->model);
	return 0;
}
