/*
 * Converts pages of an object store's flat key listing into directory entries,
 * and builds the continuation token.
 */
#include "ufs/http/keys.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/http/http_call.h"

#define LOG_MODULE (page->module)
#include "runtime/report/log.h"

enum { MAX_ITEMS = 100000, FIRST_ITEMS = 64 };

/* Listings. */

/* Grows an array of `n` items to hold one more.  The capacity is implicit: an
 * array is full when `n` is a power of two. */
static void *grow(void *array, size_t n, size_t size)
{
	if (n == 0)
		return mem_resize(array, FIRST_ITEMS, size);
	if (n < FIRST_ITEMS || n & (n - 1))
		return array;
	return mem_resize(array, 2 * n, size);
}

struct keys_object *keys_listing_add_object(struct keys_listing *l)
{
	if (l->n_objects == MAX_ITEMS)
		return NULL;
	l->objects = grow(l->objects, l->n_objects, sizeof(l->objects[0]));
	l->objects[l->n_objects] = (struct keys_object){ 0 };
	return &l->objects[l->n_objects++];
}

bool keys_listing_add_prefix(struct keys_listing *l, const char *prefix)
{
	if (l->n_prefixes == MAX_ITEMS)
		return false;
	l->prefixes = grow(l->prefixes, l->n_prefixes, sizeof(l->prefixes[0]));
	l->prefixes[l->n_prefixes++] = mem_str(prefix);
	return true;
}

void keys_listing_add_nul(struct keys_listing *l, const char *encoded)
{
	l->nuls = grow(l->nuls, l->n_nuls, sizeof(l->nuls[0]));
	l->nuls[l->n_nuls++] = mem_str(encoded);
}

bool keys_listing_is_empty(const struct keys_listing *l)
{
	return !l->n_objects && !l->n_prefixes && !l->n_nuls;
}

const char *keys_listing_last(const struct keys_listing *l)
{
	const char *key = l->n_objects ? l->objects[l->n_objects - 1].key : "";
	const char *prefix =
		l->n_prefixes ? l->prefixes[l->n_prefixes - 1] : "";

	return strcmp(prefix, key) > 0 ? prefix : key;
}

void keys_object_close(struct keys_object *o)
{
	free(o->key);
	free(o->etag);
	free(o->version_id);
}

void keys_listing_close(struct keys_listing *l)
{
	size_t i;

	for (i = 0; i < l->n_objects; i++)
		keys_object_close(&l->objects[i]);
	for (i = 0; i < l->n_prefixes; i++)
		free(l->prefixes[i]);
	for (i = 0; i < l->n_nuls; i++)
		free(l->nuls[i]);
	free(l->nuls);
	free(l->objects);
	free(l->prefixes);
	free(l->next);
	*l = (struct keys_listing){ 0 };
}

static void keys_listing_copy(struct keys_listing *to,
			      const struct keys_listing *l)
{
	*to = (struct keys_listing){ .reordered = l->reordered,
				     .truncated = l->truncated,
				     .next = l->next ? mem_str(l->next) : NULL,
				     .by_marker = l->by_marker,
				     .of_versions = l->of_versions };
	for (size_t i = 0; i < l->n_objects; i++) {
		struct keys_object *o = keys_listing_add_object(to);

		assert(o);
		*o = l->objects[i];
		o->key = mem_str(o->key);
		o->etag = mem_str(o->etag);
		o->version_id = o->version_id ? mem_str(o->version_id) : NULL;
	}
	for (size_t i = 0; i < l->n_prefixes; i++)
		keys_listing_add_prefix(to, l->prefixes[i]);
	for (size_t i = 0; i < l->n_nuls; i++)
		keys_listing_add_nul(to, l->nuls[i]);
}

bool keys_search_is_refused(int code, int status)
{
	return code && code != -ECANCELED && status / 100 == 4 &&
	       !http_status_is_transient(status);
}

/* Cursors.  The text form is "PAGES EARLIER m|t|v LENGTH:TOKEN", followed by
 * the carried names, each preceded by its `enum taken` letter.  "rID " may
 * precede it. */

void keys_cursor_read(struct keys_cursor *p, const char *text)
{
	int used = 0;
	char kind;

	*p = (struct keys_cursor){ .at = "", .carried = "" };
	if (!text || !text[0])
		return;
	if (text[0] == 'r') {
		p->ranges = strtoull(text + 1, NULL, 16);
		text = strchrnul(text, ' ');
	}
	if (sscanf(text, "%u %" SCNx64 " %c %zu:%n", &p->pages, &p->earlier,
		   &kind, &p->len, &used) != 4 ||
	    !used || p->len > strlen(text + used)) {
		p->len = 0;
		return;
	}
	p->by_marker = kind == 'm';
	p->of_versions = kind == 'v';
	p->at = text + used;
	p->carried = p->at + p->len;
}

