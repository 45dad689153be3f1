/*
 * Lists a directory for the file browser, in three steps:
 *
 * 1. Fetch entries from the master, which has them in the order of their names.
 *    That order needs only one page; any other needs the whole directory.  If
 *    it is too large for that, the listing falls back to the order of names.
 *    The master lists only forwards, so the start of a previous page is found
 *    by reading the names from the beginning.
 * 2. Have the directory and the fetched subdirectories counted (usage.h).
 * 3. Sort, and respond with one page.
 *
 * Runs on the event loop thread.
 */
#include "api/web/listing.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/files.h"
#include "api/web/usage.h"
#include "show/entry.h"

#define PAGE_DEFAULT 100
#define PAGE_MAX     1000
/* Each takes up to about 40 MB, or more with very long names. */
#define SORTS_MAX 8

enum listing_column {
	COLUMN_NAME,
	COLUMN_SIZE,
	COLUMN_CACHED,
	COLUMN_PERSISTED,
	COLUMN_OWNER,
	COLUMN_PERMISSIONS,
	COLUMN_MODIFIED,
	COLUMNS
};

static const char *const column_names[COLUMNS] = { "name",    "size",
						   "cached",  "persisted",
						   "owner",   "permissions",
						   "modified" };

struct listing_row {
	struct dirent entry; /* its strings are in `strings` */
	struct rules rules;
	uint64_t partly_cached;
	size_t index; /* in the order of names */
	/* The sort key: first the number, and then the text if there is one. */
	uint64_t number;
	const char *text;
	char strings[];
};

struct listing {
	struct web *web;
	uint64_t directory, limit;
	enum listing_column column;
	bool descending;
	bool sorts;     /* it counts in web->sorts */
	uint64_t first; /* of a sorted listing: the position of the page */
	struct listing_row **rows;
	size_t n_rows;
	bool more; /* the master has entries after the rows */
	/* While a previous page is sought: its last name, and a ring of the
	 * latest `limit` + 1 names up to that one. */
	const char *until;
	char **passed;
	size_t n_passed;
};

static void listing_put_name(json_t *o, const char *key, const char *name)
{
	json_object_set_new(o, key, text_json(name, strlen(name)));
}

json_t *listing_extend_entry(struct web_request *r, json_t *entry,
			     const struct attr *a, const char *path,
			     uint64_t partly_cached)
{
	struct users *users = r->web->api->users;
	char mode[11];

	text_mode(mode, a->mode);
	listing_put_name(entry, "name", strrchr(path, '/') + 1);
	listing_put_name(entry, "owner", users_owner_name(users, a->uid));
	listing_put_name(entry, "group", users_group_name(users, a->gid));
	listing_put_name(entry, "permissions", mode);
	if (partly_cached)
		json_object_set_new(entry, "partly_cached",
				    text_json_number(partly_cached));
	return entry;
}

static void listing_drop_rows(struct listing *l)
{
	while (l->n_rows)
		free(l->rows[--l->n_rows]);
	l->web->sorts -= l->sorts;
	l->sorts = false;
}

static void listing_free(void *listing)
{
	struct listing *l = listing;

	listing_drop_rows(l);
	for (size_t i = 0; l->passed && i <= l->limit; i++)
		free(l->passed[i]);
	free(l->passed);
	free(l->rows);
	free(l);
}

/* ---- step 3: sorting and responding ---- */

/* Nothing cached comes first, then any part by its share, and then all. */
static uint64_t listing_share_key(uint64_t cached, uint64_t bytes)
{
	if (!cached)
		return 0;
	return cached >= bytes
		       ? UINT64_MAX
		       : 2 + (uint64_t)((double)cached / (double)bytes * 1e15);
}

