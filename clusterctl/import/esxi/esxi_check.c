/* Plans the domain for a machine of ESXi, and finds what the user has to supply before anything is copied. */
#include <errno.h>
#include <net/if.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/cluster/pool_kind.h"
#include "lib/cluster/units.h"
#include "clusterctl/import/esxi/esxi_internal.h"
#include "clusterctl/import/file_target.h"
#include "lib/base/cleanup.h"
#include "lib/base/key_value.h"
#include "lib/pb/pb.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING
#define CONVERSION_BYTES (2ull << 30) /* the appliance of libguestfs, and what virt-v2v wants free */
#define VIRT_TOOLS "/usr/share/virt-tools"

#define find(job, severity, kind, subject, remedy, ...)                                                                \
	findings_add_health_issue(&(job)->findings, severity, kind, str_dup(subject), str_dup(remedy), __VA_ARGS__)

static bool is_esxi_vm_running(const struct esxi_job *job)
{
	return job->source.summary.power == VSPHERE_ON;
}

/* ---- the plan ---- */

/* Returns the network or bridge for a port group; "": the hosts' own bridge; NULL: there is none. */
static const char *map_esxi_port_group(const struct esxi_job *job, const char *group)
{
	const char *chosen = key_value_find(job->options.networks, job->options.n_networks, group);

	return chosen ?: view_find_network(job->model, group) ? group : NULL;
}

/* A guess could put the guest into a wrong VLAN. */
static void plan_esxi_nic_import(struct esxi_job *job, Gantry__Nic *nic)
{
	_cleanup_free_ char *group = str_dup(nic->bridge), *subject = str_printf("NIC %s", nic->mac),
			    *remedy = str_printf("use --network '%s=NETWORK', or '%s=' for the hosts' own bridge",
						 group, group);
	const char *network = map_esxi_port_group(job, group);

	if (!network)
		find(job, ERROR, "network", subject, remedy, "the cluster has no network '%s'", group);
	else if (*network && !view_find_network(job->model, network) && if_nametoindex(network) == 0)
		find(job, ERROR, "network", subject, "create it with 'clusterctl net create'",
		     "'%s' is neither a network of the cluster nor a bridge of this host", network);
	if (!network)
		pb_set_string(&nic->bridge, NULL);
	if (job->convert)
		pb_set_string(&nic->model, "virtio");
	for (size_t i = 0; i < job->model->model->n_domains; i++) {
		const Gantry__DomainSpec *other = job->model->model->domains[i]->spec;
		for (size_t k = 0; k < other->n_nics && !job->copy_only; k++)
			if (strcmp(other->nics[k]->mac, nic->mac) == 0)
				find(job, ERROR, "mac", subject,
				     other->isolated ? "end the trial with 'clusterctl destroy' and 'undefine', and "
						       "delete its volumes"
						     : "give that domain another address",
				     "domain '%s' has its MAC address", other->name);
	}
}

static int plan_esxi_import(struct esxi_job *job)
{
	_cleanup_free_ char *name = str_printf("%s%s", job->name, job->trial ? "-trial" : "");
	struct import_options options = job->options;
	struct import_machine *m = &job->plan;

	import_machine_clear(m);
	m->file = str_dup(job->request->url);
	m->spec = pb_clone(job->source.spec);
	if (job->trial)
		pb_set_string(&m->spec->uuid, NULL);
	for (size_t i = 0; job->convert && i < job->source.n_disks; i++) {
		char vdev[] = {'x', 'v', 'd', (char)('a' + i), '\0'};
		pb_set_string(&m->spec->disks[i]->vdev, vdev);
		m->spec->disks[i]->sata = false;
		pb_set_string(&m->spec->scsi_controller, NULL);
	}
	for (size_t i = 0; i < m->spec->n_nics; i++)
		plan_esxi_nic_import(job, m->spec->nics[i]);
	for (size_t i = 0; i < job->source.notes.n; i++)
		xlcfg_warnings_add(&m->notes, str_dup(job->source.notes.lines[i]));
	if (job->convert)
		xlcfg_warnings_remove(&m->notes, FOREIGN_NEEDS_DRIVER);
	options.name = name;
	options.model = job->model;
	options.keep_macs = true;
	int rc = import_machine_plan(&job->task->session, &options, m);
	for (size_t i = 0; i < m->n_disks; i++)
		m->disks[i].size_bytes = job->source.disks[i].size_bytes;
	m->spec->isolated |= job->trial;
	return rc;
}

/* ---- the source ---- */

