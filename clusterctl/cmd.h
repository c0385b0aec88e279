/* The commands, and what they share. The command table calls each with its invocation. */
#pragma once

#include "lib/view/view_find.h"
#include "lib/view/view_json.h"
#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

/* Selects the parts of the cluster's state that a command needs. With thousands of domains, fewer parts arrive much
 * sooner. The cluster's settings are always included. */
#define NEEDS(kind) (1u << GANTRY__MODEL_KIND__MODEL_KIND_##kind)
struct model_needs {
	unsigned kinds; /* NEEDS(HOST) | NEEDS(DOMAIN)...; includes the hosts' reports about them */
	const char *const
		*domains;	/* names, UUIDs or IDs: only these domains, with their tasks, images and snapshots */
	size_t n_domains;	/* 0: all */
	const char *secrets_of; /* the only domain to include passwords of */
	bool brief;		/* only ID, name, UUID, host, labels and is_template of domains */
	bool their_volumes;	/* of the volumes only those of `domains` */
	bool fence_secrets;	/* include those of fence devices and repositories */
	bool host_facts;	/* include the features of the hosts' CPUs and QEMUs */
	bool access;		/* include users, roles and tokens */
	bool project_usage;	/* include what the projects use of their quotas */
};

/* Reads the cluster's state; `needs` selects the parts. A large state arrives in several answers, each from its own
 * moment (ModelKind in proto/ctl.proto). Fails like ctl_call(). Owner of *ret: caller
 * (gantry__ctl_model__free_unpacked). */
int cmd_fetch_cluster_state_subset(struct invocation *inv, const struct model_needs *needs, Gantry__CtlModel **ret);
/* Reads the hosts, the domain of this name (NULL: all domains), and its saved image. Fails like ctl_call(). Owner of
 * *ret: caller. */
int cmd_fetch_domain_state(struct invocation *inv, const char *domain, Gantry__CtlModel **ret);
/* Like cmd_fetch_domain_state(), with the domain's passwords, to export it or to connect to its display. Fails like
 * ctl_call(). Owner of *ret: caller. */
int cmd_fetch_domain_with_secrets(struct invocation *inv, const char *domain, Gantry__CtlModel **ret);
/* Reads only these complete lists. Fails like ctl_call(). Owner of *ret: caller. */
int cmd_fetch_objects(struct invocation *inv, unsigned kinds, Gantry__CtlModel **ret);
/* Reads everything except events. Fails like ctl_call(). Owner of *ret: caller. */
int cmd_fetch_cluster_state(struct invocation *inv, Gantry__CtlModel **ret);
/* Queries the state once; -ECONNREFUSED and similar errors while clusterd is not running. Owner of *ret: caller. */
int cmd_query_cluster_status(struct ctl_client *c, Gantry__CtlStatus **ret, struct err *err);
/* Predicts for each online host what would happen if it failed now: ret[i] belongs to m->model->hosts[i], NULL for
 * offline hosts. Fails like ctl_call(). Owner of *ret: caller, cmd_free_failover_plans(). */
int cmd_fetch_failover_plans(struct invocation *inv, const Gantry__CtlModel *m, Gantry__CtlPlan ***ret);
void cmd_free_failover_plans(Gantry__CtlPlan **plans, size_t n);
/* Returns "HA is DISARMED until ...", or NULL if it is armed. Owner: caller. */
char *cmd_format_ha_disarmed_notice(const Gantry__ClusterModel *m);
/* Calls each() for the events after *after_id, which it updates, and with go_on also for new ones. Ends when each()
 * returns false, at the last event, at deadline_ms (of clock_monotonic_ms(); 0: none; -ETIMEDOUT), or with -EINTR.
 * Reconnects if clusterd restarts. -EPIPE: stdout cannot be written. Also fails like ctl_connect() or ctl_receive(). */
int cmd_watch_events(struct invocation *inv, bool go_on, uint64_t deadline_ms, uint64_t *after_id,
		     bool (*each)(void *data, const Gantry__Event *e), void *data);
