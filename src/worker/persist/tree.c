/*
 * Renames (moves) or deletes a directory in the storage file by file, as object
 * stores require.
 *
 * A pass lists the tree, several directories at a time, until it has a page of
 * files.  For a move these are copied in parallel, and the leader journals the
 * versions of the copies.  Only then are the copied originals deleted, in one
 * request.  So an interrupted attempt leaves each file in at least one place,
 * and the retry continues with the rest.  After a failed copy, the files that
 * were copied before it are still reported and deleted.
 *
 * A server copies up to 256 files at a time, for as long as that makes each
 * copy no slower (base/limit.h).  The moves on one worker share that number.
 *
 * A marker must not appear at the target before its data.  The order of the
 * commits is no longer known, so files are copied in waves by size and name.
 *
 * Passes repeat until one finds no file, since a file that changes is not
 * copied, and a listing may miss files while others are being deleted.  Finally
 * the directories are deleted, deepest first.  A move recreates the empty ones
 * at the target.
 *
 * With an implied condition (core/namespace/conditions/seen_trees.h), the
 * worker asks the leader which files of each page it knows, and leaves the
 * others.  A move requires free names, and gives a file whose name is taken a
 * conflict name.  It leaves a source that has changed since it was copied.
 *
 * A file that the storage refuses to copy or delete stays where it is.  The
 * others are processed, and then the operation is refused.
 *
 * Known race: a new file at the old name of another file of such a refused move
 * gets a conflict name needlessly.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/persist/tags.h"
#include "core/namespace/persist/width.h"
#include "ufs/ufs_temporary.h"
#include "wire/persist_errors.h"
#include "worker/persist/tree.h"

enum {
	REQUESTS = 32, /* in flight, unless the window allows more copies */
	FIRST_COPIES = 64,
	STREAMS = 4, /* copies whose data passes through this worker */
	/* A larger file may be copied in many parallel parts. */
	WHOLE_BYTES = 32 << 20,
	PAGE_BYTES = 256 << 10,
	SMALL_BYTES = 1 << 20,
	PASSES = 4, /* Then the operation fails, and is retried. */
	/* Copying a smaller file leaves no parts behind if the process dies. */
	PARTS_BYTES = 5 << 20,
};

static const struct ufs_write_ops *write_ops(const struct tree_operation *t)
{
	return t->exec->ufs->ops->write;
}

/* Whether another request may start, if `width` would be the usual limit. */
static bool tree_has_room(const struct tree_operation *t, unsigned width)
{
	return t->requests <
	       MIN(width, persist_width(t->exec->mount->background_requests));
}

/* ---- entries and requests ---- */

void tree_entry_free(struct found_entry *e)
{
	free(e->from);
	free(e->to);
	free(e->token);
	free(e);
}

static struct found_entry *entry_pop(struct list *entries)
{
	struct list *link = list_pop_front(entries);

	return link ? list_entry(link, struct found_entry, link) : NULL;
}

static void entries_free(struct list *entries)
{
	struct found_entry *e;

	while ((e = entry_pop(entries)))
		tree_entry_free(e);
}

static void page_free(struct tree_operation *t)
{
	while (t->n_page)
		tree_entry_free(t->page[--t->n_page]);
	t->begun = 0;
}

struct tree_request *tree_request_new(struct tree_operation *t,
				      struct found_entry *e)
{
	struct tree_request *r = mem_alloc(sizeof(*r));

	r->op.exec = t->exec;
	r->tree = t;
	r->entry = e;
	r->sent_ms = loop_now_ms(t->exec->executor->loop);
	t->requests++;
	return r;
}

void tree_fail(struct tree_operation *t, int code, const struct err *err)
{
	if (code && !t->err.code)
		err_set(&t->err, code, "%s",
			err->code ? err->msg : err_text(code));
}

static void tree_refuse(struct tree_operation *t, const struct found_entry *e,
			int code, const struct err *err)
{
	map_put(&t->refused, path_hash(e->from), t);
	if (t->refusal.code)
		return;
	if (code == ERR_CONFLICT)
		err_set(&t->refusal, code, "%s", e->to);
	else
		err_set(&t->refusal, code, "%s stays: %s", e->from, err->msg);
}

