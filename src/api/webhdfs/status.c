/*
 * The WebHDFS operations that return the status of an entry or list a
 * directory.
 *
 * All of them process pages of entries; a single status is a page of one.  Each
 * page is copied, completed, and written as JSON.  Completing it has two parts.
 * Symbolic links to files are followed, because a client that used the link's
 * own length would read too little.  Extended attributes are fetched for
 * entries that have any, to report ACLs and the block size.
 *
 * A LISTSTATUS of several pages is streamed: the next page is fetched when the
 * client has consumed the previous one.  If that fails, the connection is
 * reset.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/request/users.h"
#include "api/webhdfs/names.h"
#include "api/webhdfs/operations.h"
#include "core/acl.h"

enum { PAGE_ENTRIES = 1000 };

enum shape { SHAPE_STATUS, SHAPE_LINK_STATUS, SHAPE_LIST, SHAPE_BATCH };

struct status_entry {
	char *name;
	char *target; /* set for a link that is not followed */
	struct attr attr;
	uint64_t block_size;
	bool has_acl;
};

struct status_listing {
	struct api_request *request;
	enum shape shape;
	const struct files_found *found;

	struct status_entry *page;
	size_t n;
	bool more;   /* more pages follow this one */
	char *after; /* the next page starts after this name */

	size_t following; /* index of the link being resolved */
	bool searching;   /* its files_find() has not called back yet */
	bool in_loop;     /* follow_links() is on the call stack */
	unsigned pending; /* extended attribute calls in flight */
	int code;         /* the first error while completing the page */

	struct text json;
	bool streams;
	struct api_body_source source;
	size_t sent; /* bytes of `json` already sent */
	char *buf;
	size_t buf_len;
};

static struct status_listing *listing_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct status_listing));
}

static void page_free(struct status_listing *l)
{
	for (size_t i = 0; i < l->n; i++) {
		free(l->page[i].name);
		free(l->page[i].target);
	}
	free(l->page);
	l->page = NULL;
	l->n = 0;
}

static void listing_close(struct api_body_source *source)
{
	struct status_listing *l =
		container_of(source, struct status_listing, source);

	free(l->after);
	text_close(&l->json);
}

static void listing_fail(struct status_listing *l, int code)
{
	page_free(l);
	if (l->streams) {
		api_response_filled(l->request, code);
		return;
	}
	listing_close(&l->source);
	webhdfs_fail(l->request, code == -ESTALE ? -ENOENT : code);
}

/* ---- JSON ---- */

static void add_name(struct text *json, const char *key, const char *name)
{
	text_addf(json, ",\"%s\":", key);
	hdfs_name_quote(json, name, strlen(name));
}

/* A directory's number of children is unknown without listing it, so
 * childrenNum is -1, which Hadoop treats as unknown. */
static void add_status(struct status_listing *l, const struct status_entry *e)
{
	struct users *users = l->request->api->users;
	const struct attr *a = &e->attr;
	const bool dir = S_ISDIR(a->mode), file = !dir && !e->target;
	const uint64_t ms = a->mtime_ns / 1000000;
	struct text *json = &l->json;

	text_addf(json,
		  "{\"accessTime\":%" PRIu64 ",%s\"blockSize\":%" PRIu64
		  ",\"childrenNum\":%d,\"fileId\":%" PRIu64,
		  dir ? 0 : ms, e->has_acl ? "\"aclBit\":true," : "",
		  file ? e->block_size : 0, dir ? -1 : 0,
		  (a->ino ? a->ino : a->id) & INT64_MAX);
	add_name(json, "group", users_group_name(users, a->gid));
	text_addf(json, ",\"length\":%" PRIu64 ",\"modificationTime\":%" PRIu64,
		  dir ? 0 : a->length, ms);
	add_name(json, "owner", users_owner_name(users, a->uid));
	add_name(json, "pathSuffix", e->name);
	text_addf(json,
		  ",\"permission\":\"%o\",\"replication\":%d,"
		  "\"storagePolicy\":0",
		  a->mode & 01777, file);
	if (e->target)
		add_name(json, "symlink", e->target);
	text_addf(json, ",\"type\":\"%s\"}",
		  dir ? "DIRECTORY" : (file ? "FILE" : "SYMLINK"));
}

