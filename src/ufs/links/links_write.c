/*
 * Writes links and directory markers, and keeps one entry for each name.
 *
 * A link and a file of one name are two objects, of which the file wins.  So
 * the steps are ordered such that the name always shows its old or its new
 * entry:
 * - A link replaces a file by writing its object, and then removing the file.
 * - A file replaces a link by being written.  The link is removed afterwards.
 * - A name is removed or renamed by first removing its link object, if any.
 *
 * An object is removed or replaced as a link only after it has been read, since
 * it may be an ordinary file, or a link that the caller must not destroy. Every
 * step is safe to repeat.
 *
 * Known race: another program's NAME.rclonelink causes no conflict if our file
 * hides it, or if the rename of a directory replaces it.
 */

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/links/link_batch.h"
#include "ufs/links/links.h"
#include "ufs/ufs_attempts.h"
#include "ufs/ufs_driver.h"

/* A removal may list one page for so many paths, to save their lookups. */
enum { PATHS_PER_PAGE = 32 };

struct link_write;
typedef void (*link_step_fn)(struct link_write *x, int code);

struct link_write {
	const struct ufs_links *links;
	struct ufs *inner;
	struct ufs_write *w;
	ufs_written_fn done;
	ufs_write_fn action; /* of the inner storage, for `w` */
	const char *name;    /* the path that gets a new entry */

	/* One of these requests is in flight. */
	enum { IN_CALLERS, IN_STEP, IN_QUERY, IN_BATCH } in;
	struct ufs_write step;
	struct ufs_req query;
	struct link_batch batch;
	link_step_fn then;
	struct task task;
	bool cancelled;
	bool unsure; /* about a step before the caller's request */

	char *from, *to; /* link objects */
	bool replaces_file;
	link_step_fn dropped;         /* follows drop_links() */
	const char **doomed;          /* the objects that it removes */
	struct ufs_version *versions; /* in which they were read */

	/* remove: the link objects of w->paths, sorted; `next` is unlisted */
	char **objects, *stem;
	bool *listed;
	size_t n_objects, next, pages;
};

static const struct ufs_write_ops *inner_ops(const struct link_write *x)
{
	return x->inner->ops->write;
}

static struct link_write *write_new(struct ufs *u, struct ufs_write *w,
				    ufs_written_fn done)
{
	struct link_write *x = mem_alloc(sizeof(*x));

	x->links = links_of(u);
	x->inner = x->batch.inner = x->links->inner;
	x->w = w;
	x->done = done;
	ufs_write_begin(w, done, NULL);
	w->layer = x;
	return x;
}

static void write_end(struct link_write *x, int code)
{
	struct ufs_write *w = x->w;

	w->done = x->done;
	w->layer = NULL;
	while (x->n_objects)
		free(x->objects[--x->n_objects]);
	free(x->objects);
	free(x->listed);
	free(x->stem);
	free(x->doomed);
	free(x->versions);
	free(x->from);
	free(x->to);
	link_batch_close(&x->batch);
	ufs_req_close(&x->query);
	free(x);
	ufs_write_end(w, code);
}

static void on_failed_soon(struct task *t)
{
	struct link_write *x = container_of(t, struct link_write, task);

	write_end(x, x->w->err.code);
}

/* Ends the write with w->err, in a later loop iteration. */
static void write_fail_soon(struct link_write *x)
{
	x->in = IN_BATCH; /* which is idle */
	loop_post(x->inner->env.loop, &x->task, on_failed_soon);
}

/* ---- requests to the inner storage ---- */

static void write_continue(struct link_write *x, int code,
			   const struct err *err)
{
	if (x->cancelled)
		code = err_set(&x->w->err, -ECANCELED, "%s",
			       err_text(-ECANCELED));
	else if (code)
		x->w->err = *err;
	x->then(x, code);
}

static void on_callers_written(struct ufs_write *w, int code)
{
	struct link_write *x = w->layer;

	w->unsure |= x->unsure;
	x->then(x, code);
}

/* Passes the caller's request on, which clears its results. */
static void send_callers(struct link_write *x, link_step_fn then)
{
	x->unsure = x->w->unsure;
	x->in = IN_CALLERS;
	x->then = then;
	x->action(x->inner, x->w, on_callers_written);
}

