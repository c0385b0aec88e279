#include "api/httpd/routes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/httpd/object_lists.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define FENCE_STEP_MS (3660 * 1000)	   /* a little longer than the longest time-out of a fence device */
#define PROBE_MS LIMIT_REPOSITORY_PROBE_MS /* longer than clusterd waits for a pool */
#define DAY_MS (86400 * 1000)		   /* for work on a whole repository, or all memory of a guest */

const struct collection collections[] = {
	{"domains",
	 KIND(HOST) | KIND(DOMAIN) | KIND(IMAGE),
	 list_domains,
	 {"name", "uuid", "id"},
	 STABLE_DOMAIN,
	 .in_full = list_domains_in_full,
	 .reply_in_full = "DomainInFull",
	 .clusterctl = "list, show, domid, domname, uptime, vcpu-list, block-list, network-list, pci-list, usb-list, "
		       "snapshot list, snapshot show, replication list, replication show"},
	{"hosts",
	 KIND(HOST) | KIND(DOMAIN),
	 list_hosts,
	 {"name"},
	 STABLE_HOST,
	 .brief = true,
	 .clusterctl = "host list, host show, fence wait"},
	{"volumes",
	 KIND(VOLUME) | KIND(DOMAIN),
	 list_volumes,
	 {"pool/name"},
	 STABLE_VOLUME,
	 .clusterctl = "vol list, vol show"},
	{"pools",
	 KIND(HOST) | KIND(POOL) | KIND(VOLUME),
	 list_pools,
	 {"name"},
	 STABLE_POOL,
	 .clusterctl = "pool list, pool show"},
	{"networks",
	 KIND(HOST) | KIND(DOMAIN),
	 list_networks,
	 {"name"},
	 STABLE_NETWORK,
	 .clusterctl = "net list, net show"},
	{"templates",
	 KIND(DOMAIN) | KIND(VOLUME),
	 list_templates,
	 {"name", "uuid"},
	 STABLE_KINDS,
	 .in_full = list_templates_in_full,
	 .reply = "TemplateView",
	 .reply_in_full = "TemplateInFull",
	 .clusterctl = "template list, template show"},
	{"tasks", KIND(TASK), list_tasks, {"id"}, STABLE_TASK, .clusterctl = "task list, task show, task watch"},
	{"events", KIND(EVENT), list_events, {"id"}, STABLE_EVENT, .clusterctl = "events, fence history"},
	{"rules",
	 KIND(SETTINGS),
	 list_rules,
	 {"name"},
	 STABLE_KINDS,
	 .reply = "RuleView",
	 .clusterctl = "rule list, rule show"},
	{"rule-sets",
	 KIND(SETTINGS),
	 list_rule_sets,
	 {"name"},
	 STABLE_KINDS,
	 &gantry__firewall_set__descriptor,
	 .clusterctl = "fw list"},
	{"repositories",
	 KIND(SETTINGS),
	 list_repositories,
	 {"name"},
	 STABLE_KINDS,
	 .reply = "RepositoryView",
	 .clusterctl = "repo list, repo show"},
	{"backup-plans",
	 KIND(SETTINGS),
	 list_backup_plans,
	 {"name"},
	 STABLE_KINDS,
	 &gantry__backup_plan__descriptor,
	 .clusterctl = "backup-plan list, backup-plan show"},
	{"users",
	 KIND(SETTINGS),
	 list_users,
	 {"name"},
	 STABLE_KINDS,
	 &gantry__user_info__descriptor,
	 .access_lists = true,
	 .clusterctl = "user list, user show"},
	{"roles",
	 KIND(SETTINGS),
	 list_roles,
	 {"name"},
	 STABLE_KINDS,
	 &gantry__role_info__descriptor,
	 .access_lists = true,
	 .clusterctl = "role list, role show"},
	{"tokens",
	 KIND(SETTINGS),
	 list_tokens,
	 {"name"},
	 STABLE_KINDS,
	 &gantry__token_info__descriptor,
	 .access_lists = true,
	 .clusterctl = "token list, token show"},
	{"group-grants",
	 KIND(SETTINGS),
	 list_group_grants,
	 {"group"},
	 STABLE_KINDS,
	 &gantry__grant_info__descriptor,
	 .access_lists = true,
	 .clusterctl = "group list, group show"},
	{"projects",
	 KIND(SETTINGS),
	 list_projects,
	 {"name"},
	 STABLE_KINDS,
	 &gantry__project__descriptor,
	 .project_usage = true,
	 .clusterctl = "project list, project show"},
	{"fence-devices",
	 KIND(HOST),
	 list_fence_devices,
	 {"host"},
	 STABLE_KINDS,
	 &gantry__cmd_fence_set__descriptor,
	 .clusterctl = "fence list, fence show"},
	{"devices",
	 KIND(HOST) | KIND(DOMAIN),
	 list_devices,
	 {"name"},
	 STABLE_KINDS,
	 .host_facts = true,
	 .reply = "DeviceView",
	 .clusterctl = "device list, device show"},
	{"host-devices",
	 KIND(HOST) | KIND(DOMAIN),
	 list_host_devices,
	 {"name"},
	 STABLE_KINDS,
	 .host_facts = true,
	 .reply = "HostDevicesView"},
	{"objectives",
	 KIND(SETTINGS) | KIND(DOMAIN),
	 list_objectives,
	 {"who"},
	 STABLE_KINDS,
	 .reply = "ObjectiveView",
	 .clusterctl = "objective list, objective show"},
	{"images",
	 KIND(IMAGE),
	 list_saved_images,
	 {"place"},
	 STABLE_KINDS,
	 &gantry__saved_image__descriptor,
	 .clusterctl = "image list, image show"},
	{"peers",
	 KIND(SETTINGS),
	 list_peers,
	 {"name"},
	 STABLE_KINDS,
	 &gantry__peer__descriptor,
	 .clusterctl = "peer list, peer show"},
	{"notifications",
	 KIND(SETTINGS),
	 list_notify,
	 {"name"},
	 STABLE_KINDS,
	 &gantry__notify_target__descriptor,
	 .clusterctl = "notify list, notify show"},
	{NULL},
};

