/* Deliberate bugs that gantry-sim must find. MUTANT(x) is true only in gantry-sim-mutant (GANTRY_MUTANTS), for the
 * selected bug. In shipped programs it is the constant false, so nothing of it is compiled (see check_sim.py). */
#pragma once

/* name, description of the bug */
#define MUTANT_LIST(X)                                                                                                 \
	X(ack_before_fsync, "an entry is acknowledged before it is durable")                                           \
	X(commit_one_ack_short, "an entry is committed with one acknowledgement too few")                              \
	X(apply_before_commit, "an entry is applied when it is durable on this host, before a quorum has it")          \
	X(sync_one_vote_short, "the sync is decided with one statement too few")                                       \
	X(establish_one_vote_short, "an epoch begins with one adoption too few")                                       \
	X(shortest_log_wins, "the least advanced log wins the sync")                                                   \
	X(tail_not_cut, "entries that conflict with the winner's log are not removed")                                 \
	X(accepted_epoch_not_raised, "the new epoch is not accepted, so it can be assigned twice")                     \
	X(incomplete_log_votes, "a host that has lost its log takes part in the sync")                                 \
	X(mark_outlives_adoption, "a host that has copied the log keeps the mark of a lost log on its disk")           \
	X(alone_without_confirmation,                                                                                  \
	  "half of the voters continue alone without confirmation that the others are dead")                           \
	X(alone_after_restart, "a newly started process seeks the fence confirmation for continuing alone")            \
	X(stale_epoch_obeyed, "messages of an older epoch are accepted in the new one")                                \
	X(sent_counts_as_acked, "a leader with direct connections counts sent entries as acknowledged")                \
	X(retry_applied_twice, "the request ids of clients are not kept: a retry is applied again")                    \
	X(result_not_kept, "a refused request is not recorded: its retry may be applied")                              \
	X(restart_before_fencing, "a lost host's domains start elsewhere before it is confirmed dead")                 \
	X(failed_fence_counts, "a failed fence run counts as a confirmation")                                          \
	X(fence_storm, "a side without a quorum fences all other hosts")                                               \
	X(fence_without_checking, "a host that has returned is fenced anyway")                                         \
	X(fence_without_grace, "a lost host that is on is switched off at once")                                       \
	X(failover_forgets_domain, "one of a dead host's domains keeps its dead owner")                                \
	X(abort_after_commit, "ABORT is accepted after COMMIT")                                                        \
	X(generation_not_checked, "the agent accepts a QEMU of any generation, and restarts one that has ended")       \
	X(old_goals_obeyed, "clusterd sends goals without a quorum, and the agent accepts goals older than its own")   \
	X(source_goes_on, "the source continues its guest without waiting for the decision")                           \
	X(destination_before_commit, "the destination continues the guest when its image is complete, before COMMIT")  \
	X(source_survives_commit, "the source QEMU is not killed after COMMIT")                                        \
	X(abort_keeps_destination, "the destination QEMU is not killed after ABORT")                                   \
	X(memory_killed_at_commit, "the source QEMU is killed at COMMIT although it still has memory of the guest")    \
	X(memory_source_goes_on, "the source of a post-copy migration continues its guest after COMMIT")               \
	X(post_copy_done_early, "a post-copy migration is done when the guest runs, before all memory has arrived")    \
	X(selffence_late, "the self-fence ends after the deadline of the watchdog or of the other hosts")              \
	X(selffence_never, "a host without a quorum never ends its domains")                                           \
	X(isolation_stops_all, "a host without a quorum ends all of its HA domains, as release 1.0 does")              \
	X(heartbeats_not_checked, "an expired watchdog confirms a host dead whose heartbeats the voters still accept") \
	X(one_heartbeat_suffices, "a host feeds its watchdog while any voter accepts its heartbeats")                  \
	X(timeout_always_confirms,                                                                                     \
	  "an expired watchdog confirms a host dead even if it returned meanwhile, had its self-fence "                \
	  "off, or was half of the voters")                                                                            \
	X(disarmed_acts, "the leader fences and restarts while automatic action is off")                               \
	X(cordon_forgotten, "a cordoned host gets new domains")                                                        \
	X(placed_on_absent, "the leader starts domains on hosts that are online in the model but not members")         \
	X(lease_without_confirmation,                                                                                  \
	  "clusterd moves a lost host's domains without a fence confirmation, and the leases allow it")                \
	X(starts_without_leases, "a domain is started before its leases are taken")                                    \
	X(end_not_awaited, "the leases of a QEMU are released while its process is still ending")                      \
	X(adopted_not_queried, "a new agent does not query the state of the QEMUs that it finds")                      \
	X(offer_forgotten, "a source that has offered its leases continues when QEMU resumes it")                      \
	X(resumes_before_its_leases, "after ABORT the source runs before it has its leases again")                     \
	X(destination_runs_unleased, "after COMMIT the destination runs without leases")                               \
	X(shutdown_requested_once, "a guest that missed the shutdown request does not get another one")                \
	X(start_not_retried, "a start that failed for a temporary reason is not repeated")                             \
	X(crash_not_noticed, "a QEMU that has ended counts as running")                                                \
	X(new_agent_lets_run, "an agent without goals never ends domains, however long the quorum is missing")         \
	X(level_without_the_absent, "the feature level is raised although a host that is off does not support it")     \
	X(change_not_reported, "a changed goal of a domain is not sent to its agent")                                  \
	X(sleeps_full, "a host with domains is switched off to save power")                                            \
	X(sleeps_below_quorum, "hosts are switched off although the others could not lose one more")                   \
	X(balance_without_rest, "balancing ignores that it has just moved a domain, or failed to")                     \
	X(drain_forgets_failures, "a drain repeats failed migrations to the same host")                                \
	X(degraded_destination, "domains migrate from a healthy host to a degraded one")                               \
	X(evacuation_without_hold, "a host is evacuated as soon as it is degraded")                                    \
	X(evacuation_returns, "a domain is evacuated to the host that it has just left")                               \
	X(rules_ignored, "the planner ignores the placement rules")                                                    \
	X(roll_forgotten, "a new leader does not continue the rolling maintenance")                                    \
	X(expelled_host_votes, "a host that was given up continues with its old log when it returns")                  \
	X(lease_endless, "a worker's lease never ends")                                                                \
	X(lease_from_reply, "a worker's lease begins when the answer arrives, not when its ping was sent")             \
	X(lease_unechoed, "a member grants leases without having heard from the others")                               \
	X(lost_worker_obeys, "a worker that is lost or being fenced gives its agent goals")                            \
	X(worker_stays, "a worker keeps waiting for a member that is silent or has no quorum")                         \
	X(worker_never_lost, "a worker that no member hears stays online")                                             \
	X(workers_not_awaited, "a new leader gives the workers no time to find a member")                              \
	X(worker_restart_fenced, "a worker is fenced while its clusterd restarts")                                     \
	X(worker_agent_ignored, "a worker without clusterd is lost although its agent answers")                        \
	X(worker_has_one_link, "a worker knows only the first link of each member")                                    \
	X(dead_worker_returns, "a worker that was switched off is online again because of an earlier ping")            \
	X(recovery_ignores_workers, "a recovery continues with a log that lacks what a worker has obeyed")             \
	X(demoted_in_one_step, "a demoted host deletes its log before the others know that it has no vote")            \
	X(replica_old_starts, "a domain starts from an old replica of its volume")                                     \
	X(replica_sides_stay, "a domain that starts on the other host still writes to the first one's replica")        \
	X(migrates_to_old_replica, "a migration continues although the replica at its destination is old")             \
	X(new_replica_current, "a new replica of a written volume is current before it has the content")               \
	X(stale_replica_stands_in, "an old replica takes the place of one whose disk has failed")                      \
	X(superblock_ignored, "an image that was replaced or rolled back counts as the replica")                       \
	X(loss_of_earlier_end, "the loss of an asynchronous replica is not measured again when its domain ends")       \
	X(replica_ack_one, "a write is acknowledged when one of the two replicas has it")                              \
	X(replica_alone_unasked, "a host writes its replica alone before the log calls the other one old")             \
	X(replica_alone_by_stale_state, "a host writes its replica alone because the other one was old before")        \
	X(replica_equal_too_early, "a replica is called equal while it still lacks writes")

