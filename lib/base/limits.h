/* All limits of the platform by name. Reaching one is an error with a clear message. */
#pragma once

#define LIMIT_UNPACKED_BYTES (16u << 20) /* memory of an unpacked message, besides so many times its size: */
#define LIMIT_UNPACKED_TIMES 32
#define LIMIT_FRAME_BYTES (4u << 20)	  /* payload of one frame; larger is refused and the peer dropped */
#define LIMIT_RPC_QUEUE_BYTES (16u << 20) /* unsent bytes for a peer that does not read; then it is dropped */
#define LIMIT_RPC_CLIENTS 256		  /* connections per listener */
#define LIMIT_RPC_LOCAL_CLIENTS 1536 /* the same for a unix socket; each HTTPS event stream has its own connection */
#define LIMIT_RPC_HANDSHAKE_MS 10000 /* a listener's time for a TLS handshake; no client's timeout is longer */
#define LIMIT_RPC_HANDSHAKES 128     /* concurrent TLS handshakes per listener; further peers wait in the backlog */
#define LIMIT_RPC_HANDSHAKES_MUTE 64 /* silent peers of one address; then the oldest makes space for the next */
#define LIMIT_RPC_HANDSHAKE_GRACE_MS 2000 /* otherwise a peer that has been silent for longer makes space */
#define LIMIT_RPC_ANONYMOUS 16		  /* concurrent peers without a certificate (join) per listener */
#define LIMIT_RPC_ANONYMOUS_MS 60000	  /* their maximum time */
#define LIMIT_RPC_ANONYMOUS_FRAME_BYTES (64u << 10)
#define LIMIT_RPC_CLOSE_MS 1000		  /* time to send queued data and to see the peer close */
#define LIMIT_RPC_SILENT_MS 10000	  /* a TCP peer that acknowledges nothing for this long is lost */
#define LIMIT_RPC_READ_BYTES (256u << 10) /* maximum per read of a connection */
#define LIMIT_HOST_NAME_CHARS 63	  /* X.509 allows 64 in a common name */
#define LIMIT_QEMU_FACTS_BYTES (2u << 20) /* QEMU's description of its features (hypervisor/qemu/qemu_facts.h) */
#define LIMIT_CPU_MODELS 256		  /* CPU models of one QEMU; 132 with their aliases in 7.2 */
#define LIMIT_SUBPROCESS_OUTPUT_BYTES (64u << 10) /* of stdout and of stderr; the rest is read and dropped */
#define LIMIT_HOSTCONF_BYTES (64u << 10)
#define LIMIT_HEARTBEAT_POOLS 3		      /* shared pools that carry the heartbeats of hosts without a quorum */
#define LIMIT_HOSTS_ALLOW 64		      /* entries of migration_hosts_allow in host.yaml */
#define LIMIT_CLOG_MESSAGE_BYTES (900u << 10) /* below CPG's 1,047,552 */
#define LIMIT_CLOG_COMMAND_BYTES (512u << 10) /* one command */
#define LIMIT_CLOG_PENDING 4096		      /* proposals of this node that are not committed yet */
#define LIMIT_CLOG_KEPT_ENTRIES 20000	      /* entries that are kept after a snapshot */
#define LIMIT_HOSTS 1000		      /* in the model */
#define LIMIT_MEMBERS 32		      /* hosts that run corosync and keep the log; the others are workers */
#define LIMIT_LINKS 8			      /* cluster links; knet's limit */
#define LIMIT_MEMBERS_ADVISED 9		      /* more members make commits and changes of the membership slower */
#define LIMIT_HOST_REASONS 32 /* hosts whose reasons against a domain one text lists; the others are counted */
#define LIMIT_CLUSTER_STATE_BYTES (256u << 20) /* file of `cluster export --state` */
#define LIMIT_CLUSTER_FILE_BYTES (1u << 20)    /* file of `cluster apply` */
#define LIMIT_USERS 1024		       /* users, and also roles */
#define LIMIT_TOKENS 4096		       /* unexpired tokens of all users */
#define LIMIT_SESSIONS 32		       /* per user; a new one replaces the oldest */
#define LIMIT_GRANTS 256		       /* per user */
#define LIMIT_RULES 256			       /* rules for domains and hosts */
#define LIMIT_BALANCE_HISTORY 50	       /* past moves in a report on balancing */
#define LIMIT_LABELS 64			       /* of a domain or a host */
#define LIMIT_BALANCE_NEVER 64		       /* domains and labels that balancing ignores */
#define LIMIT_PROJECTS 1024
#define LIMIT_PROJECT_ITEMS 64 /* pools that a project is given; also networks, repositories, templates */
#define LIMIT_PROJECT_SHARE 16 /* without a quota a project gets this fraction of a limit that all share */
#define LIMIT_DOMAINS 20000
#define LIMIT_VOLUMES 65536
#define LIMIT_POOLS 256
#define LIMIT_NETWORKS 256
#define LIMIT_BRIDGES 256	/* with an uplink, other than those of networks: of one host, and of all together */
#define LIMIT_INFRA_SUBNETS 256 /* in the setting `infrastructure` */
#define LIMIT_INFRA_HOST_ADDRESSES 128	 /* that a host reports of itself; and as many servers */
#define LIMIT_INFRA_NAME_ADDRESSES 64	 /* that a host remembers of one DNS name */
#define LIMIT_INFRA_ADDRESSES 262144	 /* all together */
#define LIMIT_GATEWAY_CONNTRACK_SHARE 16 /* a domain gets this fraction of its gateway's nf_conntrack_max */
#define LIMIT_FIREWALL_SETS 256
#define LIMIT_FIREWALL_SET_RULES 256
#define LIMIT_FIREWALL_RULES 4096 /* of all sets */
#define LIMIT_FIREWALL_WHO 64	  /* names and labels that one set is used for */
#define LIMIT_FIREWALL_GROUPS 256 /* different peers of all rules that name domains */
#define LIMIT_FIREWALL_COMMENT_CHARS 128
#define LIMIT_FIREWALL_MEMBERS 262144	 /* addresses in all groups; an address counts once for each of its groups */
#define LIMIT_FIREWALL_CONNECTIONS 65536 /* tracked for one NIC; a new one replaces one that has long been idle */
#define LIMIT_FIREWALL_OPEN_CONNECTIONS 4096 /* the same for a NIC that accepts all connections */
#define LIMIT_FIREWALL_FLOWS 1024	     /* allowed flows that a host keeps of a domain; and as many refused ones */
#define LIMIT_FIREWALL_PAGE_FLOWS 8192	     /* flows, counters and domains after which a FirewallFacts ends */
#define LIMIT_FIREWALL_SEEN_S 3600
#define LIMIT_FIREWALL_BYTES (512u << 10) /* of all sets, packed: each reader of the cluster's settings gets them */
#define LIMIT_FIREWALL_SHOWN_FLOWS 1000	  /* in the log of refusals, and in the answer to a dry run */
#define LIMIT_FIREWALL_SHOWN_DOMAINS 4096 /* names in one status, of all sets together */
#define LIMIT_FIREWALL_QUERIES 16	  /* that one clusterd asks the hosts about at the same time */
#define LIMIT_FIREWALL_USER_QUERIES 4	  /* the same of one user */
#define LIMIT_DEVICE_NAMES 48		  /* devices with a name in the cluster */
#define LIMIT_SRIOV_NETWORKS 16
#define LIMIT_HOST_DEVICES 1024 /* that one host reports */
#define LIMIT_DOMAIN_DEVICES 14 /* devices of its host that a domain has, including virtual functions */
#define LIMIT_REPOSITORIES 64
#define LIMIT_DAMAGED_BACKUPS 256 /* of a repository, that the model lists */
#define LIMIT_BACKUP_PLANS 256
#define LIMIT_OBJECTIVES 256
#define LIMIT_BACKUP_TIMES 96 /* moments of a day at which a plan runs */
#define LIMIT_TASKS_KEPT 500  /* finished tasks in the model */
#define LIMIT_EVENTS_KEPT 2000
#define LIMIT_SUBJECT_EVENTS 200 /* with more of the kept events, an object displaces only its own */
#define LIMIT_REQUESTS_KEPT 1024 /* clients' request IDs in the model, for exactly-once commands (model_requests.c) */
#define LIMIT_NAME_CHARS 200	 /* name of a domain, pool or volume */
#define LIMIT_IDEMPOTENCY_RECORDS 4096 /* of all users; one counts once for each domain that it names */
#define LIMIT_IDEMPOTENCY_KEY_CHARS 255
#define LIMIT_COMMAND_CLONE_BYTES 128	/* more than LIMIT_COMMAND_BYTES for the options of each clone */
#define LIMIT_SPEC_BYTES (128u << 10)	/* packed specification of a domain */
#define LIMIT_COMMAND_BYTES (8u << 10)	/* packed command of a tenant, without its specifications */
#define LIMIT_COMMAND_VOLUME_BYTES 1024 /* more for each volume that it creates */
#define LIMIT_PATH_CHARS 1024		/* file or device of a host, in a specification */
#define LIMIT_KEYWORD_CHARS 64		/* machine type, key map, or model of a NIC */
#define LIMIT_CPU_MODEL_CHARS 1024	/* including its features */
#define LIMIT_KERNEL_CMDLINE_CHARS 2047 /* maximum of Linux on x86 */
#define LIMIT_NIC_ADDRESSES_CHARS 512
#define LIMIT_DOMAIN_DISPLAYS 4
#define LIMIT_DISK_SERIAL_CHARS 36 /* of SCSI; a guest sees 20 on the other buses */
#define LIMIT_DISK_BLOCK_BYTES 32768
#define LIMIT_SMBIOS_STRINGS 32
#define LIMIT_SMBIOS_CHARS 300 /* of one, with its key */
#define LIMIT_IMPORTED_UEFI_VARS_BYTES (96u << 10)
#define LIMIT_IMPORT_SETTINGS 4096 /* keys and options in the file of another platform's machine */
#define LIMIT_DOMAIN_NOTES_BYTES 4096
#define LIMIT_XLCFG_BYTES (1u << 20)
#define LIMIT_XLCFG_VALUE_BYTES (64u << 10) /* one value of an xl.cfg file; the longest is user-data */
#define LIMIT_XLCFG_SETTINGS 1024	    /* different keys per file */
#define LIMIT_XLCFG_ITEMS 1024		    /* items per list */
#define LIMIT_XLCFG_DEPTH 8		    /* nested lists */
#define LIMIT_XLCFG_WARNINGS 200	    /* further ones are only counted */
#define LIMIT_TAKEOVER_BYTES (128u << 20)   /* all configurations and records of a takeover's source */