/* clang-format off */
const struct route routes[] = {
	{"POST",   "domains",                   "domain_create",    {0},                NULL, "create"},
	{"PATCH",  "domains/{}",                "domain_edit",      {"domain"},         NULL,
	 "edit, autostart, protect, notes, cloud-init, enroll-keys", .patch = &patch_domain},
	{"DELETE", "domains/{}",                "domain_undefine",  {"domain"},         NULL, "delete"},
	{"POST",   "domains/{}/start",          "domain_start",     {"domain"},         NULL, "start"},
	{"POST",   "domains/{}/shutdown",       "domain_goal",      {"domain"},
	 "{'goal': 'stopped', 'how': 'shutdown'}",
	 "shutdown"},
	{"POST",   "domains/{}/destroy",        "domain_goal",      {"domain"}, "{'goal': 'stopped', 'how': 'destroy'}",
	 "destroy"},
	{"POST",   "domains/{}/pause",          "domain_goal",      {"domain"}, "{'goal': 'paused'}",  "pause"},
	{"POST",   "domains/{}/unpause",        "domain_goal",      {"domain"}, "{'goal': 'running'}", "unpause"},
	{"POST",   "domains/{}/reboot",         "domain_act",       {"domain"}, "{'guest_command': 'reboot'}", "reboot",
	 .query = true},
	{"POST",   "domains/{}/reset",          "domain_act",       {"domain"}, "{'guest_command': 'reset'}",
	 "trigger reset", .query = true},
	{"POST",   "domains/{}/keys",           "domain_act",       {"domain"}, "{'guest_command': 'keys'}", "send-key",
	 .query = true},
	{"POST",   "domains/{}/sysrq",          "domain_act",       {"domain"}, "{'guest_command': 'sysrq'}",
	 "sysrq", .query = true},
	{"POST",   "domains/{}/trigger/nmi",    "domain_act",       {"domain"}, "{'guest_command': 'nmi'}",
	 "trigger nmi", .query = true},
	{"POST",   "domains/{}/trigger/power",  "domain_act",       {"domain"}, "{'guest_command': 'power'}",
	 "trigger power", .query = true},
	{"POST",   "domains/{}/trigger/sleep",  "domain_act",       {"domain"}, "{'guest_command': 'sleep'}",
	 "trigger sleep", .query = true},
	{"POST",   "domains/{}/trigger/s3resume", "domain_act",       {"domain"}, "{'guest_command': 'wake'}",
	 "trigger s3resume", .query = true},
	{"POST",   "domains/{}/screenshot",     "domain_act",       {"domain"}, "{'guest_command': 'screenshot'}",
	 "screenshot", .query = true, .sends_file = true},
	{"POST",   "domains/{}/dump-core",      "domain_act",       {"domain"}, "{'guest_command': 'core'}",
	 "dump-core", .query = true, .sends_file = true, .reply_ms = DAY_MS},
	{"GET",    "domains/{}/config",         "model_request",    {0}, NULL,
	 "export", .query = true, .view = render_domain_config, .reply = "DomainConfig"},
	{"GET",    "domains/{}/qemu-command",   "model_request",    {0}, NULL,
	 "showcmd", .query = true, .view = render_qemu_command, .reply = "QemuCommand"},
	{"POST",   "domains/{}/migrate",        "migrate_start",    {"domain"},         NULL, "migrate"},
	{"POST",   "domains/{}/migrate/check",  "migrate_check",    {"domain"},         NULL, "migrate --dry-run",
	 .query = true},
	{"POST",   "domains/{}/migrate/resolve", "peer_migration_resolve",    {"domain"},         NULL, "peer resolve"},
	{"POST",   "peers",                     "peer_cluster_create", {0},             NULL,
	 "peer create, peer set"},
	{"POST",   "peers/{}/allow",            "peer_allow_token", {"name"},           NULL, "peer allow",
	 .query = true},
	{"DELETE", "peers/{}",                  "peer_cluster_delete", {"name"},        NULL, "peer delete"},
	{"POST",   "domains/{}/live-update",    "live_update_start", {"domain"},        NULL, "live-update"},
	{"POST",   "domains/{}/next-host",      "domain_next_host", {"domain"},         NULL, "migrate --cold"},
	{"POST",   "domains/{}/rename",         "domain_rename",    {"domain"},         NULL, "rename"},
	{"POST",   "domains/{}/change",         "domain_change",    {"domain"},         NULL,
	 "mem-set, mem-max, vcpu-set, block-attach, block-detach, block-limit, vol attach, vol detach, cd-insert, "
	 "cd-eject, network-attach, network-detach, pci-attach, pci-detach, usbdev-attach, usbdev-detach"},
	{"POST",   "domains/{}/pin",            "domain_pin",       {"domain"},         NULL, "vcpu-pin"},
	{"POST",   "domains/{}/sched",          "domain_sched",     {"domain"},         NULL, "sched"},
	{"POST",   "domains/{}/ha",             "ha_set",           {"domain"},         NULL, "ha set",
	 .patch = &patch_domain},
	{"GET",    "domains/{}/usage",          "usage_request",    {"domain"},         NULL, "top --since",
	 .query = true},
	{"POST",   "domains/{}/data",           "xenstore_data_set", {"domain"},        NULL, "set-data"},
	{"PUT",    "domains/{}/replication",    "replication_set",  {"domain"},         NULL, "replication set"},
	{"DELETE", "domains/{}/replication",    "replication_delete", {"domain"},       NULL, "replication delete"},
	{"POST",   "domains/{}/replication/promote", "replication_promote", {"domain"}, NULL, "replication promote"},
	{"POST",   "domains/{}/reset-nvram",    "domain_reset_nvram", {"domain"},       NULL, "reset-nvram"},
	{"POST",   "domains/{}/labels",         "label_set",        {"domain"},         NULL, "label"},
	{"POST",   "domains/{}/save",           "domain_save",      {"domain"},         NULL, "save"},
	{"POST",   "domains/{}/restore",        "domain_restore",   {"image"},          NULL, "restore"},
	{"POST",   "domains/{}/clone",          "domain_clone",     {"source"},         NULL, "clone"},
	{"POST",   "domains/{}/template",       "template_create",  {"domain"},         NULL, "template create"},
	{"POST",   "domains/{}/snapshots",      "snapshot_create",  {"domain"},         NULL, "snapshot create"},
	{"DELETE", "domains/{}/snapshots/{}",   "snapshot_delete",  {"domain", "name"}, NULL, "snapshot delete"},
	{"POST",   "domains/{}/snapshots/{}/revert", "snapshot_revert", {"domain", "name"}, NULL, "snapshot revert"},
	{"GET",    "domains/{}/backups",        "repository_request", {"domain"},         "{'verb': 'list'}",
	 "backup list", .query = true, .reply = "[RepositoryBackups]"},
	{"POST",   "domains/{}/backups",        "backup_create",    {"domain"},         NULL, "backup create"},
	{"GET",    "domains/{}/backups/{}/{}",  "repository_request", {"domain", "repository", "time_ms"},
	 "{'verb': 'show'}", "backup show", .query = true, .reply = "BackupView"},
	{"POST",   "domains/{}/backups/{}/{}/files", "repository_request", {"domain", "repository", "time_ms"},
	 "{'verb': 'files'}", "backup files", .query = true, .sends_file = true, .reply = "BackupFiles"},
	{"DELETE", "domains/{}/backups/{}/{}",  "repository_request", {"domain", "repository", "time_ms"},
	 "{'verb': 'delete'}", "backup delete", .query = true, .reply = "Result"},
	{"POST",   "domains/{}/backups/{}/{}/verify", "repository_request", {"domain", "repository", "time_ms"},
	 "{'verb': 'verify'}", "backup verify", .query = true},
	{"POST",   "domains/{}/backups/{}/{}/restore", "repository_request", {"domain", "repository", "time_ms"},
	 "{'verb': 'show'}", "restore", .query = true},
	{"POST",   "images/remove",             "saved_image_delete", {0},              NULL, "image delete"},
	{"POST",   "templates/{}/clone",        "domain_clone",     {"source"},         NULL, "clone"},
	{"DELETE", "templates/{}",              "domain_undefine",  {"domain"},         NULL, "template delete"},
	{"POST",   "hosts/{}/mode",             "host_mode",        {"host"},           NULL,
	 "host drain, host return, host cordon, host uncordon"},
	{"GET",    "hosts/{}/usage",            "usage_request",    {"host"},           NULL, "top --of-host",
	 .query = true},
	{"POST",   "hosts/{}/labels",           "label_set",        {"host"},           NULL, "host label"},
	{"POST",   "hosts/{}/live-update",      "host_live_update", {"host"}, NULL,
	 "live-update --host", .query = true},
	{"POST",   "hosts/{}/promote",          "host_role",        {"name"},           "{'worker': false}",
	 "host promote"},
	{"POST",   "hosts/{}/demote",           "host_role",        {"name"},           "{'worker': true}",
	 "host demote"},
	{"DELETE", "hosts/{}",                  "host_remove",      {"name"},           NULL, "host delete"},
	{"POST",   "hosts/{}/fence",            "fence_run",        {"host"},           NULL, "fence run"},
	{"POST",   "hosts/{}/fence/confirm",    "fence_confirm",    {"host"},           NULL, "fence confirm"},
	{"PUT",    "hosts/{}/fence/devices",    "fence_set",        {"host"},           NULL,
	 "fence set, fence delete"},
	{"POST",   "hosts/{}/fence/test",       "fence_test",       {"host"},           NULL, "fence test",
	 .query = true, .reply_ms = FENCE_STEP_MS},
	{"POST",   "hosts/{}/power-on",         "host_power_on",    {"host"},           NULL, "host power-on",
	 .query = true, .reply_ms = FENCE_STEP_MS},
	{"POST",   "links",                     "link_add",         {0},                NULL, "host link"},
	{"POST",   "links/{}/addresses",        "link_set",         {"link"},           NULL, "host link"},
	{"DELETE", "links/{}",                  "link_remove",      {"link"},           NULL, "host link"},
	{"POST",   "volumes",                   "volume_create",    {0},                NULL,
	 "vol create, vol clone"},
	{"DELETE", "volumes/{}/{}",             "volume_delete",    {"pool", "name"},   NULL, "vol delete"},
	{"POST",   "volumes/{}/{}/forget",      "volume_delete",    {"pool", "name"},   "{'forget': true}",
	 "vol forget"},
	{"POST",   "volumes/{}/{}/adopt",       "volume_adopt",     {"pool", "name"},   NULL, "vol adopt"},
	{"POST",   "volumes/{}/{}/move",        "volume_move",      {"pool", "name"},   NULL, "vol move"},
	{"POST",   "volumes/{}/{}/resize",      "volume_resize",    {"pool", "name"},   NULL, "vol resize"},
	{"POST",   "volumes/{}/{}/verify",      "volume_verify",    {"pool", "name"},   NULL, "vol verify"},
	{"POST",   "volumes/{}/{}/promote",     "volume_promote",   {"pool", "name"},   NULL, "vol promote"},
	{"POST",   "volumes/{}/{}/export",      "export_begin",     {"pool", "name"},   NULL,
	 "vol export, image check", .query = true},
	{"POST",   "domains/{}/export",         "export_begin",     {"domain"},         NULL, "export", .query = true},
	{"POST",   "imports",                   "import_start",     {0},                NULL, "import"},
	{"POST",   "uploads",                   "upload_begin",     {0},                NULL,
	 "vol import, image create", .query = true},
	{"GET",    "transfers",                 "transfer_request", {0},    "{'verb': 'list'}",   .query = true,
	 .reply = "[Transfer]"},
	{"GET",    "transfers/{}",              "transfer_request", {"id"}, "{'verb': 'show'}",   .query = true},
	{"DELETE", "transfers/{}",              "transfer_request", {"id"}, "{'verb': 'delete'}", .query = true},
	{"PUT",    ROUTE_DATA,                  "transfer_request", {"id"}, "{'verb': 'write'}",  .query = true},
	{"GET",    ROUTE_DATA,                  "transfer_request", {"id"}, "{'verb': 'read'}",   .query = true},
	{"POST",   "transfers/{}/finish",       "transfer_request", {"id"}, "{'verb': 'finish'}", .query = true},
	{"POST",   "pools",                     "pool_create",      {0},                NULL, "pool create",
	 .reply_ms = PROBE_MS},
	{"PATCH",  "pools/{}",                  "cluster_apply",    {0},                NULL, NULL,
	 .patch = &patch_pool, .reply_ms = PROBE_MS},
	{"DELETE", "pools/{}",                  "pool_delete",      {"name"},           NULL, "pool delete"},
	{"POST",   "pools/{}/forget",           "pool_delete",      {"name"},           "{'forget': true}",
	 "pool forget"},
	{"POST",   "pools/{}/check",            "check_pool",       {"name"}, NULL,
	 "pool check", .query = true, .reply_ms = PROBE_MS, .reply = "Findings"},
	{"POST",   "networks",                  "network_create",   {0},                NULL, "net create"},
	{"PATCH",  "networks/{}",               "cluster_apply",    {0},                NULL, NULL,
	 .patch = &patch_network},
	{"DELETE", "networks/{}",               "network_delete",   {"name"},           NULL, "net delete"},
	{"POST",   "networks/{}/check",         "check_network",    {"name"}, NULL,
	 "net check", .query = true, .reply_ms = PROBE_MS, .reply = "Findings"},
	{"POST",   "networks/check",            "check_network",    {0}, NULL,
	 "net check", .query = true, .reply_ms = PROBE_MS, .reply = "Findings"},
	{"PUT",    "rule-sets/{}",              "firewall_set",     {"set"},            NULL, "cluster apply"},
	{"DELETE", "rule-sets/{}",              "firewall_delete",  {"set"},            NULL, "fw delete"},
	{"POST",   "rule-sets/{}/rules",        "firewall_rule_create", {"set"},        NULL, "fw add"},
	{"DELETE", "rule-sets/{}/rules/{}",     "firewall_rule_delete", {"set", "rule_id"}, NULL, "fw remove"},
	{"POST",   "rule-sets/{}/use",          "firewall_assign",     {"set"},   "{'stop': false}", "fw use"},
	{"POST",   "rule-sets/{}/unuse",        "firewall_assign",     {"set"},   "{'stop': true}",  "fw unuse"},
	{"GET",    "rule-sets/{}/status",       "firewall_status",  {"set"},   "{'counters': true}", "fw show",
	 .query = true},
	{"GET",    "firewall",                  "firewall_status",  {0},       "{'counters': true}", "fw show",
	 .query = true},
	{"GET",    "firewall/log",              "firewall_log",     {0},                NULL, "fw log",
	 .query = true},
	{"GET",    "domains/{}/firewall/log",   "firewall_log",     {"domain"},         NULL, "fw log",
	 .query = true},
	{"POST",   "firewall/test",             "firewall_test",    {0},                NULL, "fw test",
	 .query = true},
	{"POST",   "devices",                   "device_mapping_create", {0},           NULL,
	 "device create, device set"},
	{"DELETE", "devices/{}",                "device_mapping_delete", {"name"},      NULL, "device delete"},
	{"POST",   "notifications",             "notify_target_create", {0},            NULL,
	 "notify create, notify set"},
	{"DELETE", "notifications/{}",          "notify_target_delete", {"name"},       NULL, "notify delete"},
	{"POST",   "notifications/{}/test",     "notify_test",      {"name"},           NULL, "notify test",
	 .query = true},
	{"GET",    "certificates",              "certificates_request", {0},            NULL,
	 "cert list, cert show", .query = true},
	{"PUT",    "certificates/console",      "console_certificate_set", {0},         NULL, "cert set",
	 .query = true},
	{"DELETE", "certificates/console",      "console_certificate_delete", {0},      NULL, "cert delete",
	 .query = true},
	{"POST",   "certificates/rotate-ca",    "ca_rotate",        {0},                NULL, "cert rotate-ca",
	 .query = true},
	{"POST",   "backup-plans",              "backup_plan_set",  {0},                NULL, "backup-plan set"},
	{"DELETE", "backup-plans/{}",           "backup_plan_delete", {"name"},         NULL, "backup-plan delete"},
	{"POST",   "objectives",                "objective_set",    {0},                NULL, "objective set"},
	{"DELETE", "objectives/{}",             "objective_delete", {"who"},            NULL, "objective delete"},
	{"POST",   "repositories",              "repository_create", {0},               NULL, "repo create",
	 .reply_ms = PROBE_MS},
	{"DELETE", "repositories/{}",           "repository_delete", {"name"},          NULL, "repo delete"},
	{"POST",   "repositories/{}/rotate-key", "repository_request", {"repository"},  "{'verb': 'change_key'}",
	 "repo rotate-key", .query = true, .reply = "Result"},
	{"POST",   "repositories/{}/sync",      "repository_sync_set", {"name"},        NULL, "repo sync"},
	{"POST",   "repositories/{}/sync/now",  "repository_sync",  {"name"},           NULL, "repo sync"},
	{"GET",    "repositories/{}/backups",   "repository_request", {"repository"},     "{'verb': 'list'}",
	 "backup list", .query = true, .reply = "[BackupView]"},
	{"POST",   "repositories/{}/backups/{}/{}/files", "repository_request", {"repository", "uuid", "time_ms"},
	 "{'verb': 'files'}", "backup files", .query = true, .sends_file = true, .reply = "BackupFiles"},
	{"DELETE", "repositories/{}/backups/{}/{}", "repository_request", {"repository", "uuid", "time_ms"},
	 "{'verb': 'delete'}", "backup delete", .query = true, .reply = "Result"},
	{"POST",   "repositories/{}/verify",    "repository_request", {"repository"}, "{'verb': 'verify'}",
	 "backup verify", .query = true},
	{"POST",   "repositories/{}/gc",        "repository_request", {"repository"}, "{'verb': 'gc'}",
	 "repo gc", .query = true, .reply_ms = DAY_MS, .reply = "GarbageCollection"},
	{"POST",   "repositories/{}/recover",   "repository_request", {"repository"}, "{'verb': 'recover'}",
	 "repo recover", .query = true, .reply_ms = DAY_MS, .reply = "RepositoryRecovery"},
	{"POST",   "repositories/{}/backups/{}/{}/restore", "repository_request", {"repository", "uuid", "time_ms"},
	 "{'verb': 'show'}", "restore", .query = true},
	{"POST",   "rules",                     "rule_create",      {0},                NULL, "rule create"},
	{"PATCH",  "rules/{}",                  "cluster_apply",    {0},                NULL, NULL,
	 .patch = &patch_rule},
	{"DELETE", "rules/{}",                  "rule_delete",      {"name"},           NULL, "rule delete"},
	{"POST",   "tasks/{}/cancel",           "task_cancel",      {"task_id"},        NULL, "task cancel"},
	{"POST",   "events",                    "event_record",       {0},                NULL, NULL},
	{"GET",    "audit",                     "audit_query",      {0},                NULL, "audit",
	 .query = true, .by_query = true},
	{"GET",    "audit/verify",              "audit_verify",     {0},                NULL, "audit",
	 .query = true, .by_query = true},
	{"GET",    "cluster",                   "status_request", {0},                NULL, "cluster status",
	 .query = true, .reply = "ClusterStatus"},
	{"GET",    "cluster/overview",          "overview_request", {0},                NULL, "status", .query = true},
	{"GET",    "cluster/verify",            "status_request", {0},                NULL, "cluster verify",
	 .query = true, .reply = "Findings"},
	{"GET",    "cluster/usage",             "usage_request",    {0},                NULL, "top --since",
	 .query = true},
	{"GET",    "cluster/cpu-baseline",      "cpu_baseline",     {0},                NULL, "cpu-baseline",
	 .query = true},
	{"PATCH",  "cluster",                   "cluster_set",      {0},                NULL,
	 "cluster set, balance set", .patch = &patch_cluster},
	{"GET",    "cluster/settings",          "model_request",    {0},                NULL, "cluster set",
	 .query = true, .view = render_settings, .reply = "[SettingDescription]"},
	{"POST",   "cluster/apply",             "cluster_apply",    {0},                NULL, "cluster apply",
	 .reply_ms = PROBE_MS},
	{"GET",    "cluster/file",              "cluster_export",   {0}, NULL,
	 "cluster export", .query = true},
	{"POST",   "cluster/file/diff",         "cluster_file_compare", {0}, NULL,
	 "cluster apply --dry-run", .query = true},
	{"PUT",    "cluster/file",              "cluster_file_apply", {0}, NULL,
	 "cluster apply", .query = true, .reply_ms = PROBE_MS},
	{"POST",   "cluster/backup",            "backup",           {0},                "{'offset': 0}",
	 "cluster backup", .query = true, .sends_file = true},
	{"POST",   "cluster/report",            "bug_report",       {0},                NULL,
	 "report", .query = true, .sends_file = true, .reply_ms = 2 * LIMIT_BUG_REPORT_MS},
	{"POST",   "cluster/rotate-key",        "corosync_key_rotate", {0},             NULL, "cluster rotate-key"},
	{"POST",   "cluster/join-token",        "token",            {0},                NULL, "cluster token",
	 .query = true},
	{"POST",   "cluster/roll",              "roll_start",       {0},                NULL, "cluster roll"},
	{"POST",   "cluster/roll/control",      "roll_control",     {0},                NULL, "cluster roll"},
	{"GET",    "cluster/roll",              "model_request",    {0}, NULL,
	 "cluster roll status", .query = true, .view = render_roll, .reply = "RollStatus"},
	{"POST",   "cluster/selftest",          "selftest_start",   {0},                NULL, "cluster selftest"},
	{"POST",   "cluster/ha",                "ha_arm",           {0},                NULL,
	 "ha arm, ha disarm"},
	{"POST",   "cluster/whatif",            "what_if",          {0},                NULL,
	 "whatif fail, ha status", .query = true},
	{"GET",    "cluster/balance",           "plan_request",     {"policy"},         "{'query': 'balance'}",
	 "balance status, balance history", .query = true, .by_query = true},
	{"POST",   "cluster/balance/apply",     "balance_apply",    {0},                NULL, "balance apply",
	 .query = true},
	{"POST",   "cluster/plan",              "plan_request",     {0},                NULL,
	 "plan start, plan drain, plan balance, rule check", .query = true},
	{"GET",    ROUTE_SETUP,                 "setup_request",    {0},                NULL, NULL, .query = true},
	{"GET",    "me",                        "who_am_i",         {0},                NULL, NULL, .query = true},
	{"PUT",    "me/password",               "own_password",     {0},                NULL, NULL, .query = true},
	{"POST",   "me/tokens",                 "own_token",        {0},                NULL, NULL, .query = true},
	{"POST",   "users",                     "user_add",         {0},                NULL, "user create",
	 .query = true},
	{"PUT",    "users/{}/password",         "password_set",     {"name"},           NULL, "user passwd",
	 .query = true},
	{"DELETE", "users/{}",                  "user_delete",      {"name"},           NULL, "user delete"},
	{"POST",   "users/{}/grants",           "grant_set",        {"user"},           NULL,
	 "grant, revoke"},
	{"GET",    "users/{}/factors",          "factors",          {"user"},           "{'verb': 'list'}",
	 "mfa list, mfa show", .query = true},
	{"DELETE", "users/{}/factors",          "factors",          {"user"},   "{'verb': 'delete', 'name': ''}",
	 "mfa delete", .query = true},
	{"DELETE", "users/{}/factors/{}",       "factors",          {"user", "name"},   "{'verb': 'delete'}",
	 "mfa delete", .query = true},
	{"GET",    "me/factors",                "factors",          {0},        "{'verb': 'list', 'user': ''}",
	 "mfa list", .query = true},
	{"POST",   "me/factors/offer",          "factors",          {0},        "{'verb': 'offer', 'user': ''}",
	 "mfa create", .query = true},
	{"POST",   "me/factors",                "factors",          {0},        "{'verb': 'add', 'user': ''}",
	 "mfa create", .query = true},
	{"DELETE", "me/factors/{}",             "factors",          {"name"},   "{'verb': 'delete', 'user': ''}",
	 "mfa delete", .query = true},
	{"GET",    "oidc",                      "oidc_request",     {0},                NULL, "oidc show",
	 .query = true},
	{"PUT",    "oidc",                      "oidc_set",         {0},                NULL, "oidc set"},
	{"DELETE", "oidc",                      "oidc_delete",      {0},                NULL, "oidc delete"},
	{"POST",   "oidc/test",                 "oidc_request",     {0},                "{'test': true}", "oidc test",
	 .query = true},
	{"POST",   "oidc/grants",               "grant_set",        {0},                NULL, "grant --group"},
	{"POST",   "projects",                  "project_create",   {0},                NULL,
	 "project create, project set"},
	{"DELETE", "projects/{}",               "project_delete",   {"name"},           NULL, "project delete"},
	{"POST",   "project-assignments",       "project_assign",   {0},                NULL, "project assign"},
	{"POST",   "roles",                     "role_create",      {0},                NULL, "role create"},
	{"DELETE", "roles/{}",                  "role_delete",      {"name"},           NULL, "role delete"},
	{"POST",   "tokens",                    "token_make",       {0},                NULL, "token create",
	 .query = true},
	{"DELETE", "tokens/{}",                 "token_delete",     {"name"},           NULL, "token delete"},
	{NULL},
};