/* The same for tests/unit/storage/backup/test_repo_model.c. */
#define REPO_MUTANT_LIST(X)                                                                                            \
	X(gc_reads_once, "a GC does not read the backups again before it deletes")                                     \
	X(gc_ignores_runs, "a GC does not wait for the runs that may use a chunk")                                     \
	X(round_ignored, "a run uses the name of a chunk that is about to be deleted")                                 \
	X(publish_unchecked, "a run does not notice that others have ended it")                                        \
	X(unsure_run_ends, "a run ends although its backup may still appear")

/* The same for tests/unit/storage/replica/test_replica_core.c. */
#define REPLICA_MUTANT_LIST(X)                                                                                         \
	X(mark_not_awaited, "a write begins before its part is in the map")                                            \
	X(alone_without_permission, "a primary completes writes alone as soon as the other side is lost")              \
	X(late_permission, "a permission counts that was given before both sides were equal")                          \
	X(permission_kept, "a permission still counts after both sides were equal")                                    \
	X(alone_not_unsent, "what was written alone is not sent when the other side returns")                          \
	X(other_map_ignored, "the parts in the other side's map are not sent")                                         \
	X(equal_too_early, "both sides count as equal before everything was sent")                                     \
	X(touched_cleared, "the map loses parts that were written during the flush")                                   \
	X(flush_not_held, "a flush is complete although the other side still lacks something")                         \
	X(flush_spared, "a flush does nothing although a write before it was not durable")                             \
	X(detach_unequal, "a primary gives up its disk although the other side lacks something")                       \
	X(diskless_without_permission, "a primary completes writes without its disk before the log knows")             \
	X(diskless_write_cached, "a write that only the other side has is not durable")                                \
	X(ranges_not_locked, "overlapping writes run at the same time")                                                \
	X(orphans_forgotten, "a new client or primary does not wait for what a former one has begun")