static void check_esxi_vm_power(struct esxi_job *job)
{
	const char *name = job->source.summary.name;
	bool frozen = false;

	for (size_t i = 0; i < job->source.n_disks; i++)
		frozen |= job->source.disks[i].n_layers > 1;
	if (job->source.summary.power == VSPHERE_SUSPENDED)
		find(job, ERROR, "suspended", name, "resume it on ESXi, or shut it down", "it is suspended");
	if (is_esxi_vm_running(job) && !job->warm && !job->trial && !job->copy_only)
		find(job, ERROR, "running", name, "shut it down, or use --warm", "it is running");
	else if (is_esxi_vm_running(job) && !frozen && job->source.n_disks > 0)
		find(job, ERROR, "snapshot", name, "take a snapshot on ESXi, without memory; or shut the machine down",
		     "it has no snapshot, so its disks are locked and change while it runs");
	for (size_t i = 0; is_esxi_vm_running(job) && frozen && i < job->source.n_disks; i++)
		if (job->source.disks[i].n_layers == 1)
			find(job, WARNING, "not-in-snapshot", job->source.disks[i].label,
			     "take a new snapshot, unless the disk is independent",
			     "it is in no snapshot: all of it is copied during the downtime, and it is empty in a "
			     "trial");
}

/* Turns the error of a disk into a finding, unless the host cannot be reached or the user has given up. */
static int record_esxi_disk_error(struct esxi_job *job, size_t i, int rc)
{
	const char *remedy = "repair it on ESXi, or move it to a VMFS or NFS datastore";

	if (rc == 0 || rc == -EINTR || rc == -EAGAIN)
		return rc;
	if (rc == -EBUSY && is_esxi_vm_running(job))
		remedy = "ESXi locks it while the machine runs: use --vddk, or --datastore for an NFS datastore; or "
			 "shut the machine down";
	else if (rc == -EBUSY)
		remedy = "try again when no other machine or backup uses the file";
	else if (rc == -EACCES)
		remedy = "give the user the privileges to browse the datastore and for low level file operations";
	else if (rc == -EIO && *job->request->vddk)
		remedy = "install nbdkit's vddk plugin, and check the directory of --vddk and the way to port 902";
	find(job, ERROR, rc == -EBUSY ? "locked" : "disk", job->source.disks[i].label, remedy, "%s", job->err->text);
	*job->err = (struct err){0};
	return 0;
}

static int check_esxi_vm_disks(struct esxi_job *job)
{
	size_t before = job->findings.n, n = job->source.n_disks;
	int rc = 0;

	free(job->layers);
	job->layers = mem_alloc((n + 1) * sizeof(*job->layers));
	for (size_t i = 0; rc == 0 && i < n; i++)
		if (job->source.disks[i].obstacle)
			find(job, ERROR, "disk", job->source.disks[i].label,
			     "convert it to a plain disk on ESXi, or detach it there", "%s",
			     job->source.disks[i].obstacle);
		else
			rc = record_esxi_disk_error(job, i, esxi__read_vmdk_chain(job, i));
	/* A descriptor that cannot be read just now is no reason to forget the work of hours. */
	if (rc < 0 || job->findings.n > before)
		return rc;
	esxi__reset_stale_disk_copies(job);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = record_esxi_disk_error(job, i, esxi__probe_vmdk_layers(job, i));
	return rc;
}

/* ---- this host ---- */

static bool is_program_installed(const char *name)
{
	_cleanup_free_ char *directories = str_dup(getenv("PATH") ?: "/usr/bin");

	for (char *rest = directories, *directory; (directory = strsep(&rest, ":"));) {
		_cleanup_free_ char *path = str_printf("%s/%s", directory, name);
		if (access(path, X_OK) == 0)
			return true;
	}
	return false;
}

static void require_program_installed(struct esxi_job *job, const char *program, const char *package)
{
	_cleanup_free_ char *remedy = str_printf("install the package %s", package);

	if (!is_program_installed(program))
		find(job, ERROR, "package", "this host", remedy, "it does not have %s", program);
}

static void check_windows_virtio_drivers(struct esxi_job *job)
{
	const char *drivers = *job->request->virtio_win ? job->request->virtio_win : ESXI_VIRTIO_WIN,
		   *tools = getenv("VIRT_TOOLS_DATA_DIR") ?: VIRT_TOOLS;
	_cleanup_free_ char *one = str_printf("%s/rhsrvany.exe", tools), *other = str_printf("%s/pvvxsvc.exe", tools);
	struct stat st;

	if (stat(drivers, &st) < 0 || !(st.st_mode & S_IROTH))
		find(job, ERROR, "virtio-win", "this host",
		     "get virtio-win.iso from the virtio-win project, and name it with --virtio-win",
		     "Windows needs the virtio drivers, but %s is missing or not readable for all users", drivers);
	if (access(one, F_OK) < 0 && access(other, F_OK) < 0)
		find(job, ERROR, "rhsrvany", "this host", "get it from the rhsrvany project; Debian 12 has no package",
		     "virt-v2v needs %s to complete a Windows guest at its first boot", one);
	if (job->source.spec->n_nics > 0 && json_object_size(job->addresses) == 0)
		find(job, WARNING, "addresses", job->source.summary.name,
		     "if it has one, run the import or --copy-only while the machine and VMware Tools run",
		     "ESXi reports no static IPv4 address, so its NICs will use DHCP");
}

