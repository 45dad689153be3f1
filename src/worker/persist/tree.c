/*
 * Moves or removes a directory file by file.
 *
 * A pass lists the tree, several directories at a time, until it has a page of
 * files.  For a move these are copied side by side, and the leader journals the
 * versions of the copies; only then are those that were copied removed, in one
 * request.  So an attempt that ends anywhere leaves each file in one place at
 * least, and the next goes on with what is left.
 *
 * Passes follow each other until one finds no file, since a file that changes
 * is not copied, and a listing may miss some while others go.  Last the
 * directories go, the deepest first; for a move the empty ones are made anew.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "core/namespace/persist_ops.h"
#include "ufs/ufs_temporary.h"
#include "wire/persist_errors.h"
#include "worker/persist/execution.h"

enum {
	LISTS = 8,   /* requests at a time */
	COPIES = 32, /* the same */
	PAGE = 1000, /* paths of one request, and of one record */
	PAGE_BYTES = 256 << 10,
	PASSES = 4, /* Then the step fails, and is tried again. */
	/* The copy of a shorter file leaves nothing if its process dies. */
	PARTS_BYTES = 5 << 20,
};

/* A file or a directory that was found. */
struct found_entry {
	struct list link;
	struct ufs_stat stat;
	char *from, *to;
	unsigned depth;
	char *token; /* where the listing of a directory goes on, or NULL */
	bool has_entries;
	bool copied;
	struct ufs_version was, version;
};

enum tree_phase {
	TREE_LISTS,
	TREE_COPIES,
	TREE_TELLS,
	TREE_REMOVES,
	TREE_MAKES_DIRS,
	TREE_REMOVES_DIRS,
};

struct tree {
	struct carry *carry;
	bool moves;
	enum tree_phase phase;
	unsigned passes;
	bool found_files; /* in this pass */

	struct list unlisted; /* directories */
	struct list dirs;     /* that were listed, by ascending depth */
	struct list files;    /* that are in no page yet */
	size_t n_files;
	struct found_entry *page[PAGE];
	const char *paths[PAGE];
	size_t n_page, begun;

	unsigned requests; /* under way */
	struct cluster_call tell;
	struct err err; /* the first failure */
};

struct tree_op {
	struct carry_op op;
	struct tree *tree;
	struct found_entry *entry;
};

static void tree_go_on(struct tree *t);

static const struct ufs_write_ops *writing(const struct tree *t)
{
	return t->carry->ufs->ops->write;
}

/* ---- entries and requests ---- */

static void entry_free(struct found_entry *e)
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
		entry_free(e);
}

static void page_free(struct tree *t)
{
	while (t->n_page)
		entry_free(t->page[--t->n_page]);
	t->begun = 0;
}

static struct tree_op *request_new(struct tree *t, struct found_entry *e)
{
	struct tree_op *r = mem_alloc(sizeof(*r));

	r->op.carry = t->carry;
	r->tree = t;
	r->entry = e;
	t->requests++;
	return r;
}

static void tree_fail(struct tree *t, int code, const struct err *err)
{
	if (code && !t->err.code)
		err_set(&t->err, code, "%s",
			err->code ? err->msg : err_text(code));
}

static void request_end(struct carry_op *op, int code)
{
	struct tree_op *r = container_of(op, struct tree_op, op);
	struct tree *t = r->tree;

	tree_fail(t, code, op->err);
	ufs_req_close(&op->look);
	free(r);
	t->requests--;
	tree_go_on(t);
}

/* ---- listing ---- */

static void take_entry(struct tree *t, struct found_entry *dir,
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
	list_push_back(&t->files, &e->link);
	t->n_files++;
	t->found_files = true;
}

/* Directories are listed nearly by depth, so its place is near the end. */
static void keep_dir(struct tree *t, struct found_entry *dir)
{
	struct list *before = t->dirs.prev;

	while (before != &t->dirs &&
	       list_entry(before, struct found_entry, link)->depth > dir->depth)
		before = before->prev;
	list_push_front(before, &dir->link);
}

/* In a storage of keys the object of a spill stays where it was uploaded, until
 * its own step or its worker takes it away. */
static bool is_spill_of_another(const struct carry_op *op, const char *name)
{
	return !op->carry->ufs->ops->write->rename && ufs_is_spill(name);
}

