/* clusterd's API: finding domains by name, and the maximum length of names and texts. */
#include "tests/unit/clusterd_api_fixture.h"

static void rename_domain(struct client *c, uint64_t id, const char *old, const char *name)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdDomainRename rename = GANTRY__CMD_DOMAIN_RENAME__INIT;

	rename.domain = (char *)old;
	rename.name = (char *)name;
	command.body_case = GANTRY__COMMAND__BODY_DOMAIN_RENAME;
	command.domain_rename = &rename;
	propose(c, id, &command);
}

/* Somebody gives his own domain the name of another one while that one's end is on its way. */
static void test_domain_name_is_resolved_at_request_time(void **state)
{
	static const char *const names[] = {"victim", "mine"};
	Gantry__Command create = GANTRY__COMMAND__INIT, undefine = GANTRY__COMMAND__INIT;
	Gantry__CmdDomainCreate created = GANTRY__CMD_DOMAIN_CREATE__INIT;
	Gantry__CmdDomainUndefine undefined = GANTRY__CMD_DOMAIN_UNDEFINE__INIT;
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	struct client c;

	create.body_case = GANTRY__COMMAND__BODY_DOMAIN_CREATE;
	create.domain_create = &created;
	created.spec = &spec;
	spec.memory_bytes = 64 << 20;
	spec.vcpus = spec.max_vcpus = 1;
	for (int i = 0; i < 2; i++) {
		char uuid[] = "11111111-1111-4111-8111-111111111110";

		uuid[35] += (char)i;
		spec.uuid = uuid;
		spec.name = (char *)names[i];
		command_now(&create);
	}
	w.hold = true;
	open_unix(&c);
	rename_domain(&c, 1, "victim", "old");
	rename_domain(&c, 2, "mine", "victim");
	undefined.domain = (char *)"mine";
	undefine.body_case = GANTRY__COMMAND__BODY_DOMAIN_UNDEFINE;
	undefine.domain_undefine = &undefined;
	propose(&c, 3, &undefine);
	UNTIL(w.n_held == 3);
	for (size_t i = 0; i < 3; i++)
		apply(&w.held[i].packed, w.held[i].cb, w.held[i].data);
	assert_int_equal(w.model.state->n_domains, 1);
	assert_string_equal(w.model.state->domains[0]->spec->name, "old");
	drop_client(&c);
}

/* What the model says about others is told to root, and not to users who may not see them. */
static void test_error_does_not_leak_names_of_other_users_domains(void **state)
{
	static const char *const want[] = {"already used by domain '(not yours)'", "already used by domain 'victim'"};
	static char *rights[] = {(char *)"create", (char *)"network"};
	Gantry__Nic nic = GANTRY__NIC__INIT, *nics = &nic;
	Gantry__Command create = GANTRY__COMMAND__INIT, role_create = GANTRY__COMMAND__INIT;
	Gantry__CmdDomainCreate created = GANTRY__CMD_DOMAIN_CREATE__INIT;
	Gantry__CmdRoleCreate added = GANTRY__CMD_ROLE_CREATE__INIT;
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPropose p = GANTRY__CTL_PROPOSE__INIT;
	Gantry__Role role = GANTRY__ROLE__INIT;
	struct client c;

	role.name = (char *)"maker";
	role.rights = rights;
	role.n_rights = 2;
	added.role = &role;
	role_create.body_case = GANTRY__COMMAND__BODY_ROLE_CREATE;
	role_create.role_create = &added;
	command_now(&role_create);
	add_anna("maker");
	spec.name = (char *)"victim";
	spec.uuid = (char *)"11111111-1111-4111-8111-111111111110";
	spec.memory_bytes = 64 << 20;
	spec.vcpus = spec.max_vcpus = 1;
	nic.mac = (char *)"00:16:3e:00:00:01";
	spec.nics = &nics;
	spec.n_nics = 1;
	created.spec = &spec;
	create.body_case = GANTRY__COMMAND__BODY_DOMAIN_CREATE;
	create.domain_create = &created;
	command_now(&create);
	spec.name = (char *)"mine";
	spec.uuid = (char *)"11111111-1111-4111-8111-111111111111";
	p.command = &create;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m.propose = &p;
	open_unix(&c);
	for (int i = 0; i < 2; i++) {
		const Gantry__CommandResult *result;

		request_as(&c, i == 0 ? SECRET : "", &m);
		result = result_of(&c);
		assert_int_equal(result->status, STATUS(EXISTS));
		if (!strstr(result->text, want[i]))
			fail_msg("%s", result->text);
	}
	drop_client(&c);
}

/* Who has one domain must not fill the cluster's state. */
static void test_command_strings_have_length_limits(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHaSet ha = GANTRY__CMD_HA_SET__INIT;
	Gantry__HaPolicy policy = GANTRY__HA_POLICY__INIT;
	Gantry__CmdLabelSet labels = GANTRY__CMD_LABEL_SET__INIT;
	char text[LIMIT_PATH_CHARS + 2], *texts[] = {(char *)"a=b", text};
	struct client c;

	memset(text, 'x', sizeof(text));
	text[sizeof(text) - 1] = '\0';
	open_unix(&c);
	command.body_case = GANTRY__COMMAND__BODY_HA_SET;
	command.ha_set = &ha;
	ha.policy = &policy;
	policy.ready_address = text;
	propose(&c, 1, &command);
	EXPECT_ERROR(&c, BAD_DATA, "'ready_address' has more than 1024 characters");
	command.body_case = GANTRY__COMMAND__BODY_LABEL_SET;
	command.label_set = &labels;
	labels.labels = texts;
	labels.n_labels = 2;
	propose(&c, 2, &command);
	EXPECT_ERROR(&c, BAD_DATA, "'labels'");
	labels.n_labels = 1;
	command.client = text;
	propose(&c, 3, &command);
	EXPECT_ERROR(&c, BAD_DATA, "'client'");
	assert_int_equal(w.n_proposed, 0);
	text[LIMIT_PATH_CHARS] = '\0';
	propose(&c, 4, &command);
	result_of(&c);
	assert_int_equal(w.n_proposed, 1);
	drop_client(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_domain_name_is_resolved_at_request_time, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_error_does_not_leak_names_of_other_users_domains, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_command_strings_have_length_limits, set_up, tear_down),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
