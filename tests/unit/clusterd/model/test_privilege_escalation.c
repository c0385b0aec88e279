/* A user tries all requests to clusterd on own objects, on those of others, and on missing ones. The latter two must
 * look the same. The table has the right for each request; a new command or query without a row fails the test. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/model_commands.h"
#include "api/httpd/routes.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

/* What stands for @ in a row's text. */
enum thing { NOTHING, DOMAIN, POOL, NETWORK, TASK, THINGS };
static const char *const his[THINGS] = {"", "mine", "vms", "lan", "1"};
static const char *const others[THINGS] = {"", "victim", "fast", "office", "2"};
static const char *const nobodys[THINGS] = {"", "nobody", "none", "nowhere", "9"};
static const char *const uuids[] = {"11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"};

/* Who may: an administrator of his own domain, pool and network; or nobody less than an administrator of the cluster.
 */
enum who { OWNER, CLUSTERS, ROOT };

struct row {
	const char *target; /* a field of Command, or of CtlMessage */
	const char *text;   /* its message, with ' for " */
	enum thing thing;
	const char *rights; /* all that it takes, everywhere; "": a token */
	enum who who;
};

#define SPEC(more) "{'spec': {'name': 'new', 'disks': [{'pool': '@', 'volume': 'a'}]" more "}"
#define RESTORE(of, more)                                                                                              \
	"{'spec': {'name': 'new', 'disks': [{'pool': '@', 'volume': 'a'}]}, 'volumes': [{'pool': '@', 'name': 'a', "   \
	"'backup': {'domain_uuid': '" of "'}}]" more "}"
#define IN_PLACE(into)                                                                                                 \
	"{'in_place': true, 'spec': {'uuid': '" into "'}, 'volumes': [{'pool': '@', 'name': 'a', 'backup': "           \
	"{'domain_uuid': '11111111-1111-4111-8111-111111111111'}}]}"
#define CHANGE(more) "{'domain': 'mine', " more "}"
#define EDIT(more) "{'domain': '@', 'seen': {'vcpus': 1}, 'spec': {'vcpus': 2" more "}}"