static void on_listed(struct carry_op *op, int code)
{
	struct tree_op *r = container_of(op, struct tree_op, op);
	struct found_entry *dir = r->entry;
	size_t i;

	for (i = 0; !code && i < op->look.n_entries; i++)
		if (!is_spill_of_another(op, op->look.entries[i].name))
			take_entry(r->tree, dir, &op->look.entries[i]);
	if (code) {
		entry_free(dir);
	} else if (op->look.more) {
		dir->token = op->look.token;
		op->look.token = NULL;
		list_push_front(&r->tree->unlisted, &dir->link);
	} else {
		keep_dir(r->tree, dir);
	}
	request_end(op, mount_path_is_missing(code) ? 0 : code);
}

static void list_some(struct tree *t)
{
	struct found_entry *dir;
	struct tree_op *r;

	while (t->requests < LISTS && t->n_files < PAGE &&
	       (dir = entry_pop(&t->unlisted))) {
		r = request_new(t, dir);
		r->op.look = (struct ufs_req){ .path = dir->from,
					       .token = dir->token,
					       .limit = PAGE };
		dir->token = NULL;
		carry_look(&r->op, t->carry->ufs->ops->list, on_listed);
	}
}

static void begin_pass(struct tree *t)
{
	const struct carry *c = t->carry;
	struct found_entry *root = mem_alloc(sizeof(*root));

	entries_free(&t->dirs);
	root->from = mem_str(c->path);
	root->to = mem_str(c->to);
	root->stat = (struct ufs_stat){ .mode = c->req->mode,
					.uid = c->req->uid,
					.gid = c->req->gid,
					.mtime_ns = c->req->mtime_ns };
	list_push_back(&t->unlisted, &root->link);
	t->passes++;
	t->found_files = false;
	t->phase = TREE_LISTS;
}

/* ---- a page of files ---- */

static void page_of_files(struct tree *t)
{
	struct found_entry *e;
	size_t bytes = 0;

	while (t->n_page < PAGE && bytes < PAGE_BYTES &&
	       (e = entry_pop(&t->files))) {
		t->page[t->n_page++] = e;
		t->n_files--;
		bytes += strlen(e->from);
	}
}

/* Each file has temporary names of its own, the same in each attempt. */
static void prepare_copy(struct tree_op *r)
{
	const struct found_entry *e = r->entry;

	r->op.write = (struct ufs_write){
		.path = e->from,
		.to = e->to,
		.stat = e->stat,
		.tag = XXH3_64bits_withSeed(e->from, strlen(e->from),
					    r->op.carry->req->tag),
	};
}

/* One that has changed since it was listed is found by the next pass. */
static void on_copied(struct carry_op *op, int code)
{
	struct tree_op *r = container_of(op, struct tree_op, op);
	struct found_entry *e = r->entry;

	e->copied = !code;
	e->version = op->write.version;
	e->was = writing(r->tree)->rename ? op->write.was : e->stat.version;
	request_end(op, code == ERR_CHANGED || code == -ENOENT ? 0 : code);
}

static void copy_file(struct tree_op *r)
{
	const struct ufs_write_ops *ops = writing(r->tree);

	prepare_copy(r);
	carry_write(&r->op, ops->rename ? ops->rename : ops->copy, on_copied);
}

static void on_discarded(struct carry_op *op, int code)
{
	if (code && persist_error_is_transient((uint32_t)err_errno(code)))
		request_end(op, code);
	else
		copy_file(container_of(op, struct tree_op, op));
}

static void copy_some(struct tree *t)
{
	struct tree_op *r;

	while (t->requests < COPIES && t->begun < t->n_page) {
		r = request_new(t, t->page[t->begun++]);
		if (!t->carry->req->again || writing(t)->rename ||
		    r->entry->stat.size < PARTS_BYTES) {
			copy_file(r);
			continue;
		}
		prepare_copy(r);
		r->op.write.path = r->entry->to;
		carry_write(&r->op, writing(t)->discard, on_discarded);
	}
}

static void on_told(struct cluster_call *call, int code,
		    const void *reply ATTR_UNUSED)
{
	struct tree *t = container_of(call, struct tree, tell);

	t->carry->telling = NULL;
	t->requests--;
	tree_fail(t, code, &call->err);
	tree_go_on(t);
}

