#include "agent/daemon/domain/domain_hotplug.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_plugs.h"
#include "agent/daemon/domain/domain_store.h"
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

struct work {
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

DOMAIN_PART_DATA(struct work, work_of, domain_hotplug)

static void go_on(struct domain *d);

/* ---- the backend in XenStore ---- */

static const char *kind_of(const struct plug *p)
{
	return plug_is_disk(p) ? "vbd" : "vif";
}

static char *backend_of(const struct plug *p)
{
	return xen_tree_backend(p->domid, kind_of(p), p->number);
}

static void put(const struct domain *d, const struct plug *p, const char *key, const char *text)
{
	_cleanup_free_ char *folder = backend_of(p), *path = str_printf("%s/%s", folder, key);

	xs_client_write(domain_store_client(d->host), 0, path, text, strlen(text), NULL, NULL);
}

static void put_all(const struct domain *d, const struct plug *p, json_t *nodes)
{
	_cleanup_free_ char *folder = backend_of(p), *readable = str_printf("n0 r%u", p->domid);
	const char *key;
	json_t *node;

	xs_client_mkdir(domain_store_client(d->host), 0, folder, NULL, NULL);
	xs_client_set_permissions(domain_store_client(d->host), 0, folder, readable, NULL, NULL);
	json_object_foreach (nodes, key, node)
		put(d, p, key, plug_node(nodes, key));
}

/* A new daemon has an empty store, and the domain's tree does not have what scripts wrote. */
static void on_connected(void *data, const char *path)
{
	const struct domain *d = data;

	for (const struct plug *p = domain_plugs(d); p; p = p->next)
		if (p->state == PLUG_ADDED)
			put_all(d, p, p->left);
}

/* ---- the end of a script ---- */

/* Returns 0 if the script has done its work. What it wrote about a failure says more than how it ended. */
static int judge(const struct domain *d, struct err *err)
{
	const struct work *w = work_of(d);
	const char *status = plug_node(w->read, "hotplug-status");
	_cleanup_free_ char *said = str_dup(plug_node(w->read, "hotplug-error")), *device = NULL;

	for (char *c = said; *c; c++)
		if ((unsigned char)*c < ' ' || (unsigned char)*c > '~')
			*c = ' ';
	if (w->script_rc < 0 && (!*said || w->script_rc != -EIO))
		return err_set(err, EPROTO, "%s; see " LOGS "/xen-hotplug.log on host '%s'", w->script_err.text,
			       d->host->conf.name);
	if (w->script_rc < 0 || !strcmp(status, "error") || !strcmp(status, "busy"))
		return err_set(err, EPROTO, "%s", *said ? said : status);
	if (!w->adds || !plug_is_disk(w->plug))
		return 0;
	device = domain_plugs_device(d, w->plug->key);
	return device ? 0 : err_set(err, EPROTO, "it wrote neither physical-device-path nor a valid physical-device");
}

static void record(const struct domain *d)
{
	struct err err;

	if (domain_plugs_record(d, &err) < 0)
		log_error("domain %s: %s", d->name, err.text);
}

static void add_no_more(struct domain *d)
{
	for (struct plug *p = domain_plugs(d), *next; p; p = next) {
		next = p->next;
		if (p->state == PLUG_NEW)
			domain_plugs_remove(d, p);
	}
}

static void added(struct domain *d, int rc, const struct err *err)
{
	struct work *w = work_of(d);

	if (rc == 0) {
		w->plug->state = PLUG_ADDED;
		return;
	}
	w->rc = rc;
	w->err = *err;
	w->plug->wanted = false;
	add_no_more(d);
}

static void removed(struct domain *d, int rc, const struct err *err)
{
	struct plug *p = work_of(d)->plug;
	_cleanup_free_ char *backend = backend_of(p);

	if (rc < 0)
		log_warning("domain %s: %s", d->name, err->text);
	xs_client_rm(domain_store_client(d->host), 0, backend, NULL, NULL);
	xs_client_rm(domain_store_client(d->host), 0, plug_node(p->given, "frontend"), NULL, NULL);
	domain_plugs_remove(d, p);
}

static void script_over(struct domain *d)
{
	struct work *w = work_of(d);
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
	rc = judge(d, &err);
	if (rc < 0)
		err_prefix(&err, rc, "%s failed", w->doing);
	(w->adds ? added : removed)(d, rc, &err);
	json_decref(TAKE_PTR(w->unread));
	json_decref(TAKE_PTR(w->read));
	w->plug = NULL;
	record(d);
	go_on(d);
}

static void on_node(void *data, int rc, const char *answer, size_t len)
{
	struct work *w = work_of(data);

	if (rc == 0)
		json_object_set_new(w->read, json_string_value(json_array_get(w->unread, 0)), json_string(answer));
	json_array_remove(w->unread, 0);
	if (json_array_size(w->unread) == 0)
		script_over(data);
}

static void on_keys(void *data, int rc, const char *keys, size_t len)
{
	struct domain *d = data;
	struct work *w = work_of(d);
	_cleanup_free_ char *folder = backend_of(w->plug);

	w->unread = json_array();
	w->read = json_object();
	for (const char *key = keys; key < keys + len && json_array_size(w->unread) < NODES_MAX;
	     key += strlen(key) + 1) {
		_cleanup_free_ char *path = str_printf("%s/%s", folder, key);

		json_array_append_new(w->unread, json_string(key));
		xs_client_read(domain_store_client(d->host), 0, path, on_node, d);
	}
	if (json_array_size(w->unread) == 0)
		script_over(d);
}

static void read_backend(struct domain *d)
{
	_cleanup_free_ char *folder = backend_of(work_of(d)->plug);

	xs_client_directory(domain_store_client(d->host), 0, folder, on_keys, d);
}

static void on_ended(void *data, const struct subprocess_result *result)
{
	struct work *w = work_of(data);

	w->process = NULL;
	w->script_rc = subprocess_check(result, "it", &w->script_err);
	read_backend(data);
}

/* ---- the start of a script ---- */

static const char *verb_of(const struct work *w)
{
	if (plug_is_disk(w->plug))
		return w->adds ? "add" : "remove";
	return w->adds ? "online" : "offline";
}

/* The lock on the run directory makes a script wait for one that an earlier agent has left running. */
static int spawn(struct domain *d, struct err *err)
{
	struct work *w = work_of(d);
	const struct plug *p = w->plug;
	const char *socket = getenv("XENSTORED_PATH"), *netdev = plug_node(p->given, "gatewaydev");
	const char *type = plug_is_disk(p) ? NULL : "type_if=vif";
	_cleanup_free_ char *lock = domain_run_dir(d->uuid);
	const char *argv[] = {"timeout", "-sKILL", ORPHAN_S, "flock", "-o", lock, p->script, verb_of(w), type, NULL};
	char **env = mem_alloc(9 * sizeof(*env)), **e = env;
	int rc;

	*e++ = str_dup("PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
	*e++ = str_printf("script=%s", p->script);
	*e++ = str_dup("XENBUS_BASE_PATH=backend");
	*e++ = str_printf("XENBUS_TYPE=%s", kind_of(p));
	*e++ = str_printf("XENBUS_PATH=backend/%s/%u/%u", kind_of(p), p->domid, p->number);
	if (!plug_is_disk(p)) {
		*e++ = str_printf("vif=%s", p->tap);
		*e++ = str_printf("netdev=%s", netdev);
	}
	if (socket)
		*e++ = str_printf("XENSTORED_PATH=%s", socket);
	rc = subprocess_run(
		d->host->loop,
		&(struct subprocess_options){.argv = argv, .env = (const char *const *)env, .timeout_ms = SCRIPT_MS},
		on_ended, d, &w->process, err);
	strv_free(env);
	return rc;
}

static void on_written(void *data, int rc, const char *answer, size_t len)
{
	struct domain *d = data;
	struct work *w = work_of(d);
	struct err *err = &w->script_err;

	if (rc == -ENOTCONN)
		rc = err_set(err, ENOTCONN, "XenStore does not answer: start gantry-xenstored");
	else
		rc = domain_plugs_check_script(d, w->plug->script, err);
	if (rc == 0)
		rc = domain_plugs_record(d, err);
	if (rc == 0)
		rc = path_make_dirs(LOGS, 0755, err);
	if (rc == 0)
		rc = spawn(d, err);
	w->script_rc = rc;
	if (rc < 0)
		read_backend(d);
}

static void begin(struct domain *d, struct plug *p)
{
	struct work *w = work_of(d);
	_cleanup_free_ char *folder = backend_of(p), *error = str_printf("%s/hotplug-error", folder);

	w->plug = p;
	w->adds = p->wanted;
	p->state = PLUG_BEGUN;
	snprintf(w->doing, sizeof(w->doing), "%s %s: '%s %s'", plug_is_disk(p) ? "disk" : "vif", p->key, p->script,
		 verb_of(w));
	log_info("domain %s: %s", d->name, w->doing);
	put_all(d, p, p->given);
	put_all(d, p, p->left);
	put(d, p, "state", w->adds ? INIT_WAIT : CLOSED);
	if (!w->adds) {
		put(d, p, "online", "0");
		put(d, p, "hotplug-status", "");
	}
	xs_client_rm(domain_store_client(d->host), 0, error, on_written, d);
}

/* ---- the work ---- */

/* Returns the plug whose script comes next. What was added last is removed first. */
static struct plug *next_of(const struct domain *d)
{
	struct plug *unwanted = NULL, *new = NULL;

	for (struct plug *p = domain_plugs(d); p; p = p->next)
		if (!p->wanted)
			unwanted = p;
		else if (p->state == PLUG_NEW && !new)
			new = p;
	return unwanted ? unwanted : new;
}

static void go_on(struct domain *d)
{
	struct work *w = work_of(d);
	struct plug *p = next_of(d);
	struct err err;

	if (p && p->wanted && d->life.actual == ACTUAL_STOPPING) {
		w->rc = err_set(&w->err, ECANCELED, "the domain ends");
		add_no_more(d);
	} else if (p) {
		begin(d, p);
		return;
	}
	err = w->err;
	domain_call_done(TAKE_PTR(w->call), w->rc, &err);
}

bool domain_hotplug_run(struct domain *d, enum job_kind job, storage_cb cb)
{
	struct work *w = work_of(d);

	if (!next_of(d))
		return false;
	*w = (struct work){
		.call = domain_call_new(d, job, cb), .until_ms = host_now_ms(d->host) + STORE_MS, .watch = w->watch};
	host_wake(d->host);
	return true;
}

/* Scripts read other parts of the domain's tree, too. A domain that ends may get none any more. */
static bool has_store(const struct domain *d)
{
	return xs_client_is_connected(domain_store_client(d->host)) &&
	       (domain_store_has_tree(d) || d->life.actual == ACTUAL_STOPPING);
}

static void tend(struct domain *d)
{
	struct work *w = work_of(d);

	/* Nobody writes this node: the watch fires once for each connection. */
	if (domain_plugs(d) && !w->watch)
		w->watch = xs_client_watch(domain_store_client(d->host), "/tool/gantry-hotplug", on_connected, d);
	if (w->until_ms && (has_store(d) || host_now_ms(d->host) >= w->until_ms)) {
		w->until_ms = 0;
		go_on(d);
	}
	if (w->process && w->adds && d->life.actual == ACTUAL_STOPPING)
		subprocess_cancel(TAKE_PTR(w->process));
}

static const char *reason(const struct domain *d)
{
	const struct work *w = work_of(d);

	if (w->until_ms && !xs_client_is_connected(domain_store_client(d->host)))
		return "its scripts wait for gantry-xenstored";
	return w->plug ? w->doing : NULL;
}

static void forget(struct domain *d)
{
	if (work_of(d)->watch)
		xs_client_unwatch(domain_store_client(d->host), work_of(d)->watch);
}

const struct domain_part domain_hotplug_part = {
	.size = sizeof(struct work), .tend = tend, .reason = reason, .forget = forget};