const struct route routes_dry[] = {
	{"POST",   "domains/{}/live-update",    "plan_request",     {"name"},   "{'query': 'live_update'}",
	 "live-update --dry-run", .query = true},
	{"POST",   "domains/{}/migrate",        "migrate_check",    {"domain"}, "{'predict': true}",
	 "migrate --dry-run", .query = true},
	{"POST",   "hosts/{}/mode",             "plan_request",     {"name"},   "{'query': 'mode'}",
	 "host drain --dry-run", .query = true},
	{"PUT",    "rule-sets/{}",              "firewall_try",     {0},        NULL,
	 NULL, .query = true},
	{"DELETE", "rule-sets/{}",              "firewall_try",     {0},        NULL,
	 "fw delete --dry-run", .query = true},
	{"POST",   "rule-sets/{}/rules",        "firewall_try",     {0},        NULL,
	 "fw add --dry-run", .query = true},
	{"DELETE", "rule-sets/{}/rules/{}",     "firewall_try",     {0},        NULL,
	 "fw remove --dry-run", .query = true},
	{"POST",   "rule-sets/{}/use",          "firewall_try",     {0},        NULL,
	 "fw use --dry-run", .query = true},
	{"POST",   "rule-sets/{}/unuse",        "firewall_try",     {0},        NULL,
	 "fw unuse --dry-run", .query = true},
	{NULL},
};
/* clang-format on */

