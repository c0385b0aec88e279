#include "agent/daemon/domain/domain_hotplug.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "agent/daemon/domain/domain_xenstore.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/subprocess.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/spec/xen_tree.h"

#define SCRIPT_MS 40000	    /* as in xl */
#define ORPHAN_S "45"	    /* ends a script whose agent has died */
#define STORE_MS 20000	    /* for XenStore to be connected */
#define NODES_MAX 64	    /* of one backend */
#define LOGS "/var/log/xen" /* Xen's scripts end at once if it is missing */
#define INIT_WAIT "2"	    /* the states of a backend while its scripts run */
#define CLOSED "6"

struct hotplug_state {
	struct domain_call *call; /* NULL: there is no work */
	int rc;			  /* for its callback */
	struct err err;		  /* for its callback */
	uint64_t until_ms;	  /* it waits for XenStore until then; 0: it does not wait */
	/* The script at hand. */
	struct plug *plug;
	bool adds;
	char doing[128];
	struct subprocess *process;
	int script_rc;
	struct err script_err;
	json_t *unread, *read; /* the backend after the script: a list of keys, and texts by their keys */
	/* This outlasts the work. */
	struct xs_client_watch *watch;
};

DOMAIN_PART_DATA(struct hotplug_state, work_of, domain_hotplug)

static void run_next_hotplug_script(struct domain *d);

/* ---- the backend in XenStore ---- */

static const char *xenstore_backend_type(const struct plug *p)
{
	return hotplug_dev_is_disk(p) ? "vbd" : "vif";
}

static char *xenstore_backend_path(const struct plug *p)
{
	return xen_tree_device_backend_path(p->domid, xenstore_backend_type(p), p->number);
}

static void write_xenstore_backend_key(const struct domain *d, const struct plug *p, const char *key, const char *text)
{
	_cleanup_free_ char *directory = xenstore_backend_path(p), *path = str_printf("%s/%s", directory, key);

	xs_client_write(domain_xenstore_client(d->host), 0, path, text, strlen(text), NULL, NULL);
}

static void write_xenstore_backend_keys(const struct domain *d, const struct plug *p, json_t *nodes)
{
	_cleanup_free_ char *directory = xenstore_backend_path(p), *readable = str_printf("n0 r%u", p->domid);
	const char *key;
	json_t *node;

	xs_client_mkdir(domain_xenstore_client(d->host), 0, directory, NULL, NULL);
	xs_client_set_permissions(domain_xenstore_client(d->host), 0, directory, readable, NULL, NULL);
	json_object_foreach (nodes, key, node)
		write_xenstore_backend_key(d, p, key, hotplug_xenstore_value(nodes, key));
}

/* A new daemon has an empty store, and the domain's tree does not have what scripts wrote. */
static void on_hotplug_xenstore_connected(void *data, const char *path)
{
	const struct domain *d = data;

	for (const struct plug *p = hotplug_devs_of_domain(d); p; p = p->next)
		if (p->state == PLUG_ADDED)
			write_xenstore_backend_keys(d, p, p->left);
}

/* ---- the end of a script ---- */

/* Returns 0 if the script has done its work. What it wrote about a failure says more than how it ended. */
static int check_hotplug_script_result(const struct domain *d, struct err *err)
{
	const struct hotplug_state *w = work_of(d);
	const char *status = hotplug_xenstore_value(w->read, "hotplug-status");
	_cleanup_free_ char *output = str_dup(hotplug_xenstore_value(w->read, "hotplug-error")), *device = NULL;

	for (char *c = output; *c; c++)
		if ((unsigned char)*c < ' ' || (unsigned char)*c > '~')
			*c = ' ';
	if (w->script_rc < 0 && (!*output || w->script_rc != -EIO))
		return err_set(err, EPROTO, "%s; see " LOGS "/xen-hotplug.log on host '%s'", w->script_err.text,
			       d->host->conf.name);
	if (w->script_rc < 0 || !strcmp(status, "error") || !strcmp(status, "busy"))
		return err_set(err, EPROTO, "%s", *output ? output : status);
	if (!w->adds || !hotplug_dev_is_disk(w->plug))
		return 0;
	device = hotplug_devs_block_dev_path(d, w->plug->key);
	return device ? 0 : err_set(err, EPROTO, "it wrote neither physical-device-path nor a valid physical-device");
}

