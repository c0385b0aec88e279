/* The files of saved images: which ones a deletion removes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "agent/daemon/guest/image_io.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "tests/unit/temp_dir.h"

#define UUID "00000000-0000-4000-8000-000000000001"
#define OTHER_UUID "00000000-0000-4000-8000-000000000002"

static char *path;
static int result;

static void on_step(void *data, int rc, const struct err *err)
{
	result = rc;
}

static int wait_for_step(void)
{
	for (result = 1; result > 0;)
		uv_run(uv_default_loop(), UV_RUN_ONCE);
	return result;
}

static struct image_io *open_io(const char *uuid, uint64_t task, uint64_t size_bytes)
{
	Gantry__SavedImage image = GANTRY__SAVED_IMAGE__INIT;

	image.path = path;
	image.domain_uuid = (char *)uuid;
	image.task_id = task;
	image.size_bytes = size_bytes;
	return image_io_new_for_save_file(uv_default_loop(), &image, NULL, on_step, NULL);
}

static int close_io(struct image_io *io)
{
	image_io_free(io);
	uv_run(uv_default_loop(), UV_RUN_DEFAULT);
	return result;
}

static int save(const char *uuid, uint64_t task)
{
	Gantry__ImageHeader header = GANTRY__IMAGE_HEADER__INIT;
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	struct image_io *io = open_io(uuid, task, 0);

	spec.name = (char *)"web1";
	spec.uuid = (char *)uuid;
	header.spec = &spec;
	header.task_id = task;
	image_io_create_save_file(io, &header);
	if (wait_for_step() == 0) {
		image_io_finish_save_file(io);
		wait_for_step();
	}
	return close_io(io);
}

/* Returns whether the file is gone afterwards. */
static bool remove_image(const char *uuid, uint64_t task, uint64_t size_bytes)
{
	struct image_io *io = open_io(uuid, task, size_bytes);

	image_io_remove_save_file(io);
	assert_int_equal(wait_for_step(), 0);
	close_io(io);
	return access(path, F_OK) < 0;
}

static void test_failed_save_keeps_the_file_that_had_its_name(void **state)
{
	static const char *const contents[] = {"the only copy of a disk, and longer than a magic number", ""};

	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(atomic_file_write(path, contents[i], strlen(contents[i]), 0600, NULL), 0);
		assert_int_equal(save(UUID, 7), -EEXIST);
		assert_false(remove_image(UUID, 7, 0));
	}
	/* A damaged image that was complete can be deleted. */
	assert_true(remove_image(UUID, 7, 4096));
}

static void test_failed_save_deletes_only_its_own_image(void **state)
{
	assert_int_equal(save(UUID, 7), 0);
	assert_false(remove_image(UUID, 8, 0));
	assert_false(remove_image(OTHER_UUID, 7, 0));
	assert_true(remove_image(UUID, 7, 0));
	assert_true(remove_image(UUID, 7, 0));
}

int main(void)
{
	char directory[256];
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_failed_save_keeps_the_file_that_had_its_name),
		cmocka_unit_test(test_failed_save_deletes_only_its_own_image),
	};

	temp_dir_make(directory, sizeof(directory));
	path = str_printf("%s/web1", directory);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
