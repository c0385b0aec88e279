/* The file of `cluster apply`: any text gives a plan or an error that names the file. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/cluster_file/cluster_file.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int give_secret(void *arg, const char *what, const char *how, char **ret, struct err *err)
{
	*ret = str_dup(how);
	return 0;
}

/* One of each thing that a file can name. */
static Gantry__ClusterModel *cluster(void)
{
	static const char text[] =
		"{\"cluster_name\": \"lab\", \"hosts\": [{\"name\": \"a\", \"labels\": [\"rack=r1\"], \"fence\": "
		"[{\"agent\": \"fence_lab\", \"params\": [{\"key\": \"password\", \"value\": \"x\", \"secret\": "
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
	struct cluster_file file = {.path = "fuzz", .text = (const char *)data, .len = size, .secret = give_secret};
	struct cluster_plan plan;
	struct err err = {0};

	if (!now)
		now = cluster();
	if (cluster_file_plan_changes(&file, now, &plan, &err) < 0) {
		if (strncmp(err.text, "fuzz:", 5) != 0)
			abort();
		return 0;
	}
	if ((plan.n_lines == 0) != (plan.command->n_changes == 0))
		abort();
	cluster_plan_free_changeset(&plan);
	return 0;
}
