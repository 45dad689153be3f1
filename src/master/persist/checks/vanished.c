/*
 * Checks that moved files have arrived.  Another program may have deleted their
 * sources since the rename returned.  The move of a file then reports no
 * version.
 *
 * For a directory, a worker reports each file that it moves separately, or says
 * that it found none.  A native rename reports nothing, and needs no check. The
 * leader then walks the known entries in slices, and asks the storage for each
 * file that was not reported.  Usually there is none.  The first one that is
 * missing makes the move end with PERSIST_OP_VANISHED.
 *
 * A directory that was never listed has no known files.  It counts as a whole,
 * if the storage had it at the call.  That needs a target, so it does not apply
 * if the worker reports a `mode`: it has found an empty directory that the
 * storage cannot create.
 *
 * Known races: a file can be missing without an error if another program
 * deletes it before a native rename of its directory.  The same holds if the
 * directory was never listed, the storage gets no directory markers, and an
 * empty directory's marker remains in it.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/persist/refusals.h"
#include "core/namespace/tree/subtree.h"
#include "master/persist/checks/op_checks.h"
#include "master/persist/checks/trees.h"

/* It may outlive its operation. */
struct move_check {
	struct persister *p;
	uint64_t op, clear_ms;
	struct storage *storage;
	struct storage_req req;
	struct task slice;
	struct subtree walk;
	char *target; /* that is being looked for */
};

static struct move_check *check_new(const struct scheduled_op *s)
{
	struct move_check *c;
	struct storage *storage;
	struct err err;

	if (mounts_storage(s->p->o.loader->o.mounts, persister_tree(s->p),
			   s->storage->mount, &storage, &err))
		return NULL;
	c = mem_alloc(sizeof(*c));
	c->p = s->p;
	c->op = s->number;
	c->storage = storage;
	storage_get(storage);
	s->p->tree_tasks++;
	return c;
}

static void check_free(struct move_check *c)
{
	storage_req_close(&c->req);
	storage_put(c->storage);
	subtree_end(&c->walk);
	c->p->tree_tasks--;
	free(c->target);
	free(c);
}

static void check_stat(struct move_check *c, schema_bytes path,
		       void (*done)(struct storage_req *req))
{
	free(c->target);
	c->target = mem_strn(path.ptr, path.len);
	storage_req_close(&c->req);
	c->req = (struct storage_req){ 0 };
	storage_stat_target(c->storage, &c->req, c->target, done);
}

/* ---- at the call ---- */

static void check_on_source(struct storage_req *req)
{
	struct move_check *c = container_of(req, struct move_check, req);
	struct scheduled_op *s = map_get(&c->p->ops, c->op);

	if (s)
		op_checks(s)->had_source = !req->code;
	check_free(c);
}

/* An earlier operation of our own may be about to empty the directory. */
void vanished_note_source(struct scheduled_op *s)
{
	const struct namespace *ns = persister_tree(s->p);
	struct persist_op_view v;
	struct inode_view dir;
	struct move_check *c;

	if (s->kind == PERSIST_OP_MOVE && !s->order.blocked && !s->p->stopped &&
	    seen_tree_get(ns, s->number).state != INVENTORY_NONE &&
	    op_view(s, &v) && !namespace_get_ino(ns, s->ino, &dir) &&
	    !dir.complete_ms && (c = check_new(s)))
		check_stat(c, v.path, check_on_source);
}

/* ---- after the move ---- */

/* Returns NULL, and frees the check, if the operation needs it no longer. */
static struct scheduled_op *check_op(struct move_check *c,
				     struct persist_op_view *v)
{
	struct scheduled_op *s = map_get(&c->p->ops, c->op);

	if (s && !c->p->stopped && op_view(s, v))
		return s;
	if (s && !c->p->stopped)
		op_forget(s);
	check_free(c);
	return NULL;
}