static bool step_may_publish(struct ufs_write *step)
{
	return ufs_write_may_publish(
		container_of(step, struct link_write, step)->w);
}

static void on_step_written(struct ufs_write *step, int code)
{
	struct link_write *x = container_of(step, struct link_write, step);

	x->w->unsure |= step->unsure;
	x->w->advanced |= !code;
	write_continue(x, code, &step->err);
}

static void send_step(struct link_write *x, ufs_write_fn fn, link_step_fn then)
{
	x->in = IN_STEP;
	x->then = then;
	x->step.may_publish = step_may_publish;
	fn(x->inner, &x->step, on_step_written);
}

static void send_removal(struct link_write *x, const char *const *paths,
			 const struct ufs_version *versions, size_t n,
			 link_step_fn then)
{
	x->step = (struct ufs_write){ .paths = paths,
				      .versions = versions,
				      .n_paths = n,
				      .stat.mode = S_IFREG };
	send_step(x, inner_ops(x)->remove, then);
}

static void on_queried(struct ufs_req *query, ssize_t result)
{
	write_continue(container_of(query, struct link_write, query),
		       (int)result, &query->err);
}

static void send_query(struct link_write *x,
		       void (*fn)(struct ufs *u, struct ufs_req *req,
				  ufs_done_fn done),
		       link_step_fn then)
{
	x->in = IN_QUERY;
	x->then = then;
	fn(x->inner, &x->query, on_queried);
}

static void on_batch_done(struct link_batch *b)
{
	write_continue(container_of(b, struct link_write, batch), b->err.code,
		       &b->err);
}

static void send_batch(struct link_write *x, link_step_fn then)
{
	x->in = IN_BATCH;
	x->then = then;
	x->batch.attempts = UFS_ATTEMPTS_USUAL; /* The write is repeated. */
	link_batch_run(&x->batch, on_batch_done);
}

/* ---- removing link objects ---- */

static bool link_must_stay(const struct link_write *x,
			   const struct link_item *item)
{
	const struct ufs_links *l = x->links;

	return item->state == LINK_FOUND && l->may_destroy &&
	       !l->may_destroy(l->owner, item->path, &item->stat);
}

static int link_conflicts(struct link_write *x)
{
	return err_set(
		&x->w->err, ERR_CONFLICT,
		"another writer has created a link there in the storage");
}

static void on_links_sought(struct link_write *x, int code)
{
	const struct link_batch *b = &x->batch;
	size_t n = 0;

	x->doomed = mem_resize(x->doomed, b->n + 1, sizeof(*x->doomed));
	x->versions = mem_resize(x->versions, b->n + 1, sizeof(*x->versions));
	for (size_t i = 0; !code && i < b->n; i++)
		if (b->items[i].state == LINK_FOUND &&
		    (x->action != inner_ops(x)->remove ||
		     !link_must_stay(x, &b->items[i]))) {
			x->versions[n] = b->items[i].stat.version;
			x->doomed[n++] = b->items[i].object;
		}
	if (n) /* Only a caller with conditions expects ERR_CONFLICT. */
		send_removal(x, x->doomed, x->w->versions ? x->versions : NULL,
			     n, x->dropped);
	else
		x->dropped(x, code);
}

/* Removes the links that the paths of the batch have. */
static void drop_links(struct link_write *x, link_step_fn then)
{
	x->dropped = then;
	send_batch(x, on_links_sought);
}

/* Leaves the batch empty if `path` cannot have a link. */
static void batch_reset(struct link_write *x, const char *path)
{
	link_batch_close(&x->batch);
	x->batch = (struct link_batch){ .inner = x->inner };
	if (!link_check_path(x->inner, path, NULL))
		link_batch_add(&x->batch, mem_str(path), NULL);
}

static void drop_link(struct link_write *x, const char *path, link_step_fn then)
{
	batch_reset(x, path);
	drop_links(x, then);
}

/* ---- a file takes a name ---- */

/* A link that stays is hidden, and is removed together with the file. */
static void on_replaced_link_dropped(struct link_write *x, int)
{
	write_end(x, 0);
}