void tree_request_end(struct storage_call *op, int code)
{
	struct tree_request *r = container_of(op, struct tree_request, op);
	struct tree_operation *t = r->tree;

	if (t->phase != TREE_LISTS && r->entry &&
	    (ufs_error_is_final(code) || code == ERR_CONFLICT)) {
		tree_refuse(t, r->entry, code, op->err);
	} else if (t->phase == TREE_REMOVES && ufs_error_is_final(code)) {
		t->phase = TREE_REMOVES_SINGLY;
		t->begun = 0;
	} else if (t->phase == TREE_REMOVES && code && t->moves &&
		   t->exec->req->copies_first) {
		err_set(&t->unremoved, code, "%s",
			op->err->code ? op->err->msg : err_text(code));
	} else if (t->phase == TREE_COPIES && code && !t->uncopied.code) {
		err_set(&t->uncopied, code, "%s",
			op->err->code ? op->err->msg : err_text(code));
	} else if (t->phase != TREE_COPIES) {
		tree_fail(t, code, op->err);
	}
	ufs_req_close(&op->query);
	free(r);
	t->requests--;
	tree_advance(t);
}

/* ---- listing ---- */

static unsigned wave_of(const struct ufs_entry *file)
{
	if (!file->stat.size || file->name[0] == '.' || file->name[0] == '_' ||
	    ufs_link_path_len(file->name, strlen(file->name)))
		return WAVE_HIDDEN;
	if (file->stat.size >= SMALL_BYTES)
		return WAVE_LARGE;
	return strpbrk(file->name, "0123456789") ? WAVE_NUMBERED : WAVE_SMALL;
}

/* Returns the first wave with at least `n` files, or WAVES. */
static unsigned wave_with(const struct tree_operation *t, size_t n)
{
	unsigned wave = 0;

	while (wave < WAVES && t->n_files[wave] < n)
		wave++;
	return wave;
}

static void take_entry(struct tree_operation *t, struct found_entry *dir,
		       const struct ufs_entry *found)
{
	struct found_entry *e = mem_alloc(sizeof(*e));

	dir->has_entries = true;
	e->stat = found->stat;
	e->stat.target = NULL;
	e->depth = dir->depth + 1;
	e->from = mem_printf("%s/%s", dir->from, found->name);
	e->to = mem_printf("%s/%s", dir->to, found->name);
	if (S_ISDIR(e->stat.mode)) {
		list_push_back(&t->unlisted, &e->link);
		return;
	}
	if (map_get(&t->refused, path_hash(e->from))) {
		tree_entry_free(e);
		return;
	}
	e->wave = t->moves ? wave_of(found) : 0;
	list_push_back(&t->files[e->wave], &e->link);
	t->n_files[e->wave]++;
	t->found_files |= !t->checks;
}

/* Directories are listed roughly in order of depth, so search from the end. */
static void keep_dir(struct tree_operation *t, struct found_entry *dir)
{
	struct list *before = t->dirs.prev;

	while (before != &t->dirs &&
	       list_entry(before, struct found_entry, link)->depth > dir->depth)
		before = before->prev;
	list_push_front(before, &dir->link);
}

/* In a storage without rename, a spilled object stays where it was uploaded
 * until its own operation or its worker removes it. */
static bool is_spill_of_another(const struct storage_call *op, const char *name)
{
	return !op->exec->ufs->ops->write->rename && ufs_is_spill(name);
}

/* A marker without a slash looks like an empty file once its directory has no
 * keys left.  The next pass finds those of subdirectories, but not the root's.
 */
static void on_root_sought(struct storage_call *op, int code)
{
	struct tree_request *r = container_of(op, struct tree_request, op);

	r->entry->has_entries = true;
	if (!code && S_ISREG(op->query.stat.mode) && !op->query.stat.size)
		keep_dir(r->tree, r->entry);
	else
		tree_entry_free(r->entry);
	tree_request_end(op, 0);
}

static bool tree_keeps_empty_dirs(const struct tree_operation *t)
{
	return write_ops(t)->keeps_empty_dirs &&
	       write_ops(t)->keeps_empty_dirs(t->exec->ufs);
}