static uint64_t listing_key(struct web_request *r,
			    const struct listing_row *row)
{
	const struct attr *a = &row->entry.attr;
	struct directory_usage u = { 0 };

	if (S_ISREG(a->mode)) {
		u.bytes = a->length;
		u.cached_bytes = row->partly_cached;
	} else if (S_ISDIR(a->mode)) {
		usage_get(r, a->id, &u);
	}
	switch (r->listing->column) {
	case COLUMN_SIZE:
		return u.bytes;
	case COLUMN_CACHED:
		if (row->entry.cached == CACHED_ALL)
			return UINT64_MAX;
		return listing_share_key(u.cached_bytes, u.bytes) +
		       (row->entry.cached == CACHED_PART);
	case COLUMN_PERSISTED:
		return a->persistence;
	case COLUMN_PERMISSIONS:
		return a->mode & 07777;
	case COLUMN_MODIFIED: /* is negative before 1970 */
		return a->mtime_ns ^ (UINT64_C(1) << 63);
	default:
		return 0;
	}
}

static int listing_compare(const void *a, const void *b)
{
	const struct listing_row *x = *(struct listing_row *const *)a;
	const struct listing_row *y = *(struct listing_row *const *)b;
	int order = (x->number > y->number) - (x->number < y->number);

	if (!order && x->text)
		order = strcmp(x->text, y->text);
	return order ? order : (x->index > y->index) - (x->index < y->index);
}

static void listing_sort(struct web_request *r)
{
	const struct listing *l = r->listing;
	struct listing_row *row, *previous = NULL;

	for (size_t i = 0; i < l->n_rows; i++, previous = row) {
		row = l->rows[i];
		row->number = listing_key(r, row);
		if (l->column != COLUMN_OWNER)
			continue;
		if (previous && previous->entry.attr.uid == row->entry.attr.uid)
			row->text = previous->text;
		else
			row->text = api_request_printf(
				&r->base, "%s",
				users_owner_name(r->web->api->users,
						 row->entry.attr.uid));
	}
	if (l->n_rows)
		qsort(l->rows, l->n_rows, sizeof(struct listing_row *),
		      listing_compare);
}

static void listing_put_usage(struct web_request *r, json_t *entry,
			      uint64_t dir)
{
	struct directory_usage u;

	if (usage_get(r, dir, &u))
		json_object_set_new(entry, "usage", usage_json(&u));
}

static json_t *listing_row_json(struct web_request *r,
				const struct listing_row *row)
{
	const struct dirent *e = &row->entry;
	char *path = mem_printf("%s/%s", r->base.path[1] ? r->base.path : "",
				row->strings);
	json_t *o = listing_extend_entry(r, dirent_json(e, &row->rules, path),
					 &e->attr, path, row->partly_cached);

	if (S_ISDIR(e->attr.mode))
		listing_put_usage(r, o, e->attr.id);
	free(path);
	return o;
}

/* The leader's own figures for a directory include everything below it. */
static void listing_put_unpersisted(struct web_request *r, json_t *entry,
				    uint64_t dir)
{
	struct directory_usage u;

	if (r->base.user->uid == 0)
		return;
	if (!usage_get(r, dir, &u))
		u = (struct directory_usage){ 0 };
	json_object_set_new(entry, "unpersisted_files",
			    text_json_number(u.unpersisted_files));
	json_object_set_new(entry, "unpersisted_bytes",
			    text_json_number(u.unpersisted_bytes));
}

static void listing_on_counted(struct web_request *r)
{
	struct listing *l = r->listing;
	json_t *all = json_array(), *next = json_null();
	size_t i;

	if (l->sorts)
		listing_sort(r);
	for (i = l->first; i < l->n_rows && i - l->first < l->limit; i++)
		json_array_append_new(
			all,
			listing_row_json(
				r, l->rows[l->descending ? l->n_rows - 1 - i
							 : i]));
	if (l->sorts && i < l->n_rows)
		next = json_sprintf("%zu", i);
	else if (l->more && l->n_rows)
		next = TEXT_JSON(l->rows[l->n_rows - 1]->entry.name);
	listing_put_usage(r, json_object_get(r->doc, "entry"), l->directory);
	listing_put_unpersisted(r, json_object_get(r->doc, "entry"),
				l->directory);
	json_object_set_new(r->doc, "entries", all);
	json_object_set_new(r->doc, "next", next);
	listing_put_name(r->doc, "sort", column_names[l->column]);
	listing_put_name(r->doc, "order", l->descending ? "desc" : "asc");
	listing_drop_rows(l);
	web_respond(r);
}