/* Reading a kernel from a guest's disk (lib/boot). */
#define LIMIT_BOOT_TEXT_BYTES (1u << 20) /* a menu with all that it includes; a kernel's configuration */
#define LIMIT_BOOT_ENTRIES 1024
#define LIMIT_BOOT_NESTING 16 /* of a menu's blocks and included files */
#define LIMIT_BOOT_PARTITIONS 128
#define LIMIT_BOOT_FILES_BYTES (512u << 20) /* kernel and initrd */
#define LIMIT_BOOT_READ_BYTES (2ull << 30)
#define LIMIT_BOOT_MEMORY_BYTES (1u << 30)
#define LIMIT_BOOT_MS 120000
#define LIMIT_BOOT_STEADY_MS 10000 /* a reboot of such a guest after a shorter run counts as a failure */

#define LIMIT_ESXI_MACHINES 4096	    /* on one ESXi host */
#define LIMIT_ESXI_LAYERS 33		    /* files of a disk there: the base, and VMware's 32 snapshots */
#define LIMIT_ESXI_DISK_BYTES (64ull << 40) /* VMware's maximum is 62 TiB */
#define LIMIT_DOMAIN_VCPUS 255		    /* maximum of a q35 machine without further options */
#define LIMIT_QEMU_UIDS 65536		    /* user IDs for a host's QEMUs */
#define LIMIT_UEFI_VARS_BYTES (4u << 20)    /* initial contents of a UEFI variable store */
#define LIMIT_CLOUD_INIT_BYTES (64u << 10)  /* cloud-init data of one domain, including user-data */
#define LIMIT_USER_DATA_BYTES (2u << 20)    /* of all domains, as one agent may get all of it in a message */
#define LIMIT_GOALS_BYTES (64u << 20)	    /* all goals of one host's agent */
#define LIMIT_GOALS_PART_BYTES (1u << 20)   /* goals in one message */
#define LIMIT_HOST_CPUS 4096		    /* host CPUs that can be pinned to by number */
#define LIMIT_CPU_MASK_CHARS 1024	    /* text that pins a vCPU */
#define LIMIT_DOMAIN_MEMORY_BYTES (16ull << 40)
#define LIMIT_DOMAIN_MEMORY_MIN_BYTES (64ull << 20) /* minimum that a balloon leaves to a guest */
#define LIMIT_CLONES 200			    /* domains that one command creates */
#define LIMIT_DOMAIN_DISKS 64
#define LIMIT_DOMAIN_NICS 16
#define LIMIT_NIC_QUEUES 8
#define LIMIT_DOMAIN_SHARES 7		 /* the free functions of one PCI slot */
#define LIMIT_SHARE_TAG_CHARS 35	 /* virtio-fs has 36 bytes for it */
#define LIMIT_SHARE_DIRECTORIES 64	 /* entries of share_directories in host.yaml */
#define LIMIT_DISK_RATE 1000000000000ull /* of a limit or a burst, in bytes or operations a second */
#define LIMIT_DISK_BURST_S 1000		 /* times the rate, it is the most that QEMU takes */
#define LIMIT_DATA_BYTES (16u << 10)	 /* keys and values of a domain's XenStore that the cluster keeps */
#define LIMIT_DATA_NODES 256
#define LIMIT_DATA_KEY_CHARS 1024
#define LIMIT_DATA_VALUE_BYTES 2048	   /* of `set-data` */
#define LIMIT_DATA_REPORT_BYTES (1u << 20) /* of all domains in one report of an agent; the others follow */
#define LIMIT_QMP_LINE_BYTES (16u << 20)
#define LIMIT_QMP_PENDING 256			  /* unanswered commands to one QEMU */
#define LIMIT_QGA_LINE_BYTES 4096		  /* line from a guest agent; the rest is dropped */
#define LIMIT_QGA_DISKS_BYTES (512u << 10)	  /* answer about the guest's file systems; longer ones are ignored */
#define LIMIT_QGA_ADDRESSES_BYTES (64u << 10)	  /* the same about its network interfaces */
#define LIMIT_GUEST_ADDRESSES 8			  /* IP addresses that are shown of a guest */
#define LIMIT_MIGRATION_CHUNK_BYTES (1u << 20)	  /* guest state in one frame */
#define LIMIT_MIGRATION_SOCKET_BYTES (512u << 10) /* buffer of each local socket in the migration stream */
#define LIMIT_MIGRATION_CHANNELS 8		  /* data channels per migration */
#define LIMIT_MIGRATION_DISKS 16		  /* volumes that migrate with a domain, each with its own channel */
#define LIMIT_LIVE_UPDATES 2			  /* concurrent ones per host; further ones wait */
#define LIMIT_PEERS 32				  /* other clusters */
#define LIMIT_PEER_ADDRESSES 8
#define LIMIT_PEER_NAMES 64		    /* pools or networks that a peer may use, or that a migration maps */
#define LIMIT_PEER_MIGRATIONS 16	    /* running migrations from one peer */
#define LIMIT_PEER_OUTCOMES 64		    /* ended ones that the destination remembers for each peer */
#define LIMIT_PEER_ID_CHARS 100		    /* identifies a migration between clusters */
#define LIMIT_PEER_SPEC_BYTES (48u << 10)   /* an offer has to fit into LIMIT_RPC_ANONYMOUS_FRAME_BYTES */
#define LIMIT_IMAGE_RECORD_BYTES (1u << 20) /* guest memory, or the header, in one record of a saved image */
#define LIMIT_IMAGE_SILENT_MS 30000 /* a save or restore fails if a pool or QEMU makes no progress for this long */
/* A QEMU that waits for its storage replies to nothing. It is killed if it stays silent for so long after an aborted
 * migration, which outlasts the takeover of a NAS. */
