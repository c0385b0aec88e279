#include "lib/view/domain_summary.h"

#include <string.h>

#include "lib/cluster/objective.h"

#define SEPARATORS " ,"

static void append_if_new(json_t *list, json_t *address)
{
	for (size_t i = 0; i < json_array_size(list); i++)
		if (json_equal(json_array_get(list, i), address)) {
			json_decref(address);
			return;
		}
	json_array_append_new(list, address);
}

/* text: such as "10.0.0.5/24 fd00::5". */
static void append_addresses(json_t *list, const char *text, bool ipv6)
{
	for (; *(text += strspn(text, SEPARATORS)); text += strcspn(text, SEPARATORS)) {
		size_t len = strcspn(text, SEPARATORS "/");

		if (memchr(text, ':', len) ? ipv6 : !ipv6 && memchr(text, '.', len))
			append_if_new(list, json_stringn(text, len));
	}
}

json_t *domain_summary_addresses(const Gantry__Domain *d, const Gantry__DomainReport *report)
{
	json_t *list = json_array();

	for (int ipv6 = 0; ipv6 <= 1; ipv6++) {
		for (size_t i = 0; report && i < report->n_guest_addresses; i++)
			append_addresses(list, report->guest_addresses[i], ipv6);
		if (d->spec->cloud_init)
			append_addresses(list, d->spec->cloud_init->address, ipv6);
		for (size_t i = 0; i < d->spec->n_nics; i++)
			append_addresses(list, d->spec->nics[i]->ip, ipv6);
	}
	return list;
}

uint64_t domain_summary_last_backup_ms(const Gantry__Domain *d)
{
	const Gantry__BackupRecord *last = objective_newest_backup(d);

	return last ? last->good_ms : 0;
}
