#include "lib/cluster/reason.h"

#include <assert.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define CODE(x) GANTRY__REASON_CODE__REASON_##x

/* $1 to $9 stand for the arguments, $+ for a plural's "s" unless the last argument was 1. */
static const struct reason_template {
	unsigned n_args;
	const char *text;
} rows[] = {
	[CODE(TEXT)] = {1, "$1"},

	/* A domain has ended, or does not start. */
	[CODE(CRASHED)] = {3, "$1 crashed on $2: $3"},
	[CODE(HUNG)] = {3, "$1 hung on $2: $3"},
	[CODE(GUEST_ENDED)] = {3, "$1 on $2: $3"},
	[CODE(GUEST_SHUT_DOWN)] = {2, "$1 on $2: the guest shut down"},
	[CODE(ENDED)] = {3, "$1 stopped on $2: $3"},
	[CODE(ENDED_BY_HOST)] = {2, "$1 was stopped by its host $2"},
	[CODE(START_FAILED)] = {3, "$1 failed to start on $2: $3"},
	[CODE(DISKS_FAILED)] = {3, "$2 failed to change the disks of $1: $3"},
	[CODE(MEMORY_LOST)] = {4, "memory of $1 was lost during its migration from $2 to $3: $4"},
	[CODE(HOST_DEAD)] = {2, "$1 failed ($2)"},
	[CODE(HOST_CONFIRMED_OFF)] = {1, "$1 was confirmed to be off"},
	[CODE(HOST_GIVEN_UP)] = {1, "$1 was excluded by 'cluster recover'"},
	[CODE(HOST_LEFT_OUT)] = {1, "$1 was fenced before half of the voters continued alone"},
	[CODE(DISK_LOST)] = {5, "disk $1 was lost with host $2: restore a copy to a new volume $3/$4, or detach the "
				"disk ('clusterctl block-detach $5 $1')"},
	[CODE(OLD_REPLICA_LEFT)] = {5, "disk $1 was lost with host $2: volume $3/$4 has the old content of its other "
				       "replica now; if that will do, start the domain ('clusterctl start $5')"},
	[CODE(QUARANTINED)] = {2, "quarantined: $1 failed one after the other, each shortly after the domain started "
				  "there; if the domain is not the cause, start it ('clusterctl start $2')"},
	[CODE(DESTROYED)] = {0, "it was powered off"},
	[CODE(POOL_LOST)] = {2, "$1 cannot reach pool $2, and other hosts can"},
	[CODE(HOST_DRAINED)] = {1, "$1 was drained"},
	[CODE(HOST_DRAINED_WAITS)] = {1, "$1 was drained: the domain starts when it is back"},
	[CODE(HOST_AWAY_AGAIN)] = {1, "$1 is unavailable again: the domain starts when it is back"},

	/* What follows from that. */
	[CODE(NEVER_RESTARTED)] = {1, "its policy allows no restart after a crash ('clusterctl ha set $1 --restarts "
				      "N'): find the cause, then start it"},
	[CODE(RESTARTED_OFTEN)] = {1, "it was restarted $1 time$+ in a row: find the cause, then start it"},
	[CODE(NO_OTHER_HOST)] = {1, "no other host can run it: $1"},
	[CODE(DISCARD_INSTEAD)] = {1, "'clusterctl start --discard $1' boots it without its saved memory"},
	[CODE(WAITS_FOR_HOST)] = {0, "it is not HA: it starts when its host is back"},
	[CODE(NOT_HA)] = {0, "it is not HA: start it manually"},

	/* A domain is on its way. */
	[CODE(BEING_DESTROYED)] = {0, "is being powered off"},
	[CODE(BEING_SHUT_DOWN)] = {0, "is being shut down"},
	[CODE(BEING_SAVED)] = {0, "is being saved"},
	[CODE(BEING_REVERTED)] = {0, "is being reverted to a snapshot"},

	/* A task waits. */
	[CODE(HOST_BUSY)] = {2, "queued: $2 migration$+ running on $1"},
	[CODE(HOST_BUSY_BEHIND)] = {3, "queued behind $3 other$+: $2 migration$+ running on $1"},
	[CODE(VOLUMES_BEING_MADE)] = {1, "waiting for $1 to create its volumes"},
	[CODE(PEER_REQUESTED)] = {1, "waiting for cluster $1 to prepare for it"},
	[CODE(PEER_REPLY)] = {2, "cluster $1: $2"},
	[CODE(PEER_REMOVED)] = {1, "the peer $1 was deleted"},
	[CODE(IN_DOUBT)] = {3, "in doubt: $1 does not run here until cluster $2 says whether it has taken it ($3); if "
			       "$2 is lost for good, see 'clusterctl peer resolve --help'"},
	[CODE(DOUBT_RESOLVED)] = {1, "an administrator has decided that it belongs to cluster $1"},
	[CODE(VOLUMES_KEPT)] = {1, "it belongs to cluster $1 now; its volumes here are kept: delete them when it runs "
				   "there"},

	/* A task has ended: what it came to, or why it did not. */
	[CODE(MEMORY_CHANGED)] = {2, "$1 has $2 MiB of memory"},
	[CODE(VCPUS_CHANGED)] = {2, "$1 has $2 vCPU$+"},
	[CODE(DISK_ATTACHED)] = {4, "$1 has disk $2 ($3/$4)"},
	[CODE(FILE_ATTACHED)] = {3, "$1 has disk $2 ($3)"},
	[CODE(DISK_LIMITED)] = {3, "$1 has these limits on disk $2: $3"},
	[CODE(DISK_DETACHED)] = {2, "$1 no longer has disk $2"},
	[CODE(CDROM_INSERTED)] = {2, "$1 has another ISO image in drive $2"},
	[CODE(CDROM_EJECTED)] = {2, "$1 has no ISO image in drive $2"},
	[CODE(NIC_ATTACHED)] = {3, "$1 has NIC $2 ($3)"},
	[CODE(NIC_DETACHED)] = {3, "$1 no longer has NIC $2 ($3)"},
	[CODE(DEVICE_ATTACHED)] = {2, "$1 has the device $2"},
	[CODE(DEVICE_DETACHED)] = {2, "$1 no longer has the device $2"},
	[CODE(ALREADY_SO)] = {0, "it already was in that state"},
	[CODE(RAN_NOWHERE)] = {0, "it was not running"},
	[CODE(CANCELLED)] = {0, "it was cancelled"},
	[CODE(CANCELLED_UNBEGUN)] = {0, "cancelled before it started"},
	[CODE(BACKUP_PREEMPTED)] = {0, "the backup was cancelled because the cluster moves, saves or restarts the "
				       "domain: repeat it afterwards"},
	[CODE(DOMAIN_STOPPED)] = {0, "the domain was stopped"},
	[CODE(OPPOSITE_WANTED)] = {0, "replaced by the opposite request"},
	[CODE(DESTINATION_DRAINED)] = {0, "its destination is being drained"},
	[CODE(HOST_ONLY_CORDONED)] = {0, "the drain was replaced by a cordon"},
	[CODE(HOST_ACTIVE)] = {0, "the host is active again"},
	[CODE(HOST_REMOVED)] = {0, "its host was removed"},
	[CODE(HOST_DIED)] = {0, "its host failed"},
	[CODE(SOURCE_DIED)] = {1, "the source $1 failed"},
	[CODE(DESTINATION_DIED)] = {1, "the destination $1 failed"},
	[CODE(DESTINATION_DIED_LATE)] = {1, "the destination $1 failed after the switchover"},
	[CODE(CREATE_FAILED)] = {2, "$1 failed to create the volume: $2"},
	[CODE(ADOPT_FAILED)] = {2, "$1 failed to adopt the volume: $2"},
	[CODE(DELETE_FAILED)] = {2, "$1 failed to delete the volume: $2"},
	[CODE(RESIZE_FAILED)] = {2, "$1 failed to resize the volume: $2"},
	[CODE(EXPORT_FAILED)] = {2, "$1 failed to export the volume: $2"},
	[CODE(MOVE_FAILED)] = {2, "$1 failed to move the volume: $2"},
	[CODE(EXPORTER_DIED)] = {0, "its host failed: export the volume again"},
	[CODE(VOLUME_FORGOTTEN)] = {0, "the volume was forgotten"},
	[CODE(IMPORTER_DIED)] = {1, "$1 failed while importing the volume from a local file: import it again"},
	[CODE(COPIER_DIED)] = {3, "$1 failed while copying volume '$2/$3', which no other host can read"},
	[CODE(MAKER_DIED)] = {1, "$1 failed while creating the volume, and no other host can reach the pool: create it "
				 "again on another host"},
	[CODE(DELETER_DIED)] =
		{2, "$1 failed while deleting the volume, which the cluster has removed; if its file is still there "
		    "when the host is back, delete it, or take it over with 'clusterctl vol adopt $2'"},
	[CODE(REPLICA_OLD)] = {3, "the replica of volume $1/$2 on $3 is outdated now"},
	[CODE(REPLICAS_AWAITED)] = {1, "waiting until $1 has current replicas of its volumes"},
	[CODE(REPLICAS_DIFFER)] = {4, "the replicas of $1 differ in $2: 'clusterctl vol verify $1 --repair' keeps what "
				      "$3 has, 'clusterctl vol promote $1 $4' what $4 has"},
	[CODE(REPLICAS_REPAIRED)] = {3, "$1 differed, and were copied from $2 to $3"},
	[CODE(REPLICAS_DEGRADED)] = {2, "volume $1/$2 no longer has two current replicas"},
	[CODE(REPLICA_NO_SPACE)] = {4, "$3 cannot enlarge its replica of volume $1/$2: $4"},
	[CODE(REPLICA_STUCK)] = {4, "$3 does not get a current replica of volume $1/$2: $4"},
	[CODE(SNAPSHOT_GONE)] = {0, "the snapshot no longer exists"},
	[CODE(REVERT_REFUSED)] =
		{2, "snapshot $2 no longer fits the domain: 'clusterctl snapshot revert $1 $2' tells why"},
	[CODE(DISKS_UNCHANGED)] = {1, "$1 is stopped, and its disks are unchanged"},
	[CODE(CLONES_FAILED)] = {3, "$1 of $2 clones failed, the first one is $3"},

	/* A clone has failed, or a snapshot is incomplete. */
	[CODE(VOLUME_NOT_MADE)] = {0, "one of its volumes could not be created"},
	[CODE(UNDEFINED_MEANWHILE)] = {0, "it was deleted meanwhile"},
	[CODE(STOPPED_MEANWHILE)] = {0, "it was stopped"},
	[CODE(DISK_OF_SNAPSHOT_LOST)] = {4, "disk $1 ($2/$3) was lost with host $4"},

	/* A host. */
	[CODE(HOST_NOT_SEEN)] = {0, "it has not joined yet"},
	[CODE(FENCE_REQUESTED)] = {0, "requested by an administrator"},
	[CODE(HOST_SLEEPS_ON)] = {1, "powered off to save energy, and does not wake up: $1"},
};