/* clang-format off */
static const struct row rows[] = {
	{"cluster_init",     "{}",                                       NOTHING, "cluster", CLUSTERS},
	{"cluster_set",      "{'settings': [{'key': 'reserve_hosts'}]}", NOTHING, "cluster", CLUSTERS},
	{"cluster_apply",    "{'changes': [{'label_set': {'domain': '@', 'labels': ['a=b']}}]}", DOMAIN, "cluster",
	 CLUSTERS},
	{"event_record",       "{'subject': 'domain @'}",                  DOMAIN,  "cluster", CLUSTERS},
	{"host_remove",      "{'name': 'hostB'}",                        NOTHING, "cluster", CLUSTERS},
	{"host_role",        "{'name': 'hostB', 'worker': true}",        NOTHING, "cluster", CLUSTERS},
	{"link_add",         "{}",                                       NOTHING, "cluster", CLUSTERS},
	{"link_set",         "{}",                                       NOTHING, "cluster", CLUSTERS},
	{"link_remove",      "{'link': 1}",                              NOTHING, "cluster", CLUSTERS},
	{"host_mode",        "{'host': 'hostB', 'mode': 'cordoned'}",    NOTHING, "hosts", CLUSTERS},
	{"roll_start",       "{}",                                       NOTHING, "hosts", CLUSTERS},
	{"roll_control",     "{}",                                       NOTHING, "hosts", CLUSTERS},
	{"selftest_start",   "{'fence_host': 'hostB'}",                  NOTHING, "hosts", CLUSTERS},
	{"rule_create",         "{'rule': {'name': 'r', 'who': ['@']}}", DOMAIN, "cluster", CLUSTERS},
	{"rule_delete",      "{'name': 'r'}",                            NOTHING, "cluster", CLUSTERS},
	{"label_set",        "{'domain': '@', 'labels': ['a=b']}",       DOMAIN,  "cluster", CLUSTERS},
	{"user_set",         "{'name': 'otto'}",                         NOTHING, "access", CLUSTERS},
	{"user_delete",      "{'name': 'otto'}",                         NOTHING, "access", CLUSTERS},
	{"role_create",         "{'role': {'name': 'r'}}",                  NOTHING, "access", CLUSTERS},
	{"role_delete",      "{'name': 'r'}",                            NOTHING, "access", CLUSTERS},
	{"grant_set",        "{'user': 'otto', 'domain': '@', 'grant': {'role': 'admin'}}", DOMAIN, "access", CLUSTERS},
	{"grant_set",        "{'group': 'ops', 'grant': {'role': 'admin'}}", NOTHING, "access", CLUSTERS},
	{"project_create",   "{'project': {'name': 'p', 'pools': ['@']}}", POOL,  "cluster", CLUSTERS},
	{"project_delete",   "{'name': 'p'}",                            NOTHING, "cluster", CLUSTERS},
	{"project_assign",   "{'project': 'p', 'domain': '@'}",          DOMAIN,  "cluster", CLUSTERS},
	{"oidc_set",         "{'provider': {'issuer': 'https://thief'}}", NOTHING, "access", CLUSTERS},
	{"oidc_delete",      "{}",                                       NOTHING, "access", CLUSTERS},
	{"corosync_key_rotate", "{}",                                    NOTHING, "access", CLUSTERS},
	{"token_create",        "{'token': {'name': 't'}}",                 NOTHING, "access", CLUSTERS},
	{"token_delete",     "{'name': 't'}",                            NOTHING, "access", CLUSTERS},
	{"fence_set",        "{'host': 'hostB'}",                        NOTHING, "cluster", CLUSTERS},
	{"fence_confirm",    "{'host': 'hostB'}",                        NOTHING, "hosts", CLUSTERS},
	{"fence_run",        "{'host': 'hostB'}",                        NOTHING, "hosts", CLUSTERS},
	{"ha_set",           "{'domain': '@'}",                          DOMAIN,  "change", OWNER},
	{"ha_arm",           "{}",                                       NOTHING, "cluster", CLUSTERS},
	{"pool_create",         "{'pool': {'name': '@'}}",                  POOL,    "cluster", CLUSTERS},
	{"pool_delete",      "{'name': '@'}",                            POOL,    "cluster", CLUSTERS},
	{"network_create",      "{'network': {'name': '@'}}",               NETWORK, "cluster", CLUSTERS},
	{"network_delete",   "{'name': '@'}",                            NETWORK, "cluster", CLUSTERS},
	{"firewall_rule_create",     "{'set': 's', 'rule': {'peer': '@'}}",      DOMAIN,  "cluster", CLUSTERS},
	{"firewall_rule_delete",  "{'set': 's', 'rule_id': 1}",               NOTHING, "cluster", CLUSTERS},
	{"firewall_assign",     "{'set': 's', 'who': ['@'], 'stop': true}", DOMAIN,  "cluster", CLUSTERS},
	{"firewall_set",     "{'set': 's', 'who': ['@']}",               DOMAIN,  "cluster", CLUSTERS},
	{"firewall_delete",  "{'set': 's'}",                             NOTHING, "cluster", CLUSTERS},
	{"device_mapping_create",       "{'device': {'name': 'gpu'}}",              NOTHING, "cluster", CLUSTERS},
	{"device_mapping_delete",    "{'name': 'gpu'}",                          NOTHING, "cluster", CLUSTERS},
	{"volume_create",    "{'volume': {'pool': '@', 'name': 'a'}}",   POOL,    "storage", OWNER},
	{"volume_create",    "{'volume': {'pool': 'vms', 'name': 'a', 'copy_of': 'disk', 'copy_from': '@'}}", POOL,
	 "storage", OWNER},
	{"volume_create",
	 "{'volume': {'pool': 'vms', 'name': 'a', 'backup': {'domain_uuid': '22222222-2222-4222-8222-222222222222'}}}",
	 NOTHING, "storage snapshot", CLUSTERS},
	{"volume_create",
	 "{'volume': {'pool': 'vms', 'name': 'a', 'backup': {'domain_uuid': '11111111-1111-4111-8111-111111111111'}}}",
	 NOTHING, "storage snapshot", OWNER},
	{"volume_create",    "{'volume': {'pool': '@', 'name': 'a', 'file': {'path': '/etc/shadow'}}}", POOL,
	 "storage cluster", CLUSTERS},
	{"volume_delete",    "{'pool': '@', 'name': 'disk'}",            POOL,    "storage", OWNER},
	{"volume_adopt",     "{'pool': '@', 'name': 'disk'}",            POOL,    "storage", OWNER},
	{"import_start",     "{'pool': '@', 'uploads': ['1']}",          POOL,    "storage", OWNER},
	{"import_start",     "{'pool': '@', 'path': '/etc/shadow'}",     POOL,    "storage cluster", CLUSTERS},
	{"import_start",     "{'pool': '@', 'directory': '/etc'}",       POOL,    "storage cluster", CLUSTERS},
	{"import_start",     "{'pool': '@', 'temp_directory': '/etc'}",  POOL,    "storage cluster", CLUSTERS},
	{"import_start",     "{'pool': '@', 'url': {}}",                 POOL,    "storage download", CLUSTERS},
	{"import_start",     "{'pool': '@', 'esxi': {}}",                POOL,    "storage cluster", CLUSTERS},
	{"replication_set",  "{'domain': '@', 'host': 'hostC'}",         DOMAIN,  "storage", CLUSTERS},
	{"replication_delete",  "{'domain': '@'}",                          DOMAIN,  "storage", CLUSTERS},
	{"replication_promote",  "{'domain': '@'}",                          DOMAIN,  "cluster", CLUSTERS},
	{"volume_move",      "{'pool': '@', 'name': 'disk'}",            POOL,    "storage", CLUSTERS},
	{"volume_resize",    "{'pool': '@', 'name': 'disk'}",            POOL,    "storage", OWNER},
	{"volume_verify",    "{'pool': '@', 'name': 'disk'}",            POOL,    "storage", OWNER},
	{"volume_promote",   "{'pool': '@', 'name': 'disk'}",            POOL,    "cluster", CLUSTERS},
	{"volume_export",    "{'domain': '@'}",                          DOMAIN,  "cluster", CLUSTERS},
	{"volume_export",    "{'pool': '@', 'name': 'disk'}",            POOL,    "cluster", CLUSTERS},
	{"domain_create",    SPEC("}"),                                  POOL,    "create", OWNER},
	{"domain_create",    SPEC(", 'kernel': '/etc/shadow'}"),         POOL,    "create cluster", CLUSTERS},
	{"domain_create",    SPEC(", 'shares': [{'tag': 'a', 'path': '/srv/a'}]}"), POOL, "create cluster", CLUSTERS},
	{"domain_create",    SPEC(", 'displays': [{'vnc': true}]}"),     POOL,    "create", OWNER},
	{"domain_create",    SPEC(", 'displays': [{'vnc': true, 'vnc_listen': '::1'}]}"), POOL, "create cluster",
	 CLUSTERS},
	{"domain_create",    SPEC(", 'firmware': '/etc/shadow'}"),       POOL,    "create cluster", CLUSTERS},
	{"domain_create",    SPEC(", 'uefi_vars_of': '22222222-2222-4222-8222-222222222222'}"), POOL, "create cluster",
	 CLUSTERS},
	{"domain_create",    SPEC(", 'nics': [{'bridge': 'docker0'}]}"), POOL,    "create cluster", CLUSTERS},
	{"domain_create",    SPEC(", 'nics': [{'bridge': 'lan'}]}"),     POOL,    "create network", OWNER},
	{"domain_create",    SPEC(", 'nics': [{'bridge': 'lan', 'vlan': '7'}]}"), POOL, "create cluster", CLUSTERS},
	{"domain_create",    SPEC(", 'nics': [{'bridge': 'lan', 'ifname': 'eth7'}]}"), POOL, "create cluster",
	 CLUSTERS},
	{"domain_create",    SPEC(", 'nics': [{}]}"),                    POOL,    "create network", CLUSTERS},
	{"domain_create",    SPEC("}, 'break_reserve': true"),           POOL,    "create hosts", CLUSTERS},
	{"domain_create",    "{'spec': {'name': 'new', 'disks': [{'path': '/dev/sda'}]}}", NOTHING, "create cluster",
	 CLUSTERS},
	{"domain_create",    SPEC(", 'usb': ['dongle']}"),               POOL,    "create devices", CLUSTERS},
	{"domain_create",    SPEC(", 'pci': ['0000:03:00.0']}"),         POOL,    "create cluster", CLUSTERS},
	{"domain_clone",     "{'source': '@', 'clones': [{'name': 'new'}]}", DOMAIN, "create", CLUSTERS},
	{"domain_clone",     "{'source': '@', 'clones': [{'name': 'new', 'kernel': '/etc/shadow'}]}", DOMAIN,
	 "create cluster", CLUSTERS},
	{"template_create",  "{'domain': '@', 'name': 'new'}",           DOMAIN,  "create", CLUSTERS},
	{"template_create",  SPEC(", 'kernel': '/etc/shadow'}"),         POOL,    "create cluster", CLUSTERS},
	{"domain_reset_nvram", "{'domain': '@', 'force': true}",         DOMAIN,  "create", OWNER},
	{"domain_undefine",  "{'domain': '@'}",                          DOMAIN,  "create", OWNER},
	{"domain_start",     "{'domain': '@'}",                          DOMAIN,  "operate", OWNER},
	{"domain_start",     "{'domain': '@', 'to_cordoned': true}",     DOMAIN,  "operate hosts", CLUSTERS},
	{"domain_start",     "{'domain': '@', 'break_reserve': true}",   DOMAIN,  "operate hosts", CLUSTERS},
	{"domain_goal",      "{'domain': '@', 'goal': 'stopped'}",       DOMAIN,  "operate", OWNER},
	{"domain_next_host", "{'domain': '@', 'host': 'hostB'}",         DOMAIN,  "migrate", OWNER},
	{"live_update_start", "{'domain': '@'}",                         DOMAIN,  "migrate", OWNER},
	{"domain_rename",    "{'domain': '@', 'name': 'new'}",           DOMAIN,  "change", OWNER},
	{"domain_edit",      EDIT(""),                                   DOMAIN,  "change", OWNER},
	{"domain_edit",      EDIT(", 'kernel': '/etc/shadow'"),          DOMAIN,  "change cluster", CLUSTERS},
	{"domain_edit",      EDIT("}, 'labels': ['a=b'], 'policy': {"),  DOMAIN,  "change cluster limits", CLUSTERS},
	{"domain_edit",      EDIT(", 'shares': [{'tag': 'a', 'path': '/srv/a'}]"), DOMAIN, "change cluster", CLUSTERS},
	{"domain_change",    "{'domain': '@', 'limit_disk': {'vdev': 'xvda'}}", DOMAIN, "change limits", CLUSTERS},
	{"domain_change",    "{'domain': '@', 'vcpus': 2}",              DOMAIN,  "change", OWNER},
	{"domain_change",    CHANGE("'attach_disk': {'pool': '@', 'volume': 'a'}"), POOL, "change", OWNER},
	{"domain_change",    CHANGE("'attach_disk': {'path': 'r0', 'script': 'block-drbd'}"), NOTHING, "change cluster",
	 CLUSTERS},
	{"domain_change",    CHANGE("'attach_nic': {'bridge': 'lan', 'script': 'vif-bridge'}"), NOTHING,
	 "change cluster", CLUSTERS},
	{"domain_change",    CHANGE("'attach_disk': {'path': '/dev/sda'}"), NOTHING, "change cluster", CLUSTERS},
	{"domain_change",    CHANGE("'medium': {'vdev': 'hdc', 'path': '/etc/shadow'}"), NOTHING, "change cluster",
	 CLUSTERS},
	{"domain_change",    CHANGE("'medium': {'vdev': 'hdc', 'empty': true}"), NOTHING, "change", OWNER},
	{"domain_change",    CHANGE("'attach_nic': {'bridge': '@'}"),    NETWORK, "change network", OWNER},
	{"domain_change",    CHANGE("'attach_nic': {'bridge': 'docker0'}"), NOTHING, "change cluster", CLUSTERS},
	{"domain_change",    CHANGE("'attach_nic': {'bridge': 'lan', 'script': '/bin/sh'}"), NOTHING, "change cluster",
	 CLUSTERS},
	{"domain_change",    CHANGE("'attach_pci': 'gpu'"),              NOTHING, "change devices", CLUSTERS},
	{"domain_change",    CHANGE("'attach_pci': '0000:03:00.0'"),     NOTHING, "change cluster", CLUSTERS},
	{"domain_change",    CHANGE("'attach_usb': '046d:c52b'"),        NOTHING, "change cluster", CLUSTERS},
	{"domain_change",    CHANGE("'detach_pci': '0000:03:00.0'"),     NOTHING, "change", OWNER},
	{"domain_pin",       "{'domain': '@'}",                          DOMAIN,  "change limits", CLUSTERS},
	{"xenstore_data_set",         "{'domain': '@', 'key': 'k'}",              DOMAIN,  "change", OWNER},
	{"domain_sched",     "{'domain': '@'}",                          DOMAIN,  "change limits", CLUSTERS},
	{"migrate_start",    "{'domain': '@'}",                          DOMAIN,  "migrate", OWNER},
	{"migrate_start",    "{'domain': 'mine', 'options': {'storage': '@'}}", POOL, "migrate storage", OWNER},
	{"migrate_start",    "{'domain': '@', 'options': {'to_cordoned': true}}", DOMAIN, "migrate hosts", CLUSTERS},
	{"migrate_start",    "{'domain': '@', 'balance': true}",         DOMAIN,  "migrate hosts", CLUSTERS},
	{"migrate_start",    "{'domain': '@', 'at_once': 9}",            DOMAIN,  "migrate hosts", CLUSTERS},
	{"migrate_start",    "{'domain': '@', 'round_trip': true}",      DOMAIN,  "migrate hosts", CLUSTERS},
	{"migrate_start",    "{'domain': '@', 'options': {'cluster': 'south'}}", DOMAIN, "migrate cluster", CLUSTERS},
	{"peer_cluster_create",         "{'name': 'south'}",                        NOTHING, "cluster", CLUSTERS},
	{"peer_cluster_delete",      "{'name': 'south'}",                        NOTHING, "cluster", CLUSTERS},
	{"peer_migration_resolve",     "{'domain': '@', 'here': true}",            DOMAIN,  "cluster", CLUSTERS},
	{"task_cancel",      "{'task_id': @}",                           TASK,    "operate view", OWNER},
	{"domain_save",      "{'domain': '@'}",                          DOMAIN,  "snapshot", OWNER},
	{"domain_save",      "{'domain': 'mine', 'pool': '@'}",          POOL,    "snapshot", OWNER},
	{"domain_save",      "{'domain': '@', 'path': '/etc/passwd'}",   DOMAIN,  "snapshot cluster", CLUSTERS},
	{"domain_restore",   "{'image': '@'}",                           DOMAIN,  "snapshot", OWNER},
	{"domain_restore",   "{'image': '@', 'break_reserve': true}",    DOMAIN,  "snapshot hosts", CLUSTERS},
	{"domain_restore",   "{'image': 'f', 'found': {'path': '/f'}, 'spec': {'name': 'new'}}", NOTHING,
	 "snapshot cluster", CLUSTERS},
	{"saved_image_delete",     "{'place': 'fast/@'}",                      DOMAIN,  "snapshot", CLUSTERS},
	{"snapshot_create",  "{'domain': '@', 'name': 's'}",             DOMAIN,  "snapshot", OWNER},
	{"snapshot_revert",  "{'domain': '@', 'name': 's'}",             DOMAIN,  "snapshot", OWNER},
	{"snapshot_delete",  "{'domain': '@', 'name': 's'}",             DOMAIN,  "snapshot", OWNER},
	{"repository_create",   "{'repository': {'name': 'nas'}}",          NOTHING, "cluster", CLUSTERS},
	{"repository_delete", "{'name': 'nas'}",                         NOTHING, "cluster", CLUSTERS},
	{"repository_sync_set", "{'name': 'nas', 'into': 'far'}",        NOTHING, "cluster", CLUSTERS},
	{"repository_sync",  "{'name': 'nas', 'into': 'far'}",           NOTHING, "cluster", CLUSTERS},
	{"backup_create",    "{'domain': '@'}",                          DOMAIN,  "snapshot", OWNER},
	{"backup_restore",   RESTORE("11111111-1111-4111-8111-111111111111", ""), POOL, "create storage snapshot",
	 OWNER},
	{"backup_restore",   RESTORE("22222222-2222-4222-8222-222222222222", ""), POOL, "create storage snapshot",
	 CLUSTERS},
	{"backup_restore",   RESTORE("11111111-1111-4111-8111-111111111111", ", 'labels': ['a=b']"), POOL,
	 "create storage snapshot cluster", CLUSTERS},
	{"backup_restore",   RESTORE("22222222-2222-4222-8222-222222222222", ", 'live': true"), POOL,
	 "create storage snapshot", CLUSTERS},
	{"backup_restore",   IN_PLACE("11111111-1111-4111-8111-111111111111"), POOL, "create storage snapshot", OWNER},
	{"backup_restore",   IN_PLACE("22222222-2222-4222-8222-222222222222"), POOL, "create storage snapshot",
	 CLUSTERS},
	{"backup_plan_set",  "{'plan': {'name': 'p', 'who': ['@']}}",    DOMAIN,  "cluster", CLUSTERS},
	{"backup_plan_delete", "{'name': 'p'}",                          NOTHING, "cluster", CLUSTERS},
	{"notify_target_create",       "{'target': {'name': 'ops', 'url': 'https://x'}}", NOTHING, "cluster", CLUSTERS},
	{"notify_target_delete",    "{'name': 'ops'}",                          NOTHING, "cluster", CLUSTERS},
	{"objective_set",      "{'objective': {'who': '@'}}",                DOMAIN,  "cluster", CLUSTERS},
	{"objective_delete",   "{'who': '@'}",                             DOMAIN,  "cluster", CLUSTERS},

	{"status_request", "{}",                                       NOTHING, "view", CLUSTERS},
	{"model_request", "{'domains': ['@']}",                       DOMAIN,  "", OWNER}, /* he gets what he sees */
	{"model_request", "{'metrics': true}",                        NOTHING, "metrics", CLUSTERS},
	{"model_request", "{'access': true}",                         NOTHING, "access", CLUSTERS},
	{"model_request", "{'access_lists': true}",                   NOTHING, "access", CLUSTERS},
	{"model_request", "{'secrets_of': '@'}",                      DOMAIN,  "view", OWNER},
	{"model_request", "{'secrets_of': '@', 'metrics': true}",     DOMAIN,  "", ROOT},
	{"model_request", "{'secrets_of': '@', 'access': true}",      DOMAIN,  "", ROOT},
	{"model_request", "{'secrets_of': '@', 'fence_secrets': true}", DOMAIN, "", ROOT},
	{"model_request", "{'fence_secrets': true}",                  NOTHING, "access", CLUSTERS},
	{"setup_request",    "{}",                                       NOTHING, "", OWNER},
	{"who_am_i",         "{}",                                       NOTHING, "", OWNER},
	{"own_password",     "{}",                                       NOTHING, "", OWNER}, /* test_clusterd_users */
	{"own_token",        "{'name': 't'}",                            NOTHING, "", OWNER},
	{"user_add",         "{'name': 'otto'}",                         NOTHING, "access", CLUSTERS},
	{"password_set",     "{'name': 'thief'}",                        NOTHING, "access", CLUSTERS},
	{"token_make",       "{'name': 't', 'user': 'thief'}",           NOTHING, "access", CLUSTERS},
	{"watch_task",       "{'task_id': @}",                           TASK,    "view", OWNER},
	{"watch_events",     "{}",                                       NOTHING, "", OWNER}, /* the same */
	{"overview_request", "{}",                                       NOTHING, "", OWNER}, /* the same */
	{"factors",          "{'verb': 'add'}",                          NOTHING, "", OWNER}, /* his own */
	{"factors",          "{'verb': 'list', 'user': 'otto'}",         NOTHING, "access", CLUSTERS},
	{"factors",          "{'verb': 'delete', 'user': 'otto'}",       NOTHING, "access", CLUSTERS},
	{"oidc_request",     "{'test': true}",                           NOTHING, "access", CLUSTERS},
	{"login",            "{'user': 'otto'}",                         NOTHING, "", OWNER},
	{"present",          "{}",                                       NOTHING, "", OWNER},
	{"console_open",     "{'domain': '@'}",                          DOMAIN,  "console", OWNER},
	{"console_data",     "{}",                                       NOTHING, "", OWNER}, /* of one that is open */
	{"console_close",    "{}",                                       NOTHING, "", OWNER},
	{"domain_act",       "{'domain': '@', 'guest_command': 'keys'}", DOMAIN,  "console", OWNER},
	{"domain_act",       "{'domain': '@', 'guest_command': 'reset'}", DOMAIN, "operate", OWNER},
	{"domain_act_more",  "{}",                                       NOTHING, "", OWNER}, /* the same */
	{"migrate_check",    "{'domain': '@'}",                          DOMAIN,  "migrate", OWNER},
	{"migrate_check",    "{'domain': 'mine', 'options': {'storage': '@'}}", POOL, "migrate storage", OWNER},
	{"migrate_check",    "{'domain': '@', 'options': {'cluster': 'south'}}", DOMAIN, "migrate cluster", CLUSTERS},
	{"peer_allow_token", "{'name': 'north'}",                        NOTHING, "access", CLUSTERS},
	{"peer_call",        "{}",                                       NOTHING, "", ROOT}, /* by its own secret */
	{"usage_request",    "{'domain': '@'}",                          DOMAIN,  "view", OWNER},
	{"usage_request",    "{'host': 'hostA'}",                        NOTHING, "view", CLUSTERS},
	{"usage_request",    "{}",                                       NOTHING, "", OWNER}, /* of what he sees */
	{"what_if",          "{'failed': ['hostA']}",                    NOTHING, "view", CLUSTERS},
	{"plan_request",     "{'query': 'start', 'name': '@'}",       DOMAIN,  "view", CLUSTERS},
	{"plan_request",     "{'query': 'live_update', 'name': '@'}", DOMAIN,  "migrate", OWNER},
	{"plan_request",     "{'query': 'live_update_host', 'name': '@'}", DOMAIN, "view", CLUSTERS},
	{"cpu_baseline",     "{}",                                       NOTHING, "view", CLUSTERS},
	{"firewall_status",  "{'counters': true}",                       NOTHING, "view", CLUSTERS},
	{"firewall_test",    "{'from': 'mine', 'to': '@'}",              DOMAIN,  "view", CLUSTERS},
	{"firewall_try",     "{'command': {'firewall_assign': {'who': ['@']}}}", DOMAIN, "view", CLUSTERS},
	{"firewall_log",     "{'domain': '@'}",                          DOMAIN,  "view", OWNER},
	{"firewall_log",     "{}",                                       NOTHING, "view", CLUSTERS},
	{"audit_query",      "{'object': '@'}",                          DOMAIN,  "audit", CLUSTERS},
	{"audit_verify",     "{}",                                       NOTHING, "audit", CLUSTERS},
	{"audit_fetch",      "{}",                                       NOTHING, "", ROOT},
	{"fence_test",       "{'host': 'hostB'}",                        NOTHING, "hosts", CLUSTERS},
	{"host_power_on",    "{'host': 'hostB'}",                        NOTHING, "hosts", CLUSTERS},
	{"notify_test",      "{'name': 'ops'}",                          NOTHING, "cluster", CLUSTERS},
	{"check_pool",       "{'name': '@'}",                            POOL,    "cluster", CLUSTERS},
	{"check_network",    "{'name': '@'}",                            NETWORK, "cluster", CLUSTERS},
	{"cluster_export",   "{}",                                       NOTHING, "view", CLUSTERS},
	{"cluster_file_compare", "{}",                                   NOTHING, "cluster", CLUSTERS},
	{"cluster_file_apply", "{}",                                     NOTHING, "cluster", CLUSTERS},
	{"balance_apply",   "{}",                                        NOTHING, "hosts", CLUSTERS},
	{"host_live_update", "{'host': 'hostA'}",                        NOTHING, "migrate", CLUSTERS},
	{"repository_request", "{'verb': 'list', 'domain': '@'}",          DOMAIN,  "snapshot", OWNER},
	{"repository_request", "{'verb': 'list'}",                         NOTHING, "snapshot", CLUSTERS},
	{"repository_request", "{'verb': 'show', 'uuid': '22222222-2222-4222-8222-222222222222'}", NOTHING, "snapshot",
	 CLUSTERS},
	{"repository_request", "{'verb': 'files', 'domain': '@', 'path': '/etc/shadow'}", DOMAIN, "snapshot", OWNER},
	{"repository_request", "{'verb': 'delete', 'domain': '@'}",        DOMAIN,  "storage", OWNER},
	{"repository_request", "{'verb': 'gc'}",                        NOTHING, "cluster", CLUSTERS},
	{"repository_request", "{'verb': 'probe'}",                        NOTHING, "cluster", CLUSTERS},
	{"upload_begin",     "{'pool': '@', 'name': 'a'}",               POOL,    "storage", OWNER},
	{"export_begin",     "{'domain': '@'}",                          DOMAIN,  "snapshot storage", OWNER},
	{"export_begin",     "{'pool': '@', 'name': 'disk'}",            POOL,    "snapshot storage", OWNER},
	{"transfer_request", "{}",                                       NOTHING, "", OWNER}, /* of his own */
	{"bug_report",       "{}",                                       NOTHING, "cluster", CLUSTERS},
	{"host_files",       "{}",                                       NOTHING, "", ROOT},
	{"backup",           "{}",                                       NOTHING, "access", CLUSTERS},
	{"join",             "{}",                                       NOTHING, "", ROOT},
	{"host_check",       "{}",                                       NOTHING, "", ROOT},
	{"token",            "{}",                                       NOTHING, "access", CLUSTERS},
	{"import_report",    "{}",                                       NOTHING, "", ROOT}, /* of gantry-import */
	{"import_progress",  "{}",                                       NOTHING, "", ROOT},
	{"ca_key",           "{}",                                       NOTHING, "", ROOT},
	{"corosync_key_request", "{}",                                   NOTHING, "", ROOT},
	{"certificate_renew", "{}",                                      NOTHING, "", ROOT}, /* by its certificate */
	{"certificates_request", "{}",                                   NOTHING, "view", CLUSTERS},
	{"endpoints_request", "{}",                                      NOTHING, "", OWNER},
	{"image_read",       "{'image': 'fast/@'}",                      DOMAIN,  "cluster", CLUSTERS},
	{"ca_rotate",        "{}",                                       NOTHING, "access", CLUSTERS},
	{"console_certificate_set", "{}",                                NOTHING, "access", CLUSTERS},
	{"console_certificate_delete", "{}",                             NOTHING, "access", CLUSTERS},
	{"link_probe",       "{}",                                       NOTHING, "", ROOT},
	{"member_files",     "{}",                                       NOTHING, "", ROOT},
	{"recover",          "{}",                                       NOTHING, "", ROOT},
	{"usage_pull",       "{}",                                       NOTHING, "", ROOT},
	{"membership_check", "{}",                                       NOTHING, "", ROOT},
	{"link",             "{}",                                       NOTHING, "", ROOT},
	{NULL},
};
/* clang-format on */

