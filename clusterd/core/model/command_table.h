/* The commands, one row each. model_commands.c reads them and explains the columns. A row also declares the command's
 * handler, model__<field>(). */
#pragma once

/* clang-format off */
/* body, field, proposed by, level, concerns, what it does */
#define COMMANDS(ROW) \
	/* the log, the cluster, hosts */ \
	ROW(EPOCH_START, epoch_start, BY_LOG, LEVEL_1_0, ANY, "beginning an epoch") \
	ROW(CLUSTER_INIT, cluster_init, BY_USER, LEVEL_1_0, ANY, "making the cluster") \
	ROW(CLUSTER_SET, cluster_set, BY_USER, LEVEL_1_0, ANY, "setting up the cluster") \
	ROW(CLUSTER_APPLY, cluster_apply, BY_USER, LEVEL_1_0, ANY, "changing the cluster as a file says") \
	ROW(FEATURE_LEVEL_RAISE, feature_level_raise, BY_LEADER, LEVEL_1_0, ANY, "raising the feature level") \
	ROW(EVENT_RECORD, event_record, BY_USER | BY_HOST | BY_LEADER, LEVEL_1_0, NONE, "noting an event") \
	ROW(HOST_ADMIT, host_admit, BY_HOST, LEVEL_1_0, ANY, "letting a host in") \
	ROW(HOST_ADD, host_add, BY_LEADER, LEVEL_1_0, ANY, "giving a host its vote") \
	ROW(HOST_REMOVE, host_remove, BY_USER | BY_HOST, LEVEL_1_0, ANY, "removing a host") \
	ROW(HOST_ROLE, host_role, BY_USER, LEVEL_1_0, ANY, "promoting or demoting a host") \
	ROW(HOST_DEMOTE, host_demote, BY_LEADER, LEVEL_1_0, ANY, "taking a host's vote") \
	ROW(LINK_ADD, link_add, BY_USER, LEVEL_1_0, ANY, "adding a cluster link") \
	ROW(LINK_SET, link_set, BY_USER, LEVEL_1_0, ANY, "changing addresses of hosts") \
	ROW(LINK_REMOVE, link_remove, BY_USER, LEVEL_1_0, ANY, "removing a cluster link") \
	ROW(LINK_REPORT, link_report, BY_HOST, LEVEL_1_0, NONE, "reporting on a host's cluster links") \
	ROW(HOST_STATE, host_state, BY_LEADER, LEVEL_1_0, ANY, "changing a host's state") \
	ROW(HOST_INFO, host_info, BY_HOST | BY_LEADER, LEVEL_1_0, OWN(c->host ? c->host->name : ""), \
	    "reporting what a host has") \
	ROW(HOST_CONDITION, host_condition, BY_HOST | BY_LEADER, LEVEL_1_0, OWN(c->host), \
	    "noting a condition of a host") \
	ROW(HOST_MODE, host_mode, BY_USER | BY_LEADER, LEVEL_1_0, ANY, "setting a host's mode") \
	ROW(DOMAIN_CANCEL_RETURN, domain_cancel_return, BY_LEADER, LEVEL_1_0, NONE, \
	    "letting a domain stay where it is") \
	ROW(ROLL_START, roll_start, BY_USER, LEVEL_1_0, ANY, "beginning a roll") \
	ROW(ROLL_STEP, roll_step, BY_LEADER, LEVEL_1_0, ANY, "going on with a roll") \
	ROW(ROLL_CONTROL, roll_control, BY_USER | BY_LEADER, LEVEL_1_0, ANY, "pausing, resuming or aborting a roll") \
	ROW(ROLL_REPORT, roll_report, BY_HOST, LEVEL_1_0, ANY, "reporting on a host's maintenance") \
	ROW(SELFTEST_START, selftest_start, BY_USER, LEVEL_1_0, NONE, "beginning a self-test") \
	ROW(SELFTEST_ADVANCE, selftest_advance, BY_HOST, LEVEL_1_0, ANY, "going on with a self-test") \
	/* certificates */ \
	ROW(CA_ADD, ca_add, BY_HOST, LEVEL_1_0, NONE, "adding a certificate authority") \
	ROW(CA_RETIRE, ca_retire, BY_HOST, LEVEL_1_0, NONE, "retiring a certificate authority") \
	ROW(COROSYNC_KEY_ROTATE, corosync_key_rotate, BY_USER, LEVEL_1_0, NONE, "rotating corosync's key") \
	ROW(COROSYNC_KEY_STEP, corosync_key_step, BY_HOST, LEVEL_1_0, NONE, "going on with a rotation of a key") \
	ROW(HOST_CERTIFICATES, host_certificates, BY_HOST, LEVEL_1_0, NONE, "reporting a host's certificates") \
	/* rules */ \
	ROW(RULE_CREATE, rule_create, BY_USER, LEVEL_1_0, NONE, "adding a rule") \
	ROW(RULE_DELETE, rule_delete, BY_USER, LEVEL_1_0, NONE, "deleting a rule") \
	ROW(LABEL_SET, label_set, BY_USER, LEVEL_1_0, NONE, "setting labels") \
	/* who may do what */ \
	ROW(USER_SET, user_set, BY_USER, LEVEL_1_0, NONE, "setting up a user") \
	ROW(USER_DELETE, user_delete, BY_USER, LEVEL_1_0, NONE, "deleting a user") \
	ROW(ROLE_CREATE, role_create, BY_USER, LEVEL_1_0, NONE, "adding a role") \
	ROW(ROLE_DELETE, role_delete, BY_USER, LEVEL_1_0, NONE, "deleting a role") \
	ROW(GRANT_SET, grant_set, BY_USER, LEVEL_1_0, NONE, "granting a role") \
	ROW(PROJECT_CREATE, project_create, BY_USER, LEVEL_1_0, NONE, "setting up a project") \
	ROW(PROJECT_DELETE, project_delete, BY_USER, LEVEL_1_0, NONE, "deleting a project") \
	ROW(PROJECT_ASSIGN, project_assign, BY_USER, LEVEL_1_0, ANY, "moving an object to a project") \
	ROW(SECOND_FACTOR_CREATE, second_factor_create, BY_HOST, LEVEL_1_0, NONE, "adding a second factor") \
	ROW(SECOND_FACTOR_DELETE, second_factor_delete, BY_HOST, LEVEL_1_0, NONE, "deleting a second factor") \
	ROW(SECOND_FACTOR_FAIL, second_factor_fail, BY_HOST, LEVEL_1_0, NONE, "counting a wrong code") \
	ROW(OIDC_SET, oidc_set, BY_USER, LEVEL_1_0, NONE, "setting the OpenID provider") \
	ROW(OIDC_DELETE, oidc_delete, BY_USER, LEVEL_1_0, NONE, "removing the OpenID provider") \
	ROW(OIDC_USER_ADMIT, oidc_user_admit, BY_HOST, LEVEL_1_0, NONE, "admitting a user of the OpenID provider") \
	ROW(TOKEN_CREATE, token_create, BY_USER, LEVEL_1_0, NONE, "making a token") \
	ROW(TOKEN_DELETE, token_delete, BY_USER, LEVEL_1_0, NONE, "deleting a token") \
	/* notifications */ \
	ROW(NOTIFY_TARGET_CREATE, notify_target_create, BY_USER, LEVEL_1_0, NONE, "adding a notification target") \
	ROW(NOTIFY_TARGET_DELETE, notify_target_delete, BY_USER, LEVEL_1_0, NONE, "deleting a notification target") \
	ROW(NOTIFY_QUEUE, notify_queue, BY_HOST, LEVEL_1_0, NONE, "queueing a notification") \
	ROW(NOTIFY_SENT, notify_sent, BY_HOST, LEVEL_1_0, NONE, "reporting on a notification") \
	/* high availability */ \
	ROW(FENCE_SET, fence_set, BY_USER, LEVEL_1_0, ANY, "setting a host's fence devices") \
	ROW(FENCE_CONFIRM, fence_confirm, BY_USER, LEVEL_1_0, ANY, "confirming that a host is off") \
	ROW(FENCE_RUN, fence_run, BY_USER, LEVEL_1_0, ANY, "fencing a host") \
	ROW(FENCE_POWER_ON, fence_power_on, BY_LEADER, LEVEL_1_1, NONE, "switching a fenced host on again") \
	ROW(FENCE_REPORT, fence_report, BY_HOST, LEVEL_1_1, NONE, "reporting on a host's fence devices") \
	ROW(HA_SET, ha_set, BY_USER, LEVEL_1_0, NAMED(c->domain), "setting a domain's HA policy") \
	ROW(HA_ARM, ha_arm, BY_USER | BY_LEADER, LEVEL_1_0, ANY, "turning automatic action on or off") \
	ROW(DOMAIN_PLACE, domain_place, BY_LEADER, LEVEL_1_0, UUID(c->uuid), "placing a domain") \
	ROW(DOMAIN_WAIT, domain_wait, BY_LEADER, LEVEL_1_0, UUID(c->uuid), "letting a domain wait for a host") \
	ROW(DOMAIN_ADMIT, domain_admit, BY_LEADER, LEVEL_1_1, UUID(c->uuid), "admitting the start of a domain") \
	ROW(DOMAIN_EVICT, domain_evict, BY_LEADER, LEVEL_1_0, ANY, "evicting a domain") \
	/* storage */ \
	ROW(POOL_CREATE, pool_create, BY_USER, LEVEL_1_0, ANY, "adding a pool") \
	ROW(POOL_DISK_REPORT, pool_disk_report, BY_HOST, LEVEL_1_0, ANY, "reporting a pool's disk") \
	ROW(POOL_MARK_REPORT, pool_mark_report, BY_HOST, LEVEL_1_0, ANY, "reporting a pool's mark") \
	ROW(POOL_DELETE, pool_delete, BY_USER, LEVEL_1_0, ANY, "removing a pool") \
	ROW(NETWORK_CREATE, network_create, BY_USER, LEVEL_1_0, ANY, "adding a network") \
	ROW(NETWORK_DELETE, network_delete, BY_USER, LEVEL_1_0, ANY, "removing a network") \
	ROW(NETWORK_GATEWAY, network_gateway, BY_LEADER, LEVEL_1_0, ANY, "choosing a network's gateway") \
	ROW(FIREWALL_RULE_CREATE, firewall_rule_create, BY_USER, LEVEL_1_0, ANY, "adding a firewall rule") \
	ROW(FIREWALL_RULE_DELETE, firewall_rule_delete, BY_USER, LEVEL_1_0, ANY, "removing a firewall rule") \
	ROW(FIREWALL_ASSIGN, firewall_assign, BY_USER, LEVEL_1_0, ANY, "choosing the domains of a rule set") \
	ROW(FIREWALL_SET, firewall_set, BY_USER, LEVEL_1_0, ANY, "replacing a rule set") \
	ROW(FIREWALL_DELETE, firewall_delete, BY_USER, LEVEL_1_0, ANY, "deleting a rule set") \
	ROW(DEVICE_MAPPING_CREATE, device_mapping_create, BY_USER, LEVEL_1_0, NONE, "naming a device") \
	ROW(DEVICE_MAPPING_DELETE, device_mapping_delete, BY_USER, LEVEL_1_0, NONE, "removing a device's name") \
	/* a copy is made where its source is */ \
	ROW(VOLUME_CREATE, volume_create, BY_USER, LEVEL_1_0, \
	    c->volume && !*c->volume->copy_of ? OWN(c->volume->host) : ANY, "creating a volume") \
	ROW(VOLUME_DELETE, volume_delete, BY_USER, LEVEL_1_0, ANY, "deleting a volume") \
	ROW(VOLUME_ADOPT, volume_adopt, BY_USER, LEVEL_1_0, ANY, "adopting a volume") \
	ROW(VOLUME_TAKE_OVER, volume_take_over, BY_LEADER, LEVEL_1_0, ANY, "taking over a dead host's volume") \
	ROW(IMPORT_START, import_start, BY_USER, LEVEL_1_0, NONE, "beginning an import") \
	ROW(IMPORT_REPORT, import_report, BY_HOST, LEVEL_1_0, NONE, "reporting on an import") \
	ROW(VOLUME_MOVE, volume_move, BY_USER, LEVEL_1_0, ANY, "moving a volume") \
	ROW(VOLUME_MOVED, volume_moved, BY_HOST, LEVEL_1_0, ANY, "reporting on a volume that moves") \
	ROW(VOLUME_RESIZE, volume_resize, BY_USER, LEVEL_1_0, ANY, "resizing a volume") \
	ROW(VOLUME_EXPORT, volume_export, BY_USER, LEVEL_1_0, ANY, "exporting a volume") \
	ROW(VOLUME_REPORT, volume_report, BY_HOST, LEVEL_1_0, ANY, "reporting on a volume") \
	ROW(SECONDARY_STATE, secondary_state, BY_HOST, LEVEL_1_0, ANY, "reporting on the other replica of a volume") \
	ROW(REPLICA_STATUS, replica_status, BY_HOST, LEVEL_1_0, ANY, "reporting on the image of a replica") \
	ROW(VOLUME_VERIFY, volume_verify, BY_USER | BY_LEADER, LEVEL_1_0, ANY, "comparing the replicas of a volume") \
	ROW(VOLUME_PROMOTE, volume_promote, BY_USER, LEVEL_1_0, ANY, "promoting the replica of a volume") \
	ROW(REPLICA_PLACE, replica_place, BY_LEADER, LEVEL_1_0, ANY, "choosing a host for the replica of a volume") \
	ROW(REPLICATION_SET, replication_set, BY_USER, LEVEL_1_0, ANY, "replicating a domain to another host") \
	ROW(REPLICATION_DELETE, replication_delete, BY_USER, LEVEL_1_0, ANY, "deleting a domain's replica") \
	ROW(REPLICATION_PROMOTE, replication_promote, BY_USER, LEVEL_1_0, ANY, "promoting a replica") \
	ROW(REPLICATION_REPORT, replication_report, BY_HOST, LEVEL_1_0, ANY, "reporting on a domain's replica") \
	/* domains */ \
	ROW(DOMAIN_CREATE, domain_create, BY_USER, LEVEL_1_0, NONE, "creating a domain") \
	ROW(DOMAIN_CLONE, domain_clone, BY_USER, LEVEL_1_0, ANY, \
	    "cloning a domain") \
	ROW(TEMPLATE_CREATE, template_create, BY_USER, LEVEL_1_0, ANY, "making a template") \
	ROW(DOMAIN_RESET_NVRAM, domain_reset_nvram, BY_USER, LEVEL_1_0, NONE, "resetting UEFI variables") \
	ROW(DOMAIN_UNDEFINE, domain_undefine, BY_USER, LEVEL_1_0, ANY, "undefining a domain") \
	ROW(DOMAIN_START, domain_start, BY_USER | BY_LEADER, LEVEL_1_0, NAMED(c->domain), "starting a domain") \
	ROW(DOMAIN_GOAL, domain_goal, BY_USER | BY_LEADER, LEVEL_1_0, NAMED(c->domain), \
	    "stopping, pausing or resuming a domain") \
	ROW(DOMAIN_NEXT_HOST, domain_next_host, BY_USER | BY_LEADER, LEVEL_1_0, ANY, "choosing a domain's next host") \
	ROW(DOMAIN_RENAME, domain_rename, BY_USER, LEVEL_1_0, ANY, "renaming a domain") \
	ROW(DOMAIN_EDIT, domain_edit, BY_USER, LEVEL_1_0, ANY, "editing a domain") \
	ROW(DOMAIN_CHANGE, domain_change, BY_USER, LEVEL_1_0, ANY, "changing a domain") \
	ROW(DOMAIN_CHANGED, domain_changed, BY_HOST, LEVEL_1_0, ANY, "reporting a domain's change") \
	ROW(DOMAIN_PIN, domain_pin, BY_USER, LEVEL_1_0, ANY, "pinning a domain's vCPUs") \
	ROW(DOMAIN_SCHED, domain_sched, BY_USER, LEVEL_1_0, ANY, "setting a domain's share of CPUs") \
	ROW(DOMAIN_REPORT, domain_report, BY_HOST, LEVEL_1_0, is_own_host(a, c->host) ? CONCERNS_HOST : UUID(c->uuid), \
	    "reporting a domain's state") \
	ROW(GUEST_RESTARTED, guest_restarted, BY_HOST, LEVEL_1_0, NONE, "reporting that a guest restarted") \
	ROW(XENSTORE_DATA_SET, xenstore_data_set, BY_USER, LEVEL_1_0, NAMED(c->domain), "setting a domain's data") \
	ROW(XENSTORE_DATA_REPORT, xenstore_data_report, BY_HOST, LEVEL_1_0, UUID(c->uuid), \
	    "reporting a domain's data") \
	ROW(XENSTORE_DOMAIN_REQUEST, xenstore_domain_request, BY_HOST, LEVEL_1_0, ANY, \
	    "changing a domain through XenStore") \
	/* tasks, migrations */ \
	ROW(MIGRATE_START, migrate_start, BY_USER | BY_LEADER, LEVEL_1_0, NAMED(c->domain) ? ANY : NONE, \
	    "migrating a domain") \
	ROW(MIGRATE_COMMIT, migrate_commit, BY_HOST, LEVEL_1_0, TASK_ID(c->task_id), "committing a migration") \
	ROW(MIGRATE_ABORT, migrate_abort, BY_HOST | BY_LEADER, LEVEL_1_0, TASK_ID(c->task_id), "aborting a migration") \
	ROW(MIGRATE_GUEST_LOST, migrate_guest_lost, BY_HOST, LEVEL_1_0, TASK_ID(c->task_id), \
	    "reporting a guest lost in post-copy") \
	ROW(LIVE_UPDATE_START, live_update_start, BY_USER | BY_LEADER, LEVEL_1_0, NAMED(c->domain) ? ANY : NONE, \
	    "updating a domain's QEMU") \
	ROW(LIVE_UPDATE_REPORT, live_update_report, BY_HOST, LEVEL_1_0, TASK_ID(c->task_id), \
	    "reporting on a live update") \
	ROW(TASK_STAGE, task_stage, BY_HOST, LEVEL_1_0, TASK_ID(c->task_id), "reporting a task's progress") \
	ROW(TASK_DONE, task_done, BY_HOST, LEVEL_1_0, TASK_ID(c->task_id), "ending a task") \
	ROW(TASK_CANCEL, task_cancel, BY_USER, LEVEL_1_0, TASK_ID(c->task_id), "cancelling a task") \
	/* other clusters */ \
	ROW(PEER_CLUSTER_CREATE, peer_cluster_create, BY_USER, LEVEL_1_0, ANY, "adding a peer cluster") \
	ROW(PEER_CLUSTER_ALLOW, peer_cluster_allow, BY_HOST, LEVEL_1_0, ANY, "allowing a peer cluster") \
	ROW(PEER_CLUSTER_DELETE, peer_cluster_delete, BY_USER, LEVEL_1_0, ANY, "deleting a peer cluster") \
	ROW(PEER_REQUEST, peer_request, BY_HOST, LEVEL_1_0, ANY, "taking a request of a peer cluster") \
	ROW(PEER_DOMAIN_HANDOVER, peer_domain_handover, BY_HOST, LEVEL_1_0, TASK_ID(c->task_id), \
	    "releasing a domain to a peer cluster") \
	ROW(PEER_REPLY, peer_reply, BY_HOST, LEVEL_1_0, ANY, "taking an answer of a peer cluster") \
	ROW(PEER_MIGRATION_RESOLVE, peer_migration_resolve, BY_USER, LEVEL_1_0, ANY, "resolving a domain in doubt") \
	/* saved images, snapshots */ \
	ROW(DOMAIN_SAVE, domain_save, BY_USER | BY_LEADER, LEVEL_1_0, ANY, "saving a domain") \
	ROW(DOMAIN_RESTORE, domain_restore, BY_USER, LEVEL_1_0, ANY, "restoring a domain") \
	ROW(IMAGE_REPORT, image_report, BY_HOST, LEVEL_1_0, ANY, "reporting on a saved image") \
	ROW(SAVED_IMAGE_CONSUME, saved_image_consume, BY_HOST, LEVEL_1_0, ANY, "using up a saved image") \
	ROW(SAVED_IMAGE_DELETE, saved_image_delete, BY_USER, LEVEL_1_0, ANY, "removing a saved image") \
	ROW(SAVED_IMAGE_DELETED, saved_image_deleted, BY_HOST, LEVEL_1_0, ANY, "reporting that a saved image is gone") \
	ROW(SNAPSHOT_CREATE, snapshot_create, BY_USER, LEVEL_1_0, ANY, "taking a snapshot") \
	ROW(SNAPSHOT_REVERT, snapshot_revert, BY_USER, LEVEL_1_0, ANY, "going back to a snapshot") \
	ROW(SNAPSHOT_DELETE, snapshot_delete, BY_USER, LEVEL_1_0, ANY, "deleting a snapshot") \
	ROW(SNAPSHOT_REPORT, snapshot_report, BY_HOST, LEVEL_1_0, ANY, "reporting on a snapshot") \
	/* backups */ \
	ROW(REPOSITORY_CREATE, repository_create, BY_USER, LEVEL_1_0, ANY, "adding a repository") \
	ROW(REPOSITORY_KEY_SET, repository_key_set, BY_HOST, LEVEL_1_0, ANY, "changing a repository's key") \
	ROW(REPOSITORY_DELETE, repository_delete, BY_USER, LEVEL_1_0, ANY, "removing a repository") \
	ROW(BACKUP_CREATE, backup_create, BY_USER | BY_LEADER, LEVEL_1_0, ANY, "backing up a domain") \
	ROW(BACKUP_RESTORE, backup_restore, BY_USER | BY_LEADER, LEVEL_1_0, ANY, \
	    "restoring a backup") \
	ROW(BACKUP_REPORT, backup_report, BY_HOST, LEVEL_1_0, ANY, "reporting on a backup") \
	ROW(IDEMPOTENCY_KEY_CLAIM, idempotency_key_claim, BY_HOST, LEVEL_1_0, NONE, "using an idempotency key") \
	ROW(STALENESS_CHECK, staleness_check, BY_LEADER, LEVEL_1_0, NONE, "noting old backups and replicas") \
	ROW(BACKUP_COUNTED, backup_counted, BY_HOST, LEVEL_1_0, NONE, "counting backups") \
	ROW(REPOSITORY_REPORT, repository_report, BY_HOST, LEVEL_1_0, ANY, "reporting on a repository") \
	ROW(REPOSITORY_SYNC_SET, repository_sync_set, BY_USER, LEVEL_1_0, ANY, "syncing a repository") \
	ROW(REPOSITORY_SYNC, repository_sync, BY_USER, LEVEL_1_0, NONE, "syncing a repository now") \
	ROW(REPOSITORY_SYNCED, repository_synced, BY_HOST, LEVEL_1_0, ANY, "reporting on a sync") \
	ROW(BACKUP_PLAN_SET, backup_plan_set, BY_USER, LEVEL_1_0, NONE, "setting a plan of backups") \
	ROW(BACKUP_PLAN_DELETE, backup_plan_delete, BY_USER, LEVEL_1_0, NONE, "deleting a plan of backups") \
	ROW(OBJECTIVE_SET, objective_set, BY_USER, LEVEL_1_0, NONE, "setting a recovery objective") \
	ROW(OBJECTIVE_DELETE, objective_delete, BY_USER, LEVEL_1_0, NONE, "deleting a recovery objective") \
	ROW(OBJECTIVE_REPORT, objective_report, BY_LEADER, LEVEL_1_0, NONE, \
	    "noting whether a recovery objective is met") \
	ROW(RESTORE_TEST_BEGIN, restore_test_begin, BY_LEADER, LEVEL_1_0, NONE, "starting a restore test") \
	ROW(RESTORE_TEST_END, restore_test_end, BY_HOST | BY_LEADER, LEVEL_1_0, NONE, "ending a restore test") \
	ROW(RESTORE_TEST_DROP, restore_test_drop, BY_LEADER, LEVEL_1_0, ANY, "deleting the domain of a restore test")
/* clang-format on */