/* A write with a strict condition destroys nothing that it does not name. */
static void on_file_written(struct link_write *x, int code)
{
	if (code || x->cancelled || x->w->vacant ||
	    ufs_condition_is_strict(&x->w->condition))
		write_end(x, code);
	else
		drop_link(x, x->name, on_replaced_link_dropped);
}

static void on_link_hidden(struct link_write *x, int code)
{
	x->dropped = on_replaced_link_dropped;
	if (code || x->cancelled)
		write_end(x, code);
	else
		on_links_sought(x, 0);
}

/* A link that is hidden already is a leftover. */
static void on_hider_sought(struct link_write *x, int code)
{
	if (code)
		write_end(x, code == -ENOENT ? link_conflicts(x) : code);
	else
		send_callers(x, on_link_hidden);
}

/* A link that we may not look for stays, and becomes hidden. */
static void on_replaced_link_sought(struct link_write *x, int code)
{
	if (code && code != -EACCES) {
		write_end(x, code);
	} else if (!x->batch.n || !link_must_stay(x, x->batch.items)) {
		send_callers(x, on_link_hidden);
	} else {
		x->query.path = x->name;
		send_query(x, x->inner->ops->stat, on_hider_sought);
	}
}

/* A link that may have to stay is sought before the write, instead of after. */
static void file_write(struct link_write *x, int code)
{
	if (code) {
		write_end(x, code);
	} else if (x->links->may_destroy && !x->w->vacant) {
		batch_reset(x, x->name);
		send_batch(x, on_replaced_link_sought);
	} else {
		send_callers(x, on_file_written);
	}
}

/* Refuses a file that would be taken for a link.  The master refuses to create
 * such a name, but the file may be older than the mount's option. */
static bool file_is_refused(struct link_write *x)
{
	if (!ufs_link_path_len(x->name, strlen(x->name)) ||
	    !link_object_fits(&x->w->stat))
		return false;
	err_set(&x->w->err, ERR_REFUSED, "%s: " UFS_LINK_RESERVED, x->name);
	write_fail_soon(x);
	return true;
}

/* ---- a link takes a name ---- */

/* A link object is far smaller than a part. */
static void link_pull(struct ufs_write *step, struct ufs_pull *pull)
{
	const struct link_write *x =
		container_of(step, struct link_write, step);

	memcpy(pull->buf, x->w->stat.target + pull->offset, pull->len);
	pull->done(pull, 0);
}

static void on_link_written(struct link_write *x, int code)
{
	x->w->version = x->step.version;
	x->w->was = x->step.was;
	if (!code && x->replaces_file)
		send_removal(x, &x->name, NULL, 1, write_end);
	else /* The caller copies a link that HDFS itself has. */
		write_end(x,
			  code == -ENOENT && x->action == inner_ops(x)->rename
				  ? -EXDEV
				  : code);
}

/* If a rename were interrupted before the file is removed, its repetition would
 * find no source, and leave the file.  A copy keeps the source until then. */
static int link_may_replace(struct link_write *x)
{
	struct ufs_write *w = x->w;

	if (ufs_condition_is_strict(&w->condition))
		return err_set(&w->err, ERR_CONFLICT,
			       "another writer has created it in the storage");
	if (S_ISDIR(x->query.stat.mode))
		return err_set(&w->err, ERR_REFUSED,
			       "%s is a directory in the storage: give the "
			       "symbolic link another name",
			       x->name);
	if (ufs_write_check(w, &x->query.stat.version))
		return ERR_CONFLICT;
	if (x->action == inner_ops(x)->rename)
		return err_set(&w->err, -EXDEV, "%s must be copied", w->path);
	x->replaces_file = true;
	return 0;
}

static void on_real_sought(struct link_write *x, int code)
{
	const struct ufs_write *w = x->w;

	if (code == -ENOENT)
		code = link_must_stay(x, x->batch.items) ? link_conflicts(x)
							 : 0;
	else if (!code)
		code = link_may_replace(x);
	if (code) {
		write_end(x, code);
		return;
	}
	x->step = (struct ufs_write){
		.path = x->from ? x->from : x->to,
		.to = x->from ? x->to : NULL,
		.stat = w->stat,
		.tag = w->tag,
		.pull = link_pull,
	};
	if (ufs_condition_is_strict(&w->condition))
		x->step.condition = w->condition;
	x->step.stat.mode = S_IFREG | 0644;
	x->step.stat.target = NULL;
	if (!x->from)
		x->step.stat.size = strlen(w->stat.target);
	send_step(x, x->action, on_link_written);
}

