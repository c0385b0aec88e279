#include "storage/image_sandbox.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/cluster/ceph_location.h"
#include "lib/pb/pb.h"
#include "lib/sandbox/sandbox.h"
#include "storage/qcow2_header.h"

#define ADD(s, ...) append_sandbox_args(s, (const char *const[]){__VA_ARGS__, NULL})

static void append_sandbox_args(struct image_sandbox *s, const char *const *args)
{
	for (; *args; args++)
		pb_string_append(&s->args, &s->n_args, *args);
}

void image_sandbox_allow(struct image_sandbox *s, const char *uri, bool writable)
{
	struct ceph_address ceph;

	if (*uri == '/') {
		ADD(s, writable ? "--write" : "--read", uri);
	} else if (strncmp(uri, NBD_SOCKET_URI, strlen(NBD_SOCKET_URI)) == 0) {
		ADD(s, "--unix-sockets", "--read", uri + strlen(NBD_SOCKET_URI));
	} else if (ceph_address_parse_rbd_uri(uri, &ceph)) {
		_cleanup_free_ char *keyring = ceph_keyring_path(ceph.conf);

		ADD(s, "--network", "--read", ceph.conf, "--read", keyring);
	} else {
		ADD(s, "--nfs-client");
	}
}

static void allow_backing_file(void *sandbox, const char *name, const char *real)
{
	image_sandbox_allow(sandbox, name, false);
}

void image_sandbox_allow_backing_files(struct image_sandbox *s, const char *path)
{
	qcow2_visit_backing_files_in_directory(path, allow_backing_file, s);
}

void image_sandbox_allow_file(struct image_sandbox *s, const char *path, bool writable)
{
	_cleanup_free_ char *memory = str_printf("%llu", LIMIT_IMAGE_MEMORY_BYTES);

	ADD(s, writable ? "--output" : "--input", path, "--memory", memory);
}

void image_sandbox_name_output(struct image_sandbox *s, const char *name)
{
	ADD(s, "--output-name", name);
}

void image_sandbox_allow_server(struct image_sandbox *s, const char *directory)
{
	ADD(s, "--unix-sockets", "--write", directory);
}

void image_sandbox_free(struct image_sandbox *s)
{
	for (size_t i = 0; i < s->n_args; i++)
		free(s->args[i]);
	free(s->args);
	*s = (struct image_sandbox){0};
}

int image_sandbox_run(struct image_sandbox *s, uv_loop_t *loop, const struct subprocess_options *options,
		      subprocess_cb cb, void *data, struct subprocess **ret, struct err *err)
{
	/* It must not go on writing when the agent is gone: the next one, or another host, starts again. */
	_cleanup_free_ char *parent = str_printf("--die-with-parent=%d", (int)getpid());
	const char *const first[] = {sandbox_program(), parent};
	struct subprocess_options confined = *options;
	struct buf argv = {0};
	int rc;

	ADD(s, "--");
	append_sandbox_args(s, options->argv);
	buf_append(&argv, first, sizeof(first));
	buf_append(&argv, s->args, s->n_args * sizeof(*s->args));
	buf_append(&argv, &(const char *){NULL}, sizeof(char *));
	confined.argv = (const char *const *)argv.data;
	rc = subprocess_run(loop, &confined, cb, data, ret, err);
	buf_free(&argv);
	image_sandbox_free(s);
	return rc;
}