const struct route_missing routes_missing[] = {
	{"cluster_init", "there is no server before the cluster exists"},
	{"volume_export", "writes a file on a host; clusterd makes it from export_begin"},
	{"user_set", "clusterd makes it from a request with the password"},
	{"backup_restore", "gantry-httpd makes it from the backup that a request names"},
	{"token_create", "clusterd makes it when it creates a token"},
	{NULL},
};

/* ---- finding ------------------------------------------------------------------- */

/* Decodes percent-encoding: a name may contain '/', sent as %2F. Returns NULL if it is invalid. */
static char *percent_decode(const char *text, size_t len)
{
	char *out = mem_alloc(len + 1), *to = out;

	for (size_t i = 0; i < len; i++) {
		char digits[3] = {0}, *end;

		if (text[i] != '%') {
			*to++ = text[i];
			continue;
		}
		if (i + 2 >= len) {
			free(out);
			return NULL;
		}
		memcpy(digits, text + i + 1, 2);
		*to = (char)strtoul(digits, &end, 16);
		if (end != digits + 2 || *to++ == '\0') {
			free(out);
			return NULL;
		}
		i += 2;
	}
	return out;
}

void route_url_match_clear(struct route_match *match)
{
	for (size_t i = 0; i < match->n_names; i++)
		free(match->names[i]);
	match->n_names = 0;
}

