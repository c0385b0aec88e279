/* Prepares a guest for virtio with virt-v2v. It writes to overlays, so the copies survive a conversion that fails. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "clusterctl/import/esxi/esxi_internal.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/pb/pb.h"

#define OVERLAY "scratch/changes%zu.qcow2"
#define RULES "81-gantry-net-names.rules"
#define V2V_SUCCESS "This guest has virtio drivers installed"
#define V2V_WARNING "virt-v2v-in-place: warning: "

struct arg_list {
	char **list;
	size_t n;
};

static void __attribute__((format(printf, 2, 3))) add(struct arg_list *w, const char *fmt, ...)
{
	char arg[PATH_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(arg, sizeof(arg), fmt, args);
	va_end(args);
	pb_string_append(&w->list, &w->n, arg);
}

/* Frees the words. */
static int run_guest_conversion_tool(struct esxi_job *job, struct arg_list *w, struct buf *output)
{
	_cleanup_free_ const char **argv = mem_alloc((w->n + 1) * sizeof(*argv));
	int rc = esxi__run_sandboxed(job, memcpy(argv, w->list, w->n * sizeof(*argv)), output);

	pb_set_string_array(&w->list, &w->n, NULL, 0);
	return rc;
}

/* Creates a directory in which the sandbox may write. */
static int make_sandbox_directory(struct esxi_job *job, const char *name, bool empty)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(job, "guest/%s", name);

	if (empty)
		esxi__remove_directory_tree(path);
	if ((mkdir(path, 0700) < 0 && errno != EEXIST) || chown(path, ESXI_UID, ESXI_UID) < 0)
		return esxi__fail_with_errno(job, "create", path);
	return 0;
}

/* Frees the text. */
static int write_conversion_work_file(struct esxi_job *job, const char *name, struct buf *text)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(job, "guest/%s", name);
	int rc = atomic_file_write(path, text->data, text->len, 0644, job->err);

	buf_free(text);
	return rc == 0 && chmod(path, 0644) < 0 ? esxi__fail_with_errno(job, "write", path) : rc;
}

int esxi__inspect_guest_os(struct esxi_job *job)
{
	struct arg_list w = {0};
	bool whole = true;
	int rc = make_sandbox_directory(job, "cache", false);

	if (rc < 0)
		return rc;
	import_job_step(job->task, "looking for the operating system in the copy");
	add(&w, "guestfish");
	add(&w, "--ro");
	add(&w, "--format=qcow2");
	for (size_t i = 0; i < job->n_copies; i++) {
		add(&w, "--add=" ESXI_COPY, i);
		whole &= job->copies[i].done > 0;
	}
	/* The system may be on a disk that is not copied yet. */
	if (whole)
		add(&w, "--inspector");
	add(&w, whole ? "mounts" : "run");
	rc = run_guest_conversion_tool(job, &w, NULL);
	return rc == -EIO ? err_prefix(job->err, rc, "the guest cannot be converted (see --no-convert)") : rc;
}

/* udev names a NIC after its PCI slot, which is another one here. The rules run after udev has chosen, and replace
 * only such names: eth0 (net.ifnames=0) and the names of the guest's own rules stay. The second rule is for a NIC that
 * the initramfs has renamed already. */
static int keep_guest_nic_names(struct esxi_job *job)
{
	static const char *const chosen[] = {"NAME==\"en[ops]*\"", "NAME==\"\", KERNEL==\"en[ops]*\""};
	const Gantry__DomainSpec *spec = job->source.spec;
	struct buf rules = {0};
	struct arg_list w = {0};

	buf_printf(&rules, "# Written by 'clusterctl import': the NICs keep the names they had on VMware.\n");
	for (size_t i = 0; i < spec->n_nics; i++)
		for (size_t k = 0; job->source.nics[i].slot > 0 && *spec->nics[i]->mac && k < ARRAY_SIZE(chosen); k++)
			buf_printf(&rules,
				   "SUBSYSTEM==\"net\", ACTION==\"add\", DRIVERS==\"?*\", ATTR{address}==\"%s\", %s, "
				   "NAME=\"ens%u\"\n",
				   spec->nics[i]->mac, chosen[k], job->source.nics[i].slot);
	int rc = write_conversion_work_file(job, RULES, &rules);
	if (rc < 0)
		return rc;
	add(&w, "guestfish");
	add(&w, "--format=qcow2");
	for (size_t i = 0; i < job->n_copies; i++)
		add(&w, "--add=" OVERLAY, i);
	static const char *const commands[] = {"--inspector", "mkdir-p", "/etc/udev/rules.d",	    ":",
					       "upload",      RULES,	 "/etc/udev/rules.d/" RULES};
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		add(&w, "%s", commands[i]);
	return run_guest_conversion_tool(job, &w, NULL);
}

static int write_virt_v2v_domain_xml(struct esxi_job *job)
{
	struct buf xml = {0};

	buf_printf(&xml, "<domain type='kvm'><name>guest</name><memory>1048576</memory><vcpu>1</vcpu>"
			 "<os><type>hvm</type></os><features><acpi/><apic/></features><devices>\n");
	for (size_t i = 0; i < job->n_copies; i++)
		buf_printf(&xml,
			   "<disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source "
			   "file='" ESXI_SANDBOX "/" OVERLAY "'/><target dev='sd%c' bus='scsi'/></disk>\n",
			   i, 'a' + (int)i);
	buf_printf(&xml, "</devices></domain>\n");
	return write_conversion_work_file(job, "machine.xml", &xml);
}

