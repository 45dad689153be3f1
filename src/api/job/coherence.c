/*
 * Keeps the cache and the forwarded requests in agreement.
 *
 * The paths that a request names are persisted before it is forwarded, and
 * the keys that a request has changed are refreshed before its response.
 *
 * A program may take an object's size from a listing or a HEAD, and must then
 * not get ranges of an older version.  So the gateway keeps a *sighting* of
 * each ETag that passes through it, and a read that contradicts one refreshes
 * first.  Only this node has the sighting, and a key that a listing omits gets
 * none.  In those cases, or if a sighting is crowded out, only the sync
 * interval bounds the age of a read.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "api/job/job.h"
#include "api/s3/gateway.h"

enum {
	SIGHTING_SETS = 1 << 19,
	SIGHTING_WAYS = 8,
	REFRESH_LANES = 32,
};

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

	if (!code || code == -ENOENT) {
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
	api_request_run(&j->s3.base, client_stat(p->path, false),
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

/* ---- refreshing ---- */

/* Walks down one path at a time.  It refreshes the last name, and each parent
 * that the cache does not have as a directory. */
struct refresh_lane {
	struct cluster_call call;
	struct refresh *refresh;
	const char *path;
	size_t len; /* of the part that is being looked up */
	enum {
		REFRESH_PASSING,  /* a parent, from the cache */
		REFRESH_ASKING,   /* from the storage */
		REFRESH_CHECKING, /* from the cache, since that has failed */
	} state;
};

struct refresh {
	struct api_request *request;
	api_request_fn done;
	char **paths;
	size_t n_paths;
	unsigned running;
	int code;
};

static void refresh_on_stat(struct cluster_call *call, int code,
			    const void *reply);

static void refresh_stat(struct refresh_lane *l)
{
	char *path = mem_strn(l->path, l->len);

	client_run(l->refresh->request->api->client, &l->call,
		   client_stat(path, l->state == REFRESH_ASKING),
		   refresh_on_stat);
	free(path);
}

static void refresh_descend(struct refresh_lane *l)
{
	l->len += 1 + strcspn(l->path + l->len + 1, "/");
	l->state = l->path[l->len] ? REFRESH_PASSING : REFRESH_ASKING;
	refresh_stat(l);
}

static void refresh_continue(struct refresh *r)
{
	for (; r->n_paths && r->running < REFRESH_LANES; r->running++) {
		struct refresh_lane *l =
			api_request_own(r->request, mem_alloc(sizeof(*l)));

		l->refresh = r;
		l->path = r->paths[--r->n_paths];
		refresh_descend(l);
	}
	if (!r->running)
		r->done(r->request, r->code);
}

/* Credentials may permit a write but no lookup.  Such a failure does no harm
 * unless the cache has the file, or cannot tell. */
static void refresh_on_stat(struct cluster_call *call, int code,
			    const void *reply)
{
	struct refresh_lane *l = container_of(call, struct refresh_lane, call);
	const uint32_t mode =
		code ? 0 : ((const struct stat_reply *)reply)->attr.mode;
	struct refresh *r = l->refresh;

	if (S_ISDIR(mode) && l->path[l->len]) {
		refresh_descend(l);
	} else if (l->state == REFRESH_PASSING) {
		l->state = REFRESH_ASKING;
		refresh_stat(l);
	} else if (l->state == REFRESH_ASKING && code && code != -ENOENT) {
		r->request->err = call->err;
		l->state = REFRESH_CHECKING;
		refresh_stat(l);
	} else {
		if (l->state == REFRESH_CHECKING &&
		    (S_ISREG(mode) || code == -ETIMEDOUT))
			r->code = -EIO;
		r->running--;
		refresh_continue(r);
	}
}

static void refresh_add(struct refresh *r, char *path)
{
	if (!path)
		return;
	r->paths = mem_resize(r->paths, r->n_paths + 1, sizeof(*r->paths));
	r->paths[r->n_paths++] = path;
}

void job_refresh(struct job_request *j, const char *keys, size_t len,
		 api_request_fn done)
{
	struct refresh *r = api_request_own(&j->s3.base, mem_alloc(sizeof(*r)));

	r->request = &j->s3.base;
	r->done = done;
	for (size_t at = 0; at < len; at += strlen(keys + at) + 1) {
		const size_t before = r->n_paths;

		for (size_t i = 0; i < j->shared->n_views; i++) {
			const struct job_view *v = &j->shared->views[i];

			if (view_has(v, j->s3.at.bucket, keys + at))
				refresh_add(r, job_path_of(j, v, keys + at));
		}
		if (r->n_paths == before)
			refresh_add(r, job_path_of(j, NULL, keys + at));
	}
	api_request_own(r->request, r->paths);
	refresh_continue(r);
}

/* ---- sightings: 32 bits of the key's hash, and 32 of the ETag's ---- */

_Atomic uint64_t *job_sightings_new(void)
{
	return mem_array(SIGHTING_SETS, SIGHTING_WAYS * sizeof(uint64_t));
}

static uint64_t sighting_hash(const struct job_request *j, const char *key)
{
	const char *bucket = j->s3.at.bucket;

	return XXH3_64bits_withSeed(key, strlen(key),
				    XXH3_64bits(bucket, strlen(bucket)));
}

static uint64_t sighting_of(uint64_t hash, const void *etag, size_t len)
{
	return hash >> 32 << 32 | (uint32_t)XXH3_64bits(etag, len);
}

/* Returns the key's slot, or else a free one, or else one to replace. */
static _Atomic uint64_t *sighting_slot(const struct job_request *j,
				       uint64_t hash)
{
	_Atomic uint64_t *set =
		j->shared->sightings + hash % SIGHTING_SETS * SIGHTING_WAYS;
	_Atomic uint64_t *slot = set + (hash >> 32) % SIGHTING_WAYS;

	for (unsigned i = 0; i < SIGHTING_WAYS; i++) {
		if (set[i] >> 32 == hash >> 32)
			return set + i;
		if (!set[i])
			slot = set + i;
	}
	return slot;
}

void job_sighting_add(void *request, const char *key, const char *etag)
{
	const uint64_t hash = sighting_hash(request, key);

	etag += etag[0] == '"';
	*sighting_slot(request, hash) =
		sighting_of(hash, etag, strcspn(etag, "\""));
}

uint64_t job_sighting_against(struct job_request *j, schema_bytes etag)
{
	const uint64_t hash = sighting_hash(j, j->s3.at.key);
	const uint64_t seen = *sighting_slot(j, hash);

	if (seen >> 32 != hash >> 32)
		return 0;
	return seen == sighting_of(hash, etag.ptr, etag.len) ? 0 : seen;
}

void job_sighting_remove(struct job_request *j, uint64_t sighting)
{
	atomic_compare_exchange_strong(
		sighting_slot(j, sighting_hash(j, j->s3.at.key)), &sighting, 0);
}
