/*
 * Resolves the revision of a repository, and lists and looks up its names.
 *
 * A lookup searches the listing of the parent.  Pages never change and are
 * cached, so missing names cost no further requests.  A cached page is the URL
 * of the next page, a NUL, and the entries.
 *
 * hf.by-name adds the cache layout of huggingface_hub to the root:
 *
 *	models--OWNER--NAME/refs/main			contains the commit
 *	models--OWNER--NAME/snapshots/COMMIT/ENTRY	links to ../../../ENTRY
 *	refs, snapshots					link to the above
 *
 * With the last two, the mount can also be one folder of a larger cache.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "codec/url.h"
#include "ufs/hub/hub.h"

enum { RESOLVE_ATTEMPTS = 4, MAX_LOOKUP_PAGES = 1000 };

static void list_make(struct http_call *c)
{
	if (!c->redirects)
		c->req.url = http_op_of(c)->url.at;
	hub_op_send(hub_op_of(c));
}

static const struct http_op_ops list_ops = {
	.call = { .make = list_make, .on_error = hub_on_error },
	.free = hub_op_free,
};

static int list_malformed(struct hub_op *op)
{
	return err_set(
		&op->http.call.err, -EIO,
		"the response is not one of the Hub's API; check HF_ENDPOINT");
}

/* ---- the entries of hf.by-name ---- */

static const struct hub_extra *extra_find(const struct hub_mount *h,
					  const char *path)
{
	for (size_t i = 0; i < h->n_extras; i++)
		if (strcmp(h->extras[i].path, path) == 0)
			return &h->extras[i];
	return NULL;
}

bool hub_is_ref(const struct hub_mount *h, const char *path)
{
	const struct hub_extra *e = extra_find(h, path);

	return e && e->type == S_IFREG;
}

/* Adds the parents too, and frees `path`. */
static void extra_add(struct hub_mount *h, char *path, uint32_t type)
{
	while (path[0] && !extra_find(h, path)) {
		char *slash = strrchr(path, '/');

		h->extras = mem_resize(h->extras, h->n_extras + 1,
				       sizeof(*h->extras));
		h->extras[h->n_extras++] =
			(struct hub_extra){ mem_str(path), type };
		*(slash ? slash : path) = '\0';
		type = S_IFDIR;
	}
	free(path);
}

void hub_add_extras(struct hub_mount *h)
{
	const char *repo = h->uri.repo, *slash = strchr(repo, '/');

	h->cache_dir =
		mem_printf("%s--%.*s%s%s", h->uri.kind, (int)strcspn(repo, "/"),
			   repo, slash ? "--" : "", slash ? slash + 1 : "");
	h->snapshot_dir =
		mem_printf("%s/snapshots/%s", h->cache_dir, h->revision.commit);
	extra_add(h, mem_str(h->snapshot_dir), S_IFDIR);
	extra_add(h, mem_printf("%s/refs/main", h->cache_dir), S_IFREG);
	extra_add(h, mem_printf("%s/refs/%s", h->cache_dir, h->uri.revision),
		  S_IFREG);
	extra_add(h, mem_str("refs"), S_IFLNK);
	extra_add(h, mem_str("snapshots"), S_IFLNK);
}

/* ---- listings and lookups ---- */

static const char *base_name(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? slash + 1 : path;
}

static size_t parent_length(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? (size_t)(slash - path) : 0;
}

static bool list_is_of_links(const struct hub_op *op)
{
	return op->hub->snapshot_dir &&
	       strcmp(op->list.dir, op->hub->snapshot_dir) == 0;
}

/* Takes one entry, which is a link into `link_dir` unless that is NULL. Returns
 * true if it answers the lookup. */
static bool list_take_entry(struct hub_op *op, struct hub_entry e,
			    const char *link_dir)
{
	struct text *target = &op->http.document;
	struct ufs_stat *st = &op->http.req->stat;

	if (op->list.name && strcmp(e.name, op->list.name) != 0)
		return false;
	if (link_dir) {
		text_clear(target);
		text_addf(target, "%s/%s", link_dir, e.name);
		hub_stat_file(st, &op->revision, target->len);
		st->mode = S_IFLNK;
		st->target = target->at;
	} else if (e.size < 0) {
		ufs_stat_directory(st);
	} else {
		hub_stat_file(st, &op->revision, (uint64_t)e.size);
	}
	if (!op->list.name)
		http_op_add_entry(&op->http, e.name, strlen(e.name), st);
	return op->list.name != NULL;
}

static bool list_take_extras(struct hub_op *op)
{
	const size_t len = strlen(op->list.dir);
	const struct hub_mount *h = op->hub;

	for (size_t i = 0; i < h->n_extras; i++) {
		const struct hub_extra *x = &h->extras[i];
		const struct hub_entry e = { base_name(x->path),
					     x->type == S_IFDIR
						     ? -1
						     : HUB_COMMIT_LEN };

		if (parent_length(x->path) == len &&
		    memcmp(x->path, op->list.dir, len) == 0 &&
		    list_take_entry(op, e,
				    x->type == S_IFLNK ? h->cache_dir : NULL))
			return true;
	}
	return false;
}