static char cursor_kind(bool of_versions, bool by_marker)
{
	return of_versions ? 'v' : by_marker ? 'm' : 't';
}

char *keys_cursor_of_range(const struct keys_cursor *p)
{
	return mem_printf("1 0 %c 0:",
			  cursor_kind(p->of_versions, p->by_marker));
}

void keys_cursor_set_ranges(char **token, uint64_t id)
{
	char *plain = *token;

	*token = mem_printf("r%" PRIx64 " %s", id, plain);
	free(plain);
}

/* FNV-1a. */
static uint64_t hash(uint64_t h, const char *s)
{
	for (; *s; s++)
		h = (h ^ (uint8_t)*s) * UINT64_C(0x100000001b3);
	return h;
}

/* Detects a listing that loops, with Brent's algorithm: each page is compared
 * with the last page whose number was a power of two.  A cycle is found within
 * a few times its length. */
int keys_cursor_next(struct text *next, const struct keys_cursor *p,
		     const struct keys_listing *l, struct err *err)
{
	uint64_t this = hash(hash(UINT64_C(0xcbf29ce484222325), l->next),
			     keys_listing_last(l));
	unsigned pages = p->pages + 1;
	uint64_t earlier = pages & (pages - 1) ? p->earlier : this;

	if (p->pages && this == p->earlier)
		return err_set(err, -EIO,
			       "the listing never ends: the storage repeats a "
			       "page and its continuation token");
	text_clear(next);
	text_addf(next, "%u %" PRIx64 " %c %zu:%s", pages, earlier,
		  cursor_kind(l->of_versions, l->by_marker), strlen(l->next),
		  l->next);
	return 0;
}

/* Names. */

/* A path component: `len` bytes, up to a slash or the end of the string. */
struct key_name {
	const char *at;
	size_t len;
};

static struct key_name name_at(const char *s)
{
	return (struct key_name){ s, strcspn(s, "/") };
}

static bool is_same(struct key_name a, struct key_name b)
{
	return a.len == b.len && memcmp(a.at, b.at, a.len) == 0;
}

/* Returns why `n` is not a valid file name, or NULL if it is valid. */
static const char *bad_name(struct key_name n)
{
	if (n.len == 0)
		return "empty path component";
	if (n.at[0] == '.' && (n.len == 1 || (n.len == 2 && n.at[1] == '.')))
		return "path component is . or ..";
	if (n.len > NAME_MAX)
		return "path component is longer than 255 bytes";
	return NULL;
}

static void skip_encoded(struct keys_page *page, const char *key,
			 const char *reason)
{
	page->skipped++;
	log_warn("key skipped", "bucket=%s key=%s reason=\"%s\"", page->bucket,
		 key, reason);
}

static void skip(struct keys_page *page, const char *key, const char *reason)
{
	struct text shown = { 0 }; /* a key may contain newlines */

	text_encode(&shown, key, strlen(key), true);
	skip_encoded(page, shown.at ? shown.at : "", reason);
	text_close(&shown);
}

static struct ufs_entry *add_entry(struct keys_page *page, const char *name)
{
	struct ufs_entry *e = &page->entries[page->n_entries++];

	e->name = name;
	return e;
}

static bool is_below(const struct keys_page *page, const char *key)
{
	return strncmp(key, page->prefix, strlen(page->prefix)) == 0;
}

/* The kind of object that already uses a name. */
enum taken {
	BY_NONE = 0,
	BY_FILE = 'f',
	BY_DIRECTORY = 'd',
	/* An empty object that is held back, as "MTIME HEX-VERSION NAME". */
	BY_HELD = 'h',
};

static enum taken taken_by(const struct keys_object *o)
{
	if (o->directory)
		return BY_DIRECTORY;
	return o->sized && !o->size ? BY_NONE : BY_FILE;
}

static enum taken taken_earlier(const char *carried, struct key_name name)
{
	struct key_name n;

	for (; *carried; carried = n.at + n.len + (n.at[n.len] == '/')) {
		n = name_at(carried + 1);
		if (carried[0] != BY_HELD && is_same(n, name))
			return (enum taken)carried[0];
	}
	return BY_NONE;
}

