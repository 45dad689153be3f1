/*
 * Persists a hard link (core/namespace/links/links.h) as a separate file with
 * the same content as its source.
 *
 * If the storage has the source and supports copying, the object is copied on
 * the server.  Otherwise the source is read as for a client, from its draft,
 * the cache or the storage, and uploaded.  Uploading is also the fallback if
 * the copy fails because the source was renamed or changed, or may not be
 * copied.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "wire/persist_errors.h"
#include "worker/persist/execution.h"
#include "worker/write/draft_base.h"

struct link_put {
	struct storage_call op;
	/* Holds the prepared put, and receives the result. */
	struct storage_call *parent;
	storage_call_fn done;
	char *source_path;
	struct err refusal; /* why the storage will never make the copy */
	bool source_failed;
};

struct link_source_read {
	struct draft_base base;
	struct link_put *put;
	struct ufs_pull *pull;
	struct task task;
	int code;
};

/* ---- reading the source ---- */

static void source_read_end(struct task *t)
{
	struct link_source_read *r =
		container_of(t, struct link_source_read, task);
	struct ufs_pull *pull = r->pull;
	const int code = r->code;

	pull->hole = r->base.hole;
	draft_base_close(&r->base);
	free(r);
	pull->done(pull, code);
}

static void on_source_read(struct draft_base *base, int code,
			   const struct err *)
{
	struct link_source_read *r =
		container_of(base, struct link_source_read, base);

	r->code = code;
	r->put->source_failed |= code != 0;
	loop_post(base->drafts->loop, &r->task, source_read_end);
}

static void source_pull(struct ufs_write *write, struct ufs_pull *pull)
{
	const struct execution *exec =
		container_of(write, struct storage_call, write)->exec;
	struct link_source_read *r = mem_alloc(sizeof(*r));

	r->pull = pull;
	r->put = container_of(write, struct link_put, op.write);
	r->base = (struct draft_base){
		.drafts = exec->executor->drafts,
		.staged = exec->req->source.staged,
		.version = exec->req->source.id,
		.length = exec->req->length,
		.offset = pull->offset,
		.buf = pull->buf,
		.len = pull->len,
		.done = on_source_read,
	};
	draft_base_open(&r->base);
	draft_base_read(&r->base);
}

/* ---- the upload or copy ---- */

static void link_put_end(struct storage_call *op, int code)
{
	struct link_put *p = container_of(op, struct link_put, op);
	struct storage_call *parent = p->parent;
	const storage_call_fn done = p->done;
	const char *path = parent->write.path;

	parent->write = op->write;
	parent->write.path = path;
	parent->err = &parent->write.err;
	if (p->refusal.code && p->source_failed && code && code != -ECANCELED) {
		parent->write.err = p->refusal;
		code = ERR_REFUSED;
	}
	if (code == -ESTALE)
		err_set(&parent->write.err, code,
			"%s is a hard link to a file that another writer has "
			"replaced or removed in the storage: remove or "
			"overwrite it",
			path);
	free(p->source_path);
	free(p);
	done(parent, code);
}

/* `original` is the path of an object that the server cannot copy, or NULL. */
static void link_upload(struct link_put *p, const char *original)
{
	p->op.write = p->parent->write;
	p->op.write.original = original;
	p->op.write.pull = source_pull;
	p->op.write.gate = NULL; /* The pulls need memory of their own. */
	storage_call_write(&p->op, p->op.exec->ufs->ops->write->put,
			   link_put_end);
}

/* After a transient error the copy is retried later.  A copy that got no reply
 * may still take effect, so nothing else is written meanwhile. */
static void on_link_copied(struct storage_call *op, int code)
{
	const bool source_is_gone =
		code == ERR_CHANGED || mount_path_is_missing(code);

	if (code == ERR_REFUSED)
		container_of(op, struct link_put, op)->refusal = *op->err;
	if (code == -EXDEV && !op->write.unsure)
		link_upload(container_of(op, struct link_put, op),
			    op->write.path);
	else if (!code || code == ERR_CONFLICT || code == -ECANCELED ||
		 op->write.unsure ||
		 (!source_is_gone &&
		  persist_error_is_transient((uint32_t)err_errno(code))))
		link_put_end(op, code);
	else
		link_upload(container_of(op, struct link_put, op), NULL);
}

void execute_hard_link(struct storage_call *parent, storage_call_fn done)
{
	const struct file_info *source = &parent->exec->req->source;
	const ufs_write_fn copy = parent->exec->ufs->ops->write->copy;
	struct link_put *p = mem_alloc(sizeof(*p));
	struct ufs_version *version = &p->op.write.stat.version;

	p->op.exec = parent->exec;
	p->parent = parent;
	p->done = done;
	if (!copy || !source->path.len ||
	    source->version.len > sizeof(version->bytes)) {
		link_upload(p, NULL);
		return;
	}
	p->source_path = mem_strn(source->path.ptr, source->path.len);
	p->op.write = parent->write;
	p->op.write.to = parent->write.path;
	p->op.write.path = p->source_path;
	memcpy(version->bytes, source->version.ptr, source->version.len);
	version->len = (uint8_t)source->version.len;
	storage_call_write(&p->op, copy, on_link_copied);
}