static void on_listed(struct storage_call *op, int code)
{
	struct tree_request *r = container_of(op, struct tree_request, op);
	struct found_entry *dir = r->entry;
	size_t i;

	if (code == -ENOENT && r->tree->passes > 1 &&
	    tree_keeps_empty_dirs(r->tree)) {
		dir->has_entries = true; /* It is not made at the target. */
		keep_dir(r->tree, dir);
		tree_request_end(op, 0);
		return;
	}
	if (code == -ENOENT && !dir->depth && r->tree->passes > 1 &&
	    !write_ops(r->tree)->rename) {
		storage_call_query(op, op->exec->ufs->ops->stat,
				   on_root_sought);
		return;
	}
	for (i = 0; !code && i < op->query.n_entries; i++)
		if (!is_spill_of_another(op, op->query.entries[i].name))
			take_entry(r->tree, dir, &op->query.entries[i]);
	if (code) {
		tree_entry_free(dir);
	} else if (op->query.more) {
		dir->token = op->query.token;
		op->query.token = NULL;
		list_push_front(&r->tree->unlisted, &dir->link);
	} else {
		keep_dir(r->tree, dir);
	}
	tree_request_end(op, mount_path_is_missing(code) ? 0 : code);
}

static void list_dir(struct tree_request *r)
{
	struct found_entry *dir = r->entry;

	r->op.query = (struct ufs_req){ .path = dir->from,
					.token = dir->token,
					.limit = PAGE };
	dir->token = NULL;
	storage_call_query(&r->op, r->op.exec->ufs->ops->list, on_listed);
}

static void on_dir_copied(struct storage_call *op, int code)
{
	struct tree_request *r = container_of(op, struct tree_request, op);

	if (!code) {
		list_dir(r);
		return;
	}
	if (ufs_error_is_final(code)) {
		tree_refuse(r->tree, r->entry, code, op->err);
		code = 0;
	}
	tree_entry_free(r->entry);
	tree_request_end(op, code);
}

/* A directory must have its permissions before files arrive in it. */
static void copy_dir(struct tree_request *r)
{
	r->op.write = (struct ufs_write){ .path = r->entry->to,
					  .original = r->entry->from,
					  .stat = r->entry->stat };
	storage_call_write(&r->op, write_ops(r->tree)->make, on_dir_copied);
}

static void list_some(struct tree_operation *t)
{
	struct found_entry *dir;
	struct tree_request *r;

	while (tree_has_room(t, REQUESTS) && wave_with(t, PAGE) == WAVES &&
	       (dir = entry_pop(&t->unlisted))) {
		r = tree_request_new(t, dir);
		if (t->exec->streams && !dir->token)
			copy_dir(r);
		else
			list_dir(r);
	}
}

static void begin_pass(struct tree_operation *t)
{
	const struct execution *exec = t->exec;
	struct found_entry *root = mem_alloc(sizeof(*root));

	entries_free(&t->dirs);
	root->from = mem_str(exec->path);
	root->to = mem_str(exec->to);
	root->stat = (struct ufs_stat){ .mode = exec->req->mode,
					.uid = exec->req->uid,
					.gid = exec->req->gid,
					.mtime_ns = exec->req->mtime_ns };
	if (exec->streams)
		root->stat = exec->moved_dir;
	list_push_back(&t->unlisted, &root->link);
	t->passes++;
	t->found_files = t->has_missed = false;
	t->phase = TREE_LISTS;
}

/* ---- a page of files ---- */

static void page_of_files(struct tree_operation *t)
{
	struct found_entry *e;
	size_t bytes = 0;

	while (t->n_page < PAGE && bytes < PAGE_BYTES &&
	       wave_with(t, 1) < WAVES) {
		e = entry_pop(&t->files[wave_with(t, 1)]);
		t->page[t->n_page++] = e;
		t->n_files[e->wave]--;
		bytes += strlen(e->from);
	}
}

/* Each file gets its own temporary names, which are the same in every
 * attempt. */
