/*
 * Under-storage in a bucket of an S3 server.
 *
 * A key is a path, an object's version is its ETag.  What a listing makes of
 * the keys is ufs/http/keys.h's; a path below which there are keys is a
 * directory.
 *
 * A read is a GET, a listing a ListObjects a page.  A stat is a HEAD of the
 * key; if there is none, or keys may not read it, a listing of one key below it
 * tells whether it is a directory; and if nothing is, but the HEAD was refused,
 * a listing of the key itself whether it is there.  A HEAD that fails without
 * saying why is followed by a GET of one byte, which says it.
 *
 * A pinned listing begins with GetBucketVersioning, and uses ListObjectVersions
 * unless the bucket never had versions or the storage refuses that call.
 */

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "ufs/http/keys.h"
#include "ufs/s3/s3_attrs.h"
#include "ufs/s3/s3_query.h"
#include "ufs/s3/s3_step.h"
#include "ufs/s3/s3_write.h"

#define LOG_MODULE "s3"
#include "runtime/report/log.h"

enum { MAX_KEYS = 1000 /* a page: no server gives more */ };

/* A request of ours with the call that serves it, kept for the next one. */
struct op {
	struct list link;
	struct s3_call call;
	struct ufs_req *req;
	struct text key, query, fields;
	struct s3_xml *xml; /* made when first needed */
	enum s3_root root;  /* of the document that `xml` has read */
	struct keys_page page;
	/* The HEAD of a stat was refused, so that an object may be there of
	 * which no listing below it tells. */
	bool refused;
	bool is_empty; /* A stat has found an object that may be a marker. */
};

static struct s3 *to_s3(struct ufs *u)
{
	return container_of(u, struct s3, ufs);
}

/* They are signed for and listed in ways of their own. */
static int refuse_directory_bucket(const struct s3_config *c, struct err *err)
{
	static const char suffix[] = "--x-s3";
	size_t len = strlen(c->bucket), n = strlen(suffix);

	if (!s3_endpoint_is_in_aws(c->host) || len < n ||
	    strcmp(c->bucket + len - n, suffix) != 0)
		return 0;
	return err_set(
		err, -EOPNOTSUPP,
		"s3://%s: directory buckets (S3 Express One Zone) cannot "
		"be mounted: use a general purpose bucket",
		c->bucket);
}

static int open_credentials(struct s3 *s3, const struct ufs_env *env,
			    const struct ufs_options *options, struct err *err)
{
	const struct s3_config *c = &s3->config;
	const struct s3_credentials_config config = {
		.loop = env->loop,
		.options = options,
		.region = c->region,
		.ca_file = c->ca_file,
		.proxies = c->http.proxies,
		.anonymous = c->anonymous,
		.amazon = s3_endpoint_is_in_aws(c->host),
		.variables = c->variables,
	};
	int rv = refuse_directory_bucket(c, err);

	if (!rv)
		rv = s3_credentials_new(&s3->credentials, &config, err);
	if (rv)
		s3_config_close(&s3->config);
	return rv;
}

/* Others whose host is in front of Google's are found out (s3_adapt.h). */
static bool is_google(const struct s3_config *c)
{
	return strstr(c->host, "storage.googleapis.com") != NULL;
}

