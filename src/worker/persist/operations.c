/*
 * What each kind of step asks of a storage.
 *
 * Any step may be done twice, and others may have changed the storage.  So what
 * is to be moved, removed or given attributes and is missing, or is of another
 * type by now, is left alone, and the step is done.  Nothing that a step does
 * not name is ever removed to make way for it.
 *
 * Where there is no rename a file is copied, in the version that a stat has
 * just told, and then removed.  That version is the step's `was`: by it the
 * leader knows whether the copy has our bytes or somebody else's.
 *
 * The upload of a spill is the only copy of its file, and its writer gets an
 * error unless the move reports a version.  So that move marks the object, with
 * the step's time or tag, and a later attempt recognizes it at the target.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist_ops.h"
#include "ufs/ufs_temporary.h"
#include "wire/persist_errors.h"
#include "worker/persist/execution.h"
#include "worker/write/drafts.h"

struct step {
	struct carry_op op;
	char *target;
	char **paths; /* that are being removed */
	size_t n_paths;
	struct ufs_stat source; /* of a move, as it was found */
	struct err unread;      /* why the draft could not be read */
};

static struct step *step_of(struct carry_op *op)
{
	return container_of(op, struct step, op);
}

static const struct ufs_write_ops *writing(const struct carry_op *op)
{
	return op->carry->ufs->ops->write;
}

static void step_free(struct step *s)
{
	while (s->n_paths)
		free(s->paths[--s->n_paths]);
	free(s->paths);
	free(s->target);
	ufs_req_close(&s->op.look);
	free(s);
}

static void step_begin(struct carry_op *op);
static void on_conflicting(struct carry_op *op, int code);

static void look_at_target(struct carry_op *op, carry_op_fn done)
{
	op->look.path = carry_target(op->carry);
	carry_look(op, op->carry->ufs->ops->stat, done);
}

static void step_end(struct carry_op *op, int code)
{
	struct step *s = step_of(op);

	if (code == ERR_CONFLICT && op->carry->condition.kind != UFS_ALWAYS) {
		look_at_target(op, on_conflicting);
		return;
	}
	carry_end(op->carry, code, s->unread.code ? &s->unread : op->err);
	step_free(s);
}

/* The step's own paths and attributes, for the next request. */
static void step_prepare(struct carry_op *op)
{
	const struct carry *c = op->carry;
	const struct carry_out_request *req = c->req;

	op->write = (struct ufs_write){
		.path = c->path,
		.to = c->to,
		.tag = req->tag,
		.condition = c->condition,
		.stat = { .size = req->length,
			  .mtime_ns = req->mtime_ns,
			  .mode = req->mode,
			  .uid = req->uid,
			  .gid = req->gid,
			  .target = step_of(op)->target },
	};
}

static void take_answer(struct carry_op *op)
{
	op->carry->version = op->write.version;
	op->carry->was = op->write.was;
	op->carry->has_attrs = op->write.has_attrs;
}

/* ---- removing ---- */

/* Of several, the leader tries each by itself. */
static void on_removed(struct carry_op *op, int code)
{
	const bool absent = mount_path_is_missing(code) || code == -EISDIR;

	step_end(op, absent && op->write.n_paths == 1 ? 0 : code);
}

static void remove_paths(struct carry_op *op, uint32_t type)
{
	const schema_bytes_array *others = &op->carry->req->others;
	struct step *s = step_of(op);
	size_t i;

	s->paths = mem_array(others->n + 1, sizeof(*s->paths));
	s->paths[s->n_paths++] = mem_str(op->carry->path);
	for (i = 0; i < others->n; i++)
		s->paths[s->n_paths++] =
			mem_strn(others->at[i].ptr, others->at[i].len);
	step_prepare(op);
	op->write.paths = (const char *const *)s->paths;
	op->write.n_paths = s->n_paths;
	op->write.stat.mode = type;
	carry_write(op, writing(op)->remove, on_removed);
}

/* A delete that is given up makes the leader list the directory again. */
static void on_delete_target(struct carry_op *op, int code)
{
	if (code) {
		step_end(op, mount_path_is_missing(code) ? 0 : code);
	} else if (ufs_version_equal(&op->look.stat.version,
				     &op->carry->condition.version)) {
		remove_paths(op, S_IFREG);
	} else {
		op->carry->result = PERSIST_OP_GIVEN_UP;
		step_end(op, 0);
	}
}

/* ---- putting ---- */

struct pulling {
	struct staged_read read;
	struct ufs_pull *pull;
	struct step *step;
};

static void on_pulled(struct staged_read *read, int code)
{
	struct pulling *p = container_of(read, struct pulling, read);
	struct ufs_pull *pull = p->pull;

	if (code)
		err_set(&p->step->unread, code, "%s is not read: %s",
			p->step->op.carry->path,
			read->err.code ? read->err.msg : err_text(code));
	pull->hole = read->hole;
	free(p);
	pull->done(pull, code);
}

