/* The file format of saved domains: reading what was written, and detecting every kind of damage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "migrate/image.h"

#define START_BYTES 16
#define HEAD_BYTES 32
#define CHUNKS 4

static int to_buf(void *data, const void *bytes, size_t len, struct err *err)
{
	buf_append(data, bytes, len);
	return 0;
}

struct source {
	const struct buf *file;
	size_t at, step; /* as many bytes at a time: a file may give less than was asked for */
};

static ssize_t from_buf(void *data, void *into, size_t max, struct err *err)
{
	struct source *s = data;
	size_t left = s->file->len - s->at, n = left < max ? left : max;

	n = s->step && n > s->step ? s->step : n;
	memcpy(into, s->file->data + s->at, n);
	s->at += n;
	return (ssize_t)n;
}

/* Chunk i of image `seed`: every other one can be compressed. */
static size_t content(unsigned seed, unsigned i, uint8_t *out, size_t size)
{
	uint32_t x = seed * 77 + i + 1;

	for (size_t k = 0; k < size; k++) {
		x = x * 1664525 + 1013904223;
		out[k] = i % 2 ? (uint8_t)(x >> 24) : (uint8_t)(k / 512 + seed);
	}
	return size;
}

static void make(struct buf *out, unsigned seed, bool compress, size_t size)
{
	Gantry__ImageHeader header = GANTRY__IMAGE_HEADER__INIT;
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	uint8_t *bytes = mem_alloc(size);
	struct image_writer *w;

	spec.name = (char *)"web1";
	header.spec = &spec;
	header.generation = 7;
	assert_int_equal(image_writer_begin_save_file(&header, compress, to_buf, out, &w, NULL), 0);
	for (unsigned i = 0; i < CHUNKS; i++)
		assert_int_equal(image_writer_add_vmstate_chunk(w, bytes, content(seed, i, bytes, size), NULL), 0);
	assert_int_equal(image_writer_end_save_file(w, NULL), 0);
	image_writer_free(w);
	free(bytes);
}

/* Reads it all. 0, or the first error. ret_bytes: of the guest that were given out. */
static int read_all(const struct buf *file, size_t step, struct buf *ret_bytes, struct err *err)
{
	struct source s = {.file = file, .step = step};
	struct image_reader *r;
	const uint8_t *bytes;
	size_t len;
	int rc = image_reader_open_save_file(from_buf, &s, &r, err);

	if (rc < 0)
		return rc;
	while ((rc = image_reader_next_vmstate_chunk(r, &bytes, &len, err)) > 0)
		if (ret_bytes)
			buf_append(ret_bytes, bytes, len);
	if (rc == 0) {
		assert_string_equal(image_reader_save_file_header(r)->spec->name, "web1");
		assert_int_equal(image_reader_save_file_header(r)->generation, 7);
		assert_int_equal(image_reader_vmstate_chunks_read(r), CHUNKS);
	}
	image_reader_free(r);
	return rc;
}

static void test_save_image_round_trips(void **state)
{
	static const size_t sizes[] = {1, 300, 65536, LIMIT_IMAGE_RECORD_BYTES};

	for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
		struct buf plain = {0}, packed = {0}, got = {0};
		uint8_t *want = mem_alloc(sizes[i]);

		make(&plain, 1, false, sizes[i]);
		make(&packed, 1, true, sizes[i]);
		assert_int_equal(read_all(&plain, 0, NULL, NULL), 0);
		assert_int_equal(read_all(&packed, 7919, &got, NULL), 0);
		assert_int_equal(got.len, CHUNKS * sizes[i]);
		for (unsigned k = 0; k < CHUNKS; k++) {
			content(1, k, want, sizes[i]);
			assert_memory_equal(got.data + k * sizes[i], want, sizes[i]);
		}
		assert_true(packed.len <= plain.len);
		if (sizes[i] > 60000)
			assert_true(packed.len < plain.len * 6 / 10);
		buf_free(&plain);
		buf_free(&packed);
		buf_free(&got);
		free(want);
	}
}

static void test_save_image_detects_bit_flips_and_truncation(void **state)
{
	struct buf file = {0};
	struct err err;
	size_t whole;

	make(&file, 1, true, 40);
	whole = file.len;
	for (size_t bit = 0; bit < whole * 8; bit++) {
		file.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
		if (read_all(&file, 0, NULL, &err) >= 0)
			fail_msg("bit %zu went unnoticed", bit);
		file.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
	}
	for (file.len = 0; file.len < whole; file.len++)
		if (read_all(&file, 0, NULL, &err) >= 0)
			fail_msg("an image cut at %zu went unnoticed", file.len);
	assert_int_equal(read_all(&file, 0, NULL, &err), 0);
	buf_free(&file);
}