static int s3_open(struct ufs **out, const struct ufs_env *env,
		   const char *root, struct err *err)
{
	char *bucket = mem_strn(root, strcspn(root, "/"));
	const struct ufs_options options = { env->options, env->n_options,
					     s3_option_aliases, bucket };
	struct s3 *s3 = mem_alloc(sizeof(*s3));
	int rv;

	rv = s3_config_load(&s3->config, env->scheme, root, &options, err);
	if (!rv)
		rv = open_credentials(s3, env, &options, err);
	free(bucket);
	if (rv) {
		free(s3);
		return rv;
	}
	s3->ufs = (struct ufs){ .ops = &ufs_s3, .env = *env };
	if (s3->config.metadata)
		s3->ufs.ops = &s3_with_attrs;
	s3->config.http.loop = env->loop;
	s3->config.http.slots = env->slots;
	s3->config.http.loops = env->loops;
	s3->config.http.throttling = env->throttling;
	s3->config.http.billing = env->billing;
	s3->config.http.ca_file = s3->config.ca_file;
	s3->config.http.name = s3->config.bucket;
	http_storage_open(&s3->http, &s3->config.http, ufs_s3.scheme,
			  s3->config.attempts);
	s3->http.strict_versions = env->strict_versions;
	s3->signer = s3_signer_new();
	s3->packed = s3->config.dialect->decompresses || is_google(&s3->config);
	s3->safe_etags = s3->config.dialect->safe_etags ||
			 s3_config_is_amazon(&s3->config);
	s3->exact_conditions = s3->config.dialect->exact_conditions ||
			       is_google(&s3->config) ||
			       s3_config_is_amazon(&s3->config);
	s3->verifies_crc = s3_config_is_amazon(&s3->config);
	s3->plain = s3->config.dialect->no_checksum_mode;
	list_init(&s3->idle_ops);
	s3->ranges = (struct key_ranges){ .ufs = &s3->ufs,
					  .driver = &ufs_s3,
					  .module = LOG_MODULE,
					  .bucket = s3->config.bucket,
					  .prefix = s3->config.prefix };
	key_ranges_init(&s3->ranges);
	*out = &s3->ufs;
	return 0;
}

static void op_free(struct op *op)
{
	s3_call_close(&op->call);
	text_close(&op->key);
	text_close(&op->query);
	text_close(&op->fields);
	if (op->xml)
		s3_xml_free(op->xml);
	keys_page_close(&op->page);
	free(op);
}

static void s3_free(struct ufs *u)
{
	struct s3 *s3 = to_s3(u);
	struct list *link;

	while ((link = list_pop_front(&s3->idle_ops)))
		op_free(list_entry(link, struct op, link));
	http_storage_close(&s3->http);
	s3_signer_free(s3->signer);
	s3_credentials_free(s3->credentials);
	s3_config_close(&s3->config);
	free(s3);
}

static void s3_close(struct ufs *u)
{
	key_ranges_close(&to_s3(u)->ranges, s3_free);
}

static struct op *op_get(struct s3 *s3, struct ufs_req *req, ufs_done_fn done)
{
	struct list *link = list_pop_front(&s3->idle_ops);
	struct op *op;

	if (link) {
		op = list_entry(link, struct op, link);
	} else {
		op = mem_alloc(sizeof(*op));
		s3_call_init(&op->call, s3);
		list_init(&op->link);
	}
	op->req = req;
	op->call.http.max_attempts = req->attempts;
	op->call.http.req.background = req->background;
	op->call.http.req.awaited = req->awaited;
	op->call.http.version = NULL;
	op->call.http.ranged = op->call.http.head = op->call.whole = false;
	op->call.key = NULL;
	op->call.query = "";
	op->call.on_data = NULL;
	op->call.on_whole = NULL;
	op->refused = op->is_empty = op->call.follows = false;
	text_clear(&op->key);
	text_add(&op->key, s3->config.prefix);
	text_add(&op->key, req->path);
	req->done = done;
	req->state = op;
	return op;
}

/* What was asked for, and the call's sentence. */
static ssize_t name_error(struct op *op, ssize_t rv)
{
	const struct s3_config *c = &op->call.s3->config;
	const char *why = op->call.http.err.msg;

	op->req->is_rejected = op->call.http.is_rejected;
	return err_set(&op->req->err, (int)rv, "%s://%s/%s%s: %s", c->scheme,
		       c->bucket, c->prefix, op->req->path,
		       why[0] ? why : err_text((int)rv));
}

/* Answers a request and keeps the op.  Its caller may end the storage inside
 * the callback, so this comes last. */