static void add_page(struct status_listing *l)
{
	if (l->shape == SHAPE_STATUS || l->shape == SHAPE_LINK_STATUS) {
		text_add(&l->json, "{\"FileStatus\":");
		add_status(l, &l->page[0]);
		text_add(&l->json, "}");
		return;
	}
	if (l->shape == SHAPE_BATCH)
		text_add(&l->json,
			 "{\"DirectoryListing\":{\"partialListing\":");
	if (!l->streams)
		text_add(&l->json, "{\"FileStatuses\":{\"FileStatus\":[");
	for (size_t i = 0; i < l->n; i++) {
		text_add(&l->json, i || l->streams ? ",\n" : "\n");
		add_status(l, &l->page[i]);
	}
	if (l->shape == SHAPE_BATCH)
		text_addf(&l->json, "\n]}},\"remainingEntries\":%d}}\n",
			  l->more);
	else if (!l->more)
		text_add(&l->json, "\n]}}\n");
}

/* ---- the response ---- */

static void fetch_page(struct status_listing *l);

static void listing_fill(struct api_body_source *source, char *buf, size_t len)
{
	struct status_listing *l =
		container_of(source, struct status_listing, source);
	const size_t left = l->json.len - l->sent;

	if (!left && l->more) {
		l->buf = buf;
		l->buf_len = len;
		l->sent = 0;
		text_clear(&l->json);
		fetch_page(l);
		return;
	}
	len = left < len ? left : len;
	memcpy(buf, l->json.at + l->sent, len);
	l->sent += len;
	api_response_filled(l->request, (ssize_t)len);
}

static void send_page(struct status_listing *l)
{
	add_page(l);
	page_free(l);
	if (l->streams) {
		listing_fill(&l->source, l->buf, l->buf_len);
	} else if (l->more && l->shape == SHAPE_LIST) {
		l->streams = true;
		l->source =
			(struct api_body_source){ listing_fill, listing_close };
		api_respond_stream(l->request, 200,
				   webhdfs_json_type(l->request),
				   HTTP_LENGTH_UNKNOWN, &l->source);
	} else {
		free(l->after);
		api_respond(l->request, 200, webhdfs_json_type(l->request),
			    l->json.at, l->json.len);
	}
}

/* ---- completing a page ---- */

uint64_t webhdfs_block_size(const struct api_request *req,
			    const schema_xattr_array *xattrs)
{
	const struct xattr *x = files_xattr(xattrs, WEBHDFS_BLOCK_SIZE_NAME);
	char digits[16] = "";
	uint64_t size;

	if (x && x->value.len > 0 && x->value.len < sizeof(digits))
		memcpy(digits, x->value.ptr, x->value.len);
	size = strtoull(digits, NULL, 10);
	if (size == 0 || size > INT64_MAX || size % WEBHDFS_CHUNK)
		return webhdfs_of(req)->gateway->block_size;
	return size;
}

static void one_less_pending(struct status_listing *l)
{
	if (--l->pending > 0)
		return;
	if (l->code)
		listing_fail(l, l->code);
	else
		send_page(l);
}

static void on_xattrs(struct api_request *req, int code,
		      const schema_xattr_array *xattrs, void *entry)
{
	struct status_listing *l = listing_of(req);
	struct status_entry *e = entry;

	if (!code) {
		e->has_acl = files_xattr(xattrs, ACL_ACCESS_NAME) ||
			     files_xattr(xattrs, ACL_DEFAULT_NAME);
		e->block_size = webhdfs_block_size(req, xattrs);
	} else if (code != -ESTALE && code != -ENOENT && !l->code) {
		l->code = code;
	}
	one_less_pending(l);
}

static void fetch_xattrs(struct status_listing *l)
{
	l->pending = 1;
	for (struct status_entry *e = l->page; e < l->page + l->n; e++) {
		if (!(e->attr.flags & ATTR_HAS_XATTRS))
			continue;
		l->pending++;
		files_xattrs(l->request, &e->attr, on_xattrs, e);
	}
	one_less_pending(l);
}

static void follow_links(struct status_listing *l);

static void on_link_followed(struct api_request *req, int code,
			     const struct files_found *found)
{
	struct status_listing *l = listing_of(req);
	struct status_entry *e = &l->page[l->following++];

	if (!code && S_ISREG(found->attr.mode)) {
		e->attr = found->attr;
		free(e->target);
		e->target = NULL;
	} else if (code && code != -ENOENT && code != -ENOTDIR &&
		   code != -ELOOP && code != -EACCES && code != -EINVAL &&
		   code != -ENAMETOOLONG) {
		l->code = code;
	}
	l->searching = false;
	if (!l->in_loop)
		follow_links(l);
}

