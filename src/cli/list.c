#include "cli/list.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/text.h"

struct page {
	struct walk_check *check; /* or NULL */
	uint64_t id;              /* of the directory; 0: unknown */
	bool heard;               /* the last call has returned a page of it */
	list_entry_fn fn;
	void *arg;
	uint64_t after;
	char *after_name;
	bool more;
	struct rules *rules;     /* gets those of each entry; or NULL */
	uint64_t *partly_cached; /* likewise */
};

static int on_page(void *arg, const void *reply)
{
	const struct list_reply *r = reply;
	const struct dirent *last;
	struct page *p = arg;
	size_t i;
	int rv = 0;

	if (p->id && r->id != p->id)
		return -ENOENT;
	p->id = r->id;
	p->heard = true;
	if (p->check)
		walk_check_page(p->check, r);
	for (i = 0; i < r->entries.n && !rv; i++) {
		if (p->rules && i < r->rules.n)
			*p->rules = r->rules.at[i];
		if (p->partly_cached)
			*p->partly_cached = i < r->partly_cached.n
						    ? r->partly_cached.at[i]
						    : 0;
		rv = p->fn(p->arg, &r->entries.at[i]);
	}
	if (r->entries.n) {
		last = &r->entries.at[r->entries.n - 1];
		p->after = last->attr.id;
		free(p->after_name);
		p->after_name = mem_strn(last->name.ptr, last->name.len);
	}
	p->more = r->more && r->entries.n;
	return rv;
}

/* Asks by path, because the leader must remember the ids that are in use.  The
 * id finds a directory that has been renamed. */
static int list_page(struct cli *cli, struct client_list page, struct page *p)
{
	int rv;

	p->heard = false;
	rv = cli_call(cli, client_list(&page), on_page, p);
	if (p->heard || !p->id || (rv != -ENOENT && rv != -ENOTDIR))
		return rv;
	page.id = p->id;
	rv = cli_call(cli, client_list(&page), on_page, p);
	if (p->heard || rv != -ESTALE)
		return rv;
	page.id = p->id = 0; /* It was removed, or forgotten by the leader. */
	return cli_call(cli, client_list(&page), on_page, p);
}

static int on_renames(void *check, const void *reply)
{
	return walk_check_reply(check, 0, reply);
}

static int read_renames(struct cli *cli, struct walk_check *check, bool at_end)
{
	struct client_operation op;
	int rv = 0;

	while (!rv && walk_check_next(check, at_end, &op)) {
		rv = cli_call(cli, op, on_renames, check);
		if (rv)
			rv = walk_check_reply(check, rv, NULL);
	}
	return rv;
}

static int list_pages(struct cli *cli, const char *path,
		      enum client_entries entries, struct page p)
{
	struct client_list page = { .path = path,
				    .entries = entries,
				    .rules = p.rules != NULL,
				    .cache_state = true };
	int rv = 0;

	p.more = true;
	while (p.more && !rv) {
		page.after = p.after;
		page.after_name = p.after_name;
		rv = p.check ? read_renames(cli, p.check, false) : 0;
		if (!rv)
			rv = list_page(cli, page, &p);
	}
	free(p.after_name);
	return rv;
}

int list_directory(struct cli *cli, const char *path,
		   enum client_entries entries, list_entry_fn fn, void *arg)
{
	return list_pages(cli, path, entries,
			  (struct page){ .fn = fn, .arg = arg });
}

static int add_to_tree(void *tree, const struct dirent *e)
{
	walk_add(tree, e);
	return 0;
}

int list_tree_directory(struct cli *cli, struct walk *tree,
			struct walk_check *check, enum client_entries entries)
{
	return list_pages(cli, tree->at->path, entries,
			  (struct page){ .check = check,
					 .id = tree->at->id,
					 .fn = add_to_tree,
					 .arg = tree });
}

struct self {
	list_entry_fn fn;
	void *arg;
	const char *path;
	struct rules *rules; /* as in struct page */
	uint64_t *partly_cached;
};

static int on_stat(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	const struct self *s = arg;
	struct dirent e = {
		.name = text_bytes(s->path),
		.attr = r->attr,
		.holders = r->holders,
		.cached = r->cached,
	};

	if (s->rules)
		*s->rules = r->rules;
	if (s->partly_cached)
		*s->partly_cached = r->partly_cached;
	return s->fn(s->arg, &e);
}

int list_self(struct cli *cli, const char *path, bool refresh, list_entry_fn fn,
	      void *arg)
{
	struct self self = { fn, arg, path, NULL, NULL };

	return cli_call(cli, client_stat(path, refresh), on_stat, &self);
}

char *list_join(const char *dir, const schema_bytes *name)
{
	return mem_printf("%s%s%.*s", dir,
			  dir[strlen(dir) - 1] == '/' ? "" : "/",
			  (int)name->len, (const char *)name->ptr);
}

/* Walks. */

struct list_item {
	struct dirent entry; /* name and target are its own; no more pointers */
	struct rules rules;
	const struct list_walk *walk;
};

static int visit(struct list_walk *w, const struct dirent *e)
{
	char *path = list_join(w->dir, &e->name);
	int rv = w->visit(w->arg, e, path);

	if (!rv && w->recursive)
		walk_add(&w->tree, e);
	free(path);
	return rv;
}

static schema_bytes copy(const schema_bytes *b)
{
	return (schema_bytes){ mem_copy(b->ptr, b->len), b->len };
}