#define LIMIT_ROLLBACK_SILENT_MS 600000ull
#define LIMIT_IMAGE_READS 4			/* images that one agent inspects at the same time */
#define LIMIT_SCRATCH_FREE_BYTES (1ull << 30)	/* a backup that would leave less on its host's own disk fails */
#define LIMIT_IMAGES 4096			/* saved images in the model */
#define LIMIT_SNAPSHOTS 4096			/* of all domains together */
#define LIMIT_NBD_NAME_CHARS 1023		/* of an export or a dirty bitmap; QEMU's maximum for bitmaps */
#define LIMIT_BACKUP_DIRECTORY_BYTES (4u << 20) /* list of the files in a directory of a backup */
#define LIMIT_BACKUP_DAMAGE 100		   /* damaged chunks of a backup that are listed; the rest is only counted */
#define LIMIT_REPLICA_MAP_BYTES (3u << 20) /* a bit for each MiB of a volume that is kept on two hosts */
#define LIMIT_CONSOLE_HISTORY_BYTES (64u << 10)
#define LIMIT_GUEST_COMMAND_PART_BYTES (1u << 20) /* part of a screenshot or core in one message */
#define LIMIT_FENCE_DEVICES 16			  /* per host */
#define LIMIT_RESTART_STEADY_MS 600000		  /* after a run of this length crashes are counted from zero */
#define LIMIT_KILLER_HOSTS 3	   /* hosts that failed in a row after a start; the domain is then quarantined */
#define LIMIT_KILLER_RUN_MS 300000 /* a domain that has run for this long did not cause the failure */
#define LIMIT_START_TRIES 2	   /* hosts that are tried for one start */
#define LIMIT_STORE_MERGE 256	   /* log batches in one disk transaction */
#define LIMIT_STORE_MERGE_BYTES (8u << 20)
#define LIMIT_STORE_SNAPSHOT_EVERY 5000	     /* applied entries between two snapshots of the model */
#define LIMIT_CHECKSUM_EVERY 1000	     /* applied entries between two comparisons of the hosts' states */
#define LIMIT_CPG_DISPATCH 64		     /* corosync messages per turn of the loop */
#define LIMIT_CPG_HELD_BYTES (32u << 20)     /* messages that wait for the ring ID of a new membership */
#define LIMIT_CPG_QUEUE_BYTES (32u << 20)    /* messages that corosync does not accept yet; then the link closes */
#define LIMIT_NODE_WAITING 1024		     /* clients' commands that wait for a sync or an answer */
#define LIMIT_PAM_CHECK_MS 20000	     /* timeout of PAM */
#define LIMIT_PAM_CHECK_BYTES 4096	     /* user name and password */
#define LIMIT_API_PAGE_BYTES (1u << 20)	     /* part of the model in one answer, plus at most one item */
#define LIMIT_API_ITEM_BYTES (2u << 20)	     /* larger items are shortened, because a page has to fit into a frame */
#define LIMIT_API_NAMES 256		     /* domains named in one such query */
#define LIMIT_API_FORWARDS 128		     /* clients that a worker connects to its member */
#define LIMIT_API_WORKER 160		     /* connections that clusterd accepts from one worker */
#define LIMIT_API_WATCHES 32		     /* watches per client */
#define LIMIT_JOIN_TOKENS 64		     /* valid join tokens */
#define LIMIT_POOL_CHECK_MS 180000	     /* enough to log in to a SAN and create a volume group */
#define LIMIT_REPOSITORY_PROBE_MS 300000     /* it may be far away, and has to be mounted */
#define LIMIT_API_PROBES 16		     /* probes and checks of pools, repositories and networks at a time */
#define LIMIT_YAML_DEPTH 32		     /* nested mappings and lists */
#define LIMIT_YAML_ANCHORS 256		     /* of one document */
#define LIMIT_YAML_EXPANDED_BYTES (2u << 20) /* of a document whose aliases are replaced by their values */
#define LIMIT_CLUSTER_FILE_SECRETS 4096	     /* passwords that come with the file of `cluster apply` */
#define LIMIT_POOL_DEVICES 16		     /* devices of a new volume group */
#define LIMIT_POOL_FACTS_NAMES 16384	     /* volumes that a host lists for `pool check` in one message */
#define LIMIT_POOL_DIRECTORY_ENTRIES 65536   /* files in one directory of a pool; more are an error */
#define LIMIT_POOL_QUEUE 1024	  /* waiting operations per pool; with more the pool counts as not answering */
#define LIMIT_LEASE_RECORDS 256	  /* records per volume; more mean that somebody retries endlessly */
#define LIMIT_LEASE_HOST_CHARS 64 /* host name in a lease record */
#define LIMIT_MANAGER_ACTIONS 512 /* actions per step of the leader's manager; the others follow in the next step */
#define LIMIT_AGENT_CHECKS 16	  /* concurrent migration checks per agent */
#define LIMIT_API_CHECKS 16	  /* the same per clusterd */
#define LIMIT_PROBE_BYTES (1ull << 30) /* data of one bandwidth test; 200 ms at 40 Gbit/s */
#define LIMIT_AGENT_CHANNELS_HELD 16   /* migration channels that wait until the goals contain their task */
#define LIMIT_API_REQUESTS 64	       /* unanswered proposals per client */
#define LIMIT_CONSOLE_QUEUE_BYTES                                                                                      \
	(2u << 20)			   /* unread output; then reading pauses (above the mark in lib/rpc/rpc.h)     \
					    */
