#include "agent/daemon/domain/domain_firmware.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_record.h"
#include "lib/cluster/firmware_store.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/base/log.h"
#include "lib/cluster/pool_kind.h"

/* A store on this host is there at once; the callback follows on the next turn of the loop. */
struct local_store {
	uv_timer_t turn;
	storage_cb cb;
	storage_read_cb read; /* instead of cb */
	struct buf content;
	int rc;
	struct err err;
	void *data;
};

static char *domain_nvram_file_name(const struct domain *d)
{
	return str_printf("%s" FIRMWARE_STORE_END, d->uuid);
}

/* The store is in a pool. Borrows the name. */
static struct storage_file nvram_file(const struct domain *d, const char *name, bool in_use)
{
	const Gantry__Disk *disk = firmware_find_disk_in_nvram_pool(d->spec);

	return (struct storage_file){disk->pool, name, in_use, disk->volume};
}
#define NVRAM_FILE(d, name, in_use) ((const struct storage_file[]){nvram_file(d, name, in_use)})

static bool is_nvram_replicated(const struct domain *d)
{
	return pool_is_replicated(storage_find_pool(d->host->storage, firmware_nvram_pool_name(d->spec)));
}

static bool has_nvram_state(const struct domain *d, Gantry__NvramState state)
{
	return d->life.goal && d->life.goal->nvram == state;
}

int domain_firmware_check_missing(const struct domain *d, int rc, struct err *err)
{
	const char *pool = firmware_nvram_pool_name(d->spec);

	if (rc != -ENOENT || !has_nvram_state(d, GANTRY__NVRAM_STATE__NVRAM_STATE_REQUIRED))
		return 0;
	_cleanup_free_ char *where = !*pool ? str_printf(PATH_UEFI " on %s", d->host->conf.name)
				     : is_nvram_replicated(d)
					     ? str_printf("volume '%s/%s'", pool, nvram_file(d, NULL, false).volume)
					     : str_printf("pool '%s'", pool);
	return err_set(err, ENOENT,
		       "domain '%s': its UEFI variables%s are missing (%s" FIRMWARE_STORE_END
		       " in %s): put them back, restore a backup, or give them up with 'clusterctl reset-nvram %s'",
		       d->name, d->spec->tpm ? " and its TPM" : "", d->uuid, where, d->name);
}

/* The memory of a guest that is migrated or restored includes its variables and its TPM. */
static bool boots_with_nvram_state(const struct domain *d, Gantry__NvramState state)
{
	return !d->life.run.incoming && !d->life.run.from_image && has_nvram_state(d, state);
}

char *domain_firmware_nvram_uri(const struct domain *d)
{
	const char *pool = firmware_nvram_pool_name(d->spec);
	_cleanup_free_ char *name = domain_nvram_file_name(d);

	if (!firmware_has_nvram_store(d->spec))
		return NULL;
	return pool[0] != '\0' ? storage_file_uri(d->host->storage, NVRAM_FILE(d, name, true))
			       : str_printf(PATH_UEFI "/%s", name);
}

char *domain_firmware_pool_nvram_uri(const struct domain *d, const char *pool)
{
	_cleanup_free_ char *name = domain_nvram_file_name(d);

	return storage_file_uri(d->host->storage, &(struct storage_file){pool, name});
}

int domain_firmware_copy_nvram(struct domain *d, const char *from, const char *to, storage_cb cb, void *data,
			       struct err *err)
{
	_cleanup_free_ char *name = domain_nvram_file_name(d);

	return storage_file_copy(d->host->storage, &(struct storage_file){from, name, true},
				 &(struct storage_file){to, name, true}, cb, data, err);
}

int domain_firmware_snapshot_nvram(struct domain *d, const char *tag, const struct buf *content, storage_cb cb,
				   void *data, struct err *err)
{
	_cleanup_free_ char *kept = firmware_nvram_snapshot_name(d->uuid, tag);

	return storage_file_put(d->host->storage, NVRAM_FILE(d, kept, false), content->data, content->len, cb, data,
				err);
}

int domain_firmware_revert_nvram(struct domain *d, const char *tag, storage_cb cb, void *data, struct err *err)
{
	_cleanup_free_ char *name = domain_nvram_file_name(d), *kept = firmware_nvram_snapshot_name(d->uuid, tag);

	return storage_file_copy(d->host->storage, NVRAM_FILE(d, kept, false), NVRAM_FILE(d, name, true), cb, data,
				 err);
}