static void persist_hotplug_state(const struct domain *d)
{
	struct err err;

	if (hotplug_devs_save(d, &err) < 0)
		log_error("domain %s: %s", d->name, err.text);
}

static void drop_pending_hotplug_adds(struct domain *d)
{
	for (struct plug *p = hotplug_devs_of_domain(d), *next; p; p = next) {
		next = p->next;
		if (p->state == PLUG_NEW)
			hotplug_devs_remove(d, p);
	}
}

static void on_hotplug_add_script_done(struct domain *d, int rc, const struct err *err)
{
	struct hotplug_state *w = work_of(d);

	if (rc == 0) {
		w->plug->state = PLUG_ADDED;
		return;
	}
	w->rc = rc;
	w->err = *err;
	w->plug->wanted = false;
	drop_pending_hotplug_adds(d);
}

static void on_hotplug_remove_script_done(struct domain *d, int rc, const struct err *err)
{
	struct plug *p = work_of(d)->plug;
	_cleanup_free_ char *backend = xenstore_backend_path(p);

	if (rc < 0)
		log_warning("domain %s: %s", d->name, err->text);
	xs_client_rm(domain_xenstore_client(d->host), 0, backend, NULL, NULL);
	xs_client_rm(domain_xenstore_client(d->host), 0, hotplug_xenstore_value(p->given, "frontend"), NULL, NULL);
	hotplug_devs_remove(d, p);
}

static void finish_hotplug_script(struct domain *d)
{
	struct hotplug_state *w = work_of(d);
	struct err err;
	int rc;

	/* What the script has added to the backend is kept: it needs that to remove the device. */
	if (w->adds) {
		const char *key;
		json_t *node;

		json_object_foreach (w->read, key, node)
			if (strcmp(key, "state") != 0 && !json_object_get(w->plug->given, key))
				json_object_set(w->plug->left, key, node);
	}
	rc = check_hotplug_script_result(d, &err);
	if (rc < 0)
		err_prefix(&err, rc, "%s failed", w->doing);
	(w->adds ? on_hotplug_add_script_done : on_hotplug_remove_script_done)(d, rc, &err);
	json_decref(TAKE_PTR(w->unread));
	json_decref(TAKE_PTR(w->read));
	w->plug = NULL;
	persist_hotplug_state(d);
	run_next_hotplug_script(d);
}

static void on_xenstore_backend_value(void *data, int rc, const char *reply, size_t len)
{
	struct hotplug_state *w = work_of(data);

	if (rc == 0)
		json_object_set_new(w->read, json_string_value(json_array_get(w->unread, 0)), json_string(reply));
	json_array_remove(w->unread, 0);
	if (json_array_size(w->unread) == 0)
		finish_hotplug_script(data);
}

static void on_xenstore_backend_keys(void *data, int rc, const char *keys, size_t len)
{
	struct domain *d = data;
	struct hotplug_state *w = work_of(d);
	_cleanup_free_ char *directory = xenstore_backend_path(w->plug);

	w->unread = json_array();
	w->read = json_object();
	for (const char *key = keys; key < keys + len && json_array_size(w->unread) < NODES_MAX;
	     key += strlen(key) + 1) {
		_cleanup_free_ char *path = str_printf("%s/%s", directory, key);

		json_array_append_new(w->unread, json_string(key));
		xs_client_read(domain_xenstore_client(d->host), 0, path, on_xenstore_backend_value, d);
	}
	if (json_array_size(w->unread) == 0)
		finish_hotplug_script(d);
}