/* What clusterd says, and is never asked. */
static const char *const replies[] = {
	"ca_key_is",
	"corosync_key",
	"certificate_renewed",
	"endpoints",
	"certificates",
	"result",
	"status",
	"model",
	"task",
	"events",
	"joined",
	"token_is",
	"error",
	"plan",
	"fence_tested",
	"migrate_checked",
	"image_is",
	"cpu_baseline_is",
	"overview",
	"domain_acted",
	"findings",
	"cluster_file_text",
	"cluster_file_diff",
	"firewall_sets",
	"firewall_flows",
	"firewall_tested",
	"peer_reply",
	"planned",
	"membership",
	"backup_part",
	"bug_report_part",
	"host_checked",
	"logged_in",
	"backup_step",
	"factors_are",
	"factor_offer",
	"factor_needed",
	"oidc_offer",
	"oidc_is",
	"notify_tested",
	"me",
	"setup",
	"token_made",
	"transfer",
	"transfers",
	"transfer_part",
	"audit_page",
	"audit_verified",
	"audit_fetched",
	"usage",
	"usage_pulled",
	NULL,
};

/* ---- asking ---------------------------------------------------------------------- */

static const ProtobufCFieldDescriptor *command_field(const char *target)
{
	return protobuf_c_message_descriptor_get_field_by_name(&gantry__command__descriptor, target);
}