static void prepare_copy(struct tree_request *r)
{
	const struct found_entry *e = r->entry;

	r->op.write = (struct ufs_write){
		.path = e->from,
		.to = e->to,
		.stat = e->stat,
		.condition = e->collided ? (struct ufs_condition){ 0 }
					 : r->op.exec->condition,
		.tag = tag_of_copy(r->op.exec->req->tag, e->from),
	};
}

static void copy_file(struct tree_request *r);

/* A rename may turn out to need a stream, so it gets no wider window. */
static bool copy_uses_window(const struct tree_operation *t,
			     const struct found_entry *e)
{
	return !write_ops(t)->rename && e->stat.size <= WHOLE_BYTES;
}

static unsigned copy_width(const struct tree_operation *t,
			   const struct found_entry *e)
{
	const unsigned share = PERSIST_WIDTH_MAX / t->exec->executor->trees;

	if (t->exec->streams)
		return STREAMS;
	return copy_uses_window(t, e) ? MAX(REQUESTS, MIN(t->window.now, share))
				      : REQUESTS;
}

static void copy_adapt_window(const struct tree_request *r)
{
	struct tree_operation *t = r->tree;
	const uint64_t now_ms = loop_now_ms(t->exec->executor->loop);
	const uint64_t us = MIN((now_ms - r->sent_ms) * 1000, UINT32_MAX);

	limit_answered(&t->window, now_ms, r->sent_ms, (uint32_t)us,
		       t->requests >= t->window.now);
}

/* A file that has changed before its copy is found by the next pass. */
static void copy_end(struct storage_call *op, int code)
{
	struct tree_request *r = container_of(op, struct tree_request, op);
	struct found_entry *e = r->entry;

	e->was = write_ops(r->tree)->rename ? op->write.was : e->stat.version;
	if (copy_is_outdated(op, code)) {
		source_warn_of_change(op->exec, e->from);
		map_put(&r->tree->refused, path_hash(e->from), op->exec);
		e->was.len = 0;
		code = 0;
	}
	if (!code && copy_uses_window(r->tree, e))
		copy_adapt_window(r);
	e->copied = !code;
	r->tree->has_missed |= code != 0;
	if (!code && !r->op.exec->streams &&
	    map_get(&r->tree->spared, path_hash(e->from)))
		map_put(&r->tree->refused, path_hash(e->from), r->tree);
	e->version = op->write.version;
	tree_request_end(op, code == ERR_CHANGED || code == -ENOENT ? 0 : code);
}

/* The target was taken.  If it has the same bytes, it counts as the copy. */
static void on_collision_checked(struct storage_call *op, int code)
{
	struct tree_request *r = container_of(op, struct tree_request, op);
	struct found_entry *e = r->entry;
	char *taken = e->to;

	if (code != ERR_CONFLICT) {
		copy_end(op, code);
		return;
	}
	e->to = execution_conflict_path(op->exec, taken);
	e->collided = true;
	free(taken);
	copy_file(r);
}

static void on_copied(struct storage_call *op, int code)
{
	const struct tree_request *r =
		container_of(op, struct tree_request, op);

	if (code == ERR_CONFLICT && r->tree->checks && !r->entry->collided)
		same_copy_check(op, on_collision_checked);
	else
		copy_end(op, code);
}

static void on_renamed(struct storage_call *op, int code)
{
	container_of(op, struct tree_request, op)->entry->renamed = !code;
	op->exec->streams |= code == -EXDEV;
	if (code == -EXDEV)
		execute_rename_copy(op, on_copied);
	else
		on_copied(op, code);
}

/* The driver would take the copy of an earlier attempt or pass for the result
 * of this one, although the source may have changed since.  So it is replaced.
 */
static void on_copy_sought(struct storage_call *op, int code)
{
	struct tree_request *r = container_of(op, struct tree_request, op);
	const bool is_ours = !code && op->write.version.len;

	if (code && persist_error_is_transient((uint32_t)err_errno(code))) {
		tree_request_end(op, code);
		return;
	}
	prepare_copy(r);
	op->write.tagged = true;
	if (is_ours)
		op->write.condition = (struct ufs_condition){ 0 };
	execute_copy(op, on_copied);
}