static void on_snapshot_slot_freed(void *data, int rc, const struct err *err)
{
	if (rc < 0)
		log_warning("the UEFI variables of a deleted snapshot stay: %s", err->text);
}

void domain_firmware_free_snapshot_slot(struct domain *d, const char *tag)
{
	_cleanup_free_ char *kept = firmware_nvram_snapshot_name(d->uuid, tag);

	if (is_nvram_replicated(d))
		(void)storage_file_put(d->host->storage, NVRAM_FILE(d, kept, false), NULL, 0, on_snapshot_slot_freed,
				       NULL, NULL);
}

int domain_firmware_write_helper_config(const struct domain *d, struct err *err)
{
	const Gantry__DomainSpec *spec = d->spec;
	bool boots = !d->life.run.incoming && !d->life.run.from_image;

	if (!spec->secure_boot && !spec->tpm)
		return 0;
	_cleanup_free_ char *path = str_printf(PATH_DOMAINS "/%s/" QEMU_FIRMWARE_JOB, d->uuid);
	_cleanup_free_ char *uri = domain_firmware_nvram_uri(d),
			    *store = uri ? qemu_args_nvram_name_for_qemu_img(uri) : NULL;
	if (!store)
		return err_set(err, ENOENT, "domain '%s': the pool of its UEFI variables is not available", d->name);
	if (spec->tpm && !firmware_tpm_has_keys(spec))
		return err_set(err, EINVAL, "domain '%s': the cluster has sent no key for its TPM", d->name);
	json_t *job = json_pack("{s:s, s:o, s:b, s:b}", "store", store, "tpm_key",
				domain_record_encode_bytes(spec->tpm_key.data, spec->tpm ? FIRMWARE_TPM_KEY_BYTES : 0),
				"boots", boots, "enroll",
				spec->secure_boot && (spec->enroll_keys || spec->uefi_vars[0] == '\0'));
	if (spec->tpm)
		json_object_update_new(job, json_pack("{s:o, s:b}", "tpm_stream_key",
						      domain_record_encode_bytes(firmware_tpm_migration_key(spec),
										 FIRMWARE_TPM_KEY_BYTES),
						      "arrives", domain_arrives_with_disks(d)));
	if (boots_with_nvram_state(d, GANTRY__NVRAM_STATE__NVRAM_STATE_REQUIRED) && d->life.goal->has_tpm_state)
		json_object_set_new(job, "has_tpm_state", json_true());
	json_object_set_new(job, "instance", json_boolean(d->instance));
	_cleanup_free_ char *text = json_dumps(job, 0);
	json_decref(job);
	return atomic_file_write(path, text, strlen(text), 0600, err);
}

static int read_nvram_template(const struct domain *d, struct buf *ret, struct err *err)
{
	const char *path = d->spec->uefi_vars[0] != '\0' ? d->spec->uefi_vars : FIRMWARE_VARS_TEMPLATE;
	const char *code = d->spec->secure_boot ? QEMU_UEFI_SECURE_CODE : QEMU_UEFI_CODE;
	int rc = access(code, R_OK) < 0 ? -errno : atomic_file_read(path, LIMIT_UEFI_VARS_BYTES, ret, err);

	if (rc == -ENOENT || rc == -EACCES)
		return err_set(err, -rc, "UEFI needs %s and %s on host '%s'; the package is called ovmf", code, path,
			       d->host->conf.name);
	if (rc == 0 && ret->len != FIRMWARE_VARS_BYTES)
		return err_set(err, EINVAL,
			       "the UEFI variables in %s have %zu bytes, but this firmware requires %d: use a 4M file "
			       "such as %s",
			       path, ret->len, FIRMWARE_VARS_BYTES, FIRMWARE_VARS_TEMPLATE);
	return rc;
}

static void on_nvram_timer_closed(uv_handle_t *handle)
{
	struct local_store *store = handle->data;

	buf_free(&store->content);
	free(store);
}