#define LIMIT_CPG_WINDOW 128		   /* own messages that corosync has not delivered back yet */
#define LIMIT_CPG_BUNDLE_BYTES (64u << 10) /* messages of one turn of the loop are combined up to this size */
#define LIMIT_RFB_UPDATE_BYTES (64u << 20) /* one display update; 5120x2160 uncompressed pixels have 44 MB */
#define LIMIT_RFB_TEXT_BYTES (1u << 20)	   /* clipboard contents for or from a VNC viewer; the same limit as in QEMU */

/* What guests and users can make one host keep or run. */
#define LIMIT_LOG_FILE_BYTES (1u << 20) /* a log of a domain or a replica; its predecessor is kept, too */
#define LIMIT_GUEST_LOG_LINES 20	/* in a row, that one guest causes in the agent's log */
#define LIMIT_GUEST_LOG_LINE_MS 10000	/* time until it may cause one more */
#define LIMIT_DOMAIN_CORES 2		/* core dumps of one domain; a new one replaces the oldest */
#define LIMIT_DOMAIN_VIEWERS 16		/* connections to the console and the display of one domain */
#define LIMIT_REPOSITORY_QUERIES 32	/* gantry-backup processes for the users of one clusterd */
#define LIMIT_USER_REPOSITORY_QUERIES 8
#define LIMIT_FILE_RESTORES 4 /* those of them that run a virtual machine, for `backup files` */
#define LIMIT_USER_FILE_RESTORES 2
#define LIMIT_VOLUME_COPIES 8		      /* volumes that one agent copies at the same time; the others wait */
#define LIMIT_VOLUME_TASKS 32		      /* the same for its other work on volumes */
#define LIMIT_USER_CONNECTIONS 256	      /* to one clusterd with the tokens of one user, also over HTTPS */
#define LIMIT_IMAGE_MEMORY_BYTES (4ull << 30) /* of a qemu-img that reads an image from outside */