/* For bsearch().  `key` is a struct key_name that spans a whole object key. */
static int compare_key(const void *key, const void *object)
{
	const struct key_name *k = key;
	const char *other = ((const struct keys_object *)object)->key;
	int order = strncmp(k->at, other, k->len);

	return order ? order : -(other[k->len] != '\0');
}

static enum taken taken_here(const struct keys_listing *l, const char *key,
			     struct key_name name)
{
	const struct key_name all = { key, (size_t)(name.at - key) + name.len };
	const struct keys_object *o = NULL;

	if (l->n_objects)
		o = bsearch(&all, l->objects, l->n_objects, sizeof(*o),
			    compare_key);
	return o ? taken_by(o) : BY_NONE;
}

/* Adds the directory that `key` names or lies in.  cut_names() terminates the
 * name later. */
static void add_directory(struct keys_page *page, const struct keys_listing *l,
			  const char *key, const char *carried)
{
	const struct key_name name = name_at(key + strlen(page->prefix));
	const char *reason = bad_name(name);
	enum taken taken = taken_earlier(carried, name);

	if (page->n_entries &&
	    S_ISDIR(page->entries[page->n_entries - 1].stat.mode) &&
	    is_same(name, name_at(page->entries[page->n_entries - 1].name)))
		return; /* already added for the previous key */
	if (!taken)
		taken = taken_here(l, key, name);
	if (name.len && taken == BY_DIRECTORY)
		return;
	if (!reason && taken)
		reason = "directory has the same name as a file";
	if (reason)
		skip(page, key, reason);
	else
		ufs_stat_directory(&add_entry(page, name.at)->stat);
}

static void cut_names(struct keys_page *page)
{
	size_t i;
	char *slash;

	for (i = 0; i < page->n_entries; i++) {
		slash = strchr(page->entries[i].name, '/');
		if (slash)
			*slash = '\0';
	}
}

static void add_prefix(struct keys_page *page, const struct keys_listing *l,
		       const char *prefix, const char *carried)
{
	size_t len = strlen(prefix);

	if (!is_below(page, prefix))
		skip(page, prefix, "outside the requested prefix");
	else if (len <= strlen(page->prefix) || prefix[len - 1] != '/')
		skip(page, prefix, "malformed prefix");
	else
		add_directory(page, l, prefix, carried);
}

static const char *bad_object(const struct keys_page *page,
			      const struct keys_object *o, const char *name)
{
	if (name[0] == '\0' && page->prefix[0])
		return "directory marker contains data";
	return o->sized || o->directory ? bad_name(name_at(name))
					: "listed without a size";
}

static uint64_t marker_time(const struct keys_object *o)
{
	struct ufs_stat st;

	ufs_stat_file(&st, 0, o->mtime_s);
	return st.mtime_ns;
}

/* For bsearch(): whether the key or prefix begins with `start`. */
static int compare_prefix_start(const void *start, const void *prefix)
{
	return strncmp(start, *(char *const *)prefix, strlen(start));
}

static int compare_key_start(const void *start, const void *object)
{
	return compare_prefix_start(start,
				    &((const struct keys_object *)object)->key);
}

/* Whether the prefix "a/" may still come when the key "a" has been listed. */
static bool may_follow(const char *below, const char *last)
{
	return !last[0] || (strncmp(last, below, strlen(below) - 1) == 0 &&
			    strcmp(last, below) < 0);
}

/* The last entry is an empty object.  Drops it if it marks a directory, and
 * holds it back if only a later page can tell. */
static void settle_empty(struct keys_page *page, const struct keys_listing *l,
			 int64_t mtime_s)
{
	const struct ufs_entry *e = &page->entries[page->n_entries - 1];
	char *below = mem_printf("%s%s/", page->prefix, e->name);

	if ((l->n_prefixes &&
	     bsearch(below, l->prefixes, l->n_prefixes, sizeof(*l->prefixes),
		     compare_prefix_start)) ||
	    (l->n_objects && bsearch(below, l->objects, l->n_objects,
				     sizeof(*l->objects), compare_key_start))) {
		page->n_entries--;
	} else if (l->truncated && may_follow(below, keys_listing_last(l))) {
		text_addf(&page->next, "%c%" PRId64 " ", BY_HELD, mtime_s);
		for (size_t i = 0; i < e->stat.version.len; i++)
			text_addf(&page->next, "%02x",
				  (uint8_t)e->stat.version.bytes[i]);
		text_addf(&page->next, " %s/", e->name);
		page->n_entries--;
	}
	free(below);
}

