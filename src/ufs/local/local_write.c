/*
 * Implements the write operations of a file:// storage by running the blocking
 * functions of local_change.h on the thread pool.
 *
 * An upload creates a file under a temporary name, writes the parts as their
 * data arrives, syncs, checks may_publish(), and renames the file into place.
 * If any stage fails, the temporary file is removed.  Every other operation is
 * a single pool task.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/system/permission.h"
#include "ufs/local/local_change.h"
#include "ufs/ufs_driver.h"
#include "ufs/ufs_parts.h"
#include "ufs/ufs_temporary.h"

enum { PART_BYTES = 4 << 20, PARTS_AT_ONCE = 4, STAGE_MIN_BYTES = 1 << 20 };

struct local_write {
	struct local *local;
	struct ufs_write *w;
	int (*change)(const struct local *l, struct ufs_write *w);
	bool cancelled;

	/* for a put */
	bool stages;
	struct local_file file;
	struct ufs_parts parts;
	int code;
};

static struct local_write *write_of(struct task *t)
{
	return container_of(t, struct ufs_write, task)->state;
}

static struct local_write *write_new(struct ufs *u, struct ufs_write *w,
				     ufs_written_fn done)
{
	struct local_write *x = mem_alloc(sizeof(*x));

	x->local = container_of(u, struct local, ufs);
	x->w = w;
	x->file.fd = x->file.place.dir = -1;
	ufs_write_begin(w, done, x);
	return x;
}

static void run(struct local_write *x, task_work_fn work, task_fn then)
{
	const struct ufs_env *env = &x->local->ufs.env;

	workpool_submit(env->pool, env->loop, &x->w->task, work, then);
}

static bool may_publish(const struct local_write *x)
{
	return !x->cancelled && ufs_write_may_publish(x->w);
}

static void write_complete(struct local_write *x, int rv)
{
	struct ufs_write *w = x->w;

	if (rv && x->change != local_remove)
		err_wrap(&w->err, rv, "%s/%s", x->local->root, w->path);
	free(x);
	ufs_write_end(w, rv);
}

static void on_worked(struct task *t)
{
	write_complete(write_of(t), (int)t->status);
}

/* Blocks, so it runs on the pool. */
static int write_explain(struct local_write *x, int rv)
{
	const char *path = x->change == local_remove && x->w->n_paths
				   ? x->w->paths[0]
				   : x->w->path;

	return path ? permission_explain_storage(&x->w->err, rv, x->local->root,
						 path, true)
		    : rv;
}

/* Puts. */

static ssize_t put_end_work(struct task *t)
{
	struct local_write *x = write_of(t);

	if (!x->code && x->stages)
		x->code = local_stage_sync(x->local, x->w, &x->file);
	else if (!x->code)
		x->code = local_file_publish(x->w, &x->file);
	local_file_close(&x->file);
	return x->code;
}

static void put_end(struct local_write *x, int code)
{
	x->code = code || may_publish(x) ? code : -ECANCELED;
	run(x, put_end_work, on_worked);
}

static void on_synced(struct task *t)
{
	put_end(write_of(t), (int)t->status);
}

static ssize_t sync_work(struct task *t)
{
	struct local_write *x = write_of(t);

	return local_file_sync(x->local, x->w, &x->file);
}

static void on_parts_ended(struct ufs_parts *parts, int code)
{
	struct local_write *x = container_of(parts, struct local_write, parts);

	if (code || x->stages)
		put_end(x, code);
	else
		run(x, sync_work, on_synced);
}

static ssize_t part_work(struct task *t)
{
	const struct ufs_part *part = container_of(t, struct ufs_part, task);
	const struct local_write *x =
		container_of(part->parts, struct local_write, parts);

	return local_file_write(&x->file, &part->bytes);
}

static void on_part_written(struct task *t)
{
	struct ufs_part *part = container_of(t, struct ufs_part, task);
	const int rv = (int)t->status;

	if (rv && !ufs_parts_failed(part->parts))
		err_set(&part->parts->w->err, rv, "write: %s", err_text(rv));
	ufs_part_done(part, rv);
}

static void send_part(struct ufs_part *part)
{
	const struct local_write *x =
		container_of(part->parts, struct local_write, parts);

	workpool_submit(x->local->ufs.env.pool, x->parts.loop, &part->task,
			part_work, on_part_written);
}

static void on_created(struct task *t)
{
	struct local_write *x = write_of(t);

	if (t->status)
		put_end(x, (int)t->status);
	else
		ufs_parts_start(&x->parts);
}

static ssize_t create_work(struct task *t)
{
	struct local_write *x = write_of(t);

	if (x->stages)
		return local_stage_create(x->local, x->w, &x->file);
	return write_explain(x, local_file_create(x->local, x->w, &x->file));
}

static void put_begin(struct ufs *u, struct ufs_write *w, ufs_written_fn done,
		      bool stages)
{
	struct local_write *x = write_new(u, w, done);

	x->stages = stages;
	x->parts = (struct ufs_parts){
		.w = w,
		.loop = u->env.loop,
		.size = w->stat.size,
		.part_size = PART_BYTES,
		.width = PARTS_AT_ONCE,
		.sparse = true,
		.send = send_part,
		.ended = on_parts_ended,
	};
	run(x, create_work, on_created);
}

static void write_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	put_begin(u, w, done, false);
}

static void write_stage(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	put_begin(u, w, done, true);
}

/* The other operations. */

static ssize_t change_work(struct task *t)
{
	struct local_write *x = write_of(t);

	return write_explain(x, x->change(x->local, x->w));
}

static void on_change_due(struct task *t)
{
	struct local_write *x = write_of(t);

	if (x->change == local_discard || may_publish(x))
		run(x, change_work, on_worked);
	else
		write_complete(x, -ECANCELED);
}

static void change(struct ufs *u, struct ufs_write *w, ufs_written_fn done,
		   int (*fn)(const struct local *l, struct ufs_write *w))
{
	write_new(u, w, done)->change = fn;
	loop_post(u->env.loop, &w->task, on_change_due);
}

static void write_publish(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	change(u, w, done, local_publish);
}

static void write_discard(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	change(u, w, done, local_discard);
}

static void write_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	change(u, w, done, local_make);
}

static void write_set_attrs(struct ufs *u, struct ufs_write *w,
			    ufs_written_fn done)
{
	change(u, w, done, local_set_attrs);
}

static void write_read_acl(struct ufs *u, struct ufs_write *w,
			   ufs_written_fn done)
{
	change(u, w, done, local_read_acl);
}

static void write_rename(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	change(u, w, done, local_rename);
}

static void write_remove(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	change(u, w, done, local_remove);
}

static void write_cancel(struct ufs *, struct ufs_write *w)
{
	struct local_write *x = w->state;

	if (!x)
		return;
	x->cancelled = true;
	ufs_parts_cancel(&x->parts);
}

static int check_path(struct ufs *, const char *path, struct err *err)
{
	return ufs_refuse_temporary(path, err);
}

const struct ufs_write_ops local_writes = {
	.check_path = check_path,
	.put = write_put,
	.stage = write_stage,
	.stage_min_bytes = STAGE_MIN_BYTES,
	.publish = write_publish,
	.discard = write_discard,
	.same_content = local_same_content,
	.make = write_make,
	.set_attrs = write_set_attrs,
	.read_acl = write_read_acl,
	.rename = write_rename,
	.remove = write_remove,
	.cancel = write_cancel,
};
