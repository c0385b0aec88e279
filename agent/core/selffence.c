/* The worst case of a guarded host, on the boot clock of the host that loses its quorum (L) and as the others (O) see
 * it:
 *
 *   L  0 ms      L hears the others for the last time
 *   O  >= 0      the others miss L, not earlier than L missed them: they begin to wait
 *   L  5000      clusterd says "quorate" for the last time: its corosync hung and reported no loss (DEADLINE_HEARD_MS)
 *   L  5500      that heartbeat has reached the agent (SELFFENCE_HEARTBEAT_MS): the countdown begins
 *   L  25500     after SELFFENCE_KILL_MS the HA domains are killed
 *   L  27500     the last write of a killed QEMU has reached the storage or never will (SELFFENCE_KILL_TAKES_MS)
 *   L  25500     the latest keepalive of the watchdog; earlier if the agent hung
 *   L  35500     the watchdog resets the host (SELFFENCE_WATCHDOG_MS)
 *   L  37500     in the worst case (SELFFENCE_WATCHDOG_LATE_MS)
 *   O  45000     a confirmation by timeout may count (SELFFENCE_OTHERS_WAIT_MS)
 *
 * A heartbeat that half of the voters accept begins the countdown again, from the time at which it was sent. The others
 * count the timeout only if a majority of the voters has accepted none during it (node_heartbeats.c), and each half
 * shares a voter with each majority.
 *
 * The daemon keeps the countdowns over a restart of the agent, so that a crash does not start them again. */
#include "agent/core/selffence.h"

#include <stdcountof.h>

#include "lib/base/mutant.h"

#define HEARTBEATS_AFTER_MS (3 * SELFFENCE_HEARTBEAT_MS)

void selffence_init(struct selffence *sf, uint64_t now_ms)
{
	*sf = (struct selffence){.last_quorate_ms = now_ms, .renewed_ms = now_ms};
}

bool selffence_is_watchdog_used(const Gantry__SelfFenceGoal *goal, bool disarmed)
{
	return !disarmed && !(goal && goal->watchdog_unused);
}

/* The others rely on the watchdog only after this host has confirmed the change, which needs a quorum. */
void selffence_set_guarded(struct selffence *sf, bool guarded, uint64_t now_ms)
{
	if (guarded && !sf->guarded)
		sf->renewed_ms = now_ms;
	sf->guarded = guarded;
}

void selffence_set_clusterd_present(struct selffence *sf, bool present, uint64_t now_ms)
{
	if (!present && !sf->blind)
		sf->blind_since_ms = now_ms;
	if (present && sf->blind && now_ms > sf->blind_since_ms)
		sf->last_quorate_ms += now_ms - sf->blind_since_ms;
	sf->blind = !present;
}

void selffence_on_quorum_heartbeat(struct selffence *sf, bool quorate, uint64_t now_ms)
{
	if (!quorate)
		return;
	if (now_ms > sf->last_quorate_ms)
		sf->last_quorate_ms = now_ms;
	sf->confirmed_ms = now_ms;
	sf->ever_quorate = true;
	sf->fenced = sf->expired = false;
}

void selffence_on_heartbeat_accepted(struct selffence *sf, const Gantry__SelfFenceGoal *goal, uint32_t node_id,
				     uint64_t sent_ms)
{
	size_t votes = 0;

	for (size_t i = 0; i < goal->n_voters && i < countof(sf->accepted); i++) {
		typeof(sf->accepted[0]) *voter = &sf->accepted[i];

		if (goal->voters[i]->node_id == node_id && (voter->node_id != node_id || voter->sent_ms < sent_ms))
			*voter = (typeof(*voter)){node_id, sent_ms};
		votes += voter->node_id == goal->voters[i]->node_id && voter->sent_ms >= sent_ms;
	}
	if (MUTANT(one_heartbeat_suffices))
		votes *= goal->n_voters;
	if (votes && 2 * votes >= goal->n_voters && !sf->expired && sent_ms > sf->renewed_ms)
		sf->renewed_ms = sent_ms;
}

static uint64_t countdown_end_ms(uint64_t from_ms)
{
	return MUTANT(selffence_never) ? UINT64_MAX : from_ms + SELFFENCE_KILL_MS * (MUTANT(selffence_late) ? 3 : 1);
}

uint64_t selffence_feed_until_ms(const struct selffence *sf)
{
	if (!sf->guarded)
		return UINT64_MAX;
	if (sf->expired)
		return 0;
	return countdown_end_ms(sf->confirmed_ms > sf->renewed_ms ? sf->confirmed_ms : sf->renewed_ms);
}

bool selffence_check_quorum_timeout(struct selffence *sf, uint64_t now_ms)
{
	sf->fenced |= !sf->blind && now_ms >= countdown_end_ms(sf->last_quorate_ms);
	sf->expired |= now_ms >= selffence_feed_until_ms(sf);
	return sf->fenced || selffence_is_expelled(sf);
}

bool selffence_is_expelled(const struct selffence *sf)
{
	return sf->guarded && sf->expired;
}

bool selffence_is_renewed(const struct selffence *sf, uint64_t now_ms)
{
	return !sf->guarded || (!sf->expired && now_ms < sf->renewed_ms + SELFFENCE_KILL_MS / 2);
}

/* No domain that waits for a fence justifies the end of another one. Without heartbeats a guarded host also ends those
 * that wait, even if no quorum exists that could start them. */
bool selffence_keeps_domains(const struct selffence *sf, const struct selffence_guests *guests)
{
	if (!sf->confirmed_ms || selffence_is_expelled(sf))
		return false;
	return guests->running || (sf->guarded && guests->stranded) || (!guests->fenced && !guests->waiting);
}

bool selffence_needs_heartbeats(const struct selffence *sf, uint64_t now_ms)
{
	return now_ms >= sf->confirmed_ms + HEARTBEATS_AFTER_MS;
}

void selffence_resume(struct selffence *sf, const struct selffence_record *record, uint64_t now_ms)
{
	selffence_init(sf, now_ms);
	/* The boot clock never goes back: a record from the future is not of this boot. */
	if (record->confirmed_ms && record->confirmed_ms <= now_ms && record->counted_ms <= now_ms) {
		sf->confirmed_ms = record->confirmed_ms;
		sf->last_quorate_ms = now_ms - record->counted_ms;
		sf->fenced = record->counted_ms >= SELFFENCE_KILL_MS;
		sf->guarded = record->renewed_ms <= now_ms;
		sf->renewed_ms = sf->guarded ? record->renewed_ms : now_ms;
	}
	selffence_set_clusterd_present(sf, false, now_ms);
}

bool selffence_update_record(const struct selffence *sf, uint64_t now_ms, struct selffence_record *record)
{
	uint64_t until_ms = sf->blind ? sf->blind_since_ms : now_ms;
	uint64_t counted_ms = until_ms > sf->last_quorate_ms ? until_ms - sf->last_quorate_ms : 0;
	uint64_t renewed_ms = sf->guarded ? sf->renewed_ms : UINT64_MAX;

	counted_ms -= counted_ms % SELFFENCE_HEARTBEAT_MS;
	if (record->confirmed_ms == sf->confirmed_ms && record->counted_ms == counted_ms &&
	    record->renewed_ms == renewed_ms)
		return false;
	*record = (struct selffence_record){sf->confirmed_ms, counted_ms, renewed_ms};
	return true;
}