void cmd_print_event(const struct invocation *inv, const Gantry__Event *e);
struct show_options {
	const char *name;     /* the first cell of the object's rows; NULL: the last argument */
	const char *rows_key; /* for an object with several rows: the key of their array */
};
/* Prints the table for `NOUN list`, or one of its objects for `NOUN show`, so both verbs have the same fields and need
 * the same right. Frees the table. options may be NULL. -ENOENT: there is no such object. Also fails like
 * output_print_object(). */
int cmd_list_or_show(struct invocation *inv, struct output_table *t, const struct show_options *options);
/* Splits POOL/NAME; -EINVAL. Owner of both: caller. */
int cmd_split_pool_and_volume(struct invocation *inv, const char *text, char **ret_pool, char **ret_name);
/* Returns the state as xl's six letters. Owner: caller. */
char *cmd_format_xl_state_flags(const Gantry__CtlModel *m, const Gantry__Domain *d);
/* Returns why a domain that should run does not, or NULL. Owner: caller. */
char *cmd_why_domain_not_running(const Gantry__CtlModel *m, const Gantry__Domain *d);
/* Finds the domain named by the first argument; -ENOENT with a message. */
int cmd_find_domain(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain **ret);
/* Reads the domain named by the first argument, with or without secrets, as it will be at its next start. -ENOENT:
 * there is no such domain. Also fails like ctl_call(). Owner of *ret: caller. */
int cmd_fetch_next_boot_spec(struct invocation *inv, bool secrets, Gantry__DomainSpec **ret);
/* Changes the domain from `seen` to `wanted`; properties that a file cannot express stay unchanged. Takes fields out of
 * `wanted`. *ret_text: the changes as text, or NULL if there are none; owner: caller. Fails like
 * xlcfg_parse_existing_domain() or ctl_propose_command(). */
int cmd_submit_edited_domain_spec(struct invocation *inv, const Gantry__DomainSpec *seen, Gantry__DomainSpec *wanted,
				  char **ret_text);
/* Applies n "k=v" settings of xl.cfg to spec; everything else stays unchanged. Further NICs get no MAC address.
 * -EINVAL: a setting is invalid. */
int cmd_apply_overrides_to_spec(struct invocation *inv, Gantry__DomainSpec *spec, const char *const *settings,
				size_t n);
/* Connects the VNC viewer on this socket to the domain's display until the viewer disconnects or the domain ends.
 * -ENOENT: the domain is not running; -EPROTO: the VNC session has failed; -EIO: there are no random numbers. */
int cmd_serve_vnc_viewer(struct invocation *inv, int viewer);
/* Returns the first disk name (xvdb) that the domain does not use, or NULL. Owner: caller. */
char *cmd_find_unused_vdev(const Gantry__DomainSpec *spec);
/* Prints view_bridge_no_uplink_warning() to stderr. */
void cmd_warn_if_bridge_lacks_uplink(const struct invocation *inv, const Gantry__CtlModel *m,
				     const Gantry__DomainSpec *spec);
/* Warns about bridges of the domain that this host lacks, because the agent would create them without an uplink. */
void cmd_warn_of_missing_bridges(struct invocation *inv, const Gantry__DomainSpec *spec);
/* Splits a list such as "web1,@tier=db" and appends its elements. */
void cmd_split_comma_list(const char *text, char ***ret, size_t *ret_n);
/* Finds the host named by the first argument; -ENOENT with a message. */
int cmd_find_host(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Host **ret);
/* Returns "2026-11-21 07:30:12" in local time, or "-" for 0. Owner: caller. */
char *cmd_format_time(uint64_t ms);
/* Splits key=value; -EINVAL. Owner of both: caller. */
int cmd_split_key_value(struct invocation *inv, const char *text, char **ret_key, char **ret_value);
/* Fills *ret for a new volume named by the first argument, of this format (NULL: qcow2). -EINVAL: the name or the
 * format is invalid. Owner of pool and name, which *ret uses as well: caller. */