static void answer(struct op *op, ssize_t rv)
{
	struct s3 *s3 = op->call.s3;
	struct ufs_req *req = op->req;

	if (rv < 0)
		rv = name_error(op, rv);
	if (op->xml) { /* large */
		op_free(op);
	} else {
		list_push_front(&s3->idle_ops, &op->link);
	}
	req->state = NULL;
	req->done(req, rv);
}

static int take_stat(struct op *op)
{
	const int rv = http_call_stat(&op->call.http, &op->req->stat);

	op->req->stat.server_time = s3_call_time(&op->call);
	return rv;
}

/* Listings. */

static bool on_xml(struct s3_call *call, const void *data, size_t len)
{
	struct op *op = container_of(call, struct op, call);

	if (!op->xml)
		op->xml = s3_xml_new();
	else if (call->http.received == 0) /* once more from the first byte */
		s3_xml_reset(op->xml);
	if (s3_xml_feed(op->xml, data, len) == 0 ||
	    s3_xml_is_listing(op->xml)) /* then on_whole_xml() tells */
		return true;
	err_set(&call->http.err, -EIO,
		"the response is not a bucket listing; check s3.endpoint");
	return false;
}

static bool on_whole_xml(struct s3_call *call)
{
	struct op *op = container_of(call, struct op, call);

	op->root = op->xml ? s3_xml_finish(op->xml) : S3_ROOT_NONE;
	if (op->root == S3_ROOT_ERROR) {
		call->body_error = s3_xml_error(op->xml);
		return false;
	}
	if (op->root == S3_ROOT_LISTING || !op->xml ||
	    !s3_xml_is_listing(op->xml))
		return true;
	err_set(&call->http.err, -EIO, "the bucket listing is malformed");
	return false;
}

/* The listing that came, or NULL with the sentence set. */
static const struct keys_listing *take_listing(struct op *op)
{
	if (op->root == S3_ROOT_LISTING)
		return s3_xml_listing(op->xml);
	err_set(&op->call.http.err, -EIO,
		"the response is not a bucket listing; check s3.endpoint");
	return NULL;
}

static void start_bucket_get(struct op *op, const char *query,
			     void (*done)(struct s3_call *call, int rv))
{
	op->call.http.head = op->call.http.ranged = false;
	op->call.key = NULL;
	op->call.query = query;
	op->call.on_data = on_xml;
	op->call.on_whole = on_whole_xml;
	op->root = S3_ROOT_NONE;
	op->call.done = done;
	s3_call_start(&op->call);
}

/* Lists what has op->key in front, from `p` on (NULL: the beginning), up to the
 * next slash unless `deep`. */
static void start_list(struct op *op, unsigned max_keys, bool deep,
		       const struct keys_cursor *p,
		       void (*done)(struct s3_call *call, int rv))
{
	s3_query_page(&op->query, &op->call.s3->config,
		      &(struct s3_page){ .prefix = op->key.at,
					 .max_keys = max_keys,
					 .deep = deep,
					 .cursor = p,
					 .after = op->req->after });
	start_bucket_get(op, op->query.at, done);
}

/* SeaweedFS has real directories, and behind a proxy its listings look like any
 * other server's. */
static bool has_only_keys(const struct s3_call *call)
{
	const struct s3_config *c = &call->s3->config;

	return s3_config_is_amazon(c) || c->dialect->domain ||
	       (call->answer.server_is_proven &&
		call->answer.server != S3_SERVER_SEAWEEDFS);
}

static ssize_t take_page(struct op *op)
{
	const struct keys_listing *l = take_listing(op);
	struct keys_page *page = &op->page;

	if (!l)
		return -EIO;
	op->call.s3->keeps_empty_dirs = !has_only_keys(&op->call);
	for (size_t i = 0; i < l->n_objects; i++)
		l->objects[i].server_time = s3_listed_time(
			op->call.s3, &op->call.answer, l->objects[i].mtime_s);
	page->module = LOG_MODULE;
	page->bucket = op->call.s3->config.bucket;
	page->prefix = op->key.at;
	return keys_page_take(page, l, op->req, &op->call.http.err);
}