/* ---- damage by records: their checksums are right ---- */

struct parts {
	struct buf record[CHUNKS + 2]; /* header, chunks, end */
};

static void split(const struct buf *file, struct parts *ret)
{
	size_t at = START_BYTES;

	*ret = (struct parts){0};
	for (size_t i = 0; i < CHUNKS + 2; i++) {
		const uint8_t *head = file->data + at;
		size_t len = HEAD_BYTES +
			     ((size_t)head[20] << 24 | (size_t)head[21] << 16 | (size_t)head[22] << 8 | head[23]);

		buf_append(&ret->record[i], head, len);
		at += len;
	}
	assert_int_equal(at, file->len);
}

/* Records by their letters: H the header, 1 to 4, E the end; x: chunk 2 of another image; +: a byte. */
static const struct {
	const char *order;
	int rc;
	const char *expected;
} orders[] = {
	{"H1234E", 0, ""},
	{"H134E", -EBADMSG, "chunk 2: chunk 3 is in its place"},
	{"H11234E", -EBADMSG, "chunk 2: chunk 1 is in its place"},
	{"H1324E", -EBADMSG, "chunk 2: chunk 3 is in its place"},
	{"H123E", -EBADMSG, "chunk 4: chunk 5 is in its place"},
	{"H1234", -EBADMSG, "chunk 5: the file ends here, without the record"},
	{"H", -EBADMSG, "chunk 1: the file ends here"},
	{"HE", -EBADMSG, "chunk 1: chunk 5 is in its place"},
	{"1234E", -EBADMSG, "in its header: another record"},
	{"HH1234E", -EBADMSG, "unknown kind"},
	{"H1x34E", -EBADMSG, "differ from what was written (digest)"},
	{"H1234E+", -EBADMSG, "after the end"},
	{"H1234EE", -EBADMSG, "after the end"},
	{"", -EBADMSG, "the file ends here"},
};

static void test_save_image_detects_lost_duplicate_and_reordered_records(void **state)
{
	struct buf file = {0}, other = {0};
	struct parts own, alien;

	make(&file, 1, false, 40);
	make(&other, 2, false, 40);
	split(&file, &own);
	split(&other, &alien);
	for (size_t i = 0; i < sizeof(orders) / sizeof(*orders); i++) {
		struct buf mixed = {0};
		struct err err = {0};
		int rc;

		buf_append(&mixed, file.data, START_BYTES);
		for (const char *c = orders[i].order; *c; c++) {
			const struct buf *r = *c == 'H'	  ? &own.record[0]
					      : *c == 'E' ? &own.record[CHUNKS + 1]
					      : *c == 'x' ? &alien.record[2]
							  : NULL;

			if (*c == '+')
				buf_append(&mixed, "x", 1);
			else
				buf_append(&mixed, r ? r->data : own.record[*c - '0'].data,
					   r ? r->len : own.record[*c - '0'].len);
		}
		rc = read_all(&mixed, 0, NULL, &err);
		if (rc != orders[i].rc || !strstr(err.text, orders[i].expected))
			fail_msg("%s: %d, '%s'; expected %d, '%s'", orders[i].order, rc, err.text, orders[i].rc,
				 orders[i].expected);
		buf_free(&mixed);
	}
	for (size_t i = 0; i < CHUNKS + 2; i++) {
		buf_free(&own.record[i]);
		buf_free(&alien.record[i]);
	}
	buf_free(&file);
	buf_free(&other);
}

static void test_save_image_error_names_corrupt_offset(void **state)
{
	struct buf file = {0};
	struct err err = {0};
	struct parts parts;
	char expected[64];
	size_t at = START_BYTES;

	make(&file, 1, false, 40);
	split(&file, &parts);
	at += parts.record[0].len + parts.record[1].len;
	file.data[at + HEAD_BYTES + 3] ^= 0x10;
	snprintf(expected, sizeof(expected), "at byte %zu, chunk 2: its checksum", at);
	assert_int_equal(read_all(&file, 0, NULL, &err), -EBADMSG);
	if (!strstr(err.text, expected))
		fail_msg("'%s' is not in '%s'", expected, err.text);
	for (size_t i = 0; i < CHUNKS + 2; i++)
		buf_free(&parts.record[i]);
	buf_free(&file);
}