static int collect(struct list_walk *w, const struct dirent *e)
{
	struct list_item *i;

	if (w->n_items == w->room) {
		w->room = w->room ? 2 * w->room : 256;
		w->items = mem_resize(w->items, w->room, sizeof(*w->items));
	}
	i = &w->items[w->n_items++];
	i->walk = w;
	i->rules = w->rules;
	i->entry = *e;
	i->entry.name = copy(&e->name);
	i->entry.attr.target = copy(&e->attr.target);
	i->entry.attr.version = (schema_bytes){ NULL, 0 };
	i->entry.holders = (schema_u32_array){ NULL, 0 };
	return 0;
}

static int on_walk_entry(void *arg, const struct dirent *e)
{
	struct list_walk *w = arg;

	return w->compare ? collect(w, e) : visit(w, e);
}

static int compare(const void *a, const void *b)
{
	const struct list_item *x = a, *y = b;
	int order = x->walk->compare(&x->entry, &y->entry);

	if (order == 0)
		order = list_compare_names(&x->entry, &y->entry);
	return x->walk->backwards ? -order : order;
}

static int visit_items(struct list_walk *w)
{
	size_t i;
	int rv = 0;

	if (w->n_items)
		qsort(w->items, w->n_items, sizeof(*w->items), compare);
	for (i = 0; i < w->n_items; i++) {
		struct dirent *e = &w->items[i].entry;

		w->rules = w->items[i].rules;
		if (!rv)
			rv = visit(w, e);
		free((void *)(uintptr_t)e->name.ptr);
		free((void *)(uintptr_t)e->attr.target.ptr);
	}
	w->n_items = 0;
	return rv;
}

static int on_walk_self(void *arg, const struct dirent *e)
{
	const struct list_walk *w = arg;

	return w->visit(w->arg, e, w->dir);
}

int list_walk_self(struct list_walk *w, const char *path)
{
	struct self self = { on_walk_self, w, path, &w->rules,
			     &w->partly_cached };

	w->dir = path;
	return cli_call(w->cli, client_stat(path, w->refresh), on_stat, &self);
}

static int walk_one(struct list_walk *w)
{
	const char *path = w->tree.at->path;
	int rv, sorted;

	w->dir = path;
	rv = list_pages(
		w->cli, path,
		w->known     ? CLIENT_ENTRIES_KNOWN
		: w->refresh ? CLIENT_ENTRIES_REFRESHED
			     : CLIENT_ENTRIES_ALL,
		(struct page){ .check = w->recursive ? &w->check : NULL,
			       .id = w->tree.at->id,
			       .fn = on_walk_entry,
			       .arg = w,
			       .partly_cached = &w->partly_cached,
			       .rules = w->with_rules ? &w->rules : NULL });
	sorted = visit_items(w);
	if (rv == -ENOTDIR)
		return list_walk_self(w, path);
	return rv ? rv : sorted;
}

int list_leave_out(struct cli *cli, const char *dir, int code)
{
	switch (code) {
	case -EACCES:
	case -EIO:
	case -ELOOP:
	case -ENAMETOOLONG:
	case -ENOENT: /* it went meanwhile */
	case -ENOTDIR:
	case -EPERM:
		cli_failed_at(cli, dir);
		return CLI_PARTLY;
	default: /* the next would fail as well, each after its time-out */
		return code;
	}
}

static int walk_all(struct list_walk *w, const char *path)
{
	bool left_out = false;
	int rv;

	w->tree.in_order = true;
	walk_open(&w->tree, path, NULL);
	rv = walk_one(w);
	while (!rv && walk_next(&w->tree)) {
		const int code = walk_one(w);

		left_out |= code != 0;
		if (code >= 0 ||
		    list_leave_out(w->cli, w->tree.at->path, code) < 0)
			rv = code;
	}
	walk_close(&w->tree);
	free(w->items);
	w->items = NULL;
	w->room = 0;
	return rv ? rv : left_out ? CLI_PARTLY : 0;
}

int list_walk(struct list_walk *w, const char *path)
{
	return list_tree_end(w->cli, &w->check, path, walk_all(w, path));
}

struct second_walk {
	const struct entry_set *met;
	size_t wrong;
};

/* A renamed entry has a ctime of its own. */
static int on_second_visit(void *arg, const struct dirent *e, const char *)
{
	struct second_walk *s = arg;

	s->wrong += e->attr.ctime_ns && !entry_set_has(s->met, e->attr.id);
	return 0;
}

/* After a gap in the rename log, as from a restart of the master, a second walk
 * looks for entries that the first has not met. */
int list_tree_end(struct cli *cli, struct walk_check *check, const char *path,
		  int rv)
{
	struct second_walk s = { .met = &check->met };
	struct list_walk again = {
		.cli = cli,
		.recursive = true,
		.known = true,
		.visit = on_second_visit,
		.arg = &s,
	};

	if (!rv)
		rv = read_renames(cli, check, true);
	s.wrong = walk_check_wrong(check);
	if (!rv && !s.wrong && check->has_gap)
		rv = walk_all(&again, path);
	walk_check_close(&again.check);
	walk_check_close(check);
	if (rv || !s.wrong)
		return rv;
	cli_fail(
		cli,
		"%s: entries were renamed meanwhile, and may have been skipped "
		"or visited twice: run the command again",
		path);
	return CLI_PARTLY;
}

int list_compare_names(const struct dirent *a, const struct dirent *b)
{
	const size_t n = a->name.len < b->name.len ? a->name.len : b->name.len;
	int order = n ? memcmp(a->name.ptr, b->name.ptr, n) : 0;

	if (order)
		return order;
	return (a->name.len > b->name.len) - (a->name.len < b->name.len);
}