static void on_listed(struct s3_call *call, int result)
{
	struct op *op = container_of(call, struct op, call);
	struct ufs_req *req = op->req;
	ssize_t rv = result ? result : take_page(op);

	if (rv)
		rv = name_error(op, rv);
	req->state = NULL;
	req->done(req, rv);
	op_free(op); /* not before: it has the entries */
}

static unsigned page_size(const struct ufs_req *req)
{
	return req->limit && req->limit < MAX_KEYS ? req->limit : MAX_KEYS;
}

static void list_current(struct op *op, const struct keys_cursor *p)
{
	start_list(op, page_size(op->req), op->req->stem != NULL, p, on_listed);
}

/* Whether the storage has answered, and would give the same answer again. */
static bool is_final_answer(const struct s3_call *call, int rv)
{
	const int status = call->http.req.answer.status;

	return !rv || (rv != -ECANCELED && status >= 400 &&
		       !http_status_is_transient(status));
}

static void on_versions_listed(struct s3_call *call, int rv)
{
	struct op *op = container_of(call, struct op, call);
	struct ufs_req *req = op->req;
	const bool listed = !rv && op->root == S3_ROOT_LISTING &&
			    s3_xml_listing(op->xml)->of_versions;
	const char *why =
		rv == -EACCES
			? "listing versions needs the permission "
			  "s3:ListBucketVersions"
			: "the storage does not support ListObjectVersions";
	struct err *err = &call->http.err;

	if (listed || !is_final_answer(call, rv)) {
		on_listed(call, rv);
	} else if (req->listing == UFS_LIST_PINNED &&
		   !(req->token && req->token[0])) {
		req->versioning = UFS_VERSIONING_OFF;
		req->versioning_note = why;
		list_current(op, NULL);
	} else if (!rv) {
		on_listed(call, err_set(err, -EIO, "%s", why));
	} else if (rv == -EACCES || call->http.req.answer.status == 501) {
		on_listed(call, err_set(err, rv, "%s; %s", err->msg, why));
	} else {
		on_listed(call, rv);
	}
}

/* A token may have passed through a client, so it is encoded anew. */
static void add_marker(struct text *query, const char *name, char *encoded)
{
	if (encoded && encoded[0])
		s3_query_add(query, name, encoded,
			     text_decode(encoded, strlen(encoded), false));
}

static void list_versions(struct op *op, const struct keys_cursor *p)
{
	char *id = p ? mem_strn(p->at, p->len) : NULL;
	char *key = strsep(&id, "/");
	struct text *q = &op->query;

	text_clear(q);
	text_addf(q, "versions=&max-keys=%u", page_size(op->req));
	if (!op->call.s3->config.dialect->list_unencoded)
		s3_query_add(q, "encoding-type", "url", 3);
	s3_query_add(q, "prefix", op->key.at, op->key.len);
	if (p && !p->len && op->req->after)
		s3_query_add(q, "key-marker", op->req->after,
			     strlen(op->req->after));
	add_marker(q, "key-marker", key);
	add_marker(q, "version-id-marker", id);
	free(key);
	start_bucket_get(op, q->at, on_versions_listed);
}

static void on_versioning(struct s3_call *call, int rv)
{
	struct op *op = container_of(call, struct op, call);
	struct ufs_req *req = op->req;

	if (!is_final_answer(call, rv)) {
		on_listed(call, rv);
		return;
	}
	req->versioning = UFS_VERSIONING_UNKNOWN;
	if (rv == -EACCES) {
		req->versioning_note = "checking the bucket's versioning needs "
				       "the permission s3:GetBucketVersioning";
	} else if (rv || op->root != S3_ROOT_VERSIONING) {
		req->versioning_note =
			"the storage does not support GetBucketVersioning";
	} else if (s3_xml_versioning(op->xml) == S3_VERSIONING_PARTIAL) {
		req->versioning_note =
			"the bucket's versioning is suspended or excludes some "
			"prefixes; enable it for all objects";
	} else if (s3_xml_versioning(op->xml) == S3_VERSIONING_ENABLED) {
		req->versioning = UFS_VERSIONING_ON;
		req->versioning_note = NULL;
	} else {
		req->versioning = UFS_VERSIONING_OFF;
		req->versioning_note = "the bucket has no versioning; enable "
				       "it before you create a snapshot";
		list_current(op, NULL);
		return;
	}
	list_versions(op, NULL);
}