static char *with(const char *text, const char *name)
{
	struct buf out = {0};

	for (; *text; text++)
		if (*text == '@')
			buf_printf(&out, "%s", name);
		else
			buf_append(&out, *text == '\'' ? "\"" : text, 1);
	return out.len ? (char *)buf_str(&out) : str_dup("");
}

static Gantry__CtlMessage *make_request(const struct row *row, const char *name)
{
	_cleanup_free_ char *body = with(row->text, name);
	_cleanup_free_ char *text =
		str_printf(command_field(row->target) ? "{\"propose\": {\"command\": {\"%s\": %s}}}" : "{\"%s\": %s}",
			   row->target, body);
	json_t *json = fixture_json(text);
	Gantry__CtlMessage *m = fixture_message(json, &gantry__ctl_message__descriptor);

	json_decref(json);
	return m;
}

/* 0, or the status of the refusal. ret_text: with @ for the name. Owner: caller. */
static int check_access(const struct fixture *f, const Gantry__User *user, const struct row *row, const char *name,
			char **ret_text)
{
	Gantry__CtlMessage *m = make_request(row, name);
	struct buf output = {0};
	struct err err = {0};
	int rc = access_check_query(&f->m, user, m, &err);

	for (const char *p = err.text; *p;) {
		bool is_name = *name && strncmp(p, name, strlen(name)) == 0;

		buf_append(&output, is_name ? "@" : p, 1);
		p += is_name ? strlen(name) : 1;
	}
	if (ret_text)
		*ret_text = str_dup(buf_str(&output));
	buf_free(&output);
	gantry__ctl_message__free_unpacked(m, NULL);
	return rc ? err.status : 0;
}