/* Uses the page in op->cached.  Returns true if the next one is needed. */
static bool list_take_page(struct hub_op *op)
{
	const char *link_dir = list_is_of_links(op) ? "../../.." : NULL;
	const char *next = op->cached.at;
	struct err *err = &op->http.call.err;
	size_t at = strlen(next) + 1;
	struct hub_entry e;
	bool found = false;
	int rv = 0;

	while (!rv && !found && hub_page_next(&op->cached, &at, &e))
		if (!op->list.path.len && extra_find(op->hub, e.name))
			rv = err_set(err, -EIO,
				     "hf.by-name would hide %s of the "
				     "repository; omit the option",
				     e.name);
		else
			found = list_take_entry(op, e, link_dir);
	if (!op->list.name) {
		http_op_set_token(&op->http, next);
	} else if (!rv && !found) {
		if (next[0] && ++op->list.pages < MAX_LOOKUP_PAGES) {
			hub_op_set_url(op, next);
			return true;
		}
		rv = next[0] ? list_malformed(op)
			     : err_set(err, -ENOENT, "not in this commit");
	}
	hub_op_answer_soon(op, rv);
	return false;
}

static void on_page(struct http_op *http, int rv);

static void list_get_pages(struct hub_op *op)
{
	enum hub_cache_result found;

	do
		found = op->is_check ? HUB_CACHE_MISS
				     : hub_op_look_up(op, list_get_pages);
	while (found == HUB_CACHE_HIT && list_take_page(op));
	if (found == HUB_CACHE_MISS)
		http_op_document(&op->http, on_page);
}

static void on_page(struct http_op *http, int rv)
{
	struct hub_op *op = hub_op_of(&http->call);
	const char *next = op->next_url.len ? op->next_url.at : "";

	text_clear(&op->cached);
	text_addn(&op->cached, next, strlen(next) + 1);
	if (!rv &&
	    (strcmp(next, http->url.at) == 0 ||
	     !hub_page_parse(&op->cached, http->document.at, op->list.path.at)))
		rv = list_malformed(op);
	if (rv) {
		http_op_answer(http, rv);
		return;
	}
	hub_cache_put(op->key.at, op->cached.at, op->cached.len);
	hub_cache_release(&op->user, false);
	if (list_take_page(op))
		list_get_pages(op);
}

/* `token` is the URL of a page, or "" for the first. */
static void list_start(struct hub_op *op, const char *token)
{
	const struct hub_mount *h = op->hub;
	const char *dir = list_is_of_links(op) ? "" : op->list.dir;

	text_addf(&op->list.path, "%s%s%s", h->uri.folder,
		  h->uri.folder[0] && dir[0] ? "/" : "", dir);
	hub_op_build_url(op, h->api_url, "tree", dir);
	if (!h->pinned || (token[0] && !url_same_origin(token, h->api_url))) {
		hub_op_answer_soon(op,
				   err_set(&op->http.call.err, -EINVAL,
					   "a listing needs a mounted commit"));
	} else if (token[0]) {
		hub_op_set_url(op, token);
		list_get_pages(op);
	} else if (list_take_extras(op)) {
		hub_op_answer_soon(op, 0);
	} else if (extra_find(h, dir)) {
		hub_op_answer_soon(op, op->list.name ? -ENOENT : 0);
	} else {
		list_get_pages(op);
	}
}

void hub_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct hub_op *op = hub_op_new(u, &list_ops, req, done);

	op->list.dir = mem_str(req->path);
	list_start(op, req->token ? req->token : "");
}

/* ---- the root ---- */

static void on_gate_tried(struct http_op *http, int rv)
{
	http_op_answer(http, http->call.req.answer.status == 404 ? 0 : rv);
}

static void on_revision(struct http_op *http, int rv)
{
	struct hub_op *op = hub_op_of(&http->call);
	struct ufs_stat *st = &http->req->stat;

	if (!rv && !hub_revision_parse(&op->revision, http->document.at))
		rv = list_malformed(op);
	if (!rv)
		rv = http_version(&st->version, op->revision.commit);
	st->mtime_ns = (uint64_t)op->revision.mtime_s * 1000000000;
	if (rv || !op->revision.gated) {
		http_op_answer(http, rv);
		return;
	}
	/* Anyone may list a gated repository, so only a file shows a refusal.
	 */
	hub_op_build_url(op, op->hub->web_url, "resolve", ".gitattributes");
	http->call.unsized = true;
	http_op_head(http, on_gate_tried);
}

static void root_resolve(struct hub_op *op)
{
	const struct hub_mount *h = op->hub;
	const char *revision =
		h->revision.commit[0] ? h->revision.commit : h->uri.revision;
	struct text *url = &op->http.url;

	op->is_check = true;
	op->http.call.max_attempts = RESOLVE_ATTEMPTS;
	text_addf(url, "%s/revision/", h->api_url);
	text_encode(url, revision, strlen(revision), false);
	/* By default the answer would name every file. */
	text_add(url, "?expand=sha&expand=lastModified");
	if (strcmp(h->uri.kind, "spaces") != 0)
		text_add(url, "&expand=gated");
	http_op_document(&op->http, on_revision);
}

void hub_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct hub_op *op = hub_op_new(u, &list_ops, req, done);

	ufs_stat_directory(&req->stat);
	if (req->path[0]) {
		op->list.dir = mem_strn(req->path, parent_length(req->path));
		op->list.name = base_name(req->path);
		list_start(op, "");
	} else if (op->hub->pinned) {
		hub_op_answer_soon(op, 0);
	} else {
		root_resolve(op);
	}
}
