/*
 * Puts a file that is a hard link to another (core/namespace/links.h).
 *
 * If the storage has the source and can copy, the object is copied inside the
 * storage.  Otherwise the source is read as for a client, from its draft, the
 * cache or the storage, and uploaded.  That is also the way out when the copy
 * fails, because the source has moved or changed, or may not be copied.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "wire/persist_errors.h"
#include "worker/persist/execution.h"
#include "worker/write/draft_base.h"

struct link_put {
	struct carry_op op;
	struct carry_op *step; /* has the prepared put, and gets the answer */
	carry_op_fn done;
	char *source_path;
};

struct source_read {
	struct draft_base base;
	struct ufs_pull *pull;
	struct task task;
	int code;
};

/* ---- reading the source ---- */

static void source_read_end(struct task *t)
{
	struct source_read *r = container_of(t, struct source_read, task);
	struct ufs_pull *pull = r->pull;
	const int code = r->code;

	pull->hole = r->base.hole;
	draft_base_close(&r->base);
	free(r);
	pull->done(pull, code);
}

static void on_source_read(struct draft_base *base, int code,
			   const struct err *err ATTR_UNUSED)
{
	struct source_read *r = container_of(base, struct source_read, base);

	r->code = code;
	loop_post(base->drafts->loop, &r->task, source_read_end);
}

static void source_pull(struct ufs_write *write, struct ufs_pull *pull)
{
	const struct carry *c =
		container_of(write, struct carry_op, write)->carry;
	struct source_read *r = mem_alloc(sizeof(*r));

	r->pull = pull;
	r->base = (struct draft_base){
		.drafts = c->executor->drafts,
		.staged = c->req->source.staged,
		.version = c->req->source.id,
		.length = c->req->length,
		.offset = pull->offset,
		.buf = pull->buf,
		.len = pull->len,
		.done = on_source_read,
	};
	draft_base_open(&r->base);
	draft_base_read(&r->base);
}

/* ---- the put ---- */

static void link_put_end(struct carry_op *op, int code)
{
	struct link_put *p = container_of(op, struct link_put, op);
	struct carry_op *step = p->step;
	const carry_op_fn done = p->done;
	const char *path = step->write.path;

	step->write = op->write;
	step->write.path = path;
	step->err = &step->write.err;
	if (code == -ESTALE)
		err_set(&step->write.err, code,
			"%s is a hard link to a file that another writer has "
			"replaced or removed in the storage: remove or "
			"overwrite it",
			path);
	free(p->source_path);
	free(p);
	done(step, code);
}

static void link_upload(struct link_put *p)
{
	p->op.write = p->step->write;
	p->op.write.pull = source_pull;
	carry_write(&p->op, p->op.carry->ufs->ops->write->put, link_put_end);
}

/* A storage that is unreachable is asked for the copy again later.  A copy that
 * got no answer may still land, so nothing else is written meanwhile. */
static void on_link_copied(struct carry_op *op, int code)
{
	const bool source_is_gone =
		code == ERR_CHANGED || mount_path_is_missing(code);

	if (!code || code == ERR_CONFLICT || code == -ECANCELED ||
	    op->write.unsure ||
	    (!source_is_gone &&
	     persist_error_is_transient((uint32_t)err_errno(code))))
		link_put_end(op, code);
	else
		link_upload(container_of(op, struct link_put, op));
}

void carry_link(struct carry_op *step, carry_op_fn done)
{
	const struct file_info *source = &step->carry->req->source;
	const ufs_write_fn copy = step->carry->ufs->ops->write->copy;
	struct link_put *p = mem_alloc(sizeof(*p));
	struct ufs_version *version = &p->op.write.stat.version;

	p->op.carry = step->carry;
	p->step = step;
	p->done = done;
	if (!copy || !source->path.len ||
	    source->version.len > sizeof(version->bytes)) {
		link_upload(p);
		return;
	}
	p->source_path = mem_strn(source->path.ptr, source->path.len);
	p->op.write = step->write;
	p->op.write.to = step->write.path;
	p->op.write.path = p->source_path;
	memcpy(version->bytes, source->version.ptr, source->version.len);
	version->len = (uint8_t)source->version.len;
	carry_write(&p->op, copy, on_link_copied);
}