/* Downloads from URLs. */
#define LIMIT_DOWNLOAD_URL_CHARS 4096
#define LIMIT_DOWNLOAD_REDIRECTS 10
#define LIMIT_DOWNLOAD_ATTEMPTS 8	  /* in a row that get no further than an earlier one */
#define LIMIT_DOWNLOAD_SILENT_S 60	  /* a connection without data for this long is given up */
#define LIMIT_DOWNLOAD_BYTES (2ull << 40) /* of the file, also when it is unpacked */

/* Imports. */
#define LIMIT_IMPORTS 16	   /* that run on one host; a project gets half of them */
#define LIMIT_MAINTENANCE_STEPS 64 /* files in maintenance.d that a roll compares between the hosts */
#define LIMIT_IMPORT_STEPS 24	   /* lines of progress that a task keeps */
#define LIMIT_IMPORT_PLANS_KEPT 32 /* finished imports that keep their plans and steps */

/* Uploads and exports on one host. */
#define LIMIT_OVA_DISKS 4 /* of an exported domain: the places on IDE, which every platform and guest knows */
#define LIMIT_TRANSFERS 64
#define LIMIT_USER_TRANSFERS 16
#define LIMIT_TRANSFER_PART_BYTES (1u << 20)	   /* in one message */
#define LIMIT_TRANSFER_PARTS 32			   /* that wait for the host's disk */
#define LIMIT_TRANSFER_IDLE_MS (12u * 3600 * 1000) /* one that nobody continues for this long is deleted */