/* Returns whether the path matches the pattern, and stores its names in match. */
static bool match_route_path_pattern(const char *pattern, const char *path, struct route_match *match)
{
	route_url_match_clear(match);
	for (;;) {
		size_t want = strcspn(pattern, "/"), got = strcspn(path, "/");
		bool is_name = want == 2 && strncmp(pattern, "{}", 2) == 0;

		if (is_name && got > 0 && match->n_names < ROUTE_NAMES_MAX) {
			match->names[match->n_names] = percent_decode(path, got);
			if (!match->names[match->n_names])
				return false;
			match->n_names++;
		} else if (want != got || strncmp(pattern, path, want) != 0) {
			return false;
		}
		pattern += want;
		path += got;
		if (*pattern == '\0' || *path == '\0')
			return *pattern == *path;
		pattern++;
		path++;
	}
}

static bool match_rest_collection_url(const struct collection *c, const char *path, struct route_match *match)
{
	_cleanup_free_ char *one = str_printf(strchr(c->keys[0], '/') ? "%s/{}/{}" : "%s/{}", c->name);

	return match_route_path_pattern(c->name, path, match) || match_route_path_pattern(one, path, match);
}

bool route_find_by_url_path(const char *method, const char *path, struct route_match *match)
{
	*match = (struct route_match){0};
	for (const struct collection *c = collections; c->name; c++) {
		if (!match_rest_collection_url(c, path, match))
			continue;
		match->collection = c;
		if (strcmp(method, "GET") == 0)
			return true;
		match->collection = NULL;
		match->other_method = true;
	}
	for (const struct route *r = routes; r->method; r++) {
		if (!match_route_path_pattern(r->path, path, match))
			continue;
		match->route = r;
		if (strcmp(method, r->method) == 0)
			return true;
		match->route = NULL;
		match->other_method = true;
	}
	return false;
}