/* The same for tests/unit/clusterd/model/test_peers_random.c. */
#define PEER_MUTANT_LIST(X)                                                                                            \
	X(commit_unreleased, "the destination commits before the source has released the domain")                      \
	X(silence_aborts, "a source in doubt keeps the domain when its peer does not answer")                          \
	X(late_refusal_aborts, "a source in doubt takes a refusal for the outcome")                                    \
	X(doubt_aborted, "a source in doubt can abort")                                                                \
	X(doubt_ends_with_guest, "a domain in doubt is restarted when its guest or its host has died")                 \
	X(doubt_not_held, "users can stop and start a domain in doubt")                                                \
	X(taken_is_aborted, "a migration that fails after its commit is reported as aborted")                          \
	X(waiting_is_arrived, "the source deletes the domain before the destination has committed")

#define MUTANT_ENUM(name, description) MUTANT_##name,
#define ALL_MUTANTS(X) MUTANT_LIST(X) REPO_MUTANT_LIST(X) REPLICA_MUTANT_LIST(X) PEER_MUTANT_LIST(X)
enum mutant { ALL_MUTANTS(MUTANT_ENUM) MUTANT_COUNT };
#undef MUTANT_ENUM

#ifdef GANTRY_MUTANTS
/* The selected bug; MUTANT_COUNT: none. */
extern enum mutant mutant_chosen;
#define MUTANT(name) (mutant_chosen == MUTANT_##name)
#else
#define MUTANT(name) false
#endif