/* ---- the cluster ------------------------------------------------------------------- */

static void add(struct fixture *f, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void add(struct fixture *f, const char *format, ...)
{
	char text[1024];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	fixture_ok(f, text);
}

/* Two of each thing: his, and the victim's. A role for each right has its name. */
static void start(struct fixture *f)
{
	const char *const *const sides[] = {his, others};

	fixture_start(f);
	fixture_three_hosts(f);
	for (int i = 0; i < 2; i++) {
		const char *const *name = sides[i];

		add(f, "{'pool_create': {'pool': {'name': '%s', 'type': 'dir', 'target': '/%s', 'shared': true}}}",
		    name[POOL], name[POOL]);
		add(f, "{'network_create': {'network': {'name': '%s', 'type': 'isolated'}}}", name[NETWORK]);
	}
	for (int i = 0; i < 2; i++)
		add(f,
		    "{'volume_create': {'volume': {'pool': '%s', 'name': 'disk', 'format': 'raw', 'size_bytes': "
		    "1048576, 'host': 'hostA'}}}",
		    sides[i][POOL]);
	for (int i = 0; i < 2; i++) {
		add(f, "{'volume_report': {'pool': '%s', 'name': 'disk', 'host': 'hostA', 'task_id': %d, 'ok': true}}",
		    sides[i][POOL], i + 1);
		add(f,
		    "{'domain_create': {'spec': {'name': '%s', 'uuid': '%s', 'memory_bytes': 134217728, "
		    "'max_memory_bytes': 134217728, 'vcpus': 1, 'max_vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': "
		    "'%s', 'volume': 'disk'}], 'nics': [{'mac': '00:16:3e:00:00:0%d', 'bridge': '%s'}]}}}",
		    sides[i][DOMAIN], uuids[i], sides[i][POOL], i + 1, sides[i][NETWORK]);
	}
	for (unsigned right = 1; right < RIGHTS; right++)
		add(f, "{'role_create': {'role': {'name': 'may-%s', 'rights': ['%s']}}}", right_to_string(right),
		    right_to_string(right));
}

struct person {
	Gantry__User user;
	Gantry__Grant grant[RIGHTS], *grants[RIGHTS];
	char roles[RIGHTS][32];
};

static Gantry__Grant *grant(struct person *p, const char *role)
{
	size_t n = p->user.n_grants++;

	gantry__grant__init(&p->grant[n]);
	snprintf(p->roles[n], sizeof(p->roles[n]), "%s", role);
	p->grant[n].role = p->roles[n];
	p->grants[n] = &p->grant[n];
	return &p->grant[n];
}

static void begin(struct person *p)
{
	gantry__user__init(&p->user);
	p->user.name = (char *)"thief";
	p->user.grants = p->grants;
}

/* Everywhere; all of them but `without`. */
static void with_rights(struct person *p, const char *rights, enum right without)
{
	char role[32];

	begin(p);
	for (unsigned right = 1; right < RIGHTS; right++) {
		_cleanup_free_ char *list = str_printf(" %s ", rights),
				    *name = str_printf(" %s ", right_to_string(right));

		snprintf(role, sizeof(role), "may-%s", right_to_string(right));
		if (right != without && strstr(list, name))
			grant(p, role);
	}
}

/* An administrator of a domain, a pool and a network. */
static void with_his_own(struct person *p)
{
	begin(p);
	grant(p, "admin")->domain_uuid = (char *)uuids[0];
	grant(p, "admin")->pool = (char *)his[POOL];
	grant(p, "admin")->network = (char *)his[NETWORK];
}

/* ---- tests --------------------------------------------------------------------------- */

static bool has_row(const char *target)
{
	for (const struct row *r = rows; r->target; r++)
		if (strcmp(r->target, target) == 0)
			return true;
	return false;
}

static void test_permission_table_covers_every_request(void **state)
{
	const ProtobufCMessageDescriptor *commands = &gantry__command__descriptor,
					 *messages = &gantry__ctl_message__descriptor;

	for (unsigned i = 0; i < commands->n_fields; i++) {
		const struct command_row *row = command_lookup((Gantry__Command__BodyCase)commands->fields[i].id);

		if (commands->fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF && row && row->by & BY_USER &&
		    !has_row(commands->fields[i].name))
			fail_msg("command %s: what may a thief do with it?", commands->fields[i].name);
	}
	for (unsigned i = 0; i < messages->n_fields; i++) {
		const char *name = messages->fields[i].name;
		bool is_reply = strcmp(name, "propose") == 0;

		for (const char *const *a = replies; *a; a++)
			is_reply = is_reply || strcmp(*a, name) == 0;
		if (messages->fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF && !is_reply && !has_row(name))
			fail_msg("question %s: what may a thief do with it?", name);
	}
	for (const struct route *r = routes; r->method; r++)
		if (!has_row(r->target))
			fail_msg("%s %s: what may a thief do with it?", r->method, r->path);
}

/* Who has them all may, and who lacks one may not. */
static void test_each_request_needs_exactly_its_permissions(void **state)
{
	struct fixture f;

	start(&f);
	for (const struct row *r = rows; r->target; r++) {
		struct person p;
		char *text;

		with_rights(&p, r->rights, RIGHT_NONE);
		if (!check_access(&f, &p.user, r, his[r->thing], &text) != (r->who != ROOT))
			fail_msg("%s %s with '%s': %s", r->target, r->text, r->rights, text);
		free(text);
		for (unsigned right = 1; right < RIGHTS; right++) {
			_cleanup_free_ char *list = str_printf(" %s ", r->rights);
			_cleanup_free_ char *name = str_printf(" %s ", right_to_string(right));

			if (!strstr(list, name))
				continue;
			with_rights(&p, r->rights, right);
			if (check_access(&f, &p.user, r, his[r->thing], NULL) == 0)
				fail_msg("%s %s goes without '%s'", r->target, r->text, right_to_string(right));
		}
	}
	fixture_end(&f);
}

static void test_objects_of_other_users_are_indistinguishable_from_missing_ones(void **state)
{
	struct person attacker;
	struct fixture f;

	start(&f);
	with_his_own(&attacker);
	for (const struct row *r = rows; r->target; r++) {
		char *own, *victims, *none;
		int status = check_access(&f, &attacker.user, r, his[r->thing], &own),
		    stolen = check_access(&f, &attacker.user, r, others[r->thing], &victims),
		    missing = check_access(&f, &attacker.user, r, nobodys[r->thing], &none);

		if (!status != (r->who == OWNER))
			fail_msg("%s %s of his own: %s", r->target, r->text, own);
		if (stolen != missing || strcmp(victims, none) != 0)
			fail_msg("%s %s tells what there is: '%s' and '%s'", r->target, r->text, victims, none);
		if (r->thing != NOTHING && *r->rights && !stolen)
			fail_msg("%s %s is done to what is not his", r->target, r->text);
		free(own);
		free(victims);
		free(none);
	}
	fixture_end(&f);
}

static void check_visibility(const struct fixture *f, const Gantry__User *user, void *const *items, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		struct buf packed = {0};

		pb_pack(items[i], &packed);
		for (int k = DOMAIN; k <= NETWORK && access_user_sees_object(&f->m, user, items[i]); k++)
			if (memmem(packed.data, packed.len, others[k], strlen(others[k])))
				fail_msg("he sees something of '%s'", others[k]);
		buf_free(&packed);
	}
}