/* `text` follows the letter BY_HELD.  A client may have made it up. */
static void add_held(struct keys_page *page, const struct keys_listing *l,
		     char *text)
{
	const int64_t mtime_s = strtoll(strsep(&text, " "), NULL, 10);
	const char *hex = strsep(&text, " ");
	struct ufs_stat *st;

	if (!text || bad_name(name_at(text)) ||
	    strlen(hex) > 2 * sizeof(st->version.bytes))
		return;
	st = &add_entry(page, text)->stat;
	ufs_stat_file(st, 0, mtime_s);
	st->version.len = (uint8_t)(strlen(hex) / 2);
	for (size_t i = 0; i < st->version.len; i++, hex += 2)
		((uint8_t *)st->version.bytes)[i] = (uint8_t)strtoul(
			(char[]){ hex[0], hex[1], 0 }, NULL, 16);
	settle_empty(page, l, mtime_s);
}

static void add_object(struct keys_page *page, const struct keys_listing *l,
		       const struct keys_object *o, const char *carried)
{
	const char *name = o->key + strlen(page->prefix);
	const char *reason;
	struct ufs_entry *e;

	if (!is_below(page, o->key)) {
		skip(page, o->key, "outside the requested prefix");
		return;
	}
	if (strchr(name, '/')) { /* the storage ignores the delimiter */
		add_directory(page, l, o->key, carried);
		return;
	}
	if (name[0] == '\0' && page->prefix[0] && o->size == 0) {
		page->marker_ns = marker_time(o);
		return;
	}
	reason = bad_object(page, o, name);
	if (reason) {
		skip(page, o->key, reason);
		return;
	}
	e = add_entry(page, name);
	if (o->directory) {
		ufs_stat_directory(&e->stat);
		return;
	}
	ufs_stat_file(&e->stat, o->size, o->mtime_s);
	e->stat.server_time = o->server_time;
	if (http_version(&e->stat.version, o->etag)) {
		page->n_entries--;
		skip(page, o->key, "ETag is empty or too long");
	} else if (!o->size) {
		settle_empty(page, l, o->mtime_s);
	}
}

/* The next page. */

/* Carries `name` to the next page if a later page may list a directory with
 * that name.  Keys are sorted, so all keys between "a" and "a/" begin with
 * "a". */
static void carry(struct text *next, enum taken taken, struct key_name name,
		  const char *last)
{
	if (taken && taken != BY_HELD && name.len &&
	    strncmp(name.at, last, name.len) == 0)
		text_addf(next, "%c%.*s/", (char)taken, (int)name.len, name.at);
}

static void carry_all(struct keys_page *page, const struct keys_listing *l,
		      const char *carried)
{
	const size_t top = strlen(page->prefix);
	const char *last = keys_listing_last(l), *name;
	struct key_name n;
	size_t i;

	/* An empty page keeps all carried names. */
	for (name = carried; *name;
	     name = n.at + n.len + (n.at[n.len] == '/')) {
		n = name_at(name + 1);
		carry(&page->next, (enum taken)name[0], n,
		      strlen(last) > top ? last + top : n.at);
	}
	if (strlen(last) <= top)
		return;
	for (i = 0; i < l->n_objects; i++) {
		if (!is_below(page, l->objects[i].key))
			continue;
		name = l->objects[i].key + top;
		if (!strchr(name, '/'))
			carry(&page->next, taken_by(&l->objects[i]),
			      name_at(name), last + top);
	}
	/* Azure may begin a page with the prefix that ended the previous
	 * page. */
	n = name_at(last + top);
	if (is_below(page, last) && n.at[n.len] && !taken_earlier(carried, n))
		carry(&page->next, BY_DIRECTORY, n, n.at);
}

/* Returns whether the page matches the requested prefix.  This detects a
 * storage that ignores prefixes, whose listing would be misinterpreted. */
static bool matches_prefix(const struct keys_page *page,
			   const struct keys_listing *l)
{
	size_t i;

	for (i = 0; i < l->n_objects; i++)
		if (is_below(page, l->objects[i].key))
			return true;
	for (i = 0; i < l->n_prefixes; i++)
		if (is_below(page, l->prefixes[i]) &&
		    l->prefixes[i][strlen(page->prefix)])
			return true;
	return !l->n_objects && !l->n_prefixes;
}