/* The audit log. */
#define LIMIT_AUDIT_LOG_DAYS 366		/* older entries are deleted */
#define LIMIT_AUDIT_LOG_BYTES (4ull << 30)	/* its file */
#define LIMIT_AUDIT_LOG_FREE_BYTES (256u << 20) /* space that it leaves on the disk, for the replicated log */
#define LIMIT_AUDIT_LOG_TEXT_CHARS 2048		/* details of an entry; the rest is cut off */
#define LIMIT_AUDIT_LOG_QUEUE 32768		/* entries that wait for the disk; further ones are only counted */
#define LIMIT_AUDIT_LOG_REFUSALS 100		/* refusals of one kind in a row; further ones are only counted */
#define LIMIT_AUDIT_LOG_REFUSAL_MS 300000	/* time until one more is recorded */
#define LIMIT_AUDIT_LOG_SCREENSHOT_MS 3600000	/* one entry stands for a client's screenshots of a domain so long */
#define LIMIT_AUDIT_LOG_SCREENSHOTS 256		/* such entries that a host remembers */
#define LIMIT_AUDIT_LOG_PAGE 1000		/* entries in one answer */
#define LIMIT_AUDIT_LOG_SCAN 100000		/* entries that are examined for one page */
#define LIMIT_AUDIT_LOG_FAULTS 50		/* that one host lists */
#define LIMIT_AUDIT_LOG_WORKERS 32		/* workers from which a member fetches at the same time */
#define LIMIT_AUDIT_LOG_QUERIES 64		/* unanswered queries per clusterd */