static void pull_bytes(struct ufs_write *write, struct ufs_pull *pull)
{
	struct carry_op *op = container_of(write, struct carry_op, write);
	struct pulling *p = mem_alloc(sizeof(*p));

	p->pull = pull;
	p->step = step_of(op);
	p->read = (struct staged_read){
		.from = op->carry->req->staged,
		.offset = pull->offset,
		.buf = pull->buf,
		.len = pull->len,
		.done = on_pulled,
	};
	staged_read(op->carry->executor->drafts, &p->read);
}

static void on_put(struct carry_op *op, int code)
{
	if (!code)
		take_answer(op);
	step_end(op, code);
}

/* What is no directory may have taken the place of a file. */
static void on_made(struct carry_op *op, int code)
{
	if (code != -EOPNOTSUPP) {
		on_put(op, code);
		return;
	}
	op->carry->result = PERSIST_OP_NOT_STORABLE;
	if (S_ISDIR(op->carry->req->mode))
		step_end(op, 0);
	else
		remove_paths(op, S_IFREG);
}

static void put_entry(struct carry_op *op)
{
	const uint32_t mode = op->carry->req->mode;

	step_prepare(op);
	op->write.pull = pull_bytes;
	if (op->carry->req->source.id)
		carry_link(op, on_put);
	else if (S_ISREG(mode))
		carry_write(op, writing(op)->put, on_put);
	else if (S_ISDIR(mode) || S_ISLNK(mode))
		carry_write(op, writing(op)->make, on_made);
	else
		on_made(op, -EOPNOTSUPP);
}

/* What the storage does not take stays in the journal. */
static void on_attrs_set(struct carry_op *op, int code)
{
	if (mount_path_is_missing(code) || code == -EOPNOTSUPP ||
	    code == -EPERM)
		step_end(op, 0);
	else
		on_put(op, code);
}

/* ---- moving ---- */

static void go_by_tree(struct carry_op *op)
{
	carry_tree(op->carry);
	step_free(step_of(op));
}

static void on_copied(struct carry_op *op, int code)
{
	if (code) {
		step_end(op, code);
		return;
	}
	take_answer(op);
	op->carry->was = step_of(op)->source.version;
	remove_paths(op, S_IFREG);
}

/* A directory that others have put something into is merged. */
static void on_renamed(struct carry_op *op, int code)
{
	if (S_ISDIR(op->carry->req->mode) &&
	    (code == -ENOTEMPTY || code == -EEXIST))
		go_by_tree(op);
	else
		on_put(op, code);
}

static void copy_source(struct carry_op *op)
{
	op->write.stat.size = step_of(op)->source.size;
	op->write.stat.version = step_of(op)->source.version;
	carry_write(op, writing(op)->copy, on_copied);
}

static void on_spill_renamed(struct carry_op *op, int code)
{
	op->write.was = step_of(op)->source.version;
	on_put(op, code);
}

static void on_spill_stamped(struct carry_op *op, int code)
{
	if (code && code != -EOPNOTSUPP && code != -EPERM) {
		step_end(op, code);
		return;
	}
	step_prepare(op);
	carry_write(op, writing(op)->rename, on_spill_renamed);
}

/* Only a conditional copy gets the tag, so this one requires what is there.  If
 * that changes meanwhile, the step fails and is tried again. */
static void on_spill_target(struct carry_op *op, int code)
{
	if (code && !mount_path_is_missing(code)) {
		step_end(op, code);
		return;
	}
	if (code || S_ISDIR(op->look.stat.mode))
		op->write.condition.kind = UFS_IF_ABSENT;
	else
		op->write.condition =
			(struct ufs_condition){ UFS_IF_VERSION,
						op->look.stat.version };
	copy_source(op);
}

static void on_spill_recognized(struct carry_op *op, int code)
{
	if (!code)
		op->carry->version = op->write.version;
	step_end(op, code);
}

static void on_spill_sought(struct carry_op *op, int code)
{
	const struct carry_out_request *req = op->carry->req;

	if (!code && writing(op)->recognize) {
		op->write.path = op->carry->to;
		carry_write(op, writing(op)->recognize, on_spill_recognized);
		return;
	}
	if (!code && carry_is_own_file(op->carry, &op->look.stat, req->length,
				       req->mtime_ns))
		op->carry->version = op->look.stat.version;
	step_end(op, mount_path_is_missing(code) ? 0 : code);
}

static void on_spill_source(struct carry_op *op, int code)
{
	const struct ufs_stat *found = &op->look.stat;

	if (code && !mount_path_is_missing(code)) {
		step_end(op, code);
		return;
	}
	step_of(op)->source = *found;
	step_prepare(op);
	if (code || !S_ISREG(found->mode) ||
	    found->size != op->carry->req->length)
		look_at_target(op, on_spill_sought);
	else if (writing(op)->rename)
		carry_write(op, writing(op)->set_attrs, on_spill_stamped);
	else if (op->carry->condition.kind == UFS_ALWAYS)
		look_at_target(op, on_spill_target);
	else
		copy_source(op);
}

