/*
 * Compares the file that has failed an implied condition with the one that the
 * operation was to store.  If they are equal, there is no conflict.
 *
 * Ours is a draft, the source of a hard link, or the source of a move.  Both
 * are read one range at a time, up to the first difference.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "worker/persist/execution.h"
#include "worker/write/draft_base.h"

enum { RANGE_BYTES = 4 << 20 };

struct comparison {
	struct storage_call op;
	struct storage_call *parent;
	storage_call_fn done;
	const struct ufs_stat *theirs, *source;
	const char *their_path, *source_path;
	struct draft_base base; /* for a put */
	struct err unread;      /* the result of its last read */
	char *our_bytes, *their_bytes;
	uint64_t offset;
	size_t len;
};

static void comparison_continue(struct comparison *c);

static struct comparison *comparison_of(struct storage_call *op)
{
	return container_of(op, struct comparison, op);
}

static void comparison_end(struct comparison *c, int code)
{
	struct storage_call *parent = c->parent;
	const storage_call_fn done = c->done;

	if (code && code != ERR_CONFLICT)
		parent->write.err = *c->op.err;
	parent->err = &parent->write.err;
	draft_base_close(&c->base);
	ufs_req_close(&c->op.query);
	free(c->our_bytes);
	free(c->their_bytes);
	free(c);
	done(parent, code);
}

static void comparison_read(struct comparison *c, const char *path,
			    const struct ufs_stat *file, char *buf,
			    storage_call_fn done)
{
	c->op.query = (struct ufs_req){ .path = path,
					.version = &file->version,
					.offset = c->offset,
					.buf = buf,
					.len = c->len };
	storage_call_query(&c->op, c->op.exec->ufs->ops->read, done);
}

/* A file that may not be read, or is archived, cannot be shown to be equal. */
static void on_theirs_read(struct storage_call *op, int code)
{
	struct comparison *c = comparison_of(op);

	if (code == ERR_CHANGED || mount_path_is_missing(code)) {
		comparison_end(c, -EAGAIN);
	} else if (code == -EACCES || code == -EPERM || code == ERR_REFUSED ||
		   (!code && memcmp(c->our_bytes, c->their_bytes, c->len))) {
		comparison_end(c, ERR_CONFLICT);
	} else if (code) {
		comparison_end(c, code);
	} else {
		c->offset += c->len;
		comparison_continue(c);
	}
}

static void on_ours_read(struct storage_call *op, int code)
{
	struct comparison *c = comparison_of(op);

	if (code)
		comparison_end(c, code);
	else
		comparison_read(c, c->their_path, c->theirs, c->their_bytes,
				on_theirs_read);
}

static void on_base_due(struct task *t)
{
	struct comparison *c = container_of(t, struct comparison, op.task);

	c->op.err = &c->unread;
	on_ours_read(&c->op, c->unread.code);
}

static void on_base_read(struct draft_base *base, int code,
			 const struct err *err)
{
	struct comparison *c = container_of(base, struct comparison, base);

	if (code)
		err_set(&c->unread, code,
			"cannot read the unpersisted data of %s: %s",
			c->op.exec->path,
			err && err->code ? err->msg : err_text(code));
	loop_post(base->drafts->loop, &c->op.task, on_base_due);
}

static void comparison_continue(struct comparison *c)
{
	c->len = (size_t)MIN(c->theirs->size - c->offset, RANGE_BYTES);
	if (!c->len) {
		comparison_end(c, 0);
	} else if (c->source) {
		comparison_read(c, c->source_path, c->source, c->our_bytes,
				on_ours_read);
	} else {
		c->base.offset = c->offset;
		c->base.buf = c->our_bytes;
		c->base.len = c->len;
		draft_base_read(&c->base);
	}
}

static struct comparison *comparison_new(struct storage_call *parent,
					 const struct ufs_stat *source,
					 const struct ufs_stat *theirs,
					 storage_call_fn done)
{
	const struct carry_out_request *req = parent->exec->req;
	const size_t len = (size_t)MIN(theirs->size, RANGE_BYTES);
	struct comparison *c = mem_alloc(sizeof(*c));

	c->op.exec = parent->exec;
	c->parent = parent;
	c->done = done;
	c->theirs = theirs;
	c->source = source;
	c->our_bytes = mem_alloc(len + 1);
	c->their_bytes = mem_alloc(len + 1);
	c->base = (struct draft_base){
		.drafts = parent->exec->executor->drafts,
		.staged = req->source.id ? req->source.staged : req->staged,
		.version = req->source.id,
		.length = req->length,
		.done = on_base_read,
	};
	draft_base_open(&c->base);
	return c;
}

void same_bytes_check(struct storage_call *parent,
		      const struct ufs_stat *source,
		      const struct ufs_stat *theirs, storage_call_fn done)
{
	struct comparison *c = comparison_new(parent, source, theirs, done);

	c->source_path = parent->exec->path;
	c->their_path = execution_target(parent->exec);
	comparison_continue(c);
}

/* ---- one file of a moved directory ---- */

struct copy_check {
	struct storage_call op;
	struct storage_call *parent;
	storage_call_fn done;
};

static void copy_check_end(struct storage_call *op, int code)
{
	struct copy_check *check = container_of(op, struct copy_check, op);
	struct storage_call *parent = check->parent;
	const storage_call_fn done = check->done;

	parent->write.version = op->query.stat.version;
	parent->write.was = parent->write.stat.version;
	parent->write.err = *op->err;
	parent->err = &parent->write.err;
	ufs_req_close(&op->query);
	free(check);
	done(parent, code);
}

static void on_copy_target(struct storage_call *op, int code)
{
	const struct ufs_write *copy =
		&container_of(op, struct copy_check, op)->parent->write;
	const struct ufs_stat *theirs = &op->query.stat;
	struct comparison *c;

	if (code && code != -EACCES) {
		copy_check_end(op, code);
	} else if (code || !S_ISREG(theirs->mode) ||
		   !S_ISREG(copy->stat.mode) ||
		   theirs->size != copy->stat.size) {
		copy_check_end(op, ERR_CONFLICT);
	} else {
		c = comparison_new(op, &copy->stat, theirs, copy_check_end);
		c->source_path = copy->path;
		c->their_path = copy->to;
		comparison_continue(c);
	}
}

void same_copy_check(struct storage_call *parent, storage_call_fn done)
{
	struct copy_check *check = mem_alloc(sizeof(*check));

	check->parent = parent;
	check->done = done;
	check->op.exec = parent->exec;
	check->op.query.path = parent->write.to;
	storage_call_query(&check->op, parent->exec->ufs->ops->stat,
			   on_copy_target);
}
