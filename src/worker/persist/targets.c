/*
 * Checks whether paths in the storage still have the objects that acached has
 * seen there, as their implied conditions describe them (wire/persist.h).
 *
 * Neighbouring paths are first sought in a listing, for as long as its pages
 * are likely to save requests.  Only a match, or the absence from a complete
 * listing, settles a path.  The others get one stat each, several at a time.
 * An unknown version is ours if the condition's fingerprint or tag shows that.
 *
 * Failures: if the storage denies a stat, a listing of that key takes its
 * place, and the reverse.  Any other error ends the whole check.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/width.h"
#include "wire/persist_errors.h"
#include "worker/persist/execution.h"

enum {
	LOOKUPS = 32,   /* in flight */
	LISTED_MIN = 4, /* Fewer paths get no listing. */
	/* A listing may spend one page without a hit on so many paths. */
	PATHS_PER_PAGE = 32,
};

struct target_check {
	struct storage_call op; /* for the listings */
	struct storage_call *parent;
	storage_call_fn done;
	struct target **sorted; /* by directory and name, or by path */
	size_t n;
	struct err failure;

	/* The listing in progress is that of sorted[first] to sorted[end - 1].
	 * Its entries are named by their paths without `skip` bytes. */
	size_t first, end, skip;
	size_t pages, hits;
	bool has_gaps;
	char *listed; /* its directory or stem */

	size_t next; /* to look up */
	unsigned lookups;
};

struct target_lookup {
	struct storage_call op;
	struct target_check *check;
	struct target *target;
};

/* Links have objects of their own, which their layer checks (may_destroy). */
static struct ufs *check_storage(const struct target_check *c)
{
	return c->op.exec->mount->ufs;
}

static void target_take_stat(const struct execution *exec, struct target *t,
			     const struct ufs_stat *found)
{
	t->is_seen_link = execution_admits_link(exec, t->wanted, found);
	t->found = *found;
	t->found.target = NULL;
}

/* Whether the stat alone shows that the file is the expected one. */
static bool target_matches(const struct execution *exec, const struct target *t)
{
	const struct ufs_write_ops *ops = exec->ufs->ops->write;
	const struct persist_op_condition *c = t->wanted;
	const struct ufs_version known = execution_condition_version(c);

	if (t->is_seen_link)
		return true;
	if (c->kind == REQUIRES_VERSION && !S_ISDIR(t->found.mode) &&
	    (ufs_version_equal(&known, &t->found.version) ||
	     (ops->same_content &&
	      ops->same_content(&known, &t->found.version))))
		return true;
	return c->unsure &&
	       execution_is_own_file(exec, &t->found, c->length, c->mtime_ns);
}

/* Whether only the object's tag can show if it is ours. */
static bool target_needs_tag(const struct execution *exec,
			     const struct target *t)
{
	return exec->ufs->ops->write->recognize && t->wanted->unsure &&
	       t->wanted->tag && S_ISREG(t->found.mode) &&
	       t->found.size == t->wanted->length;
}

/* ---- single paths ---- */

static void check_look_up(struct target_check *c);

static void lookup_end(struct storage_call *op, int code,
		       enum target_state state)
{
	struct target_lookup *l = container_of(op, struct target_lookup, op);
	struct target_check *c = l->check;

	l->target->state = state;
	if (code && !c->failure.code)
		err_set(&c->failure, code, "%s",
			op->err->code ? op->err->msg : err_text(code));
	ufs_req_close(&op->query);
	free(l);
	c->lookups--;
	check_look_up(c);
}

static struct target *lookup_target(struct storage_call *op)
{
	return container_of(op, struct target_lookup, op)->target;
}

static void on_tag_read(struct storage_call *op, int code)
{
	const bool is_ours = !code && op->write.version.len;

	if (is_ours)
		lookup_target(op)->found.version = op->write.version;
	if (code == -EACCES)
		lookup_end(op, 0, TARGET_UNCHECKED);
	else
		lookup_end(op, code, is_ours ? TARGET_SEEN : TARGET_FOREIGN);
}

