/*
 * Keeps the log of dropped files (dropped.h).
 *
 * An item has the file's path and the inos of the directories on it.  The path
 * outlives the removal of those directories, and the inos follow their renames.
 * The items are sorted by path, so those that share most are neighbours.
 */

#include "core/namespace/persist/dropped.h"

#include <stdio.h>
#include <string.h>

#include "core/namespace/conditions/condition.h"
#include "core/namespace/format.h"
#include "core/namespace/links/links.h"

/* Both structs are stored in checkpoints, so their layout must not change. */
struct dropped_item {
	uint64_t number, time_ms;
	uint64_t id; /* of the lost version; 0 in a summary */
	uint32_t uid;
	uint16_t n_dirs, path_len;
	/* From the root down to the file's parent, or to the directory of a
	 * summary.  The path follows, with a NUL. */
	uint64_t dirs[];
};

struct dropped_log {
	uint64_t last_number;
	uint32_t n, items[DROPPED_KEPT + 1];
};

static struct dropped_log *log_of(const struct namespace *ns)
{
	const uint32_t ref = namespace_has_format(ns, FORMAT_0_5)
				     ? writing_of(ns)->upgraded.dropped
				     : 0;

	return ref ? at_ref(ns, ref) : NULL;
}

static uint32_t log_length(const struct namespace *ns)
{
	return log_of(ns) ? log_of(ns)->n : 0;
}

static struct dropped_item *item_at(const struct namespace *ns, uint32_t i)
{
	assert(i < log_length(ns));
	return at_ref(ns, log_of(ns)->items[i]);
}

static const char *item_path(const struct dropped_item *d)
{
	return (const char *)(d->dirs + d->n_dirs);
}

static size_t item_size(const struct dropped_item *d)
{
	return sizeof(*d) + d->n_dirs * sizeof(uint64_t) + d->path_len + 1;
}

static bool is_within(const char *path, const char *top)
{
	return is_at_or_below((schema_bytes){ path, strlen(path) },
			      (schema_bytes){ top, strlen(top) });
}

static uint16_t count_slashes(const char *path, size_t len)
{
	uint16_t n = 0;

	while (len--)
		n += path[len] == '/';
	return n;
}

/* ---- adding and removing items ---- */

static void log_remove(struct namespace *ns, uint32_t i)
{
	struct dropped_log *log = log_of(ns);

	arena_free(&ns->arena, log->items[i], item_size(item_at(ns, i)));
	log->n--;
	memmove(log->items + i, log->items + i + 1,
		(log->n - i) * sizeof(*log->items));
}

/* Returns the ref of a copy of `head`, whose `dirs` the caller fills in. */
static uint32_t item_new(struct namespace *ns, const struct dropped_item *head,
			 const char *path)
{
	const uint32_t ref = arena_alloc(&ns->arena, item_size(head));
	struct dropped_item *d = at_ref(ns, ref);

	*d = *head;
	d->number = ++log_of(ns)->last_number;
	memcpy(d->dirs + d->n_dirs, path, d->path_len);
	return ref;
}

static void log_insert(struct namespace *ns, uint32_t ref)
{
	struct dropped_log *log = log_of(ns);
	const char *path = item_path(at_ref(ns, ref));
	uint32_t i = log->n++;

	assert(log->n <= ARRAY_SIZE(log->items));
	for (; i && strcmp(item_path(item_at(ns, i - 1)), path) > 0; i--)
		log->items[i] = log->items[i - 1];
	log->items[i] = ref;
}

/* Returns how many directories two items share, and in `len` the length of the
 * last one's path.  They must agree in both name and ino. */
static uint32_t count_shared(const struct dropped_item *a,
			     const struct dropped_item *b, uint32_t *len)
{
	const char *x = item_path(a), *y = item_path(b);
	uint32_t n = 1;

	for (*len = 0;
	     n < a->n_dirs && n < b->n_dirs && a->dirs[n] == b->dirs[n]; n++) {
		const size_t end = *len + 1 + strcspn(x + *len + 1, "/");

		if (strncmp(x + *len, y + *len, end - *len) != 0 ||
		    (y[end] && y[end] != '/'))
			break;
		*len = (uint32_t)end;
	}
	return n;
}

/* Replaces the two neighbours with the deepest common directory by a summary.
 */
static void log_merge(struct namespace *ns)
{
	struct dropped_item head = { 0 }, *a, *b, *summary;
	uint32_t best = 0, len, n, ref;

	for (uint32_t i = 0; i + 1 < log_length(ns); i++) {
		if (item_at(ns, i)->n_dirs <= head.n_dirs)
			continue;
		n = count_shared(item_at(ns, i), item_at(ns, i + 1), &len);
		if (n > head.n_dirs) {
			head.n_dirs = (uint16_t)n;
			head.path_len = (uint16_t)len;
			best = i;
		}
	}
	a = item_at(ns, best);
	b = item_at(ns, best + 1);
	head.uid = a->uid == b->uid ? a->uid : 0;
	head.time_ms = a->time_ms > b->time_ms ? a->time_ms : b->time_ms;
	ref = item_new(ns, &head, item_path(a));
	summary = at_ref(ns, ref);
	memcpy(summary->dirs, a->dirs, head.n_dirs * sizeof(uint64_t));
	log_remove(ns, best);
	log_remove(ns, best);
	log_insert(ns, ref);
}

static bool item_has_expired(const struct dropped_item *d, uint64_t now_ms)
{
	return now_ms >= d->time_ms + (uint64_t)DROPPED_MS;
}

