/*
 * Walks the directory tree depth-first in S3 key order, with one `level` per
 * open directory.
 *
 * A directory's key ends in a slash, so it sorts later than its name: after all
 * names that extend the name with a byte less than '/'.  The directory is
 * `deferred` until those names have been visited.  Each deferred name extends
 * the previous one, so they form a small stack.
 *
 * `from` is the smallest key that is still wanted: the prefix, the first key
 * after the request's marker, or the first key after all those under a common
 * prefix.  When a level needs more entries, it lists its directory from that
 * position.  That would skip a directory whose name sorts before `from` but
 * whose key sorts after it, such as "a" for "a-b".  So each prefix of `from`
 * that could be such a directory is looked up as well.
 */
#include "api/s3/walk.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"

enum {
	PROBE_ENTRIES = 8, /* entries requested by a probe */
	/* Above this, a level drops its entries before descending. */
	HELD_MAX = 4000,
};

struct walk_entry {
	struct walk_entry *next;
	struct attr attr;
	size_t len;
	char name[];
};

struct walk_level {
	struct walk_level *up;
	struct attr attr;
	size_t base; /* length of its key, which is a prefix of w->key */
	struct walk_entry *ahead; /* listed but not yet visited */
	struct walk_entry *deferred;
	struct text last; /* the last name taken from `ahead` */
	bool asked, more;
	/* List the directory itself if it adds no key to the page, that is, if
	 * w->n still equals `n_before` when the level ends. */
	bool wanted;
	unsigned n_before;
};

static bool begins_with(const char *s, const char *prefix, size_t len)
{
	return strncmp(s, prefix, len) == 0;
}

static void set_text(struct text *t, const char *s, size_t len)
{
	text_clear(t);
	text_addn(t, s, len);
}

static struct attr bare(const struct attr *attr)
{
	struct attr a = *attr;

	a.version = a.target = (schema_bytes){ 0 };
	return a;
}

/* ---- the page ---- */

/* Returns the length of the common prefix that replaces a key, or 0 if none. */
static size_t common_len(const struct s3_query *q, const char *key)
{
	const char *at = q->delimiter[0]
				 ? strstr(key + strlen(q->prefix), q->delimiter)
				 : NULL;

	return at ? (size_t)(at - key) + strlen(q->delimiter) : 0;
}

/* Skips all keys that start with the first `len` bytes of `key`. */
static void skip_prefix(struct s3_walk *w, const char *key, size_t len)
{
	while (len && (unsigned char)key[len - 1] == 0xff)
		len--;
	set_text(&w->from, key, len);
	if (len)
		w->from.at[len - 1] = (char)((unsigned char)key[len - 1] + 1);
	else
		w->done = true;
}

/* Adds w->key, or the common prefix that replaces it. */
static void page_add(struct s3_walk *w, const struct attr *attr)
{
	const size_t common = common_len(&w->query, w->key.at);

	if (w->n == w->query.max) {
		w->done = w->truncated = true;
		w->last = w->listed[w->n - 1].key;
		return;
	}
	w->listed[w->n++] = (struct s3_listed){
		.key = mem_strn(w->key.at, common ? common : w->key.len),
		.common = common > 0,
		.attr = bare(attr),
	};
	if (common)
		skip_prefix(w, w->key.at, common);
}

/* ---- levels ---- */

static void entries_free(struct s3_walk *w, struct walk_entry **list)
{
	struct walk_entry *e;

	while ((e = *list)) {
		*list = e->next;
		free(e);
		w->held--;
	}
}

/* Descends into the directory whose key is w->key. */
static void level_enter(struct s3_walk *w, const struct attr *attr)
{
	struct walk_level *l = mem_alloc(sizeof(*l)), *up = w->level;

	if (up && up->ahead && w->held > HELD_MAX) {
		entries_free(w, &up->ahead);
		up->more = true;
	}
	l->up = up;
	l->attr = bare(attr);
	l->base = w->key.len;
	l->more = true;
	l->wanted = l->base > 0 && strcmp(w->key.at, w->from.at) >= 0 &&
		    l->base >= strlen(w->query.prefix);
	l->n_before = w->n;
	text_add(&l->last, "");
	w->level = l;
}

static void level_leave(struct s3_walk *w)
{
	struct walk_level *l = w->level;

	w->level = l->up;
	entries_free(w, &l->ahead);
	entries_free(w, &l->deferred);
	text_close(&l->last);
	free(l);
}

/* Sets w->after to a name just before the first `len` bytes of `name`. */
static void seek_before(struct s3_walk *w, const char *name, size_t len)
{
	const char less[] = { (char)((unsigned char)name[len - 1] - 1),
			      (char)0xff, '\0' };

	set_text(&w->after, name, len - 1);
	text_add(&w->after, less);
}

/* Sets the start and the size of the level's next listing. */
static void level_request_entries(struct s3_walk *w, struct walk_level *l)
{
	const size_t prefix = strlen(w->query.prefix);
	const char *from = begins_with(w->from.at, w->key.at, l->base)
				   ? w->from.at + l->base
				   : "";
	const size_t name = strcspn(from, "/");
	size_t len = prefix > l->base ? prefix - l->base : 1;

	w->limit = w->query.max - w->n + 1;
	w->limit = w->limit < PROBE_ENTRIES ? PROBE_ENTRIES
		   : w->limit > S3_PAGE_MAX ? S3_PAGE_MAX
					    : w->limit;
	while (len <= name && ((unsigned char)from[len] > '/' ||
			       strncmp(from, l->last.at, len) <= 0))
		len++;
	if (len <= name)
		seek_before(w, from, len);
	else
		set_text(&w->after, from, name + (from[name] == '/'));
	if (len <= name && from[len])
		w->limit = PROBE_ENTRIES;
	if (w->after.len > PATH_NAME_MAX)
		text_cut(&w->after, PATH_NAME_MAX);
	if (strcmp(w->after.at, l->last.at) < 0)
		set_text(&w->after, l->last.at, l->last.len);
	w->directory = &l->attr;
	w->first = !l->asked;
	l->asked = true;
}