static void read_xenstore_backend(struct domain *d)
{
	_cleanup_free_ char *directory = xenstore_backend_path(work_of(d)->plug);

	xs_client_list_directory(domain_xenstore_client(d->host), 0, directory, on_xenstore_backend_keys, d);
}

static void on_hotplug_script_exit(void *data, const struct subprocess_result *result)
{
	struct hotplug_state *w = work_of(data);

	w->process = NULL;
	w->script_rc = subprocess_check_exit(result, "it", &w->script_err);
	read_xenstore_backend(data);
}

/* ---- the start of a script ---- */

static const char *hotplug_script_action_arg(const struct hotplug_state *w)
{
	if (hotplug_dev_is_disk(w->plug))
		return w->adds ? "add" : "remove";
	return w->adds ? "online" : "offline";
}

/* The lock on the run directory makes a script wait for one that an earlier agent has left running. */
static int spawn_hotplug_script(struct domain *d, struct err *err)
{
	struct hotplug_state *w = work_of(d);
	const struct plug *p = w->plug;
	const char *socket = getenv("XENSTORED_PATH"), *netdev = hotplug_xenstore_value(p->given, "gatewaydev");
	const char *type = hotplug_dev_is_disk(p) ? NULL : "type_if=vif";
	_cleanup_free_ char *lock = domain_run_dir(d->uuid);
	const char *argv[] = {"timeout", "-sKILL", ORPHAN_S,  "flock",
			      "-o",	 lock,	   p->script, hotplug_script_action_arg(w),
			      type,	 NULL};
	char **env = mem_alloc(9 * sizeof(*env)), **e = env;
	int rc;

	*e++ = str_dup("PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
	*e++ = str_printf("script=%s", p->script);
	*e++ = str_dup("XENBUS_BASE_PATH=backend");
	*e++ = str_printf("XENBUS_TYPE=%s", xenstore_backend_type(p));
	*e++ = str_printf("XENBUS_PATH=backend/%s/%u/%u", xenstore_backend_type(p), p->domid, p->number);
	if (!hotplug_dev_is_disk(p)) {
		*e++ = str_printf("vif=%s", p->tap);
		*e++ = str_printf("netdev=%s", netdev);
	}
	if (socket)
		*e++ = str_printf("XENSTORED_PATH=%s", socket);
	rc = subprocess_run(
		d->host->loop,
		&(struct subprocess_options){.argv = argv, .env = (const char *const *)env, .timeout_ms = SCRIPT_MS},
		on_hotplug_script_exit, d, &w->process, err);
	strv_free(env);
	return rc;
}

static void on_xenstore_backend_written(void *data, int rc, const char *reply, size_t len)
{
	struct domain *d = data;
	struct hotplug_state *w = work_of(d);
	struct err *err = &w->script_err;

	if (rc == -ENOTCONN)
		rc = err_set(err, ENOTCONN, "XenStore does not answer: start gantry-xenstored");
	else
		rc = hotplug_devs_check_script(d, w->plug->script, err);
	if (rc == 0)
		rc = hotplug_devs_save(d, err);
	if (rc == 0)
		rc = path_make_dirs(LOGS, 0755, err);
	if (rc == 0)
		rc = spawn_hotplug_script(d, err);
	w->script_rc = rc;
	if (rc < 0)
		read_xenstore_backend(d);
}

static void begin_hotplug_script(struct domain *d, struct plug *p)
{
	struct hotplug_state *w = work_of(d);
	_cleanup_free_ char *directory = xenstore_backend_path(p), *error = str_printf("%s/hotplug-error", directory);

	w->plug = p;
	w->adds = p->wanted;
	p->state = PLUG_BEGUN;
	snprintf(w->doing, sizeof(w->doing), "%s %s: '%s %s'", hotplug_dev_is_disk(p) ? "disk" : "vif", p->key,
		 p->script, hotplug_script_action_arg(w));
	log_info("domain %s: %s", d->name, w->doing);
	write_xenstore_backend_keys(d, p, p->given);
	write_xenstore_backend_keys(d, p, p->left);
	write_xenstore_backend_key(d, p, "state", w->adds ? INIT_WAIT : CLOSED);
	if (!w->adds) {
		write_xenstore_backend_key(d, p, "online", "0");
		write_xenstore_backend_key(d, p, "hotplug-status", "");
	}
	xs_client_rm(domain_xenstore_client(d->host), 0, error, on_xenstore_backend_written, d);
}

/* ---- the work ---- */

/* Returns the plug whose script comes next. What was added last is removed first. */
static struct plug *next_pending_hotplug_device(const struct domain *d)
{
	struct plug *unwanted = NULL, *new = NULL;

	for (struct plug *p = hotplug_devs_of_domain(d); p; p = p->next)
		if (!p->wanted)
			unwanted = p;
		else if (p->state == PLUG_NEW && !new)
			new = p;
	return unwanted ? unwanted : new;
}

static void run_next_hotplug_script(struct domain *d)
{
	struct hotplug_state *w = work_of(d);
	struct plug *p = next_pending_hotplug_device(d);
	struct err err;

	if (p && p->wanted && d->life.actual == ACTUAL_STOPPING) {
		w->rc = err_set(&w->err, ECANCELED, "the domain ends");
		drop_pending_hotplug_adds(d);
	} else if (p) {
		begin_hotplug_script(d, p);
		return;
	}
	err = w->err;
	domain_call_run_callback(TAKE_PTR(w->call), w->rc, &err);
}

bool domain_hotplug_run_scripts(struct domain *d, enum job_kind job, storage_cb cb)
{
	struct hotplug_state *w = work_of(d);

	if (!next_pending_hotplug_device(d))
		return false;
	*w = (struct hotplug_state){.call = domain_call_new_async(d, job, cb),
				    .until_ms = host_now_ms(d->host) + STORE_MS,
				    .watch = w->watch};
	host_schedule_reconcile(d->host);
	return true;
}

/* Scripts read other parts of the domain's tree, too. A domain that ends may get none any more. */
static bool is_xenstore_ready(const struct domain *d)
{
	return xs_client_is_connected(domain_xenstore_client(d->host)) &&
	       (domain_xenstore_has_tree(d) || d->life.actual == ACTUAL_STOPPING);
}

static void reconcile_hotplug_scripts(struct domain *d)
{
	struct hotplug_state *w = work_of(d);

	/* Nobody writes this node: the watch fires once for each connection. */
	if (hotplug_devs_of_domain(d) && !w->watch)
		w->watch = xs_client_watch(domain_xenstore_client(d->host), "/tool/gantry-hotplug",
					   on_hotplug_xenstore_connected, d);
	if (w->until_ms && (is_xenstore_ready(d) || host_now_ms(d->host) >= w->until_ms)) {
		w->until_ms = 0;
		run_next_hotplug_script(d);
	}
	if (w->process && w->adds && d->life.actual == ACTUAL_STOPPING)
		subprocess_cancel(TAKE_PTR(w->process));
}

static const char *hotplug_status_reason(const struct domain *d)
{
	const struct hotplug_state *w = work_of(d);

	if (w->until_ms && !xs_client_is_connected(domain_xenstore_client(d->host)))
		return "its scripts wait for gantry-xenstored";
	return w->plug ? w->doing : NULL;
}

static void clear_hotplug_state(struct domain *d)
{
	if (work_of(d)->watch)
		xs_client_unwatch(domain_xenstore_client(d->host), work_of(d)->watch);
}

const struct domain_part domain_hotplug_part = {.size = sizeof(struct hotplug_state),
						.reconcile = reconcile_hotplug_scripts,
						.reason = hotplug_status_reason,
						.forget = clear_hotplug_state};
