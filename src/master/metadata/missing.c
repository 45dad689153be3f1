/*
 * Decides whether an unknown name counts as missing without a request of its
 * own (loader.h).
 *
 * A listing or a check (absence.h) shows that for the negative TTL from its
 * first request, and a lookup from its answer.  Only writers trust a listing
 * for longer.
 */

#include <sys/param.h>

#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/persist/refusals.h"
#include "core/namespace/tree/restored.h"
#include "master/metadata/listing.h"

static struct namespace *tree(const struct loader *l)
{
	return journal_namespace(l->o.journal);
}

/* ---- listings ---- */

void loader_note_complete(struct loader *l, uint64_t dir, uint64_t age_ms)
{
	negative_add(&l->listed, dir, "", 0,
		     loop_now_ms(l->o.loop) -
			     MIN(age_ms, l->o.negative_ttl_ms));
}

/* The namespace has only the time at which the listing ended. */
uint64_t loader_listing_left_ms(const struct loader *l,
				const struct inode_view *dir)
{
	const uint64_t ttl_ms = l->o.negative_ttl_ms;
	const uint64_t wall_ms = l->o.wall_ms(l->o.owner);
	uint64_t age_ms;

	if (!dir->complete_ms || wall_ms < dir->complete_ms ||
	    wall_ms - dir->complete_ms >= ttl_ms)
		return 0;
	age_ms = negative_age_ms(&l->listed, dir->id, "", 0,
				 loop_now_ms(l->o.loop));
	age_ms = MAX(age_ms, wall_ms - dir->complete_ms);
	return age_ms < ttl_ms ? ttl_ms - age_ms : 0;
}

/* ---- writers ---- */

void loader_note_written(struct loader *l, uint64_t dir)
{
	negative_add(&l->written, dir, "", 0, loop_now_ms(l->o.loop));
}

static bool is_written(const struct loader *l, const struct inode_view *dir)
{
	return negative_has(&l->written, dir->id, "", 0,
			    loop_now_ms(l->o.loop));
}

/* Whether it is known in full, and recently enough for those who write there: a
 * name that they take for free is overwritten in the storage. */
static bool is_trusted(const struct loader *l, const struct inode_view *dir)
{
	return dir->complete_ms &&
	       (!flags_allow_names(dir->flags) ||
		l->o.wall_ms(l->o.owner) <
			dir->complete_ms + LOADER_TRUSTED_MS ||
		negative_has(&l->unreached, dir->id, "", 0,
			     loop_now_ms(l->o.loop)));
}

/* Only writers need a complete directory to be listed again, unless a backup
 * has made it complete. */
bool loader_needs_listing(const struct loader *l, const struct inode_view *dir)
{
	return !dir->complete_ms || restored_has(tree(l), dir->id) ||
	       (!is_trusted(l, dir) && is_written(l, dir));
}

/* Whether the name is taken to be one that somebody is about to make. */
static bool may_assume_absent(struct loader *l, const struct inode_view *dir,
			      schema_bytes name)
{
	return is_written(l, dir) && is_trusted(l, dir) &&
	       !negative_has(&l->assumed, dir->id, name.ptr, name.len,
			     loop_now_ms(l->o.loop)) &&
	       !outage_is_expiry(l, dir->mount);
}

/* ---- a name ---- */

void loader_forget_absent(struct loader *l)
{
	absence_forget(&l->absence);
	negative_close(&l->negative);
	negative_init(&l->negative, l->o.negative_ttl_ms);
}

bool loader_absent(struct loader *l, const struct inode_view *dir,
		   const void *name, size_t len)
{
	const uint64_t now_ms = loop_now_ms(l->o.loop);
	const schema_bytes bytes = { name, len };
	bool may_assume;

	if (!dir->mount)
		return true;
	if (refusals_hide_name(tree(l), dir->id, bytes))
		return false;
	if (persist_ops_hide_dir(tree(l), dir->id))
		return !persist_ops_dir_waits(tree(l), dir->id) ||
		       negative_has(&l->negative, dir->id, name, len, now_ms);
	if (persist_ops_hide_name(tree(l), dir->id, bytes))
		return true;
	if (freshness_interval(l, dir->mount) < l->o.negative_ttl_ms)
		return false;
	if (loader_listing_left_ms(l, dir))
		return true;
	may_assume = may_assume_absent(l, dir, bytes);
	if (absence_is_known(l, dir, bytes, !may_assume) ||
	    negative_has(&l->negative, dir->id, name, len, now_ms))
		return true;
	if (may_assume) {
		negative_add(&l->assumed, dir->id, name, len, now_ms);
		negative_add(&l->negative, dir->id, name, len, now_ms);
	}
	return may_assume;
}

void loader_find(struct loader *l, const struct inode_view *dir,
		 schema_bytes name, struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err))
{
	w->done = done;
	if (refusals_hide_name(tree(l), dir->id, name) ||
	    !absence_await(l, dir, name, w))
		loader_stat(l, dir->id, name.ptr, name.len, false, w, done);
}