static int install_guest_drivers(struct esxi_job *job, bool windows)
{
	static const char *const begin[] = {"virt-v2v-in-place", "--root", "single", "-i", "libvirtxml", "machine.xml"};
	struct buf output = {0};
	struct arg_list w = {0};
	const char *mac;
	json_t *address;
	int rc = write_virt_v2v_domain_xml(job);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < ARRAY_SIZE(begin); i++)
		add(&w, "%s", begin[i]);
	/* Windows takes the virtio NIC for a new one, and would forget its address. */
	json_object_foreach (job->addresses, mac, address)
		if (windows && json_is_string(address))
			add(&w, "--mac=%s:ip:%s", mac, json_string_value(address));
	rc = run_guest_conversion_tool(job, &w, &output);
	for (const char *p = buf_str(&output); (p = strstr(p, V2V_WARNING)); p++)
		import_job_step(job->task, "%.*s", (int)strcspn(p, "\n"), p);
	if (rc == 0 && !strstr(buf_str(&output), V2V_SUCCESS))
		rc = err_set_status(job->err, ENOTSUP, STATUS(FAILED),
				    "virt-v2v has found no virtio drivers for this guest: %s, or use --no-convert",
				    windows ? "name a suitable release with --virtio-win" : "install a newer kernel");
	buf_free(&output);
	return rc;
}

static int convert_guest_into_overlays(struct esxi_job *job)
{
	bool windows = job->source.spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS;
	int rc = make_sandbox_directory(job, "scratch", true) ?: make_sandbox_directory(job, "cache", false);

	for (size_t i = 0; rc == 0 && i < job->n_copies; i++) {
		_cleanup_free_ char *copy = str_printf("../" ESXI_COPY, i), *overlay = str_printf(OVERLAY, i);
		const char *argv[] = {"qemu-img", "create", "-q", "-fqcow2", "-Fqcow2", "-b", copy, overlay, NULL};
		rc = esxi__run_sandboxed(job, argv, NULL);
	}
	if (rc < 0 || !job->convert)
		return rc;
	import_job_step(job->task, "installing the virtio drivers");
	/* The rules come first, so that virt-v2v gives them their SELinux label. */
	if (!windows && job->source.spec->n_nics > 0)
		rc = keep_guest_nic_names(job);
	return rc ?: install_guest_drivers(job, windows);
}

int esxi__open_conversion_output(struct esxi_job *job, const char *name, int *ret)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(job, "guest/%s", name);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0)
		return esxi__fail_with_errno(job, "open", path);
	if (!S_ISREG(st.st_mode))
		return err_set_status(job->err, EINVAL, STATUS(BAD_DATA), "%s is no file", path);
	if (fsync(fd) < 0)
		return esxi__fail_with_errno(job, "write", path);
	*ret = TAKE_FD(fd);
	return 0;
}

static int fsync_v2v_overlays(struct esxi_job *job)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < job->n_copies; i++) {
		_cleanup_free_ char *overlay = str_printf(OVERLAY, i);
		_cleanup_close_ int fd = -1;
		rc = esxi__open_conversion_output(job, overlay, &fd);
	}
	return rc;
}

static int save_v2v_conversion_stage(struct esxi_job *job, enum esxi_stage stage)
{
	job->stage = stage;
	job->converted = job->convert;
	return esxi__save_import_state(job);
}

int esxi__convert_guest(struct esxi_job *job)
{
	int rc = 0;

	if (job->stage == ESXI_COPYING && job->convert) {
		rc = convert_guest_into_overlays(job) ?: fsync_v2v_overlays(job);
		rc = rc ?: save_v2v_conversion_stage(job, ESXI_MERGING);
	}
	/* -d keeps the overlay, so this can be repeated after a crash. */
	for (size_t i = 0; rc == 0 && job->stage == ESXI_MERGING && i < job->n_copies; i++) {
		_cleanup_free_ char *overlay = str_printf(OVERLAY, i);
		rc = esxi__run_tool_on_disk_copy(
			job, i, (const char *[]){"qemu-img", "commit", "-q", "-d", "-fqcow2", overlay, NULL});
	}
	return rc ?: save_v2v_conversion_stage(job, ESXI_READY);
}

int esxi__convert_guest_for_trial(struct esxi_job *job)
{
	int rc = convert_guest_into_overlays(job);

	for (size_t i = 0; rc == 0 && i < job->n_copies; i++) {
		_cleanup_free_ char *overlay = str_printf(OVERLAY, i), *trial = str_printf(ESXI_TRIAL, i);
		import_job_step(job->task, "copying %s for the trial", job->source.disks[i].label);
		rc = esxi__run_sandboxed(
			job, (const char *[]){"qemu-img", "convert", "-fqcow2", "-Oqcow2", overlay, trial, NULL}, NULL);
	}
	return rc;
}