int cmd_parse_new_volume(struct invocation *inv, const char *format, char **ret_pool, char **ret_name,
			 Gantry__Volume *ret);
/* Opens a disk image, a block device or "-" (stdin) for reading. -EINVAL: it is a terminal or another kind of file;
 * otherwise the errno of open(2) or the errors of file_target_copy(). Owner of *ret: caller. */
int cmd_open_disk_image_file(struct invocation *inv, const char *path, int *ret);
/* Creates the volume (pool, name and format are set) from the image in fd and waits until it is done. format: the
 * image's format as qemu-img names it; NULL: detect it. -EINVAL: the format is invalid, or --host is
 * given. Also fails like task_run(). */
int cmd_volume_from_file(struct invocation *inv, Gantry__Volume *volume, int fd, const char *format);
struct file_target;
/* Exports a volume or domain into the file of the target. -EINVAL: --no-wait was given. Also fails like task_run() or
 * transfer_download(). */
int cmd_export_to_target(struct invocation *inv, Gantry__CtlExportBegin *what, const struct file_target *t);
/* Calculates the SHA-256 (ret_sum: 65 bytes) and the size of a file. -EINVAL: it is no ISO image. Also fails like
 * ova_file_sha256(). */
int cmd_hash_iso_file(const char *file, int fd, char *ret_sum, uint64_t *ret_bytes, struct err *err);
/* Parses a size such as "20G" for the volume named by the first argument. -EINVAL: it is malformed, or too small for a
 * disk. */
int cmd_parse_volume_size(struct invocation *inv, const char *text, uint64_t *ret);
/* Sends a request that a CtlResult answers. -EREMOTEIO: that is a refusal. Also fails like ctl_call(). Owner of *ret:
 * caller. */
int cmd_call_for_result(struct invocation *inv, Gantry__CtlMessage *request, Gantry__CommandResult **ret);
/* Tells the user that a former member still has the key of the CA. */
void cmd_advise_ca_rotation(const struct invocation *inv, const char *host);
/* Reads a password. how: "ask" on the terminal, with `what` in the prompt, or "file:/PATH". Owner of *ret: caller.
 * data: unused. -ENOTTY: there is no terminal; -ECANCELED: the password is empty. Also fails like cmd_read_file(). */
int cmd_prompt_or_read_password(void *data, const char *what, const char *how, char **ret, struct err *err);
struct findings;
/* Prints each finding with its remedy, or that there are none. Fails like output_print_object(). */
int cmd_print_health_report(struct invocation *inv, const struct findings *found);
void cmd_write_health_issues(FILE *out, const struct findings *found);
struct host_setup;
/* Prints to stderr what would prevent this host from joining the host at inv->args[0] with this token (NULL: from
 * creating a cluster). Returns -EINVAL with STATUS_NEEDS_FORCE if there is more than warnings, unless forced. Also
 * fails like host_peer_run_prejoin_check(). */
int cmd_check_host_setup(struct invocation *inv, const struct host_setup *s, const char *token);
/* Like invocation_get_ctl_client(), with a longer timeout for queries that access storage. Fails like ctl_client_new().
 */
int cmd_client_with_pool_timeout(struct invocation *inv, struct ctl_client **ret);
/* Returns whether a name is a file: "-", or a name with '/' or '.' of an existing file. Other names are domains. */
bool cmd_argument_is_file(const char *name);
/* Reads a file of at most max bytes; "-" is stdin. -EFBIG: it is larger; otherwise the errno of open(2) or read(2). */
int cmd_read_file(const char *path, size_t max, struct buf *out, struct err *err);

/* Carries out `migrate --dry-run`: prints obstacles and the predicted duration. Returns 113 if the migration would be
 * refused or aborted. Fails like ctl_call() or output_print_object(). */
int migrate_precheck_and_print(struct invocation *inv, const char *domain, const char *host,
			       const Gantry__MigrationOptions *options);
/* Gets the result of the check as a CtlMigrateChecked; predict: also predict duration and downtime, which takes a few
 * seconds. options may be NULL. Fails like ctl_call(). Owner of *ret: caller. */