static void test_user_sees_no_objects_of_other_users(void **state)
{
	const Gantry__ClusterModel *s;
	struct person attacker;
	struct fixture f;

	start(&f);
	with_his_own(&attacker);
	s = f.m.state;
	assert_true(access_user_sees_object(&f.m, &attacker.user, model_domain(&f.m, "mine")));
	check_visibility(&f, &attacker.user, (void *const *)s->domains, s->n_domains);
	check_visibility(&f, &attacker.user, (void *const *)s->volumes, s->n_volumes);
	check_visibility(&f, &attacker.user, (void *const *)s->pools, s->n_pools);
	check_visibility(&f, &attacker.user, (void *const *)s->tasks, s->n_tasks);
	check_visibility(&f, &attacker.user, (void *const *)s->events, s->n_events);
	check_visibility(&f, &attacker.user, (void *const *)s->hosts, s->n_hosts);
	fixture_end(&f);
}

static void test_removing_bootloader_does_not_boot_file_of_host(void **state)
{
	const struct row kept = {"domain_edit", EDIT(", 'type': 'pv', 'kernel': '/k', 'bootloader': 'pygrub'"), DOMAIN};
	const struct row removed = {"domain_edit", EDIT(", 'type': 'pv', 'kernel': '/k'"), DOMAIN};
	struct person attacker;
	struct fixture f;

	start(&f);
	with_his_own(&attacker);
	Gantry__DomainSpec *spec = model_domain(&f.m, "mine")->spec, before = *spec;
	spec->type = GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV;
	spec->kernel = "/k";
	spec->bootloader = "pygrub";
	assert_int_equal(check_access(&f, &attacker.user, &kept, "mine", NULL), 0);
	assert_int_equal(check_access(&f, &attacker.user, &removed, "mine", NULL), STATUS(PERMISSION));
	*spec = before;
	fixture_end(&f);
}