void dropped_add(struct namespace *ns, uint64_t id)
{
	struct dropped_item head = { .time_ms = ns->now_ms, .id = id }, *d;
	char path[DROPPED_PATH];
	const ssize_t len = namespace_path(ns, id, path, sizeof(path));
	struct inode_view v;
	uint32_t ref;

	if (len < 0 || !namespace_has_format(ns, FORMAT_0_5) ||
	    namespace_get(ns, id, &v))
		return;
	if (!log_of(ns))
		writing_of(ns)->upgraded.dropped =
			arena_alloc(&ns->arena, sizeof(struct dropped_log));
	for (uint32_t i = log_length(ns); i-- > 0;) {
		if (item_has_expired(item_at(ns, i), ns->now_ms))
			log_remove(ns, i);
		else if (item_at(ns, i)->id == id)
			return; /* An interrupted recovery has logged it. */
	}
	head.uid = v.uid;
	head.path_len = (uint16_t)len;
	head.n_dirs = count_slashes(path, head.path_len);
	ref = item_new(ns, &head, path);
	d = at_ref(ns, ref);
	for (uint32_t i = d->n_dirs; i && !namespace_get(ns, v.parent, &v);)
		d->dirs[--i] = v.ino;
	log_insert(ns, ref);
	if (log_length(ns) > DROPPED_KEPT)
		log_merge(ns);
}

void dropped_acknowledge(struct namespace *ns, uint64_t number)
{
	for (uint32_t i = log_length(ns); i-- > 0;)
		if (item_at(ns, i)->number == number)
			log_remove(ns, i);
}

void dropped_clear(struct namespace *ns)
{
	while (log_length(ns))
		log_remove(ns, log_length(ns) - 1);
}

/* ---- names that are written again ---- */

/* Whether the entry `v`, which was just written or renamed to `path`, has given
 * the item's name a new file.  A directory that returns to its old name has
 * not. */
static bool item_is_rewritten(const struct namespace *ns,
			      const struct dropped_item *d,
			      const struct inode_view *v, schema_bytes path,
			      uint64_t parent_ino)
{
	const schema_bytes lost = { item_path(d), d->path_len };
	const uint64_t old_parent = d->dirs[d->n_dirs - 1];
	struct inode_view file, dir;
	size_t rest;

	if (!d->id)
		return false;
	if (mode_is_dir(v->mode))
		return is_at_or_below(lost, path) &&
		       !namespace_find(ns, lost.ptr, lost.len, &file, &rest) &&
		       !mode_is_dir(file.mode) &&
		       !namespace_get(ns, file.parent, &dir) &&
		       dir.ino != old_parent;
	if (parent_ino == old_parent)
		return strcmp(strrchr(lost.ptr, '/'), strrchr(path.ptr, '/')) ==
		       0;
	return lost.len == path.len && is_at_or_below(lost, path);
}

static bool writes_name(const struct journal_record *r)
{
	if (r->type == JOURNAL_create)
		return !r->create.writing && !mode_is_dir(r->create.mode);
	return r->type == JOURNAL_commit || r->type == JOURNAL_rename ||
	       r->type == JOURNAL_link;
}

static void name_written(struct namespace *ns, const struct inode_view *v)
{
	char path[DROPPED_PATH];
	const ssize_t len = namespace_path(ns, v->id, path, sizeof(path));
	struct inode_view parent;

	if (len < 0 || namespace_get(ns, v->parent, &parent))
		return;
	for (uint32_t i = log_length(ns); i-- > 0;)
		if (item_has_expired(item_at(ns, i), ns->now_ms) ||
		    item_is_rewritten(ns, item_at(ns, i), v,
				      (schema_bytes){ path, (size_t)len },
				      parent.ino))
			log_remove(ns, i);
}

void dropped_applied(struct namespace *ns, const struct journal_record *r,
		     uint64_t id)
{
	struct inode_view v;

	if (!log_length(ns) || !writes_name(r) || namespace_get(ns, id, &v))
		return;
	do
		name_written(ns, &v);
	while (!namespace_next_link(ns, v.id, &v));
}

/* ---- queries ---- */

static bool walk_matches(struct dropped_walk *w)
{
	w->is_above = !is_within(w->path, w->top);
	return !w->is_above || (w->is_summary && is_within(w->top, w->path));
}

/* Tries the item's place as seen from each of its directories that remains. */
static bool walk_locate(const struct namespace *ns,
			const struct dropped_item *d, struct dropped_walk *w)
{
	const char *rest = item_path(d);
	struct inode_view dir;
	ssize_t len;

	snprintf(w->path, sizeof(w->path), "%s", rest);
	for (uint32_t i = 1; i < d->n_dirs && !walk_matches(w); i++) {
		rest += 1 + strcspn(rest + 1, "/");
		if (namespace_get_ino(ns, d->dirs[i], &dir))
			continue;
		len = namespace_path(ns, dir.id, w->path, sizeof(w->path));
		if (len < 0)
			return false;
		snprintf(w->path + len, sizeof(w->path) - (size_t)len, "%s",
			 rest);
	}
	return walk_matches(w);
}

bool dropped_next(const struct namespace *ns, struct dropped_walk *w)
{
	struct inode_view v;

	while (w->next < log_length(ns)) {
		const struct dropped_item *d = item_at(ns, w->next++);

		/* The file remains if its recovery was interrupted. */
		if (item_has_expired(d, w->now_ms) ||
		    (d->id && !namespace_get(ns, d->id, &v)))
			continue;
		w->number = d->number;
		w->uid = d->uid;
		w->is_summary = !d->id;
		if (walk_locate(ns, d, w))
			return true;
	}
	return false;
}

size_t dropped_size(const struct namespace *ns)
{
	size_t size = log_of(ns) ? arena_round(sizeof(struct dropped_log)) : 0;

	for (uint32_t i = 0; i < log_length(ns); i++)
		size += arena_round(item_size(item_at(ns, i)));
	return size;
}