int migrate_request_precheck(struct invocation *inv, const char *domain, const char *host,
			     const Gantry__MigrationOptions *options, bool predict, Gantry__CtlMessage **ret);

/* Carries out `export --format ova`. -EINVAL: --to is missing. Also fails like cmd_export_to_target(). */
int cmd_export_ova(struct invocation *inv);
/* Runs `console` with its default options, for another command. Fails like cmd_console(). */
int cmd_console_attach(struct invocation *inv);
/* Carries out `migrate --cold`: a stopped domain starts on this host next time (host "": on any host). Ignores the
 * options. Fails like task_run(). */
int migrate_stopped_domain(struct invocation *inv, const char *domain, const char *host,
			   const Gantry__MigrationOptions *options);
/* Sends a query to the cluster's planner. Fails like ctl_call(). Owner of *ret: caller. */
int cmd_query_placement_planner(struct invocation *inv, Gantry__CtlPlanRequest *request, Gantry__CtlPlanned **ret);
/* Carries out `restore --backup`. -EIO: the repository does not return the backup. Also fails like backup_find_one(),
 * backup_restore_build_command() or task_run(). */
int restore_domain_from_backup(struct invocation *inv, const char *what);

/* The commands. Each returns 0, a positive exit status after it has printed its result (a check that has found
 * problems, a task that continues), or a negative errno with inv->err. Only the exit status that err_exit_status()
 * derives matters to the caller. The common errors are -EINVAL: an invalid argument; -ENOENT: no such object; -EEXIST:
 * the name is in use; -EPERM: a confirmation or root is required; and the errors of ctl_call(), task_run() and
 * output_print_object().
 * */
