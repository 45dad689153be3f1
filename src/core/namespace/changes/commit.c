/*
 * Applies the journal records for written data.  `commit` makes a draft the new
 * version of a file, and `restage` changes the workers that store the draft.
 *
 * A commit gives the file a new id and clears its storage version, because the
 * storage does not have the data until it is uploaded.  An upload that is
 * already scheduled continues with the older version.
 *
 * A spilled file, which was uploaded while it was written, is already in the
 * storage when it is committed.  spill.h describes that case.
 */

#include <errno.h>

#include "core/namespace/changes/spill.h"
#include "core/namespace/changes/target.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"

static int check_commit(const struct commit_record *r)
{
	if (r->length > FILE_BYTES_MAX)
		return -EFBIG;
	if (r->type > WRITE_MUST_CACHE || r->staged.workers.n > DURABLE_MAX ||
	    (r->staged.draft ? !r->staged.workers.n
			     : r->length > 0 && !r->spilled.path.len))
		return -EINVAL;
	return 0;
}

static int may_commit(const struct namespace *ns, const struct commit_record *r,
		      uint32_t slot)
{
	const uint64_t staged = sums_of_one(ns, slot).bytes;
	int rv;

	if (!mode_is_file(mode_of(ns, slot)))
		return is_dir(ns, slot) ? -EISDIR : -EINVAL;
	if (is_read_only(ns, slot))
		return -EROFS;
	if (r->base && r->base != inode_id(ns, slot))
		return ERR_CHANGED;
	rv = may_change(ns, slot);
	if (!rv && r->spilled.path.len)
		return spill_may_commit(ns, slot, r);
	if (!rv && r->length > staged)
		rv = check_quota(ns, slot, 0, r->length - staged);
	return rv;
}

/* Returns the ATTR_GROWTH bits of the new version. */
static uint32_t commit_growth(const struct namespace *ns, uint32_t slot,
			      const struct commit_record *r)
{
	const struct inode *i = inode_at(ns, slot);
	uint32_t appends = own_of(ns, slot)->flags >> ATTR_APPENDS_SHIFT;

	if (!namespace_has_format(ns, FORMAT_0_3))
		return 0;
	if (!i->length ||
	    ((r->flags & COMMIT_EXTENDS) && r->base && r->length >= i->length))
		appends += appends < ATTR_APPENDS_MAX;
	else
		appends = 0;
	return appends << ATTR_APPENDS_SHIFT |
	       (r->flags & COMMIT_GROWING ? ATTR_GROWING : 0) |
	       (r->flags & COMMIT_PACED ? ATTR_PACED : 0);
}

int commit_apply(struct namespace *ns, const struct commit_record *r,
		 struct namespace_result *res)
{
	char version[VERSION_MAX];
	struct content c;
	struct dirty_state *l;
	struct own *o;
	uint32_t slot, growth;
	int rv = check_commit(r);

	if (!rv && inode_lookup_ino(ns, r->ino, &slot))
		rv = -ESTALE;
	if (rv)
		return rv;
	slot = link_primary(ns, slot);
	rv = may_commit(ns, r, slot);
	if (rv)
		return rv;
	note_ended(ns, slot);
	o = inode_own(ns, slot);
	growth = commit_growth(ns, slot, r);
	if (inode_at(ns, slot)->generation == UINT32_MAX)
		slot = tree_succeed(ns, slot);
	c = inode_content(ns, slot, version);
	c.version.len = 0;
	c.length = r->length;
	c.mtime_ns = r->mtime_ns ? r->mtime_ns : time_after(ns, c.mtime_ns);
	links_commit(ns, slot, &c, r);
	sums_subtract(ns, slot);
	condition_before_commit(ns, slot, r);
	inode_renew(ns, slot, &c);
	o->ctime_ns = time_after(ns, o->ctime_ns);
	o->flags = (o->flags & ~OWN_CTIME_IS_MTIME) | OWN_TIME | growth;
	if ((r->flags & COMMIT_CTIME_IS_MTIME) &&
	    namespace_has_format(ns, FORMAT_0_5))
		o->flags |= OWN_CTIME_IS_MTIME;
	l = backlog_mark_dirty(ns, slot, NEEDS_PUT);
	l->staged = (struct draft_ref){ 0 };
	if (r->staged.draft) {
		l->staged.draft = r->staged.draft;
		l->staged.mark = r->staged.mark;
		staged_set_workers(&l->staged, &r->staged.workers);
	}
	l->type = r->type ? (uint8_t)r->type : WRITE_ASYNC_THROUGH;
	l->writing = (r->flags & COMMIT_HELD) != 0;
	l->refused = false;
	/* An empty file needs only the journal. */
	if (!c.mount && !r->staged.draft)
		l->needs = 0;
	if (r->spilled.path.len)
		spill_commit(ns, slot, &r->spilled);
	backlog_requeue(ns, slot);
	sums_add(ns, slot);
	res->id = inode_id(ns, slot);
	return 0;
}

int restage_apply(struct namespace *ns, const struct restage_record *r,
		  struct namespace_result *res)
{
	struct persist_op *s;
	struct dirty_state *l;
	uint32_t slot;

	if (r->workers.n > DURABLE_MAX)
		return -EINVAL;
	if (r->op) {
		s = persist_op_find(ns, r->op);
		if (!s || s->id != r->id || !s->staged.draft)
			return -ESTALE;
		staged_set_workers(&s->staged, &r->workers);
		return 0;
	}
	l = inode_lookup(ns, r->id, &slot) ? NULL : dirty_of(ns, slot);
	if (!l || !l->staged.draft)
		return -ESTALE;
	staged_set_workers(&l->staged, &r->workers);
	s = persist_op_find(ns, l->op);
	if (s && s->id == r->id)
		staged_set_workers(&s->staged, &r->workers);
	res->id = r->id;
	return 0;
}