static void follow_links(struct status_listing *l)
{
	struct files_query s = { 0 };

	while (l->following < l->n && l->shape != SHAPE_LINK_STATUS &&
	       !l->code) {
		const struct status_entry *e = &l->page[l->following];

		if (!e->target) {
			l->following++;
			continue;
		}
		s.path = api_request_printf(l->request, "%s/%s", l->found->path,
					    e->name);
		l->searching = l->in_loop = true;
		files_find(l->request, &s, on_link_followed);
		l->in_loop = false;
		if (l->searching)
			return;
	}
	fetch_xattrs(l);
}

static void take_page(struct status_listing *l, const struct dirent *entries,
		      size_t n)
{
	l->page = mem_array(n + 1, sizeof(*l->page));
	l->n = n;
	l->following = 0;
	for (size_t i = 0; i < n; i++) {
		const struct dirent *d = &entries[i];
		struct status_entry *e = &l->page[i];

		e->name = mem_strn(d->name.ptr, d->name.len);
		if (S_ISLNK(d->attr.mode))
			e->target = mem_strn(d->attr.target.ptr,
					     d->attr.target.len);
		e->attr = d->attr;
		e->attr.version = e->attr.target = (schema_bytes){ 0 };
		e->block_size = webhdfs_of(l->request)->gateway->block_size;
	}
	if (n > 0) {
		free(l->after);
		l->after = mem_str(l->page[n - 1].name);
	}
	follow_links(l);
}

/* ---- the operations ---- */

static void on_page(struct api_request *req, int code,
		    const struct list_reply *page)
{
	struct status_listing *l = listing_of(req);

	if (code) {
		listing_fail(l, code);
		return;
	}
	l->more = page->more;
	take_page(l, page->entries.at, page->entries.n);
}

static void fetch_page(struct status_listing *l)
{
	files_list(l->request, &l->found->attr, l->after, PAGE_ENTRIES,
		   on_page);
}

static void on_readable(struct api_request *req, int code)
{
	const char *after = webhdfs_text(req, "startafter");
	struct status_listing *l = listing_of(req);

	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	l->after = mem_str(after && l->shape == SHAPE_BATCH ? after : "");
	hdfs_name_read(l->after);
	fetch_page(l);
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	struct status_listing *l = listing_of(req);
	const bool lists = l->shape == SHAPE_LIST || l->shape == SHAPE_BATCH;

	if (!webhdfs_is_found(req, code))
		return;
	l->found = found;
	if (lists && S_ISDIR(found->attr.mode))
		files_check(req, &found->attr, found->path, R_OK | X_OK,
			    on_readable);
	else
		take_page(l,
			  &(struct dirent){ .name = { "", 0 },
					    .attr = found->attr },
			  1);
}

static void listing_start(struct api_request *req, enum shape shape)
{
	const struct files_query s = { .path = req->path,
				       .link = shape == SHAPE_LINK_STATUS };
	struct status_listing *l = listing_of(req);

	l->request = req;
	l->shape = shape;
	files_find(req, &s, on_found);
}

void webhdfs_getfilestatus(struct api_request *req)
{
	listing_start(req, SHAPE_STATUS);
}

void webhdfs_getfilelinkstatus(struct api_request *req)
{
	listing_start(req, SHAPE_LINK_STATUS);
}

void webhdfs_liststatus(struct api_request *req)
{
	listing_start(req, SHAPE_LIST);
}

void webhdfs_liststatus_batch(struct api_request *req)
{
	listing_start(req, SHAPE_BATCH);
}

static void on_link_found(struct api_request *req, int code,
			  const struct files_found *found)
{
	struct text json = { 0 };

	if (!webhdfs_is_found(req, code))
		return;
	if (!S_ISLNK(found->attr.mode)) {
		webhdfs_throw(req, THROW_IO, "Path %s is not a symbolic link",
			      req->path);
		return;
	}
	text_add(&json, "{\"Path\":");
	hdfs_name_quote(&json, found->attr.target.ptr, found->attr.target.len);
	text_add(&json, "}");
	api_respond(req, 200, webhdfs_json_type(req), json.at, json.len);
}

void webhdfs_getlinktarget(struct api_request *req)
{
	files_find(req,
		   &(struct files_query){ .path = req->path, .link = true },
		   on_link_found);
}