/* The usage history. */
#define LIMIT_USAGE_FREE_BYTES (256u << 20) /* nothing is added while its disk has less space, which the log needs */
#define LIMIT_USAGE_HELD 16384		    /* samples that an agent keeps for its clusterd; then it drops the oldest */
#define LIMIT_USAGE_MESSAGE 2048	    /* samples in a message to other members; a pull completes the last step */
#define LIMIT_USAGE_STEP (LIMIT_DOMAINS + LIMIT_HOSTS) /* samples of one step that a pull copies */
#define LIMIT_USAGE_WRITES 256 /* messages that wait for the disk; later ones are pulled again */
#define LIMIT_USAGE_QUERIES 32 /* questions that wait for the disk */

/* Repositories of backups. */
#define LIMIT_REPO_MARK_BYTES 4096
#define LIMIT_REPO_KEYS 256 /* the present one and all before it */
#define LIMIT_CLUSTER_BACKUP_BYTES (1u << 30)
#define LIMIT_PASSPHRASE_MIN_CHARS 12
#define LIMIT_PASSPHRASE_CHARS 1024
#define LIMIT_REPO_CHUNK_BYTES (64u << 20)
#define LIMIT_REPO_RECORD_BYTES (64u << 20) /* a backup without its chunks, or a list of chunks */
#define LIMIT_REPO_GC_CHUNKS (1u << 20)	    /* that one GC deletes; the next one deletes more */
/* Answers of S3 servers. */
#define LIMIT_LOCK_DAYS 400	       /* of backups in S3 */
#define LIMIT_S3_LIST_BYTES (8u << 20) /* 1000 objects, whose keys have at most 1024 characters */
#define LIMIT_S3_ERROR_BYTES (64u << 10)

/* Second factors and OpenID Connect. */
#define LIMIT_FACTORS 16 /* per user */
#define LIMIT_FACTOR_NAME_CHARS 64
#define LIMIT_FACTOR_SESSION_MS 900000 /* after a login, users can change their own factors for this long */
#define LIMIT_TOTP_SECRET_CHARS 104    /* 64 bytes in base32 */
#define LIMIT_TOTP_FAILURES 5	       /* wrong codes in a row; each further attempt has to wait */
#define LIMIT_TOTP_PAUSE_MS 30000      /* the first pause; each further one is twice as long */
#define LIMIT_TOTP_PAUSE_MAX_MS 3600000
#define LIMIT_KEY_BYTES 1023	      /* the ID of a security key, and its public key */
#define LIMIT_KEY_CHALLENGE_MS 300000 /* time to answer a challenge */
#define LIMIT_ORIGIN_CHARS 280	      /* https://NAME:PORT */
#define LIMIT_OIDC_NAME_CHARS 255     /* a subject, group, claim, label or client ID */
#define LIMIT_OIDC_CA_BYTES (32u << 10)
#define LIMIT_OIDC_REPLY_BYTES (256u << 10) /* one answer of the provider */
#define LIMIT_OIDC_REQUEST_MS 10000	    /* one request to the provider */
#define LIMIT_OIDC_RUN_MS 25000		    /* all requests of one step of a login */
#define LIMIT_OIDC_RUNS 16		    /* such steps at the same time */
#define LIMIT_OIDC_STARTS 128		    /* steps that begin within LIMIT_OIDC_STARTS_MS */
#define LIMIT_OIDC_ORIGIN_STARTS 30	    /* those of one address */
#define LIMIT_OIDC_ORIGIN_RUNS 4	    /* steps of one address at the same time */
#define LIMIT_OIDC_STARTS_MS 10000

/* Certificates. */
#define LIMIT_REVOKED_KEYS 1024 /* of former hosts; the oldest is forgotten */
#define LIMIT_CA_GENERATIONS 4	/* the CA and its predecessors, by which clients can still verify a host */
#define LIMIT_CERTIFICATE_NAMES 128
#define LIMIT_CERTIFICATE_TEXT_CHARS 255 /* of a name, a subject or an issuer */
#define LIMIT_PEM_BYTES (64u << 10)	 /* of a file with certificates or keys */