bool route_is_upload_or_download(const char *method, const char *path)
{
	struct route_match match = {0};
	bool has = (strcmp(method, "GET") == 0 || strcmp(method, "PUT") == 0) &&
		   match_route_path_pattern(ROUTE_DATA, path, &match);

	route_url_match_clear(&match);
	return has;
}

/* ---- messages ------------------------------------------------------------------ */

/* The table has ' in place of ", which is easier to read there. */
static json_t *parse_api_route_preset_json(const struct route *r)
{
	_cleanup_free_ char *text = str_dup(r->fixed ? r->fixed : "{}");

	for (char *p = text; *p != '\0'; p++)
		if (*p == '\'')
			*p = '"';
	return json_loads(text, 0, NULL);
}

/* pbjson takes a number as a string only for fields of 64 bits. */
static json_t *url_path_parameter_to_json(const struct route *r, size_t i, const char *name)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(route_protobuf_descriptor(r), r->names[i]);
	const char *end = name;
	uint64_t number;

	return f && f->type == PROTOBUF_C_TYPE_UINT32 && str_parse_number(&end, &number) && !*end
		       ? json_integer((json_int_t)number)
		       : json_string(name);
}

int route_build_clusterd_message(const struct route_match *match, const json_t *body, Gantry__CtlMessage **ret,
				 struct err *err)
{
	const struct route *r = match->route;
	json_t *fields = json_object(), *fixed = parse_api_route_preset_json(r), *whole;
	ProtobufCMessage *message = NULL;
	int rc;