static void lookup_judge(struct storage_call *op)
{
	const struct target *t = lookup_target(op);

	if (target_matches(op->exec, t)) {
		lookup_end(op, 0, TARGET_SEEN);
	} else if (!target_needs_tag(op->exec, t)) {
		lookup_end(op, 0, TARGET_FOREIGN);
	} else {
		op->write = (struct ufs_write){ .path = t->path,
						.tag = t->wanted->tag,
						.stat.size = t->found.size };
		storage_call_write(op, op->exec->ufs->ops->write->recognize,
				   on_tag_read);
	}
}

/* The key sorts before all others that begin with it. */
static void on_key_listed(struct storage_call *op, int code)
{
	struct target *t = lookup_target(op);

	for (size_t i = 0; !code && i < op->query.n_entries; i++) {
		if (strcmp(op->query.entries[i].name, t->path) != 0)
			continue;
		target_take_stat(op->exec, t, &op->query.entries[i].stat);
		lookup_judge(op);
		return;
	}
	if (code && persist_error_is_transient((uint32_t)err_errno(code)))
		lookup_end(op, code, TARGET_UNCHECKED);
	else
		lookup_end(op, 0,
			   code || op->query.more ? TARGET_UNCHECKED
						  : TARGET_MISSING);
}

static void on_target_stat(struct storage_call *op, int code)
{
	struct target *t = lookup_target(op);

	t->is_unreadable = code == -EACCES;
	if (!code)
		target_take_stat(op->exec, t, &op->query.stat);
	if (!code || (t->is_unreadable && t->found.mode)) {
		lookup_judge(op);
	} else if (mount_path_is_missing(code)) {
		lookup_end(op, 0, TARGET_MISSING);
	} else if (t->is_unreadable && op->ufs->ops->lists_recursively) {
		op->query = (struct ufs_req){ .path = "", .stem = t->path };
		storage_call_query(op, op->ufs->ops->list, on_key_listed);
	} else {
		lookup_end(op, t->is_unreadable ? 0 : code, TARGET_UNCHECKED);
	}
}

static void lookup_start(struct target_check *c, struct target *t)
{
	struct target_lookup *l = mem_alloc(sizeof(*l));

	l->check = c;
	l->target = t;
	l->op.exec = c->op.exec;
	l->op.ufs = check_storage(c);
	l->op.query = (struct ufs_req){ .path = t->path, .key_only = true };
	c->lookups++;
	storage_call_query(&l->op, l->op.ufs->ops->stat, on_target_stat);
}

static void on_check_ended(struct task *task)
{
	struct target_check *c =
		container_of(task, struct target_check, op.task);
	struct storage_call *parent = c->parent;
	const storage_call_fn done = c->done;

	parent->write.err = c->failure;
	parent->err = &parent->write.err;
	free(c->sorted);
	free(c);
	done(parent, parent->err->code);
}

static void check_look_up(struct target_check *c)
{
	const unsigned width = MIN(
		LOOKUPS, persist_width(c->op.exec->mount->background_requests));

	for (; c->next < c->n && c->lookups < width && !c->failure.code;
	     c->next++)
		if (c->sorted[c->next]->state == TARGET_UNCHECKED)
			lookup_start(c, c->sorted[c->next]);
	if (!c->lookups)
		loop_post(c->op.exec->executor->loop, &c->op.task,
			  on_check_ended);
}

/* ---- listings ---- */

static void check_list_next(struct target_check *c);

/* The length of the directory part of a path, with its slash. */
static size_t dir_length(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? (size_t)(slash - path) + 1 : 0;
}

static int compare_dirs(const char *a, const char *b)
{
	const size_t len = dir_length(a), other = dir_length(b);

	return len == other ? memcmp(a, b, len) : len < other ? -1 : 1;
}

static int compare_by_path(const void *a, const void *b)
{
	return strcmp((*(struct target *const *)a)->path,
		      (*(struct target *const *)b)->path);
}

static int compare_by_dir(const void *a, const void *b)
{
	const int order = compare_dirs((*(struct target *const *)a)->path,
				       (*(struct target *const *)b)->path);

	return order ? order : compare_by_path(a, b);
}

