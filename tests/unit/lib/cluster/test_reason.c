/* Reasons: codes in the cluster's state, words for people. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lib/cluster/reason.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define CODE(x) GANTRY__REASON_CODE__REASON_##x
#define ARGS(...)                                                                                                      \
	(const char *const[])                                                                                          \
	{                                                                                                              \
		__VA_ARGS__, NULL                                                                                      \
	}

static void test_reason_codes_format_their_arguments(void **state)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	pb_set_string(&d->reason, "as it was");
	reason_show(d);
	assert_string_equal(d->reason, "as it was");
	d->why = PB_NEW(Gantry__Reason, gantry__reason__init);
	reason_add(d->why, CODE(CRASHED), ARGS("web1", "hostA", "QEMU died"));
	reason_add(d->why, CODE(RESTARTED_OFTEN), ARGS("3"));
	reason_add(d->why, CODE(TEXT), ARGS("$1 is no argument"));
	reason_show(d);
	assert_string_equal(d->reason, "web1 crashed on hostA: QEMU died; it was restarted 3 times in a row: find "
				       "the cause, then start it; $1 is no argument");
	gantry__domain__free_unpacked(d, NULL);
}

/* Of one code; the arguments are a, b, c... Owner: caller. */
static char *words_of(Gantry__ReasonCode code, bool as_0_1)
{
	char *args[] = {"a", "b", "c", "d", "e", "f", "g", "h", "i"};
	Gantry__Reason why = GANTRY__REASON__INIT;

	why.n_codes = 1;
	why.codes = &code;
	why.n_args = ARRAY_SIZE(args);
	why.args = args;
	return reason_words(&why, as_0_1);
}

static void test_every_reason_code_has_message(void **state)
{
	const ProtobufCEnumDescriptor *codes = &gantry__reason_code__descriptor;

	for (unsigned i = 0; i < codes->n_values; i++) {
		_cleanup_free_ char *words = words_of(codes->values[i].value, false);

		if (!*words || strchr(words, '$'))
			fail_msg("%s says '%s'", codes->values[i].name, words);
	}
}

/* Its hosts compare their state with ours: this list never changes. */
static void test_release_0_1_finds_its_own_words(void **state)
{
	static const struct {
		Gantry__ReasonCode code;
		const char *words;
	} rows[] = {
		{CODE(CRASHED), "a crashed on b: c"},
		{CODE(HUNG), "a hung on b: c"},
		{CODE(GUEST_ENDED), "a on b: c"},
		{CODE(GUEST_SHUT_DOWN), "a on b: the guest shut down"},
		{CODE(ENDED), "a ended on b: c"},
		{CODE(ENDED_BY_HOST), "a ended on b: its host ended it"},
		{CODE(START_FAILED), "a could not be started on b: c"},
		{CODE(DISKS_FAILED), "the disks of a could not be worked on by b: c"},
		{CODE(MEMORY_LOST), "memory of a was lost on its way from b to c: d"},
		{CODE(QUARANTINED), "quarantine: a died in a row, each soon after it began to run there; if it is not "
				    "to blame, start it ('clusterctl start b')"},
		{CODE(HOST_DEAD), "a died (b)"},
		{CODE(HOST_CONFIRMED_OFF), "a died (confirmed by hand: it is off)"},
		{CODE(HOST_GIVEN_UP), "a died (given up by a person ('cluster recover'))"},
		{CODE(HOST_LEFT_OUT), "a died (proven off before half of the voters went on alone)"},
		{CODE(RESTARTED_OFTEN), "it was restarted a times in a row: look for the cause, then start it"},
		{CODE(NO_OTHER_HOST), "no other host can take it: a"},
		{CODE(DISCARD_INSTEAD), "'clusterctl start --discard a' boots it instead"},
		{CODE(WAITS_FOR_HOST), "it is not HA: it starts when its host is back"},
		{CODE(NOT_HA), "it is not HA: start it by hand"},
		{CODE(BEING_DESTROYED), "is being destroyed"},
		{CODE(BEING_SHUT_DOWN), "is being shut down"},
		{CODE(BEING_SAVED), "is saved"},
		{CODE(BEING_REVERTED), "goes back to a snapshot"},
		{CODE(HOST_BUSY), "waits: a has b migrations under way"},
		{CODE(HOST_BUSY_BEHIND), "waits behind c others: a has b migrations under way"},
		{CODE(MEMORY_CHANGED), "a has b MiB"},
		{CODE(VCPUS_CHANGED), "a has b vCPUs"},
		{CODE(DISK_ATTACHED), "a has disk b (c/d)"},
		{CODE(FILE_ATTACHED), "a has disk b (c)"},
		{CODE(DISK_DETACHED), "a has no disk b any more"},
		{CODE(DISC_INSERTED), "a has another disc in b"},
		{CODE(DISC_EJECTED), "a has no disc in b"},
		{CODE(NIC_ATTACHED), "a has NIC b (c)"},
		{CODE(NIC_DETACHED), "a has no NIC b (c) any more"},
		{CODE(DOMAIN_STOPPED), "the domain was stopped"},
		{CODE(CANCELLED), "it was cancelled"},
		{CODE(CREATE_FAILED), "b"},
		{CODE(DELETE_FAILED), "b"},
		{CODE(MAKER_DIED), "a died while it made the volume"},
		{CODE(HOST_NOT_SEEN), "it has not been seen yet"},
		{CODE(FENCE_ASKED), "a person asked for it"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *words = words_of(rows[i].code, true);

		assert_string_equal(words, rows[i].words);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_reason_codes_format_their_arguments),
		cmocka_unit_test(test_every_reason_code_has_message),
		cmocka_unit_test(test_release_0_1_finds_its_own_words),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