/* ---- step 2: counting ---- */

static void listing_count(struct web_request *r)
{
	const struct listing *l = r->listing;
	uint64_t *dirs = api_request_own(
		&r->base, mem_array(l->n_rows + 1, sizeof(*dirs)));
	size_t n = 0;

	dirs[n++] = l->directory;
	for (size_t i = 0; i < l->n_rows; i++)
		if (S_ISDIR(l->rows[i]->entry.attr.mode))
			dirs[n++] = l->rows[i]->entry.attr.id;
	usage_count(r, dirs, n, listing_on_counted);
}

/* ---- step 1: fetching ---- */

/* Copies a string to *at, with a NUL after it, and advances *at. */
static schema_bytes listing_copy(char **at, schema_bytes from)
{
	const schema_bytes copy = { *at, from.len };

	if (from.len)
		memcpy(*at, from.ptr, from.len);
	*at += from.len + 1;
	return copy;
}

static void listing_add_row(struct listing *l, const struct list_reply *page,
			    size_t i)
{
	const struct dirent *e = &page->entries.at[i];
	struct listing_row *row =
		mem_alloc(sizeof(*row) + e->name.len + e->attr.version.len +
			  e->attr.target.len + 3);
	char *at = row->strings;

	row->entry = (struct dirent){ .attr = e->attr, .cached = e->cached };
	row->entry.name = listing_copy(&at, e->name);
	row->entry.attr.version = listing_copy(&at, e->attr.version);
	row->entry.attr.target = listing_copy(&at, e->attr.target);
	if (i < page->rules.n)
		row->rules = page->rules.at[i];
	if (i < page->partly_cached.n)
		row->partly_cached = page->partly_cached.at[i];
	row->index = l->n_rows;
	l->rows[l->n_rows++] = row;
}

static void listing_on_page(struct api_request *req, int code,
			    const void *reply);

/* `after` is NULL for the first page. */
static void listing_fetch(struct web_request *r, const char *after)
{
	const struct listing *l = r->listing;
	const struct client_list list = {
		.id = l->directory,
		.after_name = after,
		.after = after != NULL,
		.limit = l->sorts ? PAGE_MAX : (uint32_t)l->limit,
		.rules = true,
		.cache_state = true,
	};

	api_request_run(&r->base, client_list(&list), listing_on_page);
}

static void listing_give_up_sorting(struct web_request *r)
{
	struct listing *l = r->listing;

	listing_drop_rows(l);
	l->column = COLUMN_NAME;
	l->descending = false;
	l->first = 0;
	json_object_set_new(r->doc, "after", json_null());
	json_object_set_new(r->doc, "exceeds_sort_limit",
			    json_integer(LISTING_SORT_MAX));
	listing_fetch(r, NULL);
}

/* Reserved names must not appear even as the "next" marker, so a page that
 * contains only reserved names is skipped. */
static void listing_on_page(struct api_request *req, int code,
			    const void *reply)
{
	const struct list_reply *page = reply;
	struct web_request *r = web_request_of(req);
	struct listing *l = r->listing;
	const struct dirent *e = NULL;
	char *after;

	if (!code && api_request_is_abandoned(req))
		code = err_set(&req->err, -ECANCELED,
			       "the client disconnected");
	if (code) {
		web_fail(r, code);
		return;
	}
	l->rows = mem_resize(l->rows, l->n_rows + page->entries.n + 1,
			     sizeof(struct listing_row *));
	for (size_t i = 0; i < page->entries.n; i++) {
		e = &page->entries.at[i];
		if (!temp_name_is_reserved(e->name.ptr, e->name.len))
			listing_add_row(l, page, i);
	}
	l->more = page->more;
	if (l->n_rows > LISTING_SORT_MAX) {
		listing_give_up_sorting(r);
	} else if (e && page->more && (l->sorts || !l->n_rows)) {
		after = mem_strn(e->name.ptr, e->name.len);
		listing_fetch(r, after);
		free(after);
	} else {
		listing_count(r);
	}
}