static void check_guest_conversion_tools(struct esxi_job *job)
{
	static const char *const foreign[] = {"freebsd", "solaris", "darwin", "vmkernel", "netware", "os2", "dos"};
	const char *name = job->source.summary.name, *guest = job->source.summary.guest;

	require_program_installed(job, "qemu-nbd", "qemu-utils");
	if (job->stage != ESXI_COPYING && (job->trial || job->convert != job->converted))
		find(job, ERROR, "begun", job->directory, "repeat that command, or delete the directory",
		     "it has the finished disks of an import %s --no-convert", job->converted ? "without" : "with");
	if (!job->convert || job->copy_only)
		return;
	require_program_installed(job, "virt-v2v-in-place", "virt-v2v");
	require_program_installed(job, "guestfish", "guestfish");
	for (size_t i = 0; i < ARRAY_SIZE(foreign); i++)
		if (strncmp(guest, foreign[i], strlen(foreign[i])) == 0)
			find(job, ERROR, "guest", name, "use --no-convert",
			     "virt-v2v converts only Linux and Windows, not %s", guest);
	if (job->source.spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS)
		check_windows_virtio_drivers(job);
}

/* ---- the cluster ---- */

size_t esxi__count_errors(const struct esxi_job *job)
{
	size_t n = 0;

	for (size_t i = 0; i < job->findings.n; i++)
		n += job->findings.list[i].severity == ERROR;
	return n;
}

static const Gantry__Volume *find_volume_of_disk(const struct esxi_job *job, size_t i)
{
	const Gantry__ClusterModel *model = job->model->model;

	for (size_t k = 0; k < model->n_volumes; k++)
		if (strcmp(model->volumes[k]->pool, job->options.pool) == 0 &&
		    strcmp(model->volumes[k]->name, job->plan.disks[i].volume) == 0)
			return model->volumes[k];
	return NULL;
}

static void check_import_name_conflicts(struct esxi_job *job)
{
	_cleanup_free_ struct import_disk *disks = mem_alloc((job->plan.n_disks + 1) * sizeof(*disks));
	struct import_options options = {.request = job->options.request,
					 .pool = job->options.pool,
					 .model = job->model,
					 .start = job->options.start || job->trial};
	struct import_machine others = job->plan;

	others.disks = disks;
	others.n_disks = 0;
	for (size_t i = 0; i < job->plan.n_disks; i++) {
		const char *volume = job->plan.disks[i].volume;
		_cleanup_free_ char *file = str_printf("%s/%s.qcow2", job->pool_directory ?: "", volume);
		const Gantry__Volume *made = find_volume_of_disk(job, i);
		bool linked = i < job->n_copies && job->copies[i].volume;

		if (made && made->import_task == job->task->input->task_id)
			continue;
		disks[others.n_disks++] = job->plan.disks[i];
		if (job->pool_directory && !made && !linked && access(file, F_OK) == 0)
			find(job, ERROR, "name", file, "delete it, or choose another name with --name",
			     "the file is in the pool already");
	}
	if (import_machine_check_conflicts(&job->task->session, &options, &others) < 0)
		find(job, ERROR, "name", job->source.summary.name, "", "%s", job->err->text);
	/* Not again during the downtime, and not for what has been found already. */
	if (!job->begun && !job->copy_only && esxi__count_errors(job) == 0 &&
	    import_machine_check(&job->task->session, &options, &job->plan) < 0)
		find(job, ERROR, "cluster", job->source.summary.name, "", "%s", job->err->text);
	*job->err = (struct err){0};
}

static void require_free_space(struct esxi_job *job, const char *place, uint64_t needed, uint64_t free_bytes,
			       const char *remedy)
{
	_cleanup_free_ char *want = units_format_bytes(needed), *have = units_format_bytes(free_bytes);

	if (needed > free_bytes)
		find(job, job->request->force ? WARNING : ERROR, "capacity", place, remedy,
		     "the import may need %s there, but %s are free", want, have);
}