	if (body && json_object_update(fields, (json_t *)body) < 0) {
		json_decref(fields);
		json_decref(fixed);
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "the body must be a JSON object");
	}
	json_object_update(fields, fixed);
	json_decref(fixed);
	for (size_t i = 0; i < match->n_names && r->names[i]; i++)
		json_object_set_new(fields, r->names[i], url_path_parameter_to_json(r, i, match->names[i]));
	whole = json_pack("{s:o}", r->target, fields);
	if (!r->query)
		whole = json_pack("{s:{s:o}}", "propose", "command", whole);
	rc = pbjson_to_message(whole, &gantry__ctl_message__descriptor, &message, err);
	json_decref(whole);
	if (rc < 0) {
		err->status = STATUS(BAD_DATA);
		return rc;
	}
	*ret = (Gantry__CtlMessage *)message;
	return 0;
}

const struct object_patch *route_find_http_patch_handler(const struct collection *c)
{
	_cleanup_free_ char *one = str_printf("%s/{}", c->name);

	for (const struct route *r = routes; r->method; r++)
		if (r->patch && strcmp(r->path, one) == 0)
			return r->patch;
	return NULL;
}

unsigned route_clusterd_timeout_ms(const struct route *r, unsigned usual_ms)
{
	return r && r->reply_ms ? r->reply_ms : usual_ms;
}