static void on_object_sought(struct link_write *x, int code)
{
	if (!code && x->batch.items[0].state == LINK_ORDINARY)
		code = err_set(&x->w->err, ERR_REFUSED,
			       "%s is not a symbolic link, but a link would be "
			       "stored there: rename one of them",
			       x->to);
	if (code) {
		write_end(x, code);
		return;
	}
	x->query.path = x->name;
	send_query(x, x->inner->ops->stat, on_real_sought);
}

/* Writes a new link, or copies or renames the one at `source`. */
static void link_write(struct link_write *x, const char *source)
{
	if (link_check_path(x->inner, x->name, &x->w->err)) {
		write_fail_soon(x);
		return;
	}
	x->from = source ? link_object_path(source) : NULL;
	x->to = link_object_path(x->name);
	link_batch_add(&x->batch, mem_str(x->name), NULL);
	send_batch(x, on_object_sought);
}

/* ---- operations ---- */

static void links_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct link_write *x = write_new(u, w, done);

	x->action = inner_ops(x)->put;
	x->name = w->path;
	if (!file_is_refused(x))
		file_write(x, 0);
}

static void links_stage(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct link_write *x = write_new(u, w, done);

	x->action = inner_ops(x)->stage;
	x->name = w->path;
	if (!file_is_refused(x))
		send_callers(x, write_end);
}

static void links_publish(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	struct link_write *x = write_new(u, w, done);

	x->action = inner_ops(x)->publish;
	x->name = w->path;
	if (!file_is_refused(x))
		file_write(x, 0);
}

static void links_copy(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct link_write *x = write_new(u, w, done);

	x->action = inner_ops(x)->copy;
	x->name = w->to;
	if (S_ISLNK(w->stat.mode))
		link_write(x, w->path);
	else if (!file_is_refused(x))
		file_write(x, 0);
}

static void links_rename(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	struct link_write *x = write_new(u, w, done);

	x->action = inner_ops(x)->rename;
	x->name = w->to;
	if (S_ISLNK(w->stat.mode))
		link_write(x, w->path);
	else if (!file_is_refused(x))
		drop_link(x, w->path, file_write);
}

static void callers_write(struct link_write *x, int code)
{
	if (code)
		write_end(x, code);
	else
		send_callers(x, write_end);
}

/* The caller may not know all entries of the directory, or which are stored. */
static void on_directory_listed(struct link_write *x, int code)
{
	if (code == -ENOENT)
		callers_write(x, 0);
	else
		write_end(x, code);
}

static void links_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct link_write *x = write_new(u, w, done);

	x->action = inner_ops(x)->make;
	x->name = w->path;
	if (S_ISLNK(w->stat.mode)) {
		x->action = inner_ops(x)->put;
		link_write(x, NULL);
	} else if (!w->vacant && !inner_ops(x)->rename &&
		   !inner_ops(x)->check_path(x->inner, w->path, NULL)) {
		x->query = (struct ufs_req){ .path = w->path, .limit = 1 };
		send_query(x, x->inner->ops->list, on_directory_listed);
	} else {
		callers_write(x, 0);
	}
}

/* ---- remove ---- */