static void s3_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct keys_cursor place;
	struct op *op;

	if (key_ranges_list(&to_s3(u)->ranges, req, done))
		return;
	op = op_get(to_s3(u), req, done);
	req->entries = NULL;
	req->n_entries = 0;
	req->skipped = 0;
	req->more = false;
	if (req->path[0])
		text_add(&op->key, "/");
	if (req->stem)
		text_add(&op->key, req->stem);
	keys_cursor_read(&place, req->token);
	if (req->listing == UFS_LIST_PINNED && !place.len && !req->after)
		start_bucket_get(op, "versioning=", on_versioning);
	else if (req->listing == UFS_LIST_READABLE ||
		 (req->listing == UFS_LIST_PINNED && place.of_versions))
		list_versions(op, &place);
	else
		list_current(op, &place);
}

/* What a path is: the answer to a HEAD; or a directory, if keys are below it.
 */

static ssize_t no_such_path(struct s3_call *call)
{
	return err_set(&call->http.err, -ENOENT, "%s", err_text(-ENOENT));
}

/* The HEAD was refused, and nothing is below: a listing of the key itself tells
 * whether it is there. */
static void on_sought(struct s3_call *call, int result)
{
	struct op *op = container_of(call, struct op, call);
	const struct keys_listing *l = result ? NULL : take_listing(op);
	ssize_t rv = result ? result : -EIO;

	if (l && l->n_objects && strcmp(l->objects[0].key, op->key.at) == 0)
		rv = err_set(&call->http.err, -EACCES,
			     "403; check that these credentials may read the "
			     "object");
	else if (l)
		rv = no_such_path(call);
	answer(op, rv);
}

static void on_probed(struct s3_call *call, int result);

/* A page may be empty and not the last. */
static void probe_on(struct op *op, const struct keys_listing *l)
{
	struct text *next = &op->page.next;
	struct keys_cursor place;

	keys_cursor_read(&place, next->at);
	if (keys_cursor_next(next, &place, l, &op->call.http.err)) {
		answer(op, -EIO);
		return;
	}
	keys_cursor_read(&place, next->at);
	start_list(op, 1, true, &place, on_probed);
}

static void start_head(struct op *op,
		       void (*done)(struct s3_call *call, int rv))
{
	op->call.http.head = true;
	op->call.http.ranged = false;
	op->call.key = op->key.at;
	op->call.query = "";
	op->call.on_data = NULL;
	op->call.on_whole = NULL;
	op->call.done = done;
	s3_call_start(&op->call);
}

/* Nothing is below the root: whether that names an object.  What cannot be
 * found out does not speak against an empty directory. */
static void on_root_head(struct s3_call *call, int result)
{
	struct op *op = container_of(call, struct op, call);
	ssize_t rv = 0;

	if (!result)
		rv = err_set(&call->http.err, -ENOTDIR,
			     "is an object, not a directory: mount the prefix "
			     "that contains it");
	else
		ufs_stat_directory(&op->req->stat);
	answer(op, rv);
}

static void on_probed(struct s3_call *call, int result)
{
	struct op *op = container_of(call, struct op, call);
	const struct keys_listing *l = result ? NULL : take_listing(op);
	const bool root = !op->req->path[0];
	bool none = l && op->key.len && !l->n_objects && !l->n_nuls;
	ssize_t rv = result ? result : l ? 0 : -EIO;

	if (none && l->truncated) {
		probe_on(op, l);
		return;
	}
	if (op->is_empty &&
	    (none ||
	     keys_search_is_refused(result, call->http.req.answer.status))) {
		answer(op, 0);
		return;
	}
	if (none && (root || op->refused)) {
		op->key.at[--op->key.len] = '\0'; /* its slash */
		if (root)
			start_head(op, on_root_head);
		else
			start_list(op, 1, true, NULL, on_sought);
		return;
	}
	if (none)
		rv = no_such_path(call);
	if (!rv)
		ufs_stat_directory(&op->req->stat);
	answer(op, rv);
}