/* ---- names ----------------------------------------------------------------------------- */

static void test_domain_name_cannot_resemble_id_or_uuid(void **state)
{
	const char *const bad[] = {"2", uuids[1], "33333333-3333-4333-8333-333333333333"};
	char text[1024];
	struct fixture f;

	start(&f);
	for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
		snprintf(text, sizeof(text), "{'domain_rename': {'domain': 'mine', 'name': '%s'}}", bad[i]);
		fixture_refused(&f, STATUS(BAD_DATA), "cannot be the name of a domain", text);
		snprintf(text, sizeof(text),
			 "{'domain_create': {'spec': {'name': '%s', 'uuid': '44444444-4444-4444-8444-444444444444', "
			 "'memory_bytes': 134217728, 'vcpus': 1}}}",
			 bad[i]);
		fixture_refused(&f, STATUS(BAD_DATA), "cannot be the name of a domain", text);
		snprintf(text, sizeof(text), "{'template_create': {'domain': 'mine', 'name': '%s'}}", bad[i]);
		fixture_refused(&f, STATUS(BAD_DATA), "cannot be the name of a domain", text);
		snprintf(text, sizeof(text),
			 "{'domain_clone': {'source': 'mine', 'full': true, 'clones': [{'name': '%s', 'uuid': "
			 "'44444444-4444-4444-8444-444444444444', 'memory_bytes': 134217728, 'vcpus': 1, 'disks': "
			 "[{'vdev': 'xvda', 'pool': 'vms', 'volume': 'copy'}]}]}}",
			 bad[i]);
		fixture_refused(&f, STATUS(BAD_DATA), "cannot be the name of a domain", text);
	}
	fixture_end(&f);
}