static void on_nvram_ready(uv_timer_t *timer)
{
	struct local_store *store = timer->data;

	if (store->read)
		store->read(store->data, store->rc, &store->content, store->rc < 0 ? &store->err : NULL);
	else
		store->cb(store->data, 0, NULL);
	uv_close((uv_handle_t *)timer, on_nvram_timer_closed);
}

static struct local_store *defer_nvram_callback(struct domain *d, void *data)
{
	struct local_store *store = mem_alloc(sizeof(*store));

	store->data = data;
	uv_timer_init(d->host->loop, &store->turn);
	store->turn.data = store;
	uv_timer_start(&store->turn, on_nvram_ready, 0, 0);
	return store;
}

static int ensure_local_nvram(struct domain *d, const struct buf *content, storage_cb cb, void *data, struct err *err)
{
	_cleanup_free_ char *path = domain_firmware_nvram_uri(d);
	bool missing = access(path, F_OK) < 0;
	int rc = path_make_dirs(PATH_UEFI, 0700, err);

	if (rc == 0 && missing && boots_with_nvram_state(d, GANTRY__NVRAM_STATE__NVRAM_STATE_REQUIRED))
		return domain_firmware_check_missing(d, -ENOENT, err);
	if (rc == 0 && (missing || boots_with_nvram_state(d, GANTRY__NVRAM_STATE__NVRAM_STATE_RESET)))
		rc = atomic_file_write(path, content->data, content->len, 0600, err);
	if (rc < 0)
		return rc;
	defer_nvram_callback(d, data)->cb = cb;
	return 0;
}

static int ensure_pool_nvram(struct domain *d, const struct buf *content, storage_cb cb, void *data, struct err *err)
{
	_cleanup_free_ char *name = domain_nvram_file_name(d);
	_cleanup_free_ char *like =
		d->spec->uefi_vars_of[0] != '\0' ? str_printf("%s" FIRMWARE_STORE_END, d->spec->uefi_vars_of) : NULL;
	const struct storage_file file = nvram_file(d, name, true);
	bool required = boots_with_nvram_state(d, GANTRY__NVRAM_STATE__NVRAM_STATE_REQUIRED);

	/* Only the source can write the slots yet. */
	if (d->life.run.incoming && is_nvram_replicated(d)) {
		defer_nvram_callback(d, data)->cb = cb;
		return 0;
	}
	if (boots_with_nvram_state(d, GANTRY__NVRAM_STATE__NVRAM_STATE_RESET))
		return storage_file_put(d->host->storage, &file, content->data, content->len, cb, data, err);
	return storage_file_create_if_missing(d->host->storage, &file, like, content->data, required ? 0 : content->len,
					      cb, data, err);
}

int domain_firmware_ensure_nvram(struct domain *d, storage_cb cb, void *data, struct err *err)
{
	struct buf content = {0};
	const ProtobufCBinaryData *imported = &d->spec->imported_uefi_vars;
	int rc = read_nvram_template(d, &content, err);

	if (rc == 0 && imported->len > 0 && imported->len <= LIMIT_IMPORTED_UEFI_VARS_BYTES &&
	    !has_nvram_state(d, GANTRY__NVRAM_STATE__NVRAM_STATE_RESET))
		memcpy(content.data + FIRMWARE_VARS_LIST_AT, imported->data, imported->len);
	if (rc == 0)
		rc = (*firmware_nvram_pool_name(d->spec) ? ensure_pool_nvram : ensure_local_nvram)(d, &content, cb,
												   data, err);
	buf_free(&content);
	return rc;
}

int domain_firmware_read_nvram(struct domain *d, storage_read_cb cb, void *data, struct err *err)
{
	const char *pool = firmware_nvram_pool_name(d->spec);
	_cleanup_free_ char *name = domain_nvram_file_name(d), *path = domain_firmware_nvram_uri(d);
	struct local_store *store;

	if (pool[0] != '\0')
		return storage_file_read(d->host->storage, NVRAM_FILE(d, name, domain_has_qemu(d)), cb, data, err);
	store = defer_nvram_callback(d, data);
	store->read = cb;
	store->rc = atomic_file_read(path, FIRMWARE_STORE_BYTES, &store->content, &store->err);
	if (store->rc == 0 && !firmware_nvram_size_is_valid(store->content.len))
		store->rc = err_set(&store->err, EBADMSG, "%s is damaged", path);
	return 0;
}
