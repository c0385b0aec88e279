/* xl.cfg: share = [ 'tag=NAME,access=ro,path=/DIRECTORY' ]. */
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/shares.h"
#include "lib/spec/xlcfg_reader.h"

static bool parse_xlcfg_virtiofs_option(Gantry__Share *share, const char *option)
{
	if (strncmp(option, "tag=", 4) == 0)
		pb_set_string(&share->tag, option + 4);
	else if (strncmp(option, "path=", 5) == 0)
		pb_set_string(&share->path, option + 5);
	else if (strcmp(option, "access=ro") == 0 || strcmp(option, "access=rw") == 0)
		share->readonly = strcmp(option, "access=ro") == 0;
	else
		return false;
	return true;
}

static int parse_xlcfg_shared_directory(struct xlcfg_reader *r, const struct xlcfg_item *item)
{
	Gantry__Share *share = PB_NEW(Gantry__Share, gantry__share__init);
	const char *at = item->text;

	PB_APPEND(r->spec, shares, share);
	while (*(at += strspn(at, ", \t\n"))) {
		struct xlcfg_pos pos = xlcfg__source_pos_in_string(item, (size_t)(at - item->text));
		_cleanup_free_ char *option = str_printf("%.*s", (int)strcspn(at, ","), at);

		if (!parse_xlcfg_virtiofs_option(share, option))
			return xlcfg__fail_at(&pos, r->err,
					      "share: unknown parameter '%.60s'; known are tag=NAME, path=/DIRECTORY, "
					      "access=ro and access=rw",
					      option);
		at += strlen(option);
	}
	return 0;
}

int xlcfg__read_virtiofs_shares(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *setting = NULL;
	int rc = xlcfg__read_list(r, "share", &setting);

	for (size_t i = 0; rc == 0 && setting && i < setting->n_items; i++)
		rc = parse_xlcfg_shared_directory(r, &setting->items[i]);
	if (rc == 0 && r->spec->n_shares > 0)
		xlcfg__warn(r, &setting->pos,
			    "with shared directories the domain cannot be saved, and it migrates only between hosts "
			    "with Debian 13's QEMU and virtiofsd that mount the same file system");
	return rc;
}
