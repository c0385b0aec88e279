/* The commands about who may do what. */
#include <limits.h>

#include "clusterctl/cmd.h"

#define MANY UINT_MAX
#define PASSWORD_FILE                                                                                                  \
	{                                                                                                              \
		"password-file", 0, "FILE", "read the password from FILE", ARG_FILE                                    \
	}
#define PAM                                                                                                            \
	{                                                                                                              \
		"pam", 0, NULL, "authenticate with PAM on the host where the user logs in", ARG_NONE                   \
	}
#define WHERE                                                                                                          \
	{"group", 0, NULL, "USER is a group of the OpenID provider, or pam:GROUP", ARG_NONE},                          \
		{"domain", 0, "DOMAIN", "only on this domain", ARG_DOMAIN},                                            \
		{"pool", 0, "POOL", "on this pool, its volumes, and domains with all of their disks in it", ARG_POOL}, \
		{"label", 0, "KEY=VALUE", "on all domains with this label", ARG_LABEL},                                \
		{"device", 0, "DEVICE", "on this device; the right 'devices' allows giving it to domains",             \
		 ARG_DEVICE},                                                                                          \
	{                                                                                                              \
		"network", 0, "NETWORK", "on this network; the right 'network' allows connecting domains to it",       \
			ARG_NETWORK                                                                                    \
	}
/* clang-format off */
#define PROJECT_OPTIONS \
	{"pools", 0, "POOLS", "pools that it may use, separated by commas", ARG_POOL}, \
	{"networks", 0, "NETWORKS", "networks that it may use", ARG_NETWORK}, \
	{"repositories", 0, "REPOS", "repositories that it may use", ARG_REPOSITORY}, \
	{"templates", 0, "TEMPLATES", "templates of the cluster that it may clone", ARG_TEMPLATE}, \
	{"vcpus", 0, "N", "quota: vCPUs of all its domains, running or not", ARG_TEXT}, \
	{"memory", 0, "SIZE", "quota: their memory, such as 64G", ARG_TEXT}, \
	{"storage", 0, "SIZE", "quota: size of its volumes and saved memory", ARG_TEXT}, \
	{"domains", 0, "N", "quota: domains and templates", ARG_TEXT}, \
	{"volumes", 0, "N", "quota: volumes", ARG_TEXT}, \
	{"snapshots", 0, "N", "quota: snapshots and saved images", ARG_TEXT}, \
	{"backups", 0, "N", "quota: backups, also of deleted domains", ARG_TEXT}, \
	{"user-data", 0, "SIZE", "quota: cloud-init user-data", ARG_TEXT}
/* clang-format on */