static void add_children(struct keys_page *page, const struct keys_listing *l,
			 const char *carried)
{
	size_t i;

	if (l->truncated)
		carry_all(page, l, carried);
	for (i = 0; i < l->n_objects; i++)
		add_object(page, l, &l->objects[i], carried);
	for (i = 0; i < l->n_prefixes; i++)
		add_prefix(page, l, l->prefixes[i], carried);
	for (i = 0; i < l->n_nuls; i++)
		skip_encoded(page, l->nuls[i], "contains a NUL byte");
	/* These come last, since the first entry shows where the page began. */
	page->held = mem_str(carried);
	for (char *rest = page->held, *item; (item = strsep(&rest, "/"));)
		if (item[0] == BY_HELD)
			add_held(page, l, item + 1);
	cut_names(page);
}

/* Converts a key of a recursive listing, without its first `top` bytes. */
static struct ufs_entry descendant_entry(struct keys_object *o, size_t top)
{
	const size_t len = strlen(o->key);
	const bool is_marker = len && o->key[len - 1] == '/';
	struct ufs_entry e;
	struct ufs_stat *st = &e.stat;

	if (o->directory && !is_marker) {
		o->key = mem_resize(o->key, len + 2, 1);
		memcpy(o->key + len, "/", 2);
	}
	e.name = o->key + top;
	ufs_stat_file(st, o->size, o->mtime_s);
	st->server_time = o->server_time;
	if (is_marker ? !o->size : o->directory) {
		ufs_stat_directory(st);
		st->mtime_ns = marker_time(o);
	} else if (is_marker || !o->sized ||
		   http_version(&st->version, o->etag)) {
		*st = (struct ufs_stat){ 0 };
	}
	return e;
}

/* Adds the entries that `listing` has for one version of a key. */
static void add_version(struct keys_page *page, struct keys_object *o,
			size_t top, enum ufs_listing listing)
{
	struct ufs_entry live, pinned;
	bool has_id;

	if (o->noncurrent && listing != UFS_LIST_READABLE)
		return;
	live = pinned = descendant_entry(o, top);
	has_id = listing != UFS_LIST_LIVE && S_ISREG(live.stat.mode) &&
		 o->version_id &&
		 ufs_version_pin(&pinned.stat.version, o->version_id);
	if (has_id)
		page->entries[page->n_entries++] = pinned;
	if (!o->noncurrent && (!has_id || listing == UFS_LIST_READABLE))
		page->entries[page->n_entries++] = live;
}

/* Nothing is logged: that is left to the listing of the key's directory. */
static void add_descendants(struct keys_page *page,
			    const struct keys_listing *l,
			    const struct ufs_req *req)
{
	const size_t top = strlen(page->prefix) - strlen(req->stem);

	page->skipped = (unsigned)(l->n_prefixes + l->n_nuls);
	for (size_t i = 0; i < l->n_objects; i++) {
		if (is_below(page, l->objects[i].key))
			add_version(page, &l->objects[i], top, req->listing);
		else
			page->skipped++;
	}
}

static size_t count_carried(const char *carried)
{
	size_t n = 1;

	for (; *carried; carried++)
		n += *carried == '/';
	return n;
}

int keys_page_take(struct keys_page *page, const struct keys_listing *l,
		   struct ufs_req *req, struct err *err)
{
	const size_t per_object = req->listing == UFS_LIST_READABLE ? 2 : 1;
	struct keys_cursor cursor;

	keys_cursor_read(&cursor, req->token);
	if (!cursor.pages && req->path[0] && keys_listing_is_empty(l) &&
	    !l->truncated && !req->stem)
		return err_set(err, -ENOENT, "%s", err_text(-ENOENT));
	if (!matches_prefix(page, l))
		return err_set(err, -EIO,
			       "the storage listed only keys outside the "
			       "requested prefix");
	if (l->truncated && keys_cursor_next(&page->next, &cursor, l, err))
		return -EIO;
	page->entries = mem_array(per_object * l->n_objects + l->n_prefixes +
					  count_carried(cursor.carried),
				  sizeof(page->entries[0]));
	if (req->raw)
		keys_listing_copy(req->raw, l);
	else if (req->stem)
		add_descendants(page, l, req);
	else
		add_children(page, l, cursor.carried);
	req->entries = page->entries;
	req->n_entries = page->n_entries;
	req->skipped = page->skipped;
	req->marker_ns = page->marker_ns;
	req->more = l->truncated;
	free(req->token);
	req->token = req->more ? mem_str(page->next.at) : NULL;
	return 0;
}

void keys_page_close(struct keys_page *page)
{
	free(page->entries);
	free(page->held);
	text_close(&page->next);
}
