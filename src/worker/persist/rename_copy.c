/*
 * Copies a file or a symbolic link within a storage that cannot rename it, such
 * as into an HDFS encryption zone or to another file system.  An object
 * that its server cannot copy takes the same way.
 *
 * One version of the source is streamed through this worker into an ordinary
 * put, which is atomic and safe to repeat.  The caller removes the source.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/tags.h"
#include "worker/persist/execution.h"

/* Objects in flight on a worker.  Each takes the memory of a put. */
enum { MAX_STREAMS = 4 };

struct rename_copy {
	struct storage_call op;
	/* Holds the rename or copy, and receives the result. */
	struct storage_call *parent;
	storage_call_fn done;
	struct list link; /* in executor.waiting_streams */
	char *link_target;
	struct err unread; /* why the source could not be read */
};

struct source_read {
	struct storage_call op;
	struct rename_copy *copy;
	struct ufs_pull *pull;
};

static void on_source_read(struct storage_call *op, int code)
{
	struct source_read *r = container_of(op, struct source_read, op);
	const struct list *waiting = &op->exec->executor->waiting_streams;
	struct ufs_pull *pull = r->pull;

	/* Waiting copies count as advancing while this one does. */
	for (struct list *l = waiting->next; !code && l != waiting; l = l->next)
		list_entry(l, struct rename_copy, link)->op.exec->advanced =
			true;
	if (code && code != -ECANCELED)
		err_set(&r->copy->unread, code, "%s",
			op->err->code ? op->err->msg : err_text(code));
	ufs_req_close(&op->query);
	free(r);
	pull->done(pull, code);
}

static void source_read_start(struct task *t)
{
	struct storage_call *op = container_of(t, struct storage_call, task);

	storage_call_query(op, op->exec->ufs->ops->read, on_source_read);
}

/* May be called from inside the HTTP client, which is not reentrant. */
static void source_pull(struct ufs_write *write, struct ufs_pull *pull)
{
	struct rename_copy *c =
		container_of(write, struct rename_copy, op.write);
	struct source_read *r = mem_alloc(sizeof(*r));

	r->copy = c;
	r->pull = pull;
	r->op.exec = c->op.exec;
	r->op.query = (struct ufs_req){
		.path = c->parent->write.path,
		.version = &write->stat.version,
		.offset = pull->offset,
		.buf = pull->buf,
		.len = pull->len,
	};
	loop_post(r->op.exec->executor->loop, &r->op.task, source_read_start);
}

static void rename_copy_end(struct storage_call *op, int code)
{
	struct rename_copy *c = container_of(op, struct rename_copy, op);
	struct storage_call *parent = c->parent;
	const storage_call_fn done = c->done;

	parent->write.version = op->write.version;
	parent->write.was = op->write.stat.version;
	parent->write.err = c->unread.code ? c->unread : *op->err;
	parent->err = &parent->write.err;
	ufs_req_close(&op->query);
	free(c->link_target);
	free(c);
	done(parent, code);
}

static void on_source_stat(struct storage_call *op, int code)
{
	struct rename_copy *c = container_of(op, struct rename_copy, op);
	const struct ufs_write_ops *ops = op->exec->ufs->ops->write;
	const struct ufs_stat *st = &op->query.stat;

	if (!code && !S_ISREG(st->mode) && !S_ISLNK(st->mode))
		code = err_set(&c->unread, ERR_REFUSED,
			       "%s is a special file, which cannot be copied "
			       "to another file system: move it in the storage",
			       op->query.path);
	if (code) {
		rename_copy_end(op, code);
		return;
	}
	op->write = (struct ufs_write){
		.path = c->parent->write.to,
		.original = c->parent->write.path,
		.tag = c->parent->write.tag,
		.condition = c->parent->write.condition,
		.stat = *st,
		.pull = source_pull,
	};
	if (S_ISLNK(st->mode))
		op->write.stat.target = c->link_target = mem_str(st->target);
	storage_call_write(op, S_ISLNK(st->mode) ? ops->make : ops->put,
			   rename_copy_end);
}

static struct rename_copy *rename_copy_new(struct storage_call *parent,
					   storage_call_fn done)
{
	struct rename_copy *c = mem_alloc(sizeof(*c));

	c->parent = parent;
	c->done = done;
	c->op.exec = parent->exec;
	return c;
}

void execute_rename_copy(struct storage_call *parent, storage_call_fn done)
{
	struct rename_copy *c = rename_copy_new(parent, done);

	c->op.query.path = parent->write.path;
	storage_call_query(&c->op, c->op.exec->ufs->ops->stat, on_source_stat);
}

/* ---- objects ---- */

static void on_object_streamed(struct storage_call *op, int code)
{
	op->exec->executor->streams--;
	rename_copy_admit(op->exec->executor);
	rename_copy_end(op, code);
}

/* An upload in parts always stores its tag.  If the copy would not have, that
 * tag must not be the one that a retry looks for. */
static void stream_object(struct rename_copy *c)
{
	struct ufs_write *w = &c->op.write;

	*w = c->parent->write;
	if (!ufs_write_is_tagged(w) && !c->op.exec->executor->hints.workers)
		w->tag = tag_of_copy(w->tag, w->path);
	w->original = w->path;
	w->path = w->to;
	w->to = NULL;
	w->pull = source_pull;
	c->op.exec->executor->streams++;
	storage_call_write(&c->op, c->op.exec->ufs->ops->write->put,
			   on_object_streamed);
}

void rename_copy_admit(struct executor *executor)
{
	struct list *waiting = &executor->waiting_streams, *next;

	for (struct list *l = waiting->next; l != waiting; l = next) {
		struct rename_copy *c = list_entry(l, struct rename_copy, link);

		next = l->next;
		if (executor->streams < MAX_STREAMS ||
		    c->op.exec->cancelled.code) {
			list_remove(l);
			stream_object(c);
		}
	}
}

static void on_object_copied(struct storage_call *op, int code)
{
	struct rename_copy *c = container_of(op, struct rename_copy, op);
	struct storage_call *parent = c->parent;
	const storage_call_fn done = c->done;

	if (code == -EXDEV && !S_ISLNK(op->write.stat.mode)) {
		list_push_back(&op->exec->executor->waiting_streams, &c->link);
		rename_copy_admit(op->exec->executor);
		return;
	}
	parent->write = op->write;
	parent->write.err = *op->err;
	parent->err = &parent->write.err;
	free(c);
	done(parent, code);
}

void execute_copy(struct storage_call *parent, storage_call_fn done)
{
	struct rename_copy *c = rename_copy_new(parent, done);

	c->op.write = parent->write;
	storage_call_write(&c->op, c->op.exec->ufs->ops->write->copy,
			   on_object_copied);
}