static void check_end(struct move_check *c, struct scheduled_op *s,
		      uint32_t result)
{
	const struct persist_op_end end = {
		.result = result,
		.why = { c->target,
			 result == PERSIST_OP_VANISHED
				 ? strnlen(c->target, REFUSAL_WHY_MAX / 2)
				 : 0 },
	};

	op_ended(s, &end, c->clear_ms);
	check_free(c);
}

/* Whether the move should have brought this file, and has not reported it. */
static bool is_unreported(const struct namespace *ns,
			  const struct persist_op_view *move,
			  const struct inode_view *file, struct file_info *at,
			  struct file_strings *strings)
{
	return S_ISREG(file->mode) && file->mount == move->mount &&
	       !namespace_locate(ns, file, at, strings) &&
	       at->path.len > move->path.len &&
	       is_at_or_below(at->path, move->path) &&
	       is_at_or_below(at->next_path, move->to) &&
	       !seen_tree_has_moved(
		       ns, move->number,
		       (schema_bytes){ strings->path + move->path.len,
				       at->path.len - move->path.len });
}

static void check_on_target(struct storage_req *req);

static void check_walk(struct task *t)
{
	struct move_check *c = container_of(t, struct move_check, slice);
	const struct namespace *ns = persister_tree(c->p);
	struct persist_op_view move;
	struct scheduled_op *s = check_op(c, &move);
	struct file_strings strings;
	struct inode_view v;
	struct file_info at;

	if (!s)
		return;
	for (unsigned i = 0; i < WALK_SLICE; i++) {
		if (!subtree_next(&c->walk, ns, &v)) {
			check_end(c, s, PERSIST_OP_DONE);
			return;
		}
		if (is_unreported(ns, &move, &v, &at, &strings)) {
			check_stat(c, at.next_path, check_on_target);
			return;
		}
	}
	op_note_progress(s);
	loop_post(c->p->o.loop, &c->slice, check_walk);
}

/* If nothing was reported, one file at the target shows that an earlier attempt
 * has renamed the whole directory. */
static void check_on_target(struct storage_req *req)
{
	struct move_check *c = container_of(req, struct move_check, req);
	struct persist_op_view move;
	struct scheduled_op *s = check_op(c, &move);

	if (!s)
		return;
	if (req->code == -ENOENT || req->code == -ENOTDIR) {
		check_end(c, s, PERSIST_OP_VANISHED);
	} else if (req->code) {
		op_failed(s, (uint32_t)err_errno(req->code), req->err.msg,
			  c->clear_ms);
		check_free(c);
	} else if (!seen_tree_get(persister_tree(c->p), c->op).has_moved &&
		   strlen(c->target) > move.to.len) {
		check_end(c, s, PERSIST_OP_DONE);
	} else {
		check_walk(&c->slice);
	}
}

/* The operation stays OP_RUNNING during the check, without a call. */
void vanished_end_dir_move(struct scheduled_op *s,
			   const struct persist_op_end *end, uint64_t clear_ms)
{
	const struct namespace *ns = persister_tree(s->p);
	const struct inventory_view inv = seen_tree_get(ns, s->number);
	const bool found_none = end->result == PERSIST_OP_VANISHED;
	struct persist_op_end done = *end;
	struct persist_op_view v;
	struct inode_view dir;
	struct move_check *c;

	done.mode = 0;
	if (found_none)
		done.result = PERSIST_OP_DONE;
	if (done.result != PERSIST_OP_DONE || inv.state == INVENTORY_NONE ||
	    (!inv.has_moved && !found_none) || s->p->stopped ||
	    !op_view(s, &v) || namespace_get_ino(ns, s->ino, &dir) ||
	    !(c = check_new(s))) {
		op_ended(s, &done, clear_ms);
		return;
	}
	c->clear_ms = clear_ms;
	subtree_start(&c->walk, dir.id);
	if (!inv.has_moved && op_checks(s)->had_source && !end->mode)
		check_stat(c, v.to, check_on_target);
	else
		loop_post(c->p->o.loop, &c->slice, check_walk);
}
