/* Implements snapshot_source.h. */

#include "cli/fs/snapshot_source.h"

#include <errno.h>

#include "base/option.h"
#include "base/path.h"
#include "base/snapshot_mount.h"
#include "cli/text.h"
#include "show/cluster.h"

#define OWN_OPTIONS "acached."

bool option_is_for_storage(const struct mount_option *o)
{
	return o->key.len < strlen(OWN_OPTIONS) ||
	       memcmp(o->key.ptr, OWN_OPTIONS, strlen(OWN_OPTIONS)) != 0;
}

static bool has_options_of(const struct mount_info *a,
			   const struct mount_info *b)
{
	for (size_t i = 0; i < b->options.n; i++) {
		const struct mount_option *o = &b->options.at[i], *same;

		if (!option_is_for_storage(o) ||
		    option_is_secret(o->key.ptr, o->key.len))
			continue;
		same = mount_options_find(a->options, TEXT_SHOWN(o->key));
		if (!same || !schema_str_same(&same->value, &o->value))
			return false;
	}
	return true;
}

int snapshot_source_choose(const struct mounts_reply *mounts, const char *uri,
			   const char *from, const struct mount_info **out,
			   struct err *err)
{
	const schema_str wanted = text_str(from ? from : "");
	const struct mount_info *best = NULL;

	for (size_t i = 0; i < mounts->mounts.n; i++) {
		const struct mount_info *m = &mounts->mounts.at[i];

		if (uri_is_snapshot(m->uri.ptr, m->uri.len) ||
		    !path_inside(m->uri.ptr, m->uri.len, uri) ||
		    (from && !schema_str_same(&m->path, &wanted)))
			continue;
		if (best &&
		    !(has_options_of(best, m) && has_options_of(m, best)))
			return err_set(err, -ENOTUNIQ,
				       "the mounts %.*s and %.*s both contain "
				       "%s, with different options: choose one "
				       "with --from",
				       (int)best->path.len, best->path.ptr,
				       (int)m->path.len, m->path.ptr, uri);
		if (!best || m->uri.len > best->uri.len)
			best = m;
	}
	*out = best;
	if (best)
		return 0;
	return from ? err_set(err, -ENOENT,
			      "%s is not a mount that contains %s: `acached fs "
			      "mount` lists the mounts",
			      from, uri)
		    : err_set(err, -ENOENT,
			      "no mount contains %s: mount that storage first",
			      uri);
}