/* Whatever domains are called when it is done, it is done to the one that was meant when it was asked. */
static void test_rename_cannot_redirect_authorized_command(void **state)
{
	struct fixture f;

	start(&f);
	for (const struct row *r = rows; r->target; r++) {
		Gantry__CtlMessage *m = r->thing == DOMAIN ? make_request(r, "mine") : NULL;
		struct access_object on = {0};

		if (!m)
			continue;
		access_names_to_uuids(&f.m, m);
		if (m->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE)
			access_right_for_command(m->propose->command, &on);
		else
			access_right_for_query(m, &on);
		if (on.named)
			assert_string_equal(*on.named, uuids[0]);
		else if (r->who == OWNER && *r->rights)
			fail_msg("%s: which domain is meant, is looked up again when it is done", r->target);
		gantry__ctl_message__free_unpacked(m, NULL);
	}
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_removing_bootloader_does_not_boot_file_of_host),
		cmocka_unit_test(test_permission_table_covers_every_request),
		cmocka_unit_test(test_each_request_needs_exactly_its_permissions),
		cmocka_unit_test(test_objects_of_other_users_are_indistinguishable_from_missing_ones),
		cmocka_unit_test(test_user_sees_no_objects_of_other_users),
		cmocka_unit_test(test_domain_name_cannot_resemble_id_or_uuid),
		cmocka_unit_test(test_rename_cannot_redirect_authorized_command),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
