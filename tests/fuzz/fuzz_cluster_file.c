/* The file of `cluster apply`: any text gives a plan or an error that names the file, and neither has the
 * cluster's password. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/cluster_file/cluster_diff.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define PASSWORD "q7-stored-password-Zx"

/* One of each thing that a file can name. */
static Gantry__ClusterModel *cluster(void)
{
	static const char text[] =
		"{\"cluster_name\": \"lab\", \"hosts\": [{\"name\": \"a\", \"labels\": [\"rack=r1\"], \"fence\": "
		"[{\"agent\": \"fence_lab\", \"params\": [{\"key\": \"password\", \"value\": \"" PASSWORD
		"\", \"secret\": "
		"true}]}]}], "
		"\"domains\": [{\"spec\": {\"name\": \"web1\"}, \"labels\": [\"tier=db\"]}], \"pools\": [{\"name\": "
		"\"vms\", \"target\": \"/srv\"}], \"rules\": [{\"name\": \"r\", \"kind\": \"hosts\", \"who\": "
		"[\"web1\"], "
		"\"hosts\": [\"a\"]}]}";
	ProtobufCMessage *m = NULL;
	json_t *json = json_loads(text, 0, NULL);

	if (!json || pbjson_to_message(json, &gantry__cluster_model__descriptor, &m, NULL) < 0)
		abort();
	json_decref(json);
	return (Gantry__ClusterModel *)m;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static Gantry__ClusterModel *now;
	_cleanup_free_ char *text = str_printf("%.*s", (int)size, size ? (const char *)data : "");
	Gantry__ClusterFileSecret given = GANTRY__CLUSTER_FILE_SECRET__INIT, *secrets[] = {&given};
	Gantry__CtlClusterFile request = GANTRY__CTL_CLUSTER_FILE__INIT;
	struct cluster_diff *diff = NULL;
	struct buf shown = {0};
	struct err err = {0};

	if (!now)
		now = cluster();
	given.source = (char *)"ask";
	given.value = (char *)"3031323334353637383961626364656630313233343536373839616263646566";
	request.file = (char *)"fuzz";
	request.text = text;
	request.secrets = secrets;
	request.n_secrets = 1;
	if (cluster_diff_new(&request, now, &diff, &err) < 0) {
		if (strncmp(err.text, "fuzz:", 5) != 0)
			abort();
	} else {
		if ((diff->plan.n_lines == 0) != (diff->plan.command->n_changes == 0))
			abort();
		if (cluster_diff_check_applicable(diff, &request, &err) == 0)
			cluster_diff_check_no_kept_secret(diff, &request, &err);
		pb_pack(diff->shown, &shown);
	}
	buf_printf(&shown, "%s\n", err.text);
	/* The fuzzer may learn the password, and write it with or without escapes. */
	if (memmem(shown.data, shown.len, PASSWORD, strlen(PASSWORD)) && !strstr(text, PASSWORD) && !strchr(text, '\\'))
		abort();
	buf_free(&shown);
	cluster_diff_free(diff);
	return 0;
}
