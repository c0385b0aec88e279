/* xl.cfg: share = [ 'tag=NAME,access=ro,path=/FOLDER' ]. */
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/shares.h"
#include "lib/spec/xlcfg_reader.h"

static bool take(Gantry__Share *share, const char *word)
{
	if (strncmp(word, "tag=", 4) == 0)
		pb_set_string(&share->tag, word + 4);
	else if (strncmp(word, "path=", 5) == 0)
		pb_set_string(&share->path, word + 5);
	else if (strcmp(word, "access=ro") == 0 || strcmp(word, "access=rw") == 0)
		share->readonly = strcmp(word, "access=ro") == 0;
	else
		return false;
	return true;
}

static int read_share(struct xlcfg_reader *r, const struct xlcfg_item *item)
{
	Gantry__Share *share = PB_NEW(Gantry__Share, gantry__share__init);
	const char *at = item->text;

	PB_APPEND(r->spec, shares, share);
	while (*(at += strspn(at, ", \t\n"))) {
		struct xlcfg_pos pos = xlcfg__pos_inside(item, (size_t)(at - item->text));
		_cleanup_free_ char *word = str_printf("%.*s", (int)strcspn(at, ","), at);

		if (!take(share, word))
			return xlcfg__fail_at(&pos, r->err,
					      "share: unknown parameter '%.60s'; known are tag=NAME, path=/FOLDER, "
					      "access=ro and access=rw",
					      word);
		at += strlen(word);
	}
	return 0;
}

int xlcfg__read_shares(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *setting = NULL;
	int rc = xlcfg__read_list(r, "share", &setting);

	for (size_t i = 0; rc == 0 && setting && i < setting->n_items; i++)
		rc = read_share(r, &setting->items[i]);
	if (rc == 0 && r->spec->n_shares > 0)
		xlcfg__warn(r, &setting->pos,
			    "the domain cannot be migrated or saved, and its snapshots cannot have its "
			    "memory: " SHARES_KEEP_IT);
	return rc;
}