static struct target *listing_find(const struct target_check *c,
				   const char *name)
{
	size_t low = c->first, high = c->end;

	while (low < high) {
		const size_t middle = (low + high) / 2;
		const int order =
			strcmp(c->sorted[middle]->path + c->skip, name);

		if (!order)
			return c->sorted[middle];
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return NULL;
}

static bool listing_is_worth_a_page(const struct target_check *c)
{
	const size_t left = c->end - c->first - c->hits;
	const struct ufs_req *page = &c->op.query;

	if (page->n_entries &&
	    strcmp(page->entries[page->n_entries - 1].name,
		   c->sorted[c->end - 1]->path + c->skip) > 0)
		return false;
	return left > 1 && c->pages <= c->hits / 2 + left / PATHS_PER_PAGE;
}

static void on_page(struct storage_call *op, int code)
{
	struct target_check *c = container_of(op, struct target_check, op);
	const struct ufs_req *page = &op->query;

	for (size_t i = 0; !code && i < page->n_entries; i++) {
		struct target *t = listing_find(c, page->entries[i].name);

		if (!t || t->found.mode)
			continue;
		c->hits++;
		c->has_gaps |= !page->entries[i].stat.mode;
		target_take_stat(op->exec, t, &page->entries[i].stat);
		if (t->found.mode && target_matches(op->exec, t))
			t->state = TARGET_SEEN;
	}
	c->pages++;
	c->has_gaps |= code || page->skipped;
	if (!code && page->more && listing_is_worth_a_page(c)) {
		storage_call_query(op, op->ufs->ops->list, on_page);
		return;
	}
	for (size_t i = c->first; !c->has_gaps && !page->more && i < c->end;
	     i++)
		if (!c->sorted[i]->found.mode)
			c->sorted[i]->state = TARGET_MISSING;
	ufs_req_close(&op->query);
	free(c->listed);
	check_list_next(c);
}

/* Returns the longest prefix of both that ends between UTF-8 characters. */
static char *common_stem(const char *a, const char *b)
{
	size_t len = 0;

	while (a[len] && a[len] == b[len])
		len++;
	while (len && (a[len] & 0xc0) == 0x80)
		len--;
	return mem_strn(a, len);
}

static void listing_start(struct target_check *c)
{
	const char *first = c->sorted[c->first]->path;

	c->pages = c->hits = 0;
	c->has_gaps = false;
	if (c->op.ufs->ops->lists_recursively) {
		c->listed = common_stem(first, c->sorted[c->end - 1]->path);
		c->op.query = (struct ufs_req){ .path = "", .stem = c->listed };
	} else {
		c->skip = dir_length(first);
		c->listed = mem_strn(first, c->skip ? c->skip - 1 : 0);
		c->op.query = (struct ufs_req){ .path = c->listed };
	}
	storage_call_query(&c->op, c->op.ufs->ops->list, on_page);
}

/* One listing covers all paths, or those of one directory.  With s3.metadata,
 * which lists no keys recursively, a page costs a HEAD for each entry. */
static void check_list_next(struct target_check *c)
{
	const struct ufs_ops *ops = c->op.ufs->ops;
	const bool lists =
		ops->lists_recursively || (ops->distant && ops->write->rename);

	while (lists && c->end < c->n) {
		c->first = c->end;
		while (c->end < c->n &&
		       (ops->lists_recursively ||
			!compare_dirs(c->sorted[c->first]->path,
				      c->sorted[c->end]->path)))
			c->end++;
		if (c->end - c->first >= LISTED_MIN) {
			listing_start(c);
			return;
		}
	}
	check_look_up(c);
}

void targets_check(struct storage_call *parent, struct target *targets,
		   size_t n, storage_call_fn done)
{
	struct target_check *c = mem_alloc(sizeof(*c));

	c->parent = parent;
	c->done = done;
	c->op.exec = parent->exec;
	c->op.ufs = check_storage(c);
	c->sorted = mem_array(n + 1, sizeof(*c->sorted));
	for (size_t i = 0; i < n; i++) {
		targets[i] = (struct target){ .path = targets[i].path,
					      .wanted = targets[i].wanted };
		if (targets[i].wanted->kind != REQUIRES_NOTHING)
			c->sorted[c->n++] = &targets[i];
	}
	qsort(c->sorted, c->n, sizeof(*c->sorted),
	      c->op.ufs->ops->lists_recursively ? compare_by_path
						: compare_by_dir);
	check_list_next(c);
}