static void probe_below(struct op *op)
{
	text_add(&op->key, "/");
	start_list(op, 1, true, NULL, on_probed);
}

/* A CDN may hold an old version, or have ETags of its own.  So the storage's
 * listing describes an object whose HEAD is redirected. */
static void on_listed_itself(struct s3_call *call, int rv)
{
	struct op *op = container_of(call, struct op, call);
	const struct keys_listing *l = rv ? NULL : take_listing(op);
	const struct keys_object *o = l && l->n_objects ? l->objects : NULL;
	const bool found = o && strcmp(o->key, op->key.at) == 0;
	const bool keys_only = op->req->object && op->req->object->keys_only;
	struct ufs_stat *st = &op->req->stat;

	if (!l) {
		answer(op, rv ? rv : -EIO);
		return;
	}
	if (found) {
		ufs_stat_file(st, o->size, o->mtime_s);
		st->server_time =
			s3_listed_time(call->s3, &call->answer, o->mtime_s);
	}
	op->is_empty = found && !o->size;
	if (found ? !o->sized || http_version(&st->version, o->etag)
		  : !o && l->truncated)
		answer(op,
		       err_set(&call->http.err, -EIO,
			       "the storage redirects HEAD, and its listing "
			       "does not describe the object"));
	else if (!keys_only && (!found || op->is_empty))
		probe_below(op);
	else
		answer(op, found ? 0 : no_such_path(call));
}

static void answer_object(struct op *op, int rv)
{
	if (rv == -EIO && op->call.redirected) {
		start_list(op, 1, true, NULL, on_listed_itself);
		return;
	}
	if (!rv)
		rv = take_stat(op);
	op->is_empty = !rv && !op->req->stat.size;
	op->call.http.ranged = false;
	if (op->is_empty && !op->req->key_only)
		probe_below(op);
	else
		answer(op, rv);
}

static bool on_peeked_byte(struct s3_call *, const void *, size_t)
{
	return true;
}

static void on_peeked(struct s3_call *call, int rv)
{
	struct op *op = container_of(call, struct op, call);

	if (rv && call->http.req.answer.status == 400 &&
	    s3_check_path(&call->s3->ufs, op->req->path, NULL))
		rv = (int)no_such_path(call);
	answer_object(op, rv);
}

/* A 400 that is not about the bucket's region. */
static bool is_unexplained(const struct s3_call *call)
{
	const struct http_answer *a = &call->http.req.answer;

	return a->status == 400 && (!call->answer.bucket_region[0] ||
				    strcmp(call->answer.bucket_region,
					   call->s3->config.region) == 0);
}

/* What a HEAD does not tell a GET does: the reason of a 400, such as keys that
 * have expired. */
static void peek(struct op *op)
{
	op->call.http.head = false;
	op->call.http.ranged = true;
	op->call.http.from = op->call.http.to = 0;
	op->call.on_data = on_peeked_byte;
	op->call.done = on_peeked;
	s3_call_start(&op->call);
}

/* A storage that decompresses objects answers each client differently. */
static int take_object(struct op *op, struct ufs_object *o)
{
	const struct text *t = &op->fields;
	const int rv = take_stat(op);

	if (rv || !t->len ||
	    (op->call.s3->packed &&
	     memmem(t->at, t->len, "\0gzip", sizeof("\0gzip"))))
		return rv;
	free(o->headers);
	o->headers = mem_copy(t->at, t->len);
	o->len = t->len;
	o->version = op->req->stat.version;
	o->server_time = op->req->stat.server_time;
	o->modified_s = op->req->stat.mtime_ns / 1000000000;
	return 0;
}

