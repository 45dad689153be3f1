/*
 * Keeps the cache and the forwarded requests in agreement.
 *
 * The paths that a request names are persisted before it is forwarded, and
 * the keys that a request has changed are outdated before its response ends.
 *
 * A program may take an object's size from a listing or a HEAD, and no node may
 * then get ranges of an older version.  So the versions that a response shows
 * are reported too.  A key that a listing omits is not.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "api/job/job.h"
#include "api/s3/gateway.h"

/* ---- paths ---- */

static bool view_has(const struct job_view *v, const char *bucket,
		     const char *key)
{
	return strcmp(v->bucket, bucket) == 0 &&
	       strncmp(key, v->prefix, strlen(v->prefix)) == 0;
}

const struct job_view *job_view_of(const struct job_request *j)
{
	const struct job_view *best = NULL;

	for (size_t i = 0; i < j->shared->n_views; i++) {
		const struct job_view *v = &j->shared->views[i];

		if (view_has(v, j->s3.at.bucket, j->s3.at.key) &&
		    (!best || v->writable))
			best = v;
	}
	return best;
}

char *job_path_of(struct job_request *j, const struct job_view *view,
		  const char *key)
{
	struct api_request *req = &j->s3.base;
	const struct s3_location at = {
		.top = view ? view->path
			    : api_request_printf(req, JOB_S3_ROOT "/%s",
						 j->s3.at.bucket),
	};

	key += view ? strlen(view->prefix) : 0;
	if (s3_check_key(&j->s3, key, strlen(key)))
		return NULL;
	return api_request_own(req, s3_path_of(&at, key, strlen(key)));
}

/* ---- persisting ---- */

struct persist_target {
	struct persist_target *next;
	const struct job_view *view;
	char *key;
};

/* For a missing key, a wait without `all` covers a pending removal or rename,
 * and then fails with -ENOENT. */
struct job_persist {
	struct persist_target *targets; /* The first one is in progress. */
	const char *path;
	bool all;
	api_request_fn done;
};

/* Removes the last name.  Returns false at the root of the view. */
static bool persist_ascend(struct persist_target *t)
{
	char *rest = t->key + strlen(t->view->prefix);
	char *slash = strrchr(rest, '/');

	if (!*rest)
		return false;
	*(slash ? slash : rest) = '\0';
	return true;
}

static void persist_continue(struct job_request *j);
static void persist_wait(struct job_request *j, uint64_t since);

static void persist_on_reply(struct api_request *req, int code,
			     const void *reply)
{
	const struct persist_reply *r = reply;
	struct job_request *j = job_of(req);
	struct job_persist *p = j->persist;

	if (code == -ENOENT && p->all) {
		p->all = false;
		persist_wait(j, 0);
	} else if (code == -ENOTDIR && persist_ascend(p->targets)) {
		persist_continue(j);
	} else if (code && code != -ENOENT) {
		p->done(req, code);
	} else if (code || r->done) {
		p->targets = p->targets->next;
		persist_continue(j);
	} else if ((r->trouble && !r->uploading) ||
		   api_request_is_abandoned(req)) {
		p->done(req, err_set(&req->err, -EIO, "%.*s", (int)r->why.len,
				     r->why.ptr));
	} else {
		persist_wait(j, r->since);
	}
}

static void persist_wait(struct job_request *j, uint64_t since)
{
	const struct client_at at = { 1, j->persist->path };

	api_request_run(&j->s3.base, client_persist(at, j->persist->all, since),
			persist_on_reply);
}

static void persist_on_stat(struct api_request *req, int code,
			    const void *reply)
{
	const struct stat_reply *r = reply;
	struct job_request *j = job_of(req);
	struct job_persist *p = j->persist;

	if (code == -ENODATA) {
		p->targets = p->targets->next;
		persist_continue(j);
	} else if (!code || code == -ENOENT) {
		/* `all` would upload a new, open file as an empty object. */
		p->all = !code && (!S_ISREG(r->attr.mode) || r->attr.length);
		persist_wait(j, 0);
	} else if (code != -ETIMEDOUT && persist_ascend(p->targets)) {
		persist_continue(j);
	} else {
		p->done(req, code);
	}
}

static void persist_continue(struct job_request *j)
{
	struct job_persist *p = j->persist;
	struct persist_target *t = p->targets;

	if (!t) {
		p->done(&j->s3.base, 0);
		return;
	}
	while (!(p->path = job_path_of(j, t->view, t->key)))
		persist_ascend(t);
	api_request_run(&j->s3.base, client_stat_known(p->path),
			persist_on_stat);
}

static void persist_add(struct job_request *j, const char *bucket,
			const char *key, bool is_prefix)
{
	struct api_request *req = &j->s3.base;

	for (size_t i = 0; i < j->shared->n_views; i++) {
		const struct job_view *v = &j->shared->views[i];
		const bool covers =
			is_prefix && strncmp(v->prefix, key, strlen(key)) == 0;
		const char *name = covers ? v->prefix : key;
		struct persist_target *t;

		if (!v->writable || !view_has(v, bucket, name))
			continue;
		t = api_request_own(req, mem_alloc(sizeof(*t)));
		t->next = j->persist->targets;
		t->view = v;
		t->key = api_request_own(req, mem_str(name));
		if (is_prefix) /* "a/b" also matches "a/bc". */
			persist_ascend(t);
		j->persist->targets = t;
	}
}