static void copy_file(struct tree_request *r)
{
	const struct ufs_write_ops *ops = write_ops(r->tree);

	prepare_copy(r);
	if (r->tree->checks &&
	    (r->op.exec->req->again || r->tree->passes > 1) && !ops->rename &&
	    ops->recognize && !r->entry->collided) {
		r->op.write.path = r->entry->to;
		storage_call_write(&r->op, ops->recognize, on_copy_sought);
		return;
	}
	if (ops->rename)
		storage_call_write(&r->op, ops->rename, on_renamed);
	else
		execute_copy(&r->op, on_copied);
}

static void on_discarded(struct storage_call *op, int code)
{
	if (code && persist_error_is_transient((uint32_t)err_errno(code)))
		tree_request_end(op, code);
	else
		copy_file(container_of(op, struct tree_request, op));
}

static void copy_some(struct tree_operation *t)
{
	struct tree_request *r;

	while (t->begun < t->n_page && !t->uncopied.code &&
	       tree_has_room(t, copy_width(t, t->page[t->begun]))) {
		if (t->requests && t->begun &&
		    t->page[t->begun]->wave != t->page[t->begun - 1]->wave)
			return;
		r = tree_request_new(t, t->page[t->begun++]);
		if (!t->exec->req->again || write_ops(t)->rename ||
		    r->entry->stat.size < PARTS_BYTES) {
			copy_file(r);
			continue;
		}
		prepare_copy(r);
		r->op.write.path = r->entry->to;
		storage_call_write(&r->op, write_ops(t)->discard, on_discarded);
	}
}

/* ---- deleting ---- */

static void remove_some(struct tree_operation *t)
{
	for (; tree_has_room(t, REQUESTS) && t->begun < t->n_page; t->begun++)
		tree_remove_files(t, t->begun, t->begun + 1);
}

static void remove_dirs(struct tree_operation *t)
{
	size_t n = 0;

	for (size_t i = 0; i < t->n_page; i++)
		if (tree_deletes(t, t->page[i]))
			t->paths[n++] = t->page[i]->from;
	if (!n)
		return;

	struct tree_request *r =
		tree_request_new(t, t->n_page == 1 ? t->page[0] : NULL);

	r->op.write = (struct ufs_write){ .paths = t->paths,
					  .n_paths = n,
					  .stat.mode = S_IFDIR };
	storage_call_write(&r->op, write_ops(t)->remove, tree_request_end);
}

/* ---- directories ---- */

/* Fills the page with the deepest remaining directories, all of the same
 * depth. */
static void page_of_dirs(struct tree_operation *t)
{
	struct found_entry *e;

	while (t->n_page < PAGE && !list_empty(&t->dirs)) {
		e = list_entry(t->dirs.prev, struct found_entry, link);
		if (t->n_page && e->depth != t->page[0]->depth)
			break;
		list_remove(&e->link);
		t->page[t->n_page++] = e;
	}
}

/* The leader must not take a directory that cannot be stored for a lost one. */
static void on_dir_made(struct storage_call *op, int code)
{
	if (code == -EOPNOTSUPP && op->exec->condition.lenient)
		op->exec->theirs.mode = S_IFDIR;
	tree_request_end(op, code == -EOPNOTSUPP ? 0 : code);
}

static void make_some(struct tree_operation *t)
{
	struct found_entry *dir;
	struct tree_request *r;

	while (t->moves && tree_has_room(t, REQUESTS) && t->begun < t->n_page) {
		dir = t->page[t->begun++];
		if (dir->has_entries || t->exec->streams)
			continue;
		r = tree_request_new(t, dir);
		r->op.write =
			(struct ufs_write){ .path = dir->to,
					    .stat = dir->stat,
					    .marker = t->exec->req->links };
		storage_call_write(&r->op, write_ops(t)->make, on_dir_made);
	}
}

/* ---- phases ---- */

static void after_listing(struct tree_operation *t)
{
	if (wave_with(t, 1) < WAVES) {
		page_of_files(t);
		t->phase = TREE_ASKS;
		if (t->checks)
			tree_report_page(t);
	} else if (t->unremoved.code) {
		t->exec->copied = !t->has_missed;
		t->err = t->unremoved;
	} else if (!t->found_files) {
		t->phase = TREE_REMOVES_DIRS;
	} else if (t->passes < PASSES) {
		begin_pass(t);
	} else {
		err_set(&t->err, -EAGAIN,
			"files keep appearing or changing under %s: stop the "
			"programs that write there",
			t->exec->path);
	}
}