void s3_walk_add_marker(struct s3_walk *w)
{
	if (w->level->wanted)
		page_add(w, &w->level->attr);
}

void s3_walk_listed(struct s3_walk *w, const struct list_reply *page)
{
	struct walk_level *l = w->level;
	struct walk_entry **end = &l->ahead, *e;
	size_t i;

	l->more = page && page->more;
	l->wanted &= page != NULL;
	for (i = 0; page && i < page->entries.n; i++) {
		const schema_bytes name = page->entries.at[i].name;

		e = *end = mem_alloc(sizeof(*e) + name.len + 1);
		e->attr = bare(&page->entries.at[i].attr);
		e->len = name.len;
		memcpy(e->name, name.ptr, name.len);
		end = &e->next;
		w->held++;
	}
}

/* Removes and returns the entry with the next key.  NULL if there is none, or
 * if more entries must be listed first. */
static struct walk_entry *level_take(struct walk_level *l)
{
	struct walk_entry *e, *d;

	for (;;) {
		e = l->ahead;
		d = l->deferred;
		if (!e && (l->more || !d))
			return NULL;
		if (d && !(e && begins_with(e->name, d->name, d->len) &&
			   (unsigned char)e->name[d->len] < '/')) {
			l->deferred = d->next;
			return d;
		}
		l->ahead = e->next;
		set_text(&l->last, e->name, e->len);
		if (!S_ISDIR(e->attr.mode))
			return e;
		e->next = d;
		l->deferred = e;
	}
}

/* ---- the walk ---- */

/* Visits the entry at w->key.  Returns whether it is a link to resolve. */
static bool walk_visit(struct s3_walk *w, const struct attr *attr)
{
	const struct s3_query *q = &w->query;
	const bool directory = S_ISDIR(attr->mode);

	if (strcmp(w->key.at, w->from.at) < 0) {
		if (directory && begins_with(w->from.at, w->key.at, w->key.len))
			level_enter(w, attr);
	} else if (!begins_with(w->key.at, q->prefix, strlen(q->prefix))) {
		w->done = true;
	} else if (directory && w->n < q->max && !common_len(q, w->key.at)) {
		level_enter(w, attr);
	} else if (directory || S_ISREG(attr->mode)) {
		page_add(w, attr); /* a directory always yields a key */
	} else {
		return S_ISLNK(attr->mode);
	}
	return false;
}

void s3_walk_followed(struct s3_walk *w, const struct attr *target)
{
	if (target && S_ISREG(target->mode)) {
		page_add(w, target);
	} else if (++w->skipped_links >= S3_SKIPPED_LINKS_MAX &&
		   !common_len(&w->query, w->key.at)) {
		/* A marker under a common prefix would skip all its keys. */
		w->done = w->truncated = true;
		w->last = w->key.at;
	}
}

enum s3_walk_step s3_walk_next(struct s3_walk *w)
{
	struct walk_level *l;
	struct walk_entry *e;
	bool passed, link;

	while (!w->done && (l = w->level)) {
		text_cut(&w->key, l->base);
		passed = strncmp(w->from.at, w->key.at, l->base) > 0;
		e = passed ? NULL : level_take(l);
		if (!e && l->more && !passed) {
			level_request_entries(w, l);
			return S3_WALK_LIST;
		}
		if (!e) {
			if (l->wanted && w->n == l->n_before)
				page_add(w, &l->attr);
			level_leave(w);
			continue;
		}
		text_addn(&w->key, e->name, e->len);
		text_add(&w->key, S_ISDIR(e->attr.mode) ? "/" : "");
		link = walk_visit(w, &e->attr);
		free(e);
		w->held--;
		if (link)
			return S3_WALK_FOLLOW;
	}
	return S3_WALK_DONE;
}

void s3_walk_open(struct s3_walk *w, const struct s3_query *q,
		  const struct attr *top)
{
	const char *slash = strrchr(q->prefix, '/');
	const size_t prefix = strlen(q->prefix);
	const int order = strncmp(q->after, q->prefix, prefix);

	*w = (struct s3_walk){ .query = *q };
	w->listed = mem_resize(NULL, q->max + 1, sizeof(*w->listed));
	w->done = !top || q->max == 0 || order > 0;
	if (w->done)
		return;
	if (order < 0 || !q->after[0])
		text_add(&w->from, q->prefix);
	else if (common_len(q, q->after))
		skip_prefix(w, q->after, common_len(q, q->after));
	else
		text_addf(&w->from, "%s\1", q->after);
	text_addn(&w->key, q->prefix,
		  slash ? (size_t)(slash + 1 - q->prefix) : 0);
	level_enter(w, top);
}

void s3_walk_close(struct s3_walk *w)
{
	while (w->level)
		level_leave(w);
	while (w->n)
		free(w->listed[--w->n].key);
	free(w->listed);
	text_close(&w->key);
	text_close(&w->after);
	text_close(&w->from);
}