int cmd_cluster_check_host(struct invocation *inv);
int cmd_cluster_make_bridge(struct invocation *inv);
int cmd_cluster_init(struct invocation *inv);
int cmd_cluster_join(struct invocation *inv);
int cmd_cluster_token(struct invocation *inv);
int cmd_cluster_recover(struct invocation *inv);
int cmd_cluster_backup(struct invocation *inv);
int cmd_cluster_restore(struct invocation *inv);
int cmd_cluster_rotate_key(struct invocation *inv);
int cmd_cluster_status(struct invocation *inv);
int cmd_cluster_set(struct invocation *inv);
int cmd_cluster_export(struct invocation *inv);
int cmd_cluster_apply(struct invocation *inv);
int cmd_status(struct invocation *inv);
int cmd_report(struct invocation *inv);
int cmd_cluster_verify(struct invocation *inv);
int cmd_cluster_selftest(struct invocation *inv);
int cmd_ha_set(struct invocation *inv);
int cmd_ha_status(struct invocation *inv);
int cmd_ha_arm(struct invocation *inv);
int cmd_ha_disarm(struct invocation *inv);
int cmd_whatif_fail(struct invocation *inv);
int cmd_host_list(struct invocation *inv);
int cmd_host_show(struct invocation *inv);
int cmd_host_delete(struct invocation *inv);
int cmd_create(struct invocation *inv);
int cmd_import(struct invocation *inv);
int cmd_export(struct invocation *inv);
int cmd_showcmd(struct invocation *inv);
int cmd_start(struct invocation *inv);
int cmd_undefine(struct invocation *inv);
int cmd_reset_nvram(struct invocation *inv);
int cmd_list(struct invocation *inv);
int cmd_domid(struct invocation *inv);
int cmd_domname(struct invocation *inv);
int cmd_show(struct invocation *inv);
int cmd_console(struct invocation *inv);
int cmd_shutdown(struct invocation *inv);
int cmd_destroy(struct invocation *inv);
int cmd_pause(struct invocation *inv);
int cmd_unpause(struct invocation *inv);
int cmd_live_update(struct invocation *inv);
int cmd_migrate(struct invocation *inv);
int cmd_cpu_baseline(struct invocation *inv);
int cmd_save(struct invocation *inv);
int cmd_restore(struct invocation *inv);
int cmd_image_create(struct invocation *inv);
int cmd_image_check(struct invocation *inv);
int cmd_image_list(struct invocation *inv);
int cmd_image_delete(struct invocation *inv);
int cmd_vcpu_list(struct invocation *inv);
int cmd_vcpu_pin(struct invocation *inv);
int cmd_sched(struct invocation *inv);
int cmd_clone(struct invocation *inv);
int cmd_cloud_init(struct invocation *inv);
int cmd_template_create(struct invocation *inv);
int cmd_template_list(struct invocation *inv);
int cmd_template_show(struct invocation *inv);
int cmd_template_delete(struct invocation *inv);
int cmd_mem_set(struct invocation *inv);
int cmd_mem_max(struct invocation *inv);
int cmd_vcpu_set(struct invocation *inv);
int cmd_block_attach(struct invocation *inv);
int cmd_block_detach(struct invocation *inv);
int cmd_block_limit(struct invocation *inv);
int cmd_block_list(struct invocation *inv);
int cmd_network_attach(struct invocation *inv);
int cmd_network_detach(struct invocation *inv);
int cmd_network_list(struct invocation *inv);
int cmd_cd_insert(struct invocation *inv);
int cmd_cd_eject(struct invocation *inv);
int cmd_vol_create(struct invocation *inv);
int cmd_vol_clone(struct invocation *inv);
int cmd_vol_adopt(struct invocation *inv);
int cmd_vol_list(struct invocation *inv);
int cmd_vol_move(struct invocation *inv);
int cmd_vol_delete(struct invocation *inv);
int cmd_vol_show(struct invocation *inv);
int cmd_vol_attach(struct invocation *inv);
int cmd_vol_detach(struct invocation *inv);
int cmd_vol_resize(struct invocation *inv);
int cmd_vol_verify(struct invocation *inv);
int cmd_vol_promote(struct invocation *inv);
int cmd_vol_import(struct invocation *inv);
int cmd_vol_export(struct invocation *inv);
int cmd_pool_create(struct invocation *inv);
int cmd_net_create(struct invocation *inv);
int cmd_net_check(struct invocation *inv);
int cmd_net_delete(struct invocation *inv);
int cmd_net_list(struct invocation *inv);
int cmd_net_show(struct invocation *inv);
int cmd_pool_check(struct invocation *inv);
int cmd_pool_list(struct invocation *inv);
int cmd_pool_delete(struct invocation *inv);
int cmd_pool_forget(struct invocation *inv);
int cmd_vol_forget(struct invocation *inv);
int cmd_fence_list(struct invocation *inv);
int cmd_fence_set(struct invocation *inv);
int cmd_fence_delete(struct invocation *inv);
int cmd_fence_test(struct invocation *inv);
int cmd_host_power_on(struct invocation *inv);
int cmd_fence_run(struct invocation *inv);
int cmd_fence_wait(struct invocation *inv);
int cmd_fence_confirm(struct invocation *inv);
int cmd_fence_history(struct invocation *inv);
int cmd_events(struct invocation *inv);
int cmd_audit(struct invocation *inv);
int cmd_task_list(struct invocation *inv);
int cmd_task_watch(struct invocation *inv);
int cmd_task_cancel(struct invocation *inv);
int cmd_rename(struct invocation *inv);
int cmd_edit(struct invocation *inv);
int cmd_xenstore_set_data(struct invocation *inv);
int cmd_autostart(struct invocation *inv);
int cmd_protect(struct invocation *inv);
int cmd_notes(struct invocation *inv);
int cmd_enroll_keys(struct invocation *inv);
int cmd_uptime(struct invocation *inv);
int cmd_top(struct invocation *inv);
int cmd_top_history(struct invocation *inv);
int cmd_reboot(struct invocation *inv);
int cmd_trigger(struct invocation *inv);
int cmd_sysrq(struct invocation *inv);
int cmd_send_key(struct invocation *inv);
int cmd_screenshot(struct invocation *inv);
int cmd_dump_core(struct invocation *inv);
int cmd_vnc(struct invocation *inv);
int cmd_metrics(struct invocation *inv);
int cmd_host_drain(struct invocation *inv);
int cmd_host_return(struct invocation *inv);
int cmd_rolling_maintenance(struct invocation *inv);
int cmd_rule_create(struct invocation *inv);
int cmd_rule_list(struct invocation *inv);
int cmd_rule_check(struct invocation *inv);
int cmd_plan_start(struct invocation *inv);
int cmd_plan_drain(struct invocation *inv);
int cmd_plan_balance(struct invocation *inv);
int cmd_balance_set(struct invocation *inv);
int cmd_balance_apply(struct invocation *inv);
int cmd_balance_history(struct invocation *inv);
int cmd_rule_delete(struct invocation *inv);
int cmd_rule_label(struct invocation *inv);
int cmd_host_label(struct invocation *inv);
int cmd_user_create(struct invocation *inv);
int cmd_user_passwd(struct invocation *inv);
int cmd_user_list(struct invocation *inv);
int cmd_user_delete(struct invocation *inv);
int cmd_mfa_create(struct invocation *inv);
int cmd_mfa_list(struct invocation *inv);
int cmd_mfa_delete(struct invocation *inv);
int cmd_oidc_set(struct invocation *inv);
int cmd_oidc_show(struct invocation *inv);
int cmd_oidc_test(struct invocation *inv);
int cmd_oidc_delete(struct invocation *inv);
int cmd_role_create(struct invocation *inv);
int cmd_role_list(struct invocation *inv);
int cmd_group_list(struct invocation *inv);
int cmd_project_create(struct invocation *inv);
int cmd_project_set(struct invocation *inv);
int cmd_project_list(struct invocation *inv);
int cmd_project_show(struct invocation *inv);
int cmd_project_assign(struct invocation *inv);
int cmd_project_delete(struct invocation *inv);
int cmd_role_delete(struct invocation *inv);
int cmd_grant_or_revoke(struct invocation *inv); /* and revoke */
int cmd_token_create(struct invocation *inv);
int cmd_token_list(struct invocation *inv);
int cmd_token_delete(struct invocation *inv);
int cmd_host_link(struct invocation *inv);
int cmd_host_promote(struct invocation *inv);
int cmd_host_demote(struct invocation *inv);
int cmd_host_cordon(struct invocation *inv);
int cmd_host_uncordon(struct invocation *inv);
int cmd_snapshot_create(struct invocation *inv);
int cmd_snapshot_list(struct invocation *inv);
int cmd_snapshot_revert(struct invocation *inv);
int cmd_snapshot_delete(struct invocation *inv);
int cmd_repo_create(struct invocation *inv);
int cmd_repo_list(struct invocation *inv);
int cmd_repo_show(struct invocation *inv);
int cmd_repo_delete(struct invocation *inv);
int cmd_repo_sync(struct invocation *inv);
int cmd_backup_create(struct invocation *inv);
int cmd_backup_list(struct invocation *inv);
int cmd_backup_show(struct invocation *inv);
int cmd_backup_verify(struct invocation *inv);
int cmd_backup_delete(struct invocation *inv);
int cmd_backup_files(struct invocation *inv);
int cmd_repo_gc(struct invocation *inv);
int cmd_repo_recover(struct invocation *inv);
int cmd_repo_rotate_key(struct invocation *inv);
int cmd_backup_plan_set(struct invocation *inv);
int cmd_backup_plan_delete(struct invocation *inv);
int cmd_backup_plan_list(struct invocation *inv);
int cmd_replication_set(struct invocation *inv);
int cmd_replication_list(struct invocation *inv);
int cmd_replication_delete(struct invocation *inv);
int cmd_replication_promote(struct invocation *inv);
int cmd_objective_set(struct invocation *inv);
int cmd_objective_list(struct invocation *inv);
int cmd_objective_delete(struct invocation *inv);
int cmd_version(struct invocation *inv);
