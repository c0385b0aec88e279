/* The worst case, on the boot clock of the host that loses its quorum (L) and as the others (O) see it:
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
 *   O  45000     a confirmation by timeout may count, for a host with a watchdog (SELFFENCE_OTHERS_WAIT_MS)
 *
 * If only corosync ends while its host keeps running, clusterd notices at once, and tells the others.
 *
 *   L  0 ms      corosync is restarted or stopped; the last "quorate" has reached the agent (SELFFENCE_HEARTBEAT_MS)
 *   O  0         the others know that only corosync has ended: the host keeps its domains and is not fenced yet
 *   L  3500      a restarted corosync is usually in the ring again: nothing happened
 *   O  10000     where only half of the voters are left, they stop waiting (DEADLINE_RETURN_HALF_MS)
 *   L  20500     the HA domains are killed
 *   L  22500     and can no longer write
 *   O  23000     the others fence the host (DEADLINE_RETURN_MS)
 *
 * If corosync loses a host whose clusterd is still heard, the others begin to wait up to DEADLINE_KILL_MS later
 * (clusterd/core/member/node_ring.c). That only makes a confirmation by timeout later.
 *
 * The daemon keeps the countdown over a restart of the agent, so that a crash does not start it again. It pauses while
 * no clusterd is connected or no agent runs, except on a host with a watchdog (selffence_set_clusterd_present). */
#include "agent/core/selffence.h"

#include "lib/base/mutant.h"

void selffence_init(struct selffence *sf, uint64_t now_ms)
{
	*sf = (struct selffence){.last_quorate_ms = now_ms};
}

void selffence_set_has_watchdog(struct selffence *sf)
{
	sf->strict = true;
	sf->blind = false;
}

void selffence_set_clusterd_present(struct selffence *sf, bool present, uint64_t now_ms)
{
	if (sf->strict)
		return;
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
	sf->fenced = false;
}

bool selffence_check_quorum_timeout(struct selffence *sf, uint64_t now_ms)
{
	if (MUTANT(selffence_never))
		return false;
	if (!sf->blind && now_ms > sf->last_quorate_ms &&
	    now_ms - sf->last_quorate_ms >= SELFFENCE_KILL_MS * (MUTANT(selffence_late) ? 3 : 1))
		sf->fenced = true;
	return sf->fenced;
}

bool selffence_keeps_domains(const struct selffence *sf, uint64_t now_ms)
{
	return sf->confirmed_ms && !sf->fenced &&
	       (sf->blind ? sf->blind_since_ms : now_ms) < sf->last_quorate_ms + SELFFENCE_KILL_MS;
}

void selffence_resume(struct selffence *sf, const struct selffence_record *record, bool has_watchdog, uint64_t now_ms)
{
	selffence_init(sf, now_ms);
	/* The boot clock never goes back: a record from the future is not of this boot. */
	if (record->confirmed_ms && record->confirmed_ms <= now_ms && record->counted_ms <= now_ms) {
		sf->confirmed_ms = record->confirmed_ms;
		sf->last_quorate_ms = has_watchdog ? record->confirmed_ms : now_ms - record->counted_ms;
	}
	if (has_watchdog)
		selffence_set_has_watchdog(sf);
	selffence_set_clusterd_present(sf, false, now_ms);
}

bool selffence_update_record(const struct selffence *sf, uint64_t now_ms, struct selffence_record *record)
{
	uint64_t until_ms = sf->blind ? sf->blind_since_ms : now_ms;
	uint64_t counted_ms = until_ms > sf->last_quorate_ms ? until_ms - sf->last_quorate_ms : 0;

	counted_ms -= counted_ms % SELFFENCE_HEARTBEAT_MS;
	if (record->confirmed_ms == sf->confirmed_ms && record->counted_ms == counted_ms)
		return false;
	*record = (struct selffence_record){sf->confirmed_ms, counted_ms};
	return true;
}
