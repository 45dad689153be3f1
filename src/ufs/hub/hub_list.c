/*
 * Resolves the revision of a repository, and lists and looks up its names.
 *
 * A lookup searches the listing of the parent.  Pages never change and are
 * cached, so missing names cost no further requests.  A cached page is the URL
 * of the next page, a NUL, and the entries.  A page that is not in memory comes
 * from the disk (hub_saved.c), from a recursive listing (hub_tree.c), or else
 * from a request of its own.
 *
 * hf.by-name adds the cache layout of huggingface_hub to the root:
 *
 *	models--OWNER--NAME/refs/main			contains the commit
 *	models--OWNER--NAME/snapshots/COMMIT/PATH	links to the file PATH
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
	h->cache_dir = hub_uri_cache_name(&h->uri);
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

/* Returns the way from a folder of links to that of their files, or NULL. */
static char *list_link_dir(const struct hub_op *op)
{
	const char *folder = op->list.folder;
	struct text way = { 0 };

	if (folder == op->list.dir)
		return NULL;
	text_add(&way, "..");
	for (const char *at = op->list.dir; (at = strchr(at, '/')); at++)
		text_add(&way, "/..");
	text_addf(&way, "%s%s", folder[0] ? "/" : "", folder);
	return way.at;
}

/* Takes one entry.  A file becomes a link into `link_dir` unless that is NULL.
 * Returns true if it answers the lookup. */
static bool list_take_entry(struct hub_op *op, struct hub_entry e,
			    const char *link_dir)
{
	const bool by_content =
		op->hub->listing_dir && op->http.req->listing == UFS_LIST_LIVE;
	struct text *target = &op->http.document;
	struct ufs_stat *st = &op->http.req->stat;

	if (op->list.name && strcmp(e.name, op->list.name) != 0)
		return false;
	if (e.size < 0) {
		ufs_stat_directory(st);
		st->mtime_ns = (uint64_t)op->revision.mtime_s * 1000000000;
	} else if (link_dir) {
		text_clear(target);
		text_addf(target, "%s/%s", link_dir, e.name);
		hub_stat_file(st, &op->revision, target->len, "");
		st->mode = S_IFLNK;
		st->target = target->at;
	} else {
		hub_stat_file(st, &op->revision, (uint64_t)e.size,
			      by_content ? e.oid : "");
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
		const struct hub_entry e = {
			base_name(x->path),
			x->type == S_IFDIR ? -1 : HUB_COMMIT_LEN, ""
		};

		if (hub_parent_length(x->path) == len &&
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
	char *link_dir = list_link_dir(op);
	const char *next = op->cached.at;
	struct err *err = &op->http.call.err;
	size_t at = strlen(next) + 1;
	struct hub_entry e;
	bool found = false;
	int rv = 0;

	while (!rv && !found && hub_page_next(&op->cached, &at, &e))
		if (!op->list.folder[0] && extra_find(op->hub, e.name))
			rv = err_set(err, -EIO,
				     "hf.by-name would hide %s of the "
				     "repository; omit the option",
				     e.name);
		else
			found = list_take_entry(op, e, link_dir);
	free(link_dir);
	op->list.is_first = false;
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

static void list_get_pages(struct hub_op *op);

/* Runs `work` first if the mount saves its listings. */
static void list_use_disk(struct hub_op *op, task_work_fn work,
			  hub_step_fn then)
{
	if (!op->hub->listing_dir) {
		then(op);
		return;
	}
	op->resume = then;
	workpool_submit(op->hub->ufs.env.pool, op->user.loop, &op->user.task,
			work, op->user.wake);
}

static void list_share_page(struct hub_op *op)
{
	hub_cache_put(op->key.at, op->cached.at, op->cached.len);
	hub_cache_release(&op->user, false);
	if (list_take_page(op))
		list_get_pages(op);
}

static void list_on_page(struct http_op *http, int rv)
{
	struct hub_op *op = hub_op_of(&http->call);
	const char *next = op->next_url.len ? op->next_url.at : "";

	text_clear(&op->cached);
	text_addn(&op->cached, next, strlen(next) + 1);
	if (!rv && !hub_op_parse_page(op, op->list.folder, false, &op->cached))
		rv = list_malformed(op);
	if (rv)
		http_op_answer(http, rv);
	else
		list_use_disk(op, hub_saved_write, list_share_page);
}

static void list_on_tree(struct hub_op *op)
{
	hub_op_build_url(op, op->hub->api_url, "tree", op->list.folder);
	if (op->cached.len)
		list_use_disk(op, hub_saved_write, list_share_page);
	else
		http_op_document(&op->http, list_on_page);
}

static void list_on_disk(struct hub_op *op)
{
	if (op->cached.len)
		list_share_page(op);
	else if (op->list.is_first)
		hub_tree_find(op, list_on_tree);
	else
		http_op_document(&op->http, list_on_page);
}

static void list_get_pages(struct hub_op *op)
{
	enum hub_cache_result found;

	if (op->is_check) {
		http_op_document(&op->http, list_on_page);
		return;
	}
	do
		found = hub_op_look_up(op, list_get_pages);
	while (found == HUB_CACHE_HIT && list_take_page(op));
	if (found != HUB_CACHE_MISS)
		return;
	text_clear(&op->cached);
	list_use_disk(op, hub_saved_read, list_on_disk);
}

/* `token` is the URL of a page, or "" for the first. */
static void list_start(struct hub_op *op, const char *token)
{
	const struct hub_mount *h = op->hub;
	const char *linked =
		h->snapshot_dir ? hub_path_below(op->list.dir, h->snapshot_dir)
				: NULL;
	const char *dir = linked ? linked : op->list.dir;

	op->list.folder = dir;
	op->list.is_first = !token[0];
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
	} else if (h->cache_dir && hub_path_below(dir, h->cache_dir)) {
		hub_op_answer_soon(
			op, op->list.name || !extra_find(h, dir) ? -ENOENT : 0);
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
		op->list.dir =
			mem_strn(req->path, hub_parent_length(req->path));
		op->list.name = base_name(req->path);
		list_start(op, "");
	} else if (op->hub->pinned) {
		hub_op_answer_soon(op, 0);
	} else {
		root_resolve(op);
	}
}