static int compare_objects(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static void removal_add(struct link_write *x, const char *object,
			const struct ufs_stat *listed)
{
	link_batch_add(&x->batch,
		       mem_strn(object, strlen(object) - UFS_LINK_SUFFIX_LEN),
		       listed);
}

/* Looks up each object that the listing has not passed. */
static void removal_drop_links(struct link_write *x)
{
	for (; x->next < x->n_objects; x->next++)
		if (!x->listed[x->next])
			removal_add(x, x->objects[x->next], NULL);
	drop_links(x, callers_write);
}

static void on_removal_listed(struct link_write *x, int code)
{
	const struct ufs_req *page = &x->query;

	if (code) {
		if (code == -ECANCELED)
			write_end(x, code);
		else
			removal_drop_links(x);
		return;
	}
	for (size_t i = 0; i < page->n_entries; i++) {
		const struct ufs_entry *e = &page->entries[i];
		char **object = bsearch(&e->name, x->objects, x->n_objects,
					sizeof(*x->objects), compare_objects);

		if (object) {
			x->listed[object - x->objects] = true;
			removal_add(x, e->name, &e->stat);
		}
		while (x->next < x->n_objects &&
		       (link_key_precedes(x->objects[x->next], e->name) ||
			strcmp(x->objects[x->next], e->name) == 0))
			x->next++;
	}
	if (!page->more)
		x->next = x->n_objects;
	if (x->next < x->n_objects && x->pages--)
		send_query(x, x->inner->ops->list, on_removal_listed);
	else
		removal_drop_links(x);
}

/* The paths of a batch are usually neighbours, so one listing shows which of
 * them have links. */
static void removal_list(struct link_write *x)
{
	const char *first, *last;
	size_t len = 0;

	qsort(x->objects, x->n_objects, sizeof(*x->objects), compare_objects);
	first = x->objects[0];
	last = x->objects[x->n_objects - 1];
	while (first[len] && first[len] == last[len])
		len++;
	while (len && (first[len] & 0xc0) == 0x80) /* within UTF-8 */
		len--;
	x->stem = mem_strn(first, len);
	x->pages = x->n_objects / PATHS_PER_PAGE;
	x->query = (struct ufs_req){ .path = "", .stem = x->stem };
	send_query(x, x->inner->ops->list, on_removal_listed);
}

static void links_remove(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	struct link_write *x = write_new(u, w, done);

	x->action = inner_ops(x)->remove;
	x->objects = mem_array(w->n_paths + 1, sizeof(*x->objects));
	x->listed = mem_array(w->n_paths + 1, sizeof(*x->listed));
	for (size_t i = 0; i < w->n_paths; i++)
		if (!link_check_path(x->inner, w->paths[i], NULL))
			x->objects[x->n_objects++] =
				link_object_path(w->paths[i]);
	if (x->n_objects > 1 && x->inner->ops->lists_recursively)
		removal_list(x);
	else
		removal_drop_links(x);
}

/* ---- operations that links do not affect ---- */

static int links_check_path(struct ufs *u, const char *path, struct err *err)
{
	struct ufs *inner = links_of(u)->inner;

	return inner->ops->write->check_path(inner, path, err);
}

static void links_discard(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	struct ufs *inner = links_of(u)->inner;

	inner->ops->write->discard(inner, w, done);
}

static void links_recognize(struct ufs *u, struct ufs_write *w,
			    ufs_written_fn done)
{
	struct ufs *inner = links_of(u)->inner;

	inner->ops->write->recognize(inner, w, done);
}

static void links_set_attrs(struct ufs *u, struct ufs_write *w,
			    ufs_written_fn done)
{
	struct ufs *inner = links_of(u)->inner;

	inner->ops->write->set_attrs(inner, w, done);
}

static void links_cancel_write(struct ufs *u, struct ufs_write *w)
{
	struct ufs *inner = links_of(u)->inner;
	struct link_write *x = w->layer;

	if (x)
		x->cancelled = true;
	if (!x || x->in == IN_CALLERS) {
		inner->ops->write->cancel(inner, w);
	} else if (x->in == IN_STEP) {
		x->step.skip_cleanup = w->skip_cleanup;
		inner->ops->write->cancel(inner, &x->step);
	} else if (x->in == IN_QUERY) {
		inner->ops->cancel(inner, &x->query);
	} else {
		link_batch_cancel(&x->batch);
	}
}

void links_set_write_ops(struct ufs_links *l)
{
	const struct ufs_write_ops *inner = l->inner->ops->write;

	l->write = (struct ufs_write_ops){
		.check_path = links_check_path,
		.put = links_put,
		.stage = inner->stage ? links_stage : NULL,
		.stage_min_bytes = inner->stage_min_bytes,
		.publish = links_publish,
		.discard = links_discard,
		.recognize = inner->recognize ? links_recognize : NULL,
		.same_content = inner->same_content,
		.make = links_make,
		.set_attrs = links_set_attrs,
		.rename = inner->rename ? links_rename : NULL,
		.copy = inner->copy ? links_copy : NULL,
		.remove = links_remove,
		.cancel = links_cancel_write,
	};
}
