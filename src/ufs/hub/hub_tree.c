/*
 * Answers the listings of many folders from one recursive listing, a *tree*.
 *
 * The Hub promises no order, so a tree is of use only when it is complete, and
 * its size is unknown until then.  It therefore grows with the demand.  When a
 * folder is wanted that is not on the path of the last one, a few more pages of
 * the tree of their nearest common parent are fetched.  If that does not
 * complete the tree, the folder is listed directly.  So the path to one file
 * costs no recursive page, and a walk costs a few requests for each page.
 *
 * Failures: the folders of a tree that fails or is too large are listed
 * directly, or from smaller trees.  Runs on the storage's loop.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"
#include "ufs/hub/hub.h"

enum {
	PAGES_PER_FOLDER = 4,
	PAGE_ENTRIES = 1000, /* A larger folder needs the Hub's own paging. */
	MAX_TREES = 64,
	MAX_BYTES = 64 << 20, /* of the entries in all trees of a mount */
	IDLE_MS = 600000,
};

struct hub_tree {
	struct list link;
	enum { TREE_PARTIAL, TREE_FETCHING, TREE_COMPLETE, TREE_FAILED } state;
	char *top; /* relative to the mount */
	struct text next_url;
	struct text entries; /* a page, whose names are relative to `top` */
	size_t n_entries, n_folders, n_pages;
	uint32_t *by_parent; /* offsets in `entries`, once it is complete */
	struct list waiters; /* while it is fetching */
};

static void tree_free(struct hub_tree *t)
{
	assert(t->state != TREE_FETCHING);
	list_remove(&t->link);
	text_close(&t->next_url);
	text_close(&t->entries);
	free(t->by_parent);
	free(t->top);
	free(t);
}

/* Keeps the `keep` trees that were used last, as far as they fit. */
static void trees_trim(struct hub_trees *all, size_t keep)
{
	size_t n = 0, bytes = 0;

	for (struct list *l = all->by_use.next; l != &all->by_use;) {
		struct hub_tree *t = list_entry(l, struct hub_tree, link);

		l = l->next;
		bytes += t->entries.len;
		if ((++n > keep || (bytes > MAX_BYTES && t->entries.len)) &&
		    t->state != TREE_FETCHING)
			tree_free(t);
	}
}

void hub_trees_init(struct hub_trees *all)
{
	list_init(&all->by_use);
	list_init(&all->idle.link);
	text_add(&all->last_folder, "");
}

void hub_trees_close(struct hub_trees *all)
{
	loop_timer_stop(&all->idle);
	trees_trim(all, 0);
	text_close(&all->last_folder);
}

static void trees_on_idle(struct timer *t)
{
	trees_trim(container_of(t, struct hub_trees, idle), 0);
}

static void tree_note_use(struct hub_mount *h, struct hub_tree *t)
{
	list_remove(&t->link);
	list_push_front(&h->trees.by_use, &t->link);
	loop_timer_stop(&h->trees.idle);
	loop_timer_start(h->http.loop, &h->trees.idle, IDLE_MS, trees_on_idle);
}

/* ---- a complete tree ---- */

static struct hub_entry tree_entry(const struct hub_tree *t, size_t offset)
{
	struct hub_entry e = { .name = "" };

	hub_page_next(&t->entries, &offset, &e);
	return e;
}

static int compare_parent(const char *path, const char *folder, size_t len)
{
	const size_t own = hub_parent_length(path);
	const int order = memcmp(path, folder, MIN(own, len));

	return order ? order : (own > len) - (own < len);
}

static int tree_compare(const void *a, const void *b, void *tree)
{
	const char *x = tree_entry(tree, *(const uint32_t *)a).name;
	const char *y = tree_entry(tree, *(const uint32_t *)b).name;

	return compare_parent(x, y, hub_parent_length(y));
}

static void tree_sort(struct hub_tree *t)
{
	struct hub_entry e;

	t->by_parent = mem_array(t->n_entries + 1, sizeof(*t->by_parent));
	for (size_t i = 0, at = 0; i < t->n_entries; i++) {
		t->by_parent[i] = (uint32_t)at;
		hub_page_next(&t->entries, &at, &e);
	}
	qsort_r(t->by_parent, t->n_entries, sizeof(*t->by_parent), tree_compare,
		t);
}

/* Returns the first entry whose parent is `folder`, or the first `after` them.
 */