static void test_foreign_or_newer_save_image_is_rejected(void **state)
{
	struct buf file = {0}, text = {0};
	struct err err = {0};

	make(&file, 1, false, 40);
	file.data[START_BYTES - 1] = IMAGE_VERSION + 1;
	assert_int_equal(read_all(&file, 0, NULL, &err), -ENOTSUP);
	assert_non_null(strstr(err.text, "version 2"));
	buf_append(&text, "LibvirtQemudSave and whatever follows", 37);
	assert_int_equal(read_all(&text, 0, NULL, &err), -EINVAL);
	text.len = 0;
	assert_int_equal(read_all(&text, 0, NULL, &err), -EINVAL);
	buf_free(&file);
	buf_free(&text);
}

static int full(void *data, const void *bytes, size_t len, struct err *err)
{
	size_t *capacity = data;

	if (len > *capacity)
		return err_set(err, ENOSPC, "no space left");
	*capacity -= len;
	return 0;
}

static void test_save_image_writer_reports_full_disk_immediately(void **state)
{
	Gantry__ImageHeader header = GANTRY__IMAGE_HEADER__INIT;
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	struct image_writer *w;
	struct err err = {0};
	size_t capacity = 10;

	header.spec = &spec;
	assert_int_equal(image_writer_begin_save_file(&header, false, full, &capacity, &w, &err), -ENOSPC);
	capacity = 200;
	assert_int_equal(image_writer_begin_save_file(&header, false, full, &capacity, &w, &err), 0);
	assert_int_equal(image_writer_add_vmstate_chunk(w, err.text, sizeof(err.text), &err), -ENOSPC);
	image_writer_free(w);
}

static void test_image_fits_domain_with_other_weight_cap_and_pinning(void **state)
{
	Gantry__DomainSpec saved = GANTRY__DOMAIN_SPEC__INIT, spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__ImageHeader header = GANTRY__IMAGE_HEADER__INIT;
	Gantry__RunRecord run = GANTRY__RUN_RECORD__INIT;

	header.spec = &saved;
	header.run = &run;
	spec.cpu_weight = 200;
	spec.cap_percent = 50;
	spec.cpus = spec.cpus_soft = (char *[]){"0"};
	spec.n_cpus = spec.n_cpus_soft = 1;
	assert_int_equal(image_header_check_domain(&header, &spec, &run, false, NULL), 0);
	spec.vcpus = 2;
	assert_int_equal(image_header_check_domain(&header, &spec, &run, false, NULL), -EBADMSG);
}

static void test_image_without_run_record_fits_domain_whose_cpu_the_cluster_chose(void **state)
{
	Gantry__DomainSpec saved = GANTRY__DOMAIN_SPEC__INIT, spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__ImageHeader header = GANTRY__IMAGE_HEADER__INIT;
	Gantry__RunRecord run = GANTRY__RUN_RECORD__INIT;
	Gantry__GuestCpu cpu = GANTRY__GUEST_CPU__INIT;
	struct err err;

	header.spec = &saved;
	run.cpu = &cpu;
	saved.cpu_model = cpu.model = "Westmere-v1";
	assert_int_equal(image_header_check_domain(&header, &spec, &run, false, &err), 0);
	cpu.model = "Nehalem-v1";
	assert_int_equal(image_header_check_domain(&header, &spec, &run, false, &err), -EBADMSG);
	assert_non_null(strstr(err.text, "Westmere-v1"));
	/* With a run record, only a user can have set the model. */
	cpu.model = saved.cpu_model;
	header.run = &run;
	assert_int_equal(image_header_check_domain(&header, &spec, &run, false, &err), -EBADMSG);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_save_image_round_trips),
		cmocka_unit_test(test_save_image_detects_bit_flips_and_truncation),
		cmocka_unit_test(test_save_image_detects_lost_duplicate_and_reordered_records),
		cmocka_unit_test(test_save_image_error_names_corrupt_offset),
		cmocka_unit_test(test_foreign_or_newer_save_image_is_rejected),
		cmocka_unit_test(test_save_image_writer_reports_full_disk_immediately),
		cmocka_unit_test(test_image_fits_domain_with_other_weight_cap_and_pinning),
		cmocka_unit_test(test_image_without_run_record_fits_domain_whose_cpu_the_cluster_chose),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
