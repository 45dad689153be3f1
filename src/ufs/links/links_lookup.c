/*
 * Shows link objects as links in the results of stat and list.
 *
 * A stat looks for a link object only if the real name is missing.  A page of a
 * listing costs one read for each link in it.  A real entry that hides a link
 * sorts close to the link object, so it is looked up only near a page's ends.
 */

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/links/link_batch.h"
#include "ufs/links/links.h"

struct link_lookup {
	struct ufs_req *req;
	struct ufs_req plain; /* the same request, to the inner storage */
	struct link_batch batch;
	bool answered, cancelled; /* `plain` */
	/* A copy of the page.  The batch has its link objects, in order. */
	struct ufs_entry *entries;
	char **strings;
	size_t n_entries, n_strings;
};

static struct link_lookup *lookup_new(struct ufs *u, struct ufs_req *req,
				      ufs_done_fn done)
{
	struct link_lookup *l = mem_alloc(sizeof(*l));

	l->req = req;
	l->plain.path = req->path;
	l->plain.object = req->object;
	l->batch.inner = links_of(u)->inner;
	l->batch.attempts = l->plain.attempts = req->attempts;
	req->done = done;
	req->state = l;
	return l;
}

static void lookup_end(struct link_lookup *l, ssize_t result,
		       const struct err *err)
{
	struct ufs_req *req = l->req;

	if (result < 0) {
		req->err = *err;
		req->is_rejected = l->plain.is_rejected;
	}
	req->state = NULL;
	req->done(req, result);
	while (l->n_strings)
		free(l->strings[--l->n_strings]);
	free(l->strings);
	free(l->entries);
	link_batch_close(&l->batch);
	ufs_req_close(&l->plain);
	free(l);
}

static void lookup_run_batch(struct link_lookup *l,
			     void (*done)(struct link_batch *b))
{
	l->answered = true;
	link_batch_run(&l->batch, done);
}

/* ---- stat ---- */

/* The path is missing, unless it is a link. */
static void on_link_sought(struct link_batch *b)
{
	struct link_lookup *l = container_of(b, struct link_lookup, batch);

	l->req->stat = b->items[0].stat;
	if (b->err.code || b->items[0].state == LINK_FOUND)
		lookup_end(l, b->err.code, &b->err);
	else
		lookup_end(l, -ENOENT, &l->plain.err);
}

/* The path exists, unless it is a link object. */
static void on_object_examined(struct link_batch *b)
{
	struct link_lookup *l = container_of(b, struct link_lookup, batch);

	l->req->stat = b->items[0].stat;
	if (!b->err.code && b->items[0].state != LINK_ORDINARY)
		err_set(&b->err, -ENOENT, "%s: %s", l->req->path,
			err_text(-ENOENT));
	lookup_end(l, b->err.code, &b->err);
}

static void on_stat(struct ufs_req *plain, ssize_t result)
{
	struct link_lookup *l = container_of(plain, struct link_lookup, plain);
	const char *path = plain->path;
	const size_t len = ufs_link_path_len(path, strlen(path));

	l->req->stat = plain->stat;
	if (l->cancelled) {
		lookup_end(l, err_set(&plain->err, -ECANCELED, "cancelled"),
			   &plain->err);
	} else if (result == -ENOENT && path[0] &&
		   !link_check_path(l->batch.inner, path, NULL)) {
		link_batch_add(&l->batch, mem_str(path), NULL);
		lookup_run_batch(l, on_link_sought);
	} else if (!result && len && link_object_fits(&plain->stat)) {
		link_batch_add(&l->batch, mem_strn(path, len), &plain->stat);
		lookup_run_batch(l, on_object_examined);
	} else {
		lookup_end(l, result, &plain->err);
	}
}

void links_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct ufs *inner = links_of(u)->inner;

	inner->ops->stat(inner, &lookup_new(u, req, done)->plain, on_stat);
}

void ufs_links_stat_link(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct link_lookup *l;

	if (u->ops->stat != links_stat ||
	    link_check_path(links_of(u)->inner, req->path, NULL)) {
		u->ops->stat(u, req, done);
		return;
	}
	l = lookup_new(u, req, done);
	err_set(&l->plain.err, -ENOENT, "%s: %s", req->path, err_text(-ENOENT));
	link_batch_add(&l->batch, mem_str(req->path), NULL);
	lookup_run_batch(l, on_link_sought);
}

/* ---- list ---- */