static size_t tree_search(const struct hub_tree *t, const char *folder,
			  bool after)
{
	size_t low = 0, high = t->n_entries;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;
		const int order =
			compare_parent(tree_entry(t, t->by_parent[middle]).name,
				       folder, strlen(folder));

		if (order < 0 || (after && !order))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* No folder of a commit is empty, but a mirror may ignore `recursive`. */
static void tree_fill_page(const struct hub_tree *t, const char *folder,
			   struct text *page)
{
	const size_t first = tree_search(t, folder, false);
	const size_t end = tree_search(t, folder, true);

	if (first == end || end - first > PAGE_ENTRIES)
		return;
	text_addn(page, "", 1);
	for (size_t i = first; i < end; i++) {
		struct hub_entry e = tree_entry(t, t->by_parent[i]);

		e.name = hub_path_below(e.name, folder);
		hub_page_add(page, &e);
	}
}

/* ---- a request ---- */

static void tree_step(struct hub_op *op);

void hub_tree_release(struct hub_op *op)
{
	struct hub_tree *t = op->tree.fetching;
	struct list *link;

	if (!t)
		return;
	op->tree.fetching = NULL;
	if (t->state == TREE_FETCHING)
		t->state = TREE_PARTIAL;
	while ((link = list_pop_front(&t->waiters)))
		hub_op_wake(list_entry(link, struct hub_op, tree.link));
}

static bool tree_take_page(struct hub_tree *t, struct hub_op *op)
{
	size_t at = t->entries.len;
	struct hub_entry e;

	if (!hub_op_parse_page(op, t->top, true, &t->entries) ||
	    t->entries.len > MAX_BYTES)
		return false;
	for (; hub_page_next(&t->entries, &at, &e); t->n_entries++)
		t->n_folders += e.size < 0;
	t->n_pages++;
	text_clear(&t->next_url);
	if (op->next_url.len)
		text_add(&t->next_url, op->next_url.at);
	return true;
}

static void tree_on_page(struct http_op *http, int rv)
{
	struct hub_op *op = hub_op_of(&http->call);
	struct hub_tree *t = op->tree.fetching;

	if (rv == -ECANCELED) {
		hub_op_answer_soon(op, rv);
		return;
	}
	if (rv || !tree_take_page(t, op)) {
		t->state = TREE_FAILED;
		text_close(&t->entries);
	} else if (!t->next_url.len) {
		t->state = TREE_COMPLETE;
		tree_sort(t);
	} else if (t->n_folders < PAGES_PER_FOLDER * t->n_pages) {
		op->tree.pages_left = 0; /* Large folders gain little. */
	}
	tree_note_use(op->hub, t);
	hub_tree_release(op);
	trees_trim(&op->hub->trees, MAX_TREES);
	tree_step(op);
}

static struct hub_tree *tree_new(struct hub_op *op)
{
	struct hub_tree *t = mem_alloc(sizeof(*t));

	list_init(&t->waiters);
	list_push_front(&op->hub->trees.by_use, &t->link);
	t->top = mem_strn(op->list.folder, op->tree.top_len);
	hub_op_build_url(op, op->hub->api_url, "tree", t->top);
	text_addf(&t->next_url, "%s?recursive=true", op->http.url.at);
	return t;
}

static void tree_fetch(struct hub_tree *t, struct hub_op *op)
{
	assert(t->state == TREE_PARTIAL);
	t->state = TREE_FETCHING;
	op->tree.fetching = t;
	op->tree.pages_left--;
	hub_op_set_url(op, t->next_url.at);
	http_op_document(&op->http, tree_on_page);
}

static void tree_step(struct hub_op *op)
{
	struct list *all = &op->hub->trees.by_use;
	struct hub_tree *own = NULL, *fetching = NULL;

	text_clear(&op->cached);
	for (struct list *l = all->next; l != all; l = l->next) {
		struct hub_tree *t = list_entry(l, struct hub_tree, link);
		const char *below = hub_path_below(op->list.folder, t->top);

		if (!below)
			continue;
		if (t->state == TREE_COMPLETE) {
			tree_fill_page(t, below, &op->cached);
			tree_note_use(op->hub, t);
			op->tree.done(op);
			return;
		}
		if (t->state == TREE_FETCHING)
			fetching = t;
		if (strlen(t->top) == op->tree.top_len)
			own = t;
	}
	if (!op->tree.pages_left || (own && own->state == TREE_FAILED)) {
		op->tree.done(op);
	} else if (fetching) {
		op->resume = tree_step;
		list_push_back(&fetching->waiters, &op->tree.link);
	} else {
		tree_fetch(own ? own : tree_new(op), op);
	}
}

void hub_tree_find(struct hub_op *op, hub_step_fn done)
{
	struct text *last = &op->hub->trees.last_folder;
	const char *folder = op->list.folder;

	op->tree.done = done;
	if (!hub_path_below(folder, last->at) &&
	    !hub_path_below(last->at, folder)) {
		op->tree.pages_left = PAGES_PER_FOLDER;
		for (size_t i = 0; folder[i] == last->at[i]; i++)
			if (folder[i] == '/')
				op->tree.top_len = i;
	}
	text_clear(last);
	text_add(last, folder);
	tree_step(op);
}