static void persist_add_source(struct job_request *j, const char *source,
			       bool plus_is_space)
{
	char *copy = mem_str(source), *key;
	const char *bucket;

	copy[text_decode(copy, strcspn(copy, "?"), plus_is_space)] = '\0';
	key = copy + (copy[0] == '/');
	bucket = strsep(&key, "/");
	if (key)
		persist_add(j, bucket, key, false);
	free(copy);
}

/* Whether a request for a bucket may depend on the keys in it. */
static bool persist_may_list(struct job_request *j)
{
	for (const struct http_pair *p = j->s3.base.head.arguments; p->name;
	     p++)
		if (job_is_among(p->name, "location uploads versioning "))
			return false;
	return job_has_method(j, "GET") || job_has_method(j, "DELETE");
}

void job_persist(struct job_request *j, const char *keys, size_t len,
		 api_request_fn done)
{
	struct api_request *req = &j->s3.base;
	const char *source = s3_header(&j->s3, "x-amz-copy-source");
	const char *prefix = api_request_argument(req, "prefix");
	const struct s3_location *at = &j->s3.at;

	j->persist = api_request_own(req, mem_alloc(sizeof(*j->persist)));
	j->persist->done = done;
	for (size_t i = 0; i < len; i += strlen(keys + i) + 1)
		persist_add(j, at->bucket, keys + i, false);
	if (at->key[0] && !req->changes)
		persist_add(j, at->bucket, at->key, false);
	if (!at->key[0] && persist_may_list(j))
		persist_add(j, at->bucket, prefix ? prefix : "", true);
	if (source)
		persist_add_source(j, source, true);
	if (source && strchr(source, '+')) /* Servers differ in this. */
		persist_add_source(j, source, false);
	persist_continue(j);
}

/* ---- outdating ---- */

struct job_outdate {
	struct seen_object *objects;
	size_t n, reported;
	api_request_fn done;
};

static void outdate_free(void *outdate)
{
	free(((struct job_outdate *)outdate)->objects);
	free(outdate);
}

static bool outdate_is_same(const struct find_object_reply *known,
			    const struct seen_object *seen)
{
	const char *modified = job_find_header(known->headers, "Last-Modified");
	char date[S3_HTTP_DATE_SIZE];

	s3_http_date(date, seen->modified_s * 1000000000);
	return known->attr.version.len == seen->version.len &&
	       memcmp(known->attr.version.ptr, seen->version.ptr,
		      seen->version.len) == 0 &&
	       strcmp(date, modified) == 0;
}

static void outdate_add(struct job_request *j, const char *path,
			struct seen_object seen)
{
	struct job_outdate *o = j->outdate;
	struct find_object_reply known;

	if (!path)
		return;
	if (!j->s3.base.changes && job_known_get(j, path, &known) &&
	    outdate_is_same(&known, &seen)) {
		job_known_confirm(j, path, &known);
		return;
	}
	job_known_drop(j, path);
	if (!o) {
		o = j->outdate = mem_alloc(sizeof(*o));
		api_request_defer(&j->s3.base, outdate_free, o);
	}
	if (!(o->n & (o->n - 1)))
		o->objects = mem_resize(o->objects, 2 * o->n + 1, sizeof(seen));
	seen.path = (schema_bytes){ path, strlen(path) };
	o->objects[o->n++] = seen;
}

void job_note_key(struct job_request *j, const char *key, const char *etag,
		  int64_t modified_s)
{
	const char *bare =
		api_request_own(&j->s3.base, mem_str(etag + (etag[0] == '"')));
	const struct seen_object seen = {
		.version = { bare, strcspn(bare, "\"") },
		.modified_s = (uint64_t)MAX(modified_s, 0),
	};
	bool has_view = false;

	for (size_t i = 0; i < j->shared->n_views; i++) {
		const struct job_view *v = &j->shared->views[i];

		if (view_has(v, j->s3.at.bucket, key)) {
			has_view = true;
			outdate_add(j, job_path_of(j, v, key), seen);
		}
	}
	if (!has_view)
		outdate_add(j, job_path_of(j, NULL, key), seen);
}

static void outdate_on_reply(struct api_request *req, int code, const void *)
{
	struct job_request *j = job_of(req);

	if (code)
		j->outdate->done(req, code);
	else
		job_outdate(j, j->outdate->done);
}

void job_outdate(struct job_request *j, api_request_fn done)
{
	struct job_outdate *o = j->outdate;
	const size_t n = o ? MIN(o->n - o->reported, OUTDATE_OBJECTS_MAX) : 0;
	struct api_request *req = &j->s3.base;

	if (!n) {
		done(req, 0);
		return;
	}
	o->done = done;
	o->reported += n;
	api_request_run(req,
			client_outdate_objects(o->objects + o->reported - n, n,
					       j->may_have_written),
			outdate_on_reply);
}
