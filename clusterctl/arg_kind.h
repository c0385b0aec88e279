/* The kind of an argument or of an option's value, for completion and for hints about misspelled names. */
#pragma once

enum arg_kind {
	ARG_NONE,
	ARG_TEXT, /* anything but a name */
	ARG_NAME, /* of a new object, or of one outside the cluster */
	ARG_FILE,
	/* Objects. */
	ARG_DOMAIN,
	ARG_HOST,
	ARG_POOL,
	ARG_VOLUME,
	ARG_IMAGE,
	ARG_TASK,
	ARG_BACKUP,
	ARG_BACKUP_PLAN,
	ARG_CERTIFICATE,
	ARG_CONTEXT,
	ARG_DEVICE,
	ARG_GROUP,
	ARG_HOST_LABEL,
	ARG_LABEL,
	ARG_NETWORK,
	ARG_NOTIFY_TARGET,
	ARG_OBJECTIVE,
	ARG_PEER,
	ARG_PROJECT,
	ARG_REPOSITORY,
	ARG_RIGHT,
	ARG_ROLE,
	ARG_RULE,
	ARG_RULE_MEMBER,
	ARG_RULE_SET,
	ARG_SETTING,
	ARG_TEMPLATE,
	ARG_TOKEN,
	ARG_USER,
	/* Parts of the object in the first argument. */
	ARG_DISK,
	ARG_FACTOR,
	ARG_NIC,
	ARG_SNAPSHOT,
	/* Fixed words. */
	ARG_CHOICE, /* those of the usage: "on|off" */
	ARG_ACCEL,
	ARG_COMPRESSION,
	ARG_CONSOLE,
	ARG_DIRECTION,
	ARG_DOMAIN_FORMAT,
	ARG_FORMAT,
	ARG_IMAGE_FORMAT,
	ARG_ISOLATION,
	ARG_LINK_ACTION,
	ARG_ON_OFF,
	ARG_PLANE,
	ARG_PROGRESS,
	ARG_READY,
	ARG_TOPIC,
	ARG_VOLUME_FORMAT,
	ARG_YES_NO,
	ARG_KINDS
};