void reason_append_code(Gantry__Reason *why, Gantry__ReasonCode code, const char *const *args)
{
	size_t n = 0;

	why->codes = mem_realloc(why->codes, (why->n_codes + 1) * sizeof(*why->codes));
	why->codes[why->n_codes++] = code;
	while (args[n])
		pb_string_append(&why->args, &why->n_args, args[n++]);
	/* Otherwise the next code would get the wrong arguments. */
	assert(n == rows[code].n_args);
}

static void format_state_reason_message(struct buf *out, const char *text, char *const *args, size_t n)
{
	const char *last = "";

	for (const char *at = text; *at; at++) {
		size_t arg = *at == '$' ? (size_t)(at[1] - '1') : 0;

		if (*at != '$') {
			buf_append(out, at, 1);
			continue;
		}
		if (*++at != '+')
			last = arg < n ? args[arg] : "";
		buf_printf(out, "%s", *at != '+' ? last : strcmp(last, "1") ? "s" : "");
	}
}

char *reason_codes_to_message(const Gantry__Reason *why)
{
	struct buf out = {0};
	size_t at = 0;

	for (size_t i = 0; i < why->n_codes; i++) {
		const struct reason_template *row =
			&rows[(size_t)why->codes[i] < ARRAY_SIZE(rows) ? why->codes[i] : CODE(TEXT)];

		buf_printf(&out, "%s", i ? "; " : "");
		format_state_reason_message(&out, row->text, why->args + at, at < why->n_args ? why->n_args - at : 0);
		at += row->n_args;
	}
	buf_str(&out);
	return (char *)out.data;
}

void reason_render_into_object(void *object)
{
	const ProtobufCMessageDescriptor *kind = ((const ProtobufCMessage *)object)->descriptor;
	const ProtobufCFieldDescriptor *why = protobuf_c_message_descriptor_get_field_by_name(kind, "why"),
				       *text = protobuf_c_message_descriptor_get_field_by_name(
					       kind, kind == &gantry__host__descriptor ? "state_reason" : "reason");
	const Gantry__Reason *reason = why ? *(Gantry__Reason **)((char *)object + why->offset) : NULL;
	const Gantry__Task *task = kind == &gantry__task__descriptor ? object : NULL;
	const Gantry__Domain *domain = kind == &gantry__domain__descriptor ? object : NULL;
	_cleanup_free_ char *tokens = reason ? reason_codes_to_message(reason) : NULL;

	if (tokens)
		pb_set_string((char **)((char *)object + text->offset), tokens);
	for (size_t i = 0; task && i < task->n_clones; i++)
		reason_render_into_object(task->clones[i]);
	for (size_t i = 0; domain && i < domain->n_backups; i++)
		reason_render_into_object(domain->backups[i]);
}