static void tell_copies(struct tree *t)
{
	const struct cluster_how how = { .target = CLUSTER_MASTER };
	schema_bytes *paths = mem_array((size_t)3 * PAGE, sizeof(*paths));
	schema_bytes *were = paths + PAGE, *versions = were + PAGE;
	struct carry *c = t->carry;
	const size_t above = strlen(c->path) + 1;
	const struct found_entry *e;
	size_t i, n = 0;

	for (i = 0; i < t->n_page; i++) {
		e = t->page[i];
		if (!e->copied)
			continue;
		paths[n] = (schema_bytes){ e->from + above,
					   strlen(e->from) - above };
		were[n] = (schema_bytes){ e->was.bytes, e->was.len };
		versions[n++] =
			(schema_bytes){ e->version.bytes, e->version.len };
	}
	const struct moved_request req = {
		.worker = c->executor->env->id,
		.permit = c->req->permit,
		.step = c->req->step,
		.paths = { paths, n },
		.were = { were, n },
		.versions = { versions, n },
	};
	t->requests++;
	c->telling = &t->tell;
	cluster_ask(c->executor->cluster, &t->tell, &how,
		    RPC_MASTER_METHOD(moved), &req, on_told);
	free(paths);
}

static void remove_page(struct tree *t, uint32_t type)
{
	const bool all = !t->moves || S_ISDIR(type);
	struct tree_op *r;
	size_t i, n = 0;

	for (i = 0; i < t->n_page; i++)
		if (all || (t->page[i]->copied && !writing(t)->rename))
			t->paths[n++] = t->page[i]->from;
	if (!n)
		return;
	r = request_new(t, NULL);
	r->op.write = (struct ufs_write){ .paths = t->paths,
					  .n_paths = n,
					  .stat.mode = type };
	carry_write(&r->op, writing(t)->remove, request_end);
}

/* ---- directories ---- */

/* The deepest that are left, all of one depth. */
static void page_of_dirs(struct tree *t)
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

static void on_dir_made(struct carry_op *op, int code)
{
	request_end(op, code == -EOPNOTSUPP ? 0 : code);
}

static void make_some(struct tree *t)
{
	struct found_entry *dir;
	struct tree_op *r;

	while (t->moves && t->requests < COPIES && t->begun < t->n_page) {
		dir = t->page[t->begun++];
		if (dir->has_entries)
			continue;
		r = request_new(t, dir);
		r->op.write = (struct ufs_write){ .path = dir->to,
						  .stat = dir->stat };
		carry_write(&r->op, writing(t)->make, on_dir_made);
	}
}

/* ---- phases ---- */

static void after_listing(struct tree *t)
{
	if (t->n_files) {
		page_of_files(t);
		t->phase = t->moves ? TREE_COPIES : TREE_TELLS;
	} else if (!t->found_files) {
		t->phase = TREE_REMOVES_DIRS;
	} else if (t->passes < PASSES) {
		begin_pass(t);
	} else {
		err_set(&t->err, -EAGAIN,
			"files keep coming or changing below %s: end what "
			"writes there",
			t->carry->path);
	}
}

/* All that the phase wanted is done.  False: so is the step. */
static bool next_phase(struct tree *t)
{
	switch (t->phase) {
	case TREE_LISTS:
		after_listing(t);
		break;
	case TREE_COPIES:
		t->phase = TREE_TELLS;
		tell_copies(t);
		break;
	case TREE_TELLS:
		t->phase = TREE_REMOVES;
		remove_page(t, S_IFREG);
		break;
	case TREE_REMOVES:
		t->phase = TREE_LISTS;
		page_free(t);
		break;
	case TREE_MAKES_DIRS:
		t->phase = TREE_REMOVES_DIRS;
		remove_page(t, S_IFDIR);
		break;
	case TREE_REMOVES_DIRS:
		t->phase = TREE_MAKES_DIRS;
		page_free(t);
		page_of_dirs(t);
		return t->n_page > 0;
	}
	return true;
}

static void tree_end(struct tree *t)
{
	page_free(t);
	entries_free(&t->unlisted);
	entries_free(&t->dirs);
	entries_free(&t->files);
	carry_end(t->carry, t->err.code, &t->err);
	free(t);
}

static void tree_go_on(struct tree *t)
{
	while (!t->err.code) {
		if (t->phase == TREE_LISTS)
			list_some(t);
		else if (t->phase == TREE_COPIES)
			copy_some(t);
		else if (t->phase == TREE_MAKES_DIRS)
			make_some(t);
		if (t->requests || !next_phase(t))
			break;
	}
	if (!t->requests)
		tree_end(t);
}

void carry_tree(struct carry *c)
{
	struct tree *t = mem_alloc(sizeof(*t));

	t->carry = c;
	t->moves = c->req->kind == PERSIST_OP_MOVE;
	list_init(&t->unlisted);
	list_init(&t->dirs);
	list_init(&t->files);
	begin_pass(t);
	tree_go_on(t);
}