/* The phase is complete: enters the next.  Returns false if the operation is
 * complete. */
static bool next_phase(struct tree_operation *t)
{
	switch (t->phase) {
	case TREE_LISTS:
		after_listing(t);
		break;
	case TREE_ASKS:
		t->phase = !t->n_page ? TREE_LISTS
			   : t->moves ? TREE_COPIES
				      : TREE_REMOVES;
		if (t->phase == TREE_REMOVES)
			tree_remove_files(t, 0, t->n_page);
		break;
	case TREE_COPIES:
		t->phase = TREE_REPORTS;
		tree_report_page(t);
		break;
	case TREE_REPORTS:
		t->exec->copied = !t->has_missed && !t->uncopied.code &&
				  list_empty(&t->unlisted) &&
				  wave_with(t, 1) == WAVES;
		t->phase = TREE_REMOVES;
		tree_remove_files(t, 0, t->n_page);
		break;
	case TREE_REMOVES:
	case TREE_REMOVES_SINGLY:
		t->phase = TREE_LISTS;
		page_free(t);
		tree_fail(t, t->uncopied.code, &t->uncopied);
		break;
	case TREE_MAKES_DIRS:
		t->phase = TREE_REMOVES_DIRS;
		remove_dirs(t);
		break;
	case TREE_REMOVES_DIRS:
		t->phase = TREE_MAKES_DIRS;
		page_free(t);
		page_of_dirs(t);
		return t->n_page > 0;
	}
	return true;
}

static void tree_end(struct tree_operation *t)
{
	page_free(t);
	entries_free(&t->unlisted);
	entries_free(&t->dirs);
	if (!t->err.code && t->refusal.code == ERR_CONFLICT)
		execution_refuse_loss(t->exec, t->refusal.msg, &t->err);
	tree_fail(t, t->refusal.code, &t->refusal);
	if (!t->err.code && t->moves && t->checks && !t->has_reported)
		t->exec->result = PERSIST_OP_VANISHED;
	map_close(&t->refused);
	map_close(&t->spared);
	for (unsigned i = 0; i < WAVES; i++)
		entries_free(&t->files[i]);
	t->exec->executor->trees -= t->moves;
	execution_end(t->exec, t->err.code, &t->err);
	free(t);
}

void tree_advance(struct tree_operation *t)
{
	while (!t->err.code) {
		if (t->phase == TREE_LISTS)
			list_some(t);
		else if (t->phase == TREE_COPIES)
			copy_some(t);
		else if (t->phase == TREE_REMOVES_SINGLY)
			remove_some(t);
		else if (t->phase == TREE_MAKES_DIRS)
			make_some(t);
		if (t->requests || !next_phase(t))
			break;
	}
	if (!t->requests)
		tree_end(t);
}

void execute_tree(struct execution *exec)
{
	const schema_bytes_array *spared = exec->req->kind == PERSIST_OP_MOVE
						   ? &exec->req->spared
						   : &exec->req->others;
	struct tree_operation *t = mem_alloc(sizeof(*t));

	/* Link objects are moved and deleted like any others. */
	exec->ufs = exec->mount->ufs;
	t->exec = exec;
	t->moves = exec->req->kind == PERSIST_OP_MOVE;
	t->checks = exec->condition.lenient;
	exec->executor->trees += t->moves;
	limit_init(&t->window, REQUESTS, FIRST_COPIES, PERSIST_WIDTH_MAX);
	list_init(&t->unlisted);
	list_init(&t->dirs);
	for (unsigned i = 0; i < WAVES; i++)
		list_init(&t->files[i]);
	for (size_t i = 0; i < spared->n; i++)
		map_put(t->moves || t->checks ? &t->spared : &t->refused,
			XXH3_64bits(spared->at[i].ptr, spared->at[i].len),
			exec);
	begin_pass(t);
	tree_advance(t);
}