/* Returns the length of the link's name if `e` may be a link object, or 0. */
static size_t entry_link_len(const struct ufs_entry *e)
{
	return link_object_fits(&e->stat)
		       ? ufs_link_path_len(e->name, strlen(e->name))
		       : 0;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* The names of a page, sorted by bytes. */
struct page_names {
	const char **at;
	size_t n;
};

static bool names_have(const struct page_names *names, const char *name,
		       bool as_prefix)
{
	size_t low = 0, high = names->n;

	while (low < high) {
		const size_t middle = (low + high) / 2;

		if (strcmp(names->at[middle], name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low < names->n &&
	       strncmp(names->at[low], name, strlen(name) + !as_prefix) == 0;
}

/* Whether the real entry `name` is on this page, or may be on another. */
static bool page_may_hide(const struct link_lookup *l,
			  const struct page_names *names, const char *name)
{
	const struct ufs_entry *first = &l->entries[0];
	const char *token = l->req->token;
	char *below = mem_printf("%s/", name);
	char *start = mem_printf("%s%s", first->name,
				 S_ISDIR(first->stat.mode) ? "/" : "");
	const bool hides =
		names_have(names, name, false) ||
		names_have(names, below, true) ||
		(token && token[0] && !link_key_precedes(start, name)) ||
		(l->plain.more &&
		 !link_key_precedes(below, names->at[names->n - 1]));

	free(below);
	free(start);
	return hides;
}

static char *page_keep(struct link_lookup *l, const char *text)
{
	return text ? l->strings[l->n_strings++] = mem_str(text) : NULL;
}

static void page_copy(struct link_lookup *l, struct page_names *names)
{
	names->n = l->n_entries = l->plain.n_entries;
	names->at = mem_array(names->n, sizeof(*names->at));
	l->entries = mem_array(names->n, sizeof(*l->entries));
	l->strings = mem_array(2 * names->n, sizeof(*l->strings));
	for (size_t i = 0; i < names->n; i++) {
		struct ufs_entry *e = &l->entries[i];

		*e = l->plain.entries[i];
		names->at[i] = e->name = page_keep(l, e->name);
		e->stat.target = page_keep(l, e->stat.target);
	}
	qsort(names->at, names->n, sizeof(*names->at), compare_names);
}

static void page_add_links(struct link_lookup *l)
{
	const char *dir = l->req->path;
	struct page_names names;

	page_copy(l, &names);
	for (size_t i = 0; i < l->n_entries; i++) {
		const struct ufs_entry *e = &l->entries[i];
		const size_t len = entry_link_len(e);
		struct link_item *item;

		if (!len)
			continue;
		item = link_batch_add(&l->batch,
				      mem_printf("%s%s%.*s", dir,
						 dir[0] ? "/" : "", (int)len,
						 e->name),
				      &e->stat);
		item->may_be_hidden = page_may_hide(
			l, &names, item->path + strlen(item->path) - len);
	}
	free(names.at);
}

static void page_answer(struct link_lookup *l, const struct ufs_entry *entries,
			size_t n)
{
	struct ufs_req *req = l->req;

	req->entries = entries;
	req->n_entries = n;
	req->more = l->plain.more;
	req->skipped = l->plain.skipped;
	req->marker_ns = l->plain.marker_ns;
	req->versioning = l->plain.versioning;
	req->versioning_note = l->plain.versioning_note;
	free(req->token);
	req->token = l->plain.token;
	l->plain.token = NULL;
	lookup_end(l, 0, &l->plain.err);
}

static void on_links_read(struct link_batch *b)
{
	struct link_lookup *l = container_of(b, struct link_lookup, batch);
	const struct link_item *item = b->items;
	const char *stem = l->req->stem;
	size_t n = 0;

	if (b->err.code) {
		lookup_end(l, b->err.code, &b->err);
		return;
	}
	for (size_t i = 0; i < l->n_entries; i++) {
		struct ufs_entry e = l->entries[i];
		const size_t len = entry_link_len(&e);
		bool shown = true;

		if (len) {
			e.stat = item->stat;
			if (item->state == LINK_FOUND)
				e.name = item->path + strlen(item->path) - len;
			shown = item->state == LINK_ORDINARY ||
				(item->state == LINK_FOUND &&
				 (!stem || strlen(stem) <= len));
			item++;
		}
		if (shown)
			l->entries[n++] = e;
	}
	page_answer(l, l->entries, n);
}

static void on_listed(struct ufs_req *plain, ssize_t result)
{
	struct link_lookup *l = container_of(plain, struct link_lookup, plain);
	bool has_links = false;

	if (l->cancelled)
		result = err_set(&plain->err, -ECANCELED, "cancelled");
	if (result) {
		lookup_end(l, result, &plain->err);
		return;
	}
	/* Old versions are listed only to verify the files of a snapshot. */
	for (size_t i = 0;
	     plain->listing != UFS_LIST_READABLE && i < plain->n_entries; i++)
		has_links |= entry_link_len(&plain->entries[i]) > 0;
	if (!has_links) {
		page_answer(l, plain->entries, plain->n_entries);
		return;
	}
	page_add_links(l);
	lookup_run_batch(l, on_links_read);
}

void links_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct link_lookup *l = lookup_new(u, req, done);
	struct ufs *inner = l->batch.inner;

	req->entries = NULL;
	req->n_entries = req->skipped = 0;
	req->more = false;
	l->plain.token = req->token ? mem_str(req->token) : NULL;
	l->plain.limit = req->limit;
	l->plain.ahead = req->ahead;
	l->plain.stem = req->stem;
	l->plain.listing = req->listing;
	l->plain.versioning = req->versioning;
	l->plain.versioning_note = req->versioning_note;
	inner->ops->list(inner, &l->plain, on_listed);
}

/* ---- read and cancel ---- */

void links_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct ufs *inner = links_of(u)->inner;

	inner->ops->read(inner, req, done);
}

void links_cancel(struct ufs *u, struct ufs_req *req)
{
	struct ufs *inner = links_of(u)->inner;
	struct link_lookup *l = req->state;

	if (req->buf) { /* a read, whose state is the driver's */
		inner->ops->cancel(inner, req);
	} else if (l && l->answered) {
		link_batch_cancel(&l->batch);
	} else if (l) {
		l->cancelled = true;
		inner->ops->cancel(inner, &l->plain);
	}
}