static void listing_start_after(struct web_request *r, const char *after)
{
	json_object_set_new(r->doc, "after",
			    after ? text_json(after, strlen(after))
				  : json_null());
	listing_fetch(r, after);
}

static void listing_seek(struct web_request *r, const char *after);

static void listing_on_sought(struct api_request *req, int code,
			      const void *reply)
{
	const struct list_reply *page = reply;
	struct web_request *r = web_request_of(req);
	struct listing *l = r->listing;
	char *name = NULL, **slot;
	bool arrived = false;

	if (!code && api_request_is_abandoned(req))
		code = err_set(&req->err, -ECANCELED,
			       "the client disconnected");
	if (code) {
		web_fail(r, code);
		return;
	}
	for (size_t i = 0; i < page->entries.n && !arrived; i++) {
		const schema_bytes next = page->entries.at[i].name;

		free(name);
		name = mem_strn(next.ptr, next.len);
		arrived = strcmp(name, l->until) > 0;
		if (arrived || temp_name_is_reserved(next.ptr, next.len))
			continue;
		slot = &l->passed[l->n_passed++ % (l->limit + 1)];
		free(*slot);
		*slot = mem_str(name);
	}
	if (name && page->more && !arrived)
		listing_seek(r, name);
	else /* The oldest slot is NULL unless the ring is full. */
		listing_start_after(r, l->passed[l->n_passed % (l->limit + 1)]);
	free(name);
}

static void listing_seek(struct web_request *r, const char *after)
{
	const struct client_list list = { .id = r->listing->directory,
					  .after_name = after,
					  .after = after != NULL,
					  .cache_state = true };

	api_request_run(&r->base, client_list(&list), listing_on_sought);
}

/* If a parameter is invalid, sends an error response and returns false. */
static bool listing_read_order(struct web_request *r, struct listing *l)
{
	const char *sort = web_parameter(r, "sort");
	const char *order = web_parameter(r, "order");

	while (sort && l->column < COLUMNS &&
	       strcmp(sort, column_names[l->column]) != 0)
		l->column++;
	l->descending = order && strcmp(order, "desc") == 0;
	if (l->column == COLUMNS)
		web_refuse(r, 400,
			   "sort=%s: expected name, size, cached, persisted, "
			   "owner, permissions or modified",
			   sort);
	else if (order && !l->descending && strcmp(order, "asc") != 0)
		web_refuse(r, 400, "order=%s: expected asc or desc", order);
	else
		return true;
	return false;
}

void listing_respond(struct web_request *r, uint64_t directory)
{
	struct listing *l = r->listing = mem_alloc(sizeof(*l));
	uint64_t until = 0;

	*l = (struct listing){ .web = r->web,
			       .directory = directory,
			       .limit = PAGE_DEFAULT };
	api_request_defer(&r->base, listing_free, l);
	if (!web_number_parameter(r, "limit", PAGE_MAX, &l->limit) ||
	    !listing_read_order(r, l))
		return;
	json_object_set_new(r->doc, "limit", text_json_number(l->limit));
	if (l->column == COLUMN_NAME && !l->descending) {
		l->until = web_parameter(r, "until");
		if (l->until) {
			l->passed = mem_array(l->limit + 1, sizeof(*l->passed));
			listing_seek(r, NULL);
		} else {
			listing_start_after(r, web_parameter(r, "after"));
		}
		return;
	}
	if (!web_number_parameter(r, "after", LISTING_SORT_MAX, &l->first) ||
	    !web_number_parameter(r, "until", LISTING_SORT_MAX, &until))
		return;
	if (until)
		l->first = until > l->limit ? until - l->limit : 0;
	json_object_set_new(r->doc, "after",
			    l->first ? json_sprintf("%" PRIu64, l->first)
				     : json_null());
	if (r->web->sorts == SORTS_MAX) {
		web_refuse(r, 503,
			   "%d directories are already being sorted; try again",
			   SORTS_MAX);
		return;
	}
	r->web->sorts++;
	l->sorts = true;
	listing_fetch(r, NULL);
}