static void on_head(struct s3_call *call, int rv)
{
	struct op *op = container_of(call, struct op, call);
	struct ufs_object *object = op->req->object;

	call->object_fields = NULL;
	if (object && !call->redirected &&
	    (!rv || (object->keys_only && !is_unexplained(call)))) {
		rv = rv ? rv : take_object(op, object);
		if (object->keys_only)
			answer(op, rv);
		else
			answer_object(op, rv);
		return;
	}
	if (rv && is_unexplained(call)) {
		peek(op);
		return;
	}
	/* What is not there may be refused: Ceph does so where keys may list
	 * some prefixes only. */
	op->refused = rv == -EACCES;
	if ((rv == -ENOENT && !op->req->key_only) || op->refused)
		probe_below(op);
	else
		answer_object(op, rv);
}

static void s3_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct op *op = op_get(to_s3(u), req, done);

	if (req->path[0] && req->object)
		op->call.object_fields = &op->fields;
	if (req->path[0])
		start_head(op, on_head);
	else
		start_list(op, 1, true, NULL, on_probed);
}

/* Reads. */

static bool on_bytes(struct s3_call *call, const void *data, size_t len)
{
	struct op *op = container_of(call, struct op, call);
	struct ufs_req *req = op->req;
	size_t at =
		(size_t)(call->http.from + call->http.received - req->offset);

	/* A resumed read may have found another time. */
	if ((!req->stat.version.len || !call->http.received) && take_stat(op))
		return false;
	memcpy((char *)req->buf + at, data, len);
	/* Where they can be checked, not before they are. */
	if (req->progress && !call->digest.kind)
		req->progress(req, at + len);
	return true;
}

static bool on_whole(struct s3_call *call)
{
	struct op *op = container_of(call, struct op, call);
	struct ufs_req *req = op->req;
	size_t len =
		(size_t)(call->http.from + call->http.received - req->offset);

	if (!call->digest.kind) {
		metric_add(METRIC_ufs_unchecked, len);
		return true;
	}
	if (s3_digest_check(&call->digest, req->buf, len, &call->http.err)) {
		if (call->s3->config.wants_no_checksums)
			err_set(&call->http.err, call->http.err.code,
				"%s; acached ignores "
				"response_checksum_validation: if the "
				"storage's checksums are wrong, set "
				"s3.verify=none",
				call->http.err.msg);
		return false;
	}
	metric_add(METRIC_ufs_checked, len);
	if (req->progress)
		req->progress(req, len);
	return true;
}

static void on_read(struct s3_call *call, int result)
{
	struct op *op = container_of(call, struct op, call);
	ssize_t rv = result;

	if (!rv)
		rv = take_stat(op);
	if (!rv)
		rv = (ssize_t)(call->http.from + call->http.received -
			       op->req->offset);
	answer(op, rv);
}

static void s3_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct op *op = op_get(to_s3(u), req, done);

	if (req->version)
		s3_call_set_version(&op->call, req->version);
	req->stat = (struct ufs_stat){ 0 };
	op->call.key = op->key.at;
	op->call.http.ranged = true;
	op->call.whole = req->whole;
	op->call.follows = true;
	op->call.http.from = req->offset;
	op->call.http.to = req->offset + req->len - 1;
	op->call.on_data = on_bytes;
	op->call.on_whole = on_whole;
	op->call.done = on_read;
	s3_call_start(&op->call);
}

static void s3_cancel(struct ufs *, struct ufs_req *req)
{
	struct op *op = req->state;

	if (op)
		s3_call_cancel(&op->call);
}

const struct ufs_ops ufs_s3 = {
	.scheme = "s3",
	.options = s3_option_names,
	.other_schemes = s3_dialect_schemes,
	.aliases = s3_option_aliases,
	.distant = true,
	.lists_recursively = true,
	.lists_versions = true,
	.open = s3_open,
	.close = s3_close,
	.stat = s3_stat,
	.list = s3_list,
	.read = s3_read,
	.cancel = s3_cancel,
	.write = &s3_writes,
};
