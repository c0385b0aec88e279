/* metrics: prints metrics, or replaces a file atomically. */
#include <stdio.h>

#include "lib/view/metrics_text.h"
#include "clusterctl/cmd.h"
#include "lib/base/atomic_file.h"

int cmd_metrics(struct invocation *inv)
{
	const char *path = invocation_option(inv, "file");
	Gantry__CtlModel *m = NULL;
	struct buf text = {0};
	const struct model_needs needs = {.kinds = NEEDS(SETTINGS) | NEEDS(HOST) | NEEDS(POOL) | NEEDS(TASK) |
						   NEEDS(DOMAIN) | NEEDS(IMAGE) | NEEDS(VOLUME),
					  .project_usage = true};
	int rc = cmd_fetch_cluster_state_subset(inv, &needs, &m);

	if (rc < 0)
		return rc;
	metrics_render_prometheus(m, &text);
	/* The file must be readable for the collector, which is not root. */
	if (path)
		rc = atomic_file_write(path, text.data, text.len, 0644, &inv->err);
	else
		fputs(buf_str(&text), stdout);
	buf_free(&text);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