/* ---- dry runs ---------------------------------------------------------------------- */

const struct route *route_find_dry_run_variant(const struct route *r)
{
	for (const struct route *dry = routes_dry; dry->method; dry++)
		if (strcmp(dry->method, r->method) == 0 && strcmp(dry->path, r->path) == 0)
			return dry;
	return NULL;
}

const ProtobufCMessageDescriptor *route_protobuf_descriptor(const struct route *r)
{
	return protobuf_c_message_descriptor_get_field_by_name(
		       r->query ? &gantry__ctl_message__descriptor : &gantry__command__descriptor, r->target)
		->descriptor;
}

/* Turns the proposal of a command into the question what that command would do to the guests' connections. */
static void firewall_command_to_dry_run(Gantry__CtlMessage *m)
{
	Gantry__CtlFirewallTry *try = PB_NEW(Gantry__CtlFirewallTry, gantry__ctl_firewall_try__init);

	try->command = TAKE_PTR(m->propose->command);
	gantry__ctl_propose__free_unpacked(m->propose, NULL);
	m->body_case = GANTRY__CTL_MESSAGE__BODY_FIREWALL_TRY;
	m->firewall_try = try;
}

int route_build_dry_run_message(const struct route_match *match, const json_t *body, Gantry__CtlMessage **ret,
				struct err *err)
{
	struct route_match dry = *match;
	json_t *known, *value;
	const char *key;
	void *next;
	int rc;

	dry.route = route_find_dry_run_variant(match->route);
	/* The dry run refuses what the route refuses, and ignores fields that only the route has. */
	rc = route_build_clusterd_message(match, body, ret, err);
	if (rc < 0)
		return rc;
	if (strcmp(dry.route->target, "firewall_try") == 0) {
		firewall_command_to_dry_run(*ret);
		return 0;
	}
	gantry__ctl_message__free_unpacked(*ret, NULL);
	known = body ? json_copy((json_t *)body) : json_object();
	json_object_foreach_safe(known, next, key, value)
	{
		if (!protobuf_c_message_descriptor_get_field_by_name(route_protobuf_descriptor(dry.route), key))
			json_object_del(known, key);
	}
	rc = route_build_clusterd_message(&dry, known, ret, err);
	json_decref(known);
	return rc;
}