/* Notifications. */
#define LIMIT_NOTIFY_TARGETS 16
#define LIMIT_NOTIFY_RECIPIENTS 16 /* of one target */
#define LIMIT_NOTIFY_ADDRESS_CHARS 254
#define LIMIT_NOTIFY_CA_BYTES (16u << 10)
#define LIMIT_NOTIFY_OUTBOX 100 /* notices that wait for a server; then the oldest is dropped */
#define LIMIT_NOTIFY_TITLE_CHARS 200
#define LIMIT_NOTIFY_TEXT_BYTES (16u << 10)
#define LIMIT_NOTIFY_OF_KIND 20	   /* findings of one kind that are told one by one; the others are counted */
#define LIMIT_NOTIFY_REPORTED 4096 /* findings of all kinds */
#define LIMIT_NOTIFY_VERIFY_BYTES (16u << 20) /* output of `cluster verify` */
#define LIMIT_NOTIFY_VERIFY_MS 120000
#define LIMIT_NOTIFY_SEND_MS 60000 /* of one attempt */
#define LIMIT_NOTIFY_TEST_MS 20000 /* less than clients wait for an answer */

/* Passwords and tokens */
#define LIMIT_PASSWORD_BYTES 511 /* libxcrypt's maximum */
#define LIMIT_API_PASSWORDS 8	 /* requests of one user whose passwords wait to be hashed */
#define LIMIT_TOKEN_DAYS 3650	 /* lifetime of a token */
#define LIMIT_OWN_TOKEN_DAYS 365 /* of one that users create for themselves */
#define LIMIT_OWN_TOKENS 16	 /* users who have so many, not counting sessions, cannot create another one */

/* Clients without a valid token, of clusterd or over HTTPS. */
#define LIMIT_RPC_ANONYMOUS_QUEUE_BYTES (128u << 10) /* unsent bytes per client */
#define LIMIT_API_HTTPD 1152			     /* connections of gantry-httpd to clusterd */
#define LIMIT_API_USERS 192			     /* connections of all other users except root */
#define LIMIT_API_USER 48			     /* connections per user */
#define LIMIT_API_UNAUTHENTICATED_MS 30000	     /* time to send a valid token */
#define LIMIT_API_LOGINS 2	    /* passwords that are checked at the same time, because this needs much CPU time */
#define LIMIT_API_LOGINS_WAITING 64 /* unanswered logins */
#define LIMIT_LOGIN_FAILURES 5	    /* wrong passwords per address, or per user of the host; then logins have to wait */
#define LIMIT_LOGIN_USER_FAILURES 20 /* wrong passwords per user name; then each address can only try one at a time */
#define LIMIT_LOGIN_PAUSE_MS 60000   /* time until a wrong password is forgotten */
#define LIMIT_LOGIN_RECORDS 1024     /* stored login failures; the oldest are dropped first */
#define LIMIT_HTTPD_LOGIN_BYTES 4096 /* body of a login request */
#define LIMIT_HTTPD_BODIES_BYTES (64u << 20) /* bodies of all incomplete requests */
#define LIMIT_HTTPD_BODY_MS 30000	     /* time to receive a body */
#define LIMIT_HTTPD_UNAUTHENTICATED 256 /* connections; a new one replaces the oldest of the address with the most */
#define LIMIT_HTTPD_SITE_UNAUTHENTICATED 128	     /* connections per address or /64 */
#define LIMIT_HTTPD_UNAUTHENTICATED_BYTES (4u << 20) /* their request bodies */

/* Bug reports (docs/admin/bug-report.md). What exceeds a limit is left out, and the report names it. */
#define LIMIT_BUG_REPORT_BYTES (64u << 20)	 /* the compressed archive */
#define LIMIT_BUG_REPORT_TEXT_BYTES (256u << 20) /* the files of all hosts, which get equal shares */
#define LIMIT_BUG_REPORT_HOST_BYTES (16u << 20)	 /* the files of one host */
#define LIMIT_BUG_REPORT_HOST_FILES 256
#define LIMIT_BUG_REPORT_MS 300000
#define LIMIT_BUG_REPORT_SOURCE_MS 20000 /* for a host's files and commands, which are read concurrently */
#define LIMIT_BUG_REPORT_JOBS 4		 /* gantry-report processes of one daemon */
