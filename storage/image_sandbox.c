#include "storage/image_sandbox.h"

#include <stdlib.h>
#include <unistd.h>

#include "lib/cluster/ceph_location.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

/* The shell opens the image, because that may block, and limits the program's memory to 4 GiB. */
#define OPEN_IMAGE "ulimit -d 4194304 && exec \"$@\" < \"$0\""

#define ADD(argv, ...) append_sandbox_args(argv, (const char *const[]){__VA_ARGS__, NULL})

static void append_sandbox_args(struct buf *argv, const char *const *args)
{
	for (; *args; args++)
		buf_append(argv, args, sizeof(*args));
}

static void add_sandbox_readonly_bind(struct buf *argv, const char *const *paths)
{
	for (; *paths; paths++)
		ADD(argv, "--ro-bind-try", *paths, *paths);
}

int image_sandbox_run(uv_loop_t *loop, const struct subprocess_options *options, const char *image, const char *target,
		      subprocess_cb cb, void *data, struct subprocess **ret, struct err *err)
{
	static const char *const programs[] = {"/usr", "/bin", "/lib", "/lib64", "/etc/ld.so.cache", NULL};
	bool network = target && *target != '/';
	struct subprocess_options confined = *options;
	_cleanup_free_ char *keyring = NULL;
	struct ceph_address ceph;
	struct buf argv = {0};
	int rc;

	ADD(&argv, "sh", "-c", OPEN_IMAGE, image, "bwrap", "--die-with-parent", "--unshare-pid", "--unshare-ipc");
	ADD(&argv, "--proc", "/proc", "--remount-ro", "/proc", "--dev", "/dev", "--chdir", "/");
	add_sandbox_readonly_bind(&argv, programs);
	/* The user stays the same, because the image may be on a file server that only lets root read it. The image may
	 * also belong to anybody, and NFS servers want a port below 1024. */
	if (geteuid() == 0)
		ADD(&argv, "--cap-drop", "ALL", "--cap-add", "CAP_DAC_OVERRIDE", "--cap-add", "CAP_NET_BIND_SERVICE");
	if (!network)
		ADD(&argv, "--unshare-net");
	if (target && !network)
		ADD(&argv, "--dev-bind", target, target);
	if (network && ceph_address_parse_rbd_uri(target, &ceph)) {
		keyring = ceph_keyring_path(ceph.conf);
		add_sandbox_readonly_bind(&argv, (const char *const[]){ceph.conf, keyring, NULL});
	}
	ADD(&argv, "--remount-ro", "/");
	append_sandbox_args(&argv, options->argv);
	buf_append(&argv, &(const char *){NULL}, sizeof(char *));
	confined.argv = (const char *const *)argv.data;
	rc = subprocess_run(loop, &confined, cb, data, ret, err);
	buf_free(&argv);
	return rc;
}