static void check_pool_space(struct esxi_job *job, const Gantry__Pool *pool, uint64_t needed)
{
	_cleanup_free_ char *subject = str_printf("pool %s", pool->name);
	uint64_t most = 0;
	bool known = false;

	for (size_t i = 0; i < job->model->n_soft; i++)
		for (size_t k = 0; k < job->model->soft[i]->n_pools; k++) {
			const Gantry__PoolReport *r = job->model->soft[i]->pools[k];
			if (strcmp(r->name, pool->name) != 0 || !r->ok || r->capacity_bytes == 0)
				continue;
			known = true;
			most = r->free_bytes > most ? r->free_bytes : most;
		}
	if (known)
		require_free_space(job, subject, needed, most,
				   "free some space, or use --force if the disks are mostly empty");
	if (job->warm && is_esxi_vm_running(job))
		find(job, WARNING, "slow-pool", subject,
		     "import into a dir: or mounted NFS pool, then move the volumes with 'clusterctl vol move'",
		     "its volumes are no files of this host, so the downtime includes a local copy of all data");
}

static void check_esxi_import_free_space(struct esxi_job *job)
{
	const Gantry__Pool *pool = view_find_pool(job->model, job->options.pool);
	const char *directory = job->pool_directory ?: file_target_temp_directory();
	uint64_t sizes = 0, copied = 0, stored = job->source.summary.storage_bytes;
	struct statvfs fs;
	struct stat st;

	for (size_t i = 0; i < job->source.n_disks; i++) {
		_cleanup_free_ char *path = esxi__path_in_work_dir(job, "guest/" ESXI_COPY, i);
		sizes += job->source.disks[i].size_bytes;
		copied += stat(path, &st) == 0 ? (uint64_t)st.st_blocks * 512 : 0;
	}
	uint64_t data = stored > 0 && stored < sizes ? stored : sizes;
	uint64_t needed = (data > copied ? data - copied : 0) + (job->trial ? data : 0);
	if (job->stage == ESXI_COPYING && statvfs(directory, &fs) == 0)
		require_free_space(
			job, directory, needed + (job->convert ? CONVERSION_BYTES : 0), fs.f_bavail * fs.f_frsize,
			job->pool_directory
				? "free some space, or use --force if the disks are mostly empty"
				: "name another directory in TMPDIR, or use --force if the disks are mostly empty");
	if (job->stage == ESXI_COPYING && pool && !job->pool_directory)
		check_pool_space(job, pool, pool_kind_is_block(pool) ? sizes : data);
}

/* ---- all ---- */

static int read_esxi_vm_and_cluster(struct esxi_job *job)
{
	struct vsphere_machine now;
	Gantry__CtlModel *model;
	int rc = esxi_get_vm_properties(job->esxi, job->id, &now, job->err);

	rc = rc
		     ?: cmd_fetch_cluster_state_subset(&job->task->session,
						       &(struct model_needs){.kinds = NEEDS(DOMAIN) | NEEDS(VOLUME) |
										      NEEDS(POOL) | NEEDS(HOST),
									     .host_facts = true},
						       &model);
	if (rc != 0) {
		vsphere_vm_config_clear(&now);
		return rc;
	}
	vsphere_vm_config_clear(&job->source);
	job->source = now;
	if (job->model)
		gantry__ctl_model__free_unpacked(job->model, NULL);
	job->model = model;
	job->name = job->name ?: str_dup(job->options.name ?: now.spec->name);
	job->convert &= now.n_disks > 0;
	return 0;
}

int esxi__run_preflight_checks(struct esxi_job *job)
{
	findings_free_health_report(&job->findings);
	job->findings = (struct findings){0};
	/* The plan checks the name, which is part of the directory's. */
	int rc = read_esxi_vm_and_cluster(job) ?: plan_esxi_import(job);
	if (rc == 0 && !job->directory)
		rc = esxi__find_and_load_work_dir(job);
	if (rc != 0)
		return rc;
	for (size_t i = 0; i < job->source.spec->n_nics; i++)
		if (job->source.nics[i].address && *job->source.spec->nics[i]->mac)
			json_object_set_new(job->addresses, job->source.spec->nics[i]->mac,
					    json_string(job->source.nics[i].address));
	if (import_machine_exists(&(struct import_options){.model = job->model}, &job->plan))
		return -EALREADY;
	check_esxi_vm_power(job);
	rc = check_esxi_vm_disks(job);
	if (rc < 0)
		return rc;
	check_guest_conversion_tools(job);
	check_import_name_conflicts(job);
	/* An estimate is no reason to stop in the middle of the downtime. */
	if (job->begun)
		return 0;
	check_esxi_import_free_space(job);
	if (esxi_has_autostart(job->esxi, job->id))
		find(job, WARNING, "autostart", job->source.summary.name, "disable its autostart on ESXi",
		     "ESXi starts it at its next boot, and it would then run twice");
	return 0;
}