const struct command commands_access[] = {
	{.name = "user create",
	 .arguments = "USER",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_NAME},
	 .run = cmd_user_create,
	 .summary = "Create a user",
	 .details = "New users have no rights until 'grant' gives them a role. The password is for HTTPS logins. "
		    "Programs use tokens ('token create').\n\n  clusterctl user create anna\n  clusterctl grant anna "
		    "operator --label tier=web",
	 .options = {PASSWORD_FILE, PAM, {"no-password", 0, NULL, "tokens only", ARG_NONE}}},
	{.name = "user passwd",
	 .arguments = "USER",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_USER},
	 .run = cmd_user_passwd,
	 .summary = "Change a user's password and end all sessions of the old one",
	 .options = {PASSWORD_FILE, PAM}},
	{.name = "user list", .arguments = "", .run = cmd_user_list, .summary = "List the users and their roles"},
	{COMMAND_SHOW("user show", "USER", ARG_USER, cmd_user_list, "Show a user and the user's roles")},
	{.name = "user delete",
	 .arguments = "USER...",
	 .min_args = 1,
	 .max_args = 1,
	 .names = NAMES_LISTED,
	 .kinds = {ARG_USER},
	 .run = cmd_user_delete,
	 .summary = "Delete a user and all of the user's tokens"},
	{.name = "mfa create",
	 .arguments = "USER NAME",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_USER, ARG_NAME},
	 .run = cmd_mfa_create,
	 .summary = "Give a user one-time codes (TOTP) as a second factor",
	 .details = "Shows a secret for an authenticator app, and asks for the app's first code. From then on the user "
		    "needs a code after the password. Users can add codes and security keys themselves in the web "
		    "console.\n\n  clusterctl mfa create anna phone"},
	{.name = "mfa list",
	 .arguments = "USER",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_USER},
	 .run = cmd_mfa_list,
	 .summary = "List a user's second factors"},
	{.name = "mfa show",
	 .arguments = "USER NAME",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_USER, ARG_FACTOR},
	 .run = cmd_mfa_list,
	 .summary = "Show a second factor of a user"},
	{.name = "mfa delete",
	 .arguments = "USER [NAME]",
	 .min_args = 1,
	 .max_args = 2,
	 .kinds = {ARG_USER, ARG_FACTOR},
	 .run = cmd_mfa_delete,
	 .summary = "Delete a second factor that a user has lost",
	 .options = {{"all", 0, NULL, "delete all of them, and end the user's sessions", ARG_NONE}}},
	{.name = "oidc set",
	 .arguments = "ISSUER",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_TEXT},
	 .run = cmd_oidc_set,
	 .summary = "Let the users of an OpenID provider log in to the web console",
	 .details = "Replaces all settings of the provider, and asks for the client's secret. Register "
		    "https://HOST:8443/ of each host as a redirect URI there. Only members of groups with a role get "
		    "in.\n\n  clusterctl oidc set https://login.example.com/realms/main --client-id gantry\n  "
		    "clusterctl grant --group ops operator",
	 .options = {{"client-id", 0, "ID", "the cluster's name at the provider (required)", ARG_TEXT},
		     {"secret-file", 0, "FILE", "read the client's secret from FILE", ARG_FILE},
		     {"public", 0, NULL, "the client has no secret", ARG_NONE},
		     {"ca-file", 0, "FILE", "trust only these certificates for the provider", ARG_FILE},
		     {"label", 0, "TEXT", "the provider's name on the login page", ARG_TEXT},
		     {"scopes", 0, "WORDS", "scopes besides openid; default profile", ARG_TEXT},
		     {"user-claim", 0, "CLAIM", "claim with the user's name; default preferred_username", ARG_TEXT},
		     {"groups-claim", 0, "CLAIM", "claim with the user's groups; default groups", ARG_TEXT}}},
	{.name = "oidc show",
	 .arguments = "",
	 .run = cmd_oidc_show,
	 .summary = "Show the OpenID provider and the roles of its groups"},
	{.name = "oidc test",
	 .arguments = "",
	 .run = cmd_oidc_test,
	 .summary = "Check that this host can read the OpenID provider's keys"},
	{.name = "oidc delete",
	 .arguments = "",
	 .run = cmd_oidc_delete,
	 .summary = "Remove the OpenID provider and its users"},
	{.name = "role create",
	 .arguments = "ROLE RIGHT...",
	 .min_args = 2,
	 .max_args = MANY,
	 .kinds = {ARG_NAME, ARG_RIGHT},
	 .run = cmd_role_create,
	 .summary = "Create a role from rights; 'role list' shows all rights",
	 .details = "  clusterctl role create helpdesk view console"},
	{.name = "role list", .arguments = "", .run = cmd_role_list, .summary = "List the roles and their rights"},
	{COMMAND_SHOW("role show", "ROLE", ARG_ROLE, cmd_role_list, "Show a role and its rights")},
	{.name = "role delete",
	 .arguments = "ROLE...",
	 .min_args = 1,
	 .max_args = 1,
	 .names = NAMES_LISTED,
	 .kinds = {ARG_ROLE},
	 .run = cmd_role_delete,
	 .summary = "Delete a role that no user has"},
	{.name = "grant",
	 .arguments = "USER ROLE",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_USER, ARG_ROLE},
	 .run = cmd_grant_or_revoke,
	 .summary = "Grant a role to a user, on everything or on some objects",
	 .details = "Users only see objects that they have rights to.\n\n  clusterctl grant prometheus scraper\n  "
		    "clusterctl grant --group ops operator\n  clusterctl grant anna admin --project shop",
	 .options = {WHERE}},
	{.name = "revoke",
	 .arguments = "USER ROLE",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_USER, ARG_ROLE},
	 .run = cmd_grant_or_revoke,
	 .summary = "Revoke a role from a user, with the same options as in 'grant'",
	 .options = {WHERE}},
	{.name = "group list",
	 .arguments = "",
	 .run = cmd_group_list,
	 .summary = "List the roles of PAM and OpenID groups"},
	{COMMAND_SHOW("group show", "GROUP", ARG_GROUP, cmd_group_list, "Show the roles of a group")},
	{.name = "project create",
	 .arguments = "PROJECT",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_NAME},
	 .run = cmd_project_create,
	 .summary = "Create a project: a tenant with its own domains, volumes and quotas",
	 .details = "Its users see only what it owns or is given.\n\n  clusterctl project create shop --pools vms "
		    "--networks lan --memory 64G\n  clusterctl grant anna admin --project shop",
	 .options = {PROJECT_OPTIONS}},
	{.name = "project set",
	 .arguments = "PROJECT",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_PROJECT},
	 .run = cmd_project_set,
	 .summary = "Change a project's quotas, or what it may use",
	 .details = "Each option replaces one setting; the value 'none' removes it. A quota below the present usage "
		    "stops no domain: the project just cannot grow.",
	 .options = {PROJECT_OPTIONS, {"name", 0, "NAME", "rename it", ARG_NAME}}},
	{.name = "project list",
	 .arguments = "",
	 .run = cmd_project_list,
	 .summary = "List the projects with their usage and quotas"},
	{COMMAND_SHOW("project show", "PROJECT", ARG_PROJECT, cmd_project_show,
		      "Show what a project may use, its usage and its quotas")},
	{.name = "project assign",
	 .arguments = "PROJECT DOMAIN|POOL/VOLUME...",
	 .min_args = 2,
	 .max_args = 2,
	 .names = NAMES_DOMAINS | NAMES_AFTER_FIRST | NAMES_IN_TURN,
	 .kinds = {ARG_PROJECT, ARG_DOMAIN},
	 .run = cmd_project_assign,
	 .summary = "Move domains or volumes to a project, or with 'none' out of it",
	 .details = "A domain takes its volumes, snapshots and backups along, and keeps running."},
	{.name = "project delete",
	 .arguments = "PROJECT...",
	 .min_args = 1,
	 .max_args = 1,
	 .names = NAMES_LISTED,
	 .confirm = {.loss = "leaves the backups of the project's deleted domains to the administrators"},
	 .kinds = {ARG_PROJECT},
	 .run = cmd_project_delete,
	 .summary = "Delete an empty project and the roles on it"},
	{.name = "token create",
	 .arguments = "NAME",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_NAME},
	 .run = cmd_token_create,
	 .summary = "Create an API token for a user; it is shown only once",
	 .details = "  clusterctl token create ansible --user anna --days 90",
	 .options = {{"user", 0, "USER", "user that the token acts as (required)", ARG_USER},
		     {"days", 0, "N", "days until the token expires; default 90", ARG_TEXT}}},
	{.name = "token list",
	 .arguments = "",
	 .run = cmd_token_list,
	 .summary = "List the tokens and their expiry dates"},
	{COMMAND_SHOW("token show", "NAME", ARG_TOKEN, cmd_token_list, "Show a token's user and expiry date")},
	{.name = "token delete",
	 .arguments = "NAME...",
	 .min_args = 1,
	 .max_args = 1,
	 .names = NAMES_LISTED,
	 .kinds = {ARG_TOKEN},
	 .run = cmd_token_delete,
	 .summary = "Revoke a token immediately"},
	{NULL},
};