static void on_source(struct carry_op *op, int code)
{
	const struct ufs_stat *found = &op->look.stat;
	const bool is_dir = S_ISDIR(op->carry->req->mode);

	if (code || S_ISDIR(found->mode) != is_dir) {
		step_end(op, mount_path_is_missing(code) ? 0 : code);
		return;
	}
	step_prepare(op);
	if (writing(op)->rename) {
		carry_write(op, writing(op)->rename, on_renamed);
	} else if (is_dir) {
		go_by_tree(op);
	} else {
		step_of(op)->source = *found;
		copy_source(op);
	}
}

/* ---- conflicts ---- */

static void on_conflicting(struct carry_op *op, int code)
{
	if (code && !mount_path_is_missing(code)) {
		step_end(op, code);
		return;
	}
	switch (carry_judge_conflict(op->carry, code ? NULL : &op->look.stat)) {
	case CONFLICT_REAL:
		step_end(op, 0);
		break;
	case CONFLICT_GONE:
		op->err = &op->write.err;
		step_end(op, -EAGAIN);
		break;
	case CONFLICT_OWN_VERSION:
		step_begin(op);
		break;
	}
}

/* `ours`: the version that the put has made, if it has landed; or NULL. */
static void end_given_up(struct carry_op *op, int code,
			 const struct ufs_version *ours)
{
	if (!code && ours && ours->len) {
		op->carry->theirs = op->look.stat;
		op->carry->version = *ours;
	}
	step_end(op,
		 code && persist_error_is_transient((uint32_t)err_errno(code))
			 ? code
			 : 0);
}

static void on_recognized(struct carry_op *op, int code)
{
	end_given_up(op, code, &op->write.version);
}

/* The leader has to know whether the put has landed: its own condition depends
 * on that, or the condition of a file that has replaced this one. */
static void on_given_up(struct carry_op *op, int code)
{
	const struct carry_out_request *req = op->carry->req;
	const struct ufs_stat *found = &op->look.stat;

	if (code || !S_ISREG(found->mode) || found->size != req->length) {
		end_given_up(op, code, NULL);
	} else if (writing(op)->recognize) {
		step_prepare(op);
		carry_write(op, writing(op)->recognize, on_recognized);
	} else {
		end_given_up(op, 0,
			     carry_is_own_file(op->carry, found, req->length,
					       req->mtime_ns)
				     ? &found->version
				     : NULL);
	}
}

/* ---- the beginning ---- */

static void step_begin(struct carry_op *op)
{
	const struct carry_out_request *req = op->carry->req;

	switch ((enum persist_op_kind)req->kind) {
	case PERSIST_OP_PUT:
		put_entry(op);
		break;
	case PERSIST_OP_ATTRS:
		step_prepare(op);
		carry_write(op, writing(op)->set_attrs, on_attrs_set);
		break;
	case PERSIST_OP_MOVE:
		op->look.path = op->carry->path;
		carry_look(op, op->carry->ufs->ops->stat,
			   S_ISREG(req->mode) && ufs_is_spill(op->carry->path)
				   ? on_spill_source
				   : on_source);
		break;
	case PERSIST_OP_DELETE:
		if (op->carry->condition.kind == UFS_IF_VERSION)
			look_at_target(op, on_delete_target);
		else
			remove_paths(op,
				     S_ISDIR(req->mode) ? S_IFDIR : S_IFREG);
		break;
	case PERSIST_OP_DELETE_TREE:
		go_by_tree(op);
		break;
	case PERSIST_OP_SET_ASIDE:
		carry_aside(op->carry);
		step_free(step_of(op));
		break;
	}
}

/* A storage that will never let us tidy up keeps no step from going on. */
static void on_discarded(struct carry_op *op, int code)
{
	if (code && persist_error_is_transient((uint32_t)err_errno(code))) {
		step_end(op, code);
	} else if (op->carry->req->give_up) {
		op->carry->result = PERSIST_OP_GIVEN_UP;
		if (op->carry->req->kind != PERSIST_OP_PUT ||
		    !S_ISREG(op->carry->req->mode))
			step_end(op, 0);
		else
			look_at_target(op, on_given_up);
	} else {
		step_begin(op);
	}
}

void carry_step(struct carry *c)
{
	const struct carry_out_request *req = c->req;
	const bool copies = req->kind == PERSIST_OP_MOVE &&
			    !S_ISDIR(req->mode) && !c->ufs->ops->write->rename;
	const bool writes =
		req->kind == PERSIST_OP_PUT || req->kind == PERSIST_OP_ATTRS;
	struct step *s = mem_alloc(sizeof(*s));

	s->op.carry = c;
	if (req->target.len)
		s->target = mem_strn(req->target.ptr, req->target.len);
	if (!(req->give_up && writes) &&
	    !(req->again && !S_ISDIR(req->mode) && (copies || writes))) {
		step_begin(&s->op);
		return;
	}
	step_prepare(&s->op);
	if (copies)
		s->op.write.path = c->to;
	carry_write(&s->op, writing(&s->op)->discard, on_discarded);
}
