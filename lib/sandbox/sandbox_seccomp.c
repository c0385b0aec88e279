/* The filter of system calls. It lists those that need no capability, and reach beyond the files of a sandbox. */
#include <fcntl.h>
#include <linux/sockios.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/sandbox/sandbox_internal.h"

#define FIRST_UNKNOWN_CALL 451 /* added after Linux 6.1 */
#define LAST_UNKNOWN_CALL 511
#define SOCKET_TYPE_BITS 0xf
#define CALL(name) SCMP_SYS(name)
#define BITS(arg, mask, value) SCMP_CMP(arg, SCMP_CMP_MASKED_EQ, mask, value)
#define IS(arg, value) BITS(arg, UINT32_MAX, value) /* the kernel ignores the upper half of an int */

/* LeakSanitizer examines the process from a child. */
#ifdef __SANITIZE_ADDRESS__
#define CHECKS_LEAKS true
#else
#define CHECKS_LEAKS false
#endif

struct filter {
	scmp_filter_ctx ctx;
	int rc; /* the first error */
};

static void fail_call(struct filter *f, int call, int error)
{
	f->rc = f->rc ?: seccomp_rule_add(f->ctx, SCMP_ACT_ERRNO(error), call, 0);
}

static void deny_call_if(struct filter *f, int call, struct scmp_arg_cmp condition)
{
	f->rc = f->rc ?: seccomp_rule_add(f->ctx, SCMP_ACT_ERRNO(EPERM), call, 1, condition);
}

static void deny_kernel_services(struct filter *f)
{
	static const int calls[] = {CALL(unshare),
				    CALL(setns),
				    CALL(clone3),
				    CALL(bpf),
				    CALL(perf_event_open),
				    CALL(userfaultfd),
				    CALL(io_uring_setup),
				    CALL(keyctl),
				    CALL(add_key),
				    CALL(request_key),
				    CALL(syslog),
				    CALL(shmget),
				    CALL(shmat),
				    CALL(shmctl),
				    CALL(semget),
				    CALL(semop),
				    CALL(semtimedop),
				    CALL(semctl),
				    CALL(msgget),
				    CALL(msgsnd),
				    CALL(msgrcv),
				    CALL(msgctl),
				    CALL(mq_open),
				    CALL(mq_unlink),
				    CALL(process_vm_readv),
				    CALL(process_vm_writev),
				    CALL(pidfd_getfd)};

	/* Libraries fall back to older calls after ENOSYS. */
	for (size_t i = 0; i < ARRAY_SIZE(calls); i++)
		fail_call(f, calls[i], ENOSYS);
	for (int call = FIRST_UNKNOWN_CALL; call <= LAST_UNKNOWN_CALL; call++)
		fail_call(f, call, ENOSYS);
	/* Root opens names in the directories that a sandbox can write. */
	fail_call(f, CALL(symlink), EPERM);
	fail_call(f, CALL(symlinkat), EPERM);
	if (!CHECKS_LEAKS)
		fail_call(f, CALL(ptrace), EPERM);
	deny_call_if(f, CALL(clone), BITS(0, CLONE_NEWUSER, CLONE_NEWUSER));
	deny_call_if(f, CALL(ioctl), IS(1, TIOCSTI));
}

/* A child could outlive the process, and share the user with the next one that gets its pid. */
static void deny_other_processes(struct filter *f)
{
	static const int signalling[] = {CALL(kill), CALL(tkill), CALL(tgkill), CALL(rt_sigqueueinfo),
					 CALL(rt_tgsigqueueinfo)};

	fail_call(f, CALL(fork), EPERM);
	fail_call(f, CALL(vfork), EPERM);
	deny_call_if(f, CALL(clone), BITS(0, CLONE_THREAD | (CHECKS_LEAKS ? CLONE_UNTRACED : 0), 0));
	for (size_t i = 0; i < ARRAY_SIZE(signalling); i++)
		deny_call_if(f, signalling[i], SCMP_CMP(0, SCMP_CMP_NE, (scmp_datum_t)getpid()));
	fail_call(f, CALL(pidfd_send_signal), EPERM);
	deny_call_if(f, CALL(fcntl), IS(1, F_SETOWN));
	deny_call_if(f, CALL(fcntl), IS(1, F_SETOWN_EX));
	deny_call_if(f, CALL(ioctl), IS(1, FIOSETOWN));
	deny_call_if(f, CALL(ioctl), IS(1, SIOCSPGRP));
}

static void restrict_sockets(struct filter *f, unsigned flags)
{
	const unsigned families = (flags & SANDBOX_UNIX_SOCKETS ? 1u << AF_UNIX : 0) |
				  (flags & SANDBOX_NETWORK ? 1u << AF_INET | 1u << AF_INET6 | 1u << AF_NETLINK : 0);

	deny_call_if(f, CALL(socket), SCMP_CMP(0, SCMP_CMP_GT, AF_NETLINK));
	for (unsigned family = 0; family <= AF_NETLINK; family++)
		if (!(families >> family & 1))
			deny_call_if(f, CALL(socket), SCMP_CMP(0, SCMP_CMP_EQ, family));
	/* These could send to any address. */
	deny_call_if(f, CALL(socketpair), BITS(1, SOCKET_TYPE_BITS, SOCK_DGRAM));
	deny_call_if(f, CALL(socketpair), BITS(1, SOCKET_TYPE_BITS, SOCK_RAW));
}

/* The owner of a file can do this without opening it, so Landlock does not see it. */
static void deny_changes_of_metadata(struct filter *f)
{
	static const int calls[] = {CALL(chmod),	CALL(fchmod),	 CALL(fchmodat),    CALL(chown),
				    CALL(fchown),	CALL(lchown),	 CALL(fchownat),    CALL(setxattr),
				    CALL(lsetxattr),	CALL(fsetxattr), CALL(removexattr), CALL(lremovexattr),
				    CALL(fremovexattr), CALL(utime),	 CALL(utimes),	    CALL(futimesat),
				    CALL(utimensat),	CALL(truncate)};

	for (size_t i = 0; i < ARRAY_SIZE(calls); i++)
		fail_call(f, calls[i], EPERM);
}

int sandbox__filter_system_calls(unsigned flags, bool acts_as_root, struct err *err)
{
	struct filter f = {.ctx = seccomp_init(SCMP_ACT_ALLOW)};

	deny_kernel_services(&f);
	restrict_sockets(&f, flags);
	if (!(flags & SANDBOX_CHILDREN))
		deny_other_processes(&f);
	if (acts_as_root)
		deny_changes_of_metadata(&f);
	/* libnfs tells the server what these return. "Error" 0 is the result 0. */
	if (flags & SANDBOX_NFS_CLIENT) {
		fail_call(&f, CALL(getuid), 0);
		fail_call(&f, CALL(getgid), 0);
	}
	f.rc = f.rc ?: seccomp_load(f.ctx);
	seccomp_release(f.ctx);
	errno = -f.rc;
	return f.rc < 0 ? sandbox__fail("filter", "its system calls", err) : 0;
}
