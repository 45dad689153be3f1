/*
 * The S3 operations ListObjects, ListObjectsV2 and ListObjectVersions.  In
 * ListObjectVersions, each key has the single version "null".
 *
 * The steps are: look up the directory of the prefix; walk the directory tree
 * (walk.h) until a page of keys is full; fetch in parallel the ETags of the
 * files that have extended attributes; and write the page.
 *
 * A listing fails if it needs a directory that the user may not read.  If that
 * directory were skipped, a sync tool would treat its files as deleted.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/s3/gateway.h"
#include "api/s3/meta.h"
#include "api/s3/routes.h"
#include "api/s3/walk.h"

enum { XATTRS_AT_ONCE = 64 };

enum listing_form { LIST_V1, LIST_V2, LIST_VERSIONS };

struct object_listing {
	enum listing_form form;
	struct s3_query query;
	bool encoded; /* percent-encode the keys */
	struct s3_walk walk;
	char *path; /* the path of the walk's current step */

	/* Callbacks may run synchronously.  They then only set `answered`, and
	 * the `running` loop continues, so that the stack does not grow. */
	bool running, answered;

	struct s3_etag *etags; /* one per entry of the page */
	unsigned next_etag, etags_in_flight;
	int code; /* the error from fetching ETags, if any */
};

static bool is_gone(int code)
{
	return code == -ENOENT || code == -ENOTDIR || code == -ELOOP ||
	       code == -ENAMETOOLONG || err_errno(code) == ESTALE;
}

static const char *argument_or_empty(const struct s3_request *s,
				     const char *name)
{
	const char *value = api_request_argument(&s->base, name);

	return value ? value : "";
}

/* ---- the response ---- */

static void add_key(const struct object_listing *l, struct text *t,
		    const char *name, const char *key)
{
	if (!l->encoded) {
		s3_xml_add(t, name, key);
		return;
	}
	text_addf(t, "<%s>", name);
	text_encode(t, key, strlen(key), true);
	text_addf(t, "</%s>", name);
}

/* Writes the markers for the start of this page and of the next. */
static void add_markers(struct s3_request *s, struct text *t)
{
	const struct object_listing *l = s->state;
	const char *last = l->walk.last;
	const char *token =
		api_request_argument(&s->base, "continuation-token");
	const char *start = api_request_argument(&s->base, "start-after");

	switch (l->form) {
	case LIST_V1:
		add_key(l, t, "Marker", l->query.after);
		if (last)
			add_key(l, t, "NextMarker", last);
		break;
	case LIST_V2:
		s3_xml_number(t, "KeyCount", l->walk.n);
		if (start)
			add_key(l, t, "StartAfter", start);
		if (token)
			s3_xml_add(t, "ContinuationToken", token);
		if (!last)
			break;
		text_add(t, "<NextContinuationToken>");
		for (; *last; last++)
			text_addf(t, "%02x", (unsigned char)*last);
		text_add(t, "</NextContinuationToken>");
		break;
	case LIST_VERSIONS:
		add_key(l, t, "KeyMarker", l->query.after);
		s3_xml_add(t, "VersionIdMarker", "");
		if (last) {
			add_key(l, t, "NextKeyMarker", last);
			s3_xml_add(t, "NextVersionIdMarker", "null");
		}
		break;
	}
}

static void add_objects(struct s3_request *s, struct text *t)
{
	const struct object_listing *l = s->state;
	const bool versions = l->form == LIST_VERSIONS;
	const bool owners =
		l->form != LIST_V2 ||
		strcmp(argument_or_empty(s, "fetch-owner"), "true") == 0;
	unsigned i;

	for (i = 0; i < l->walk.n; i++) {
		const struct s3_listed *o = &l->walk.listed[i];

		if (o->common)
			continue;
		text_add(t, versions ? "<Version>" : "<Contents>");
		add_key(l, t, "Key", o->key);
		if (versions)
			text_add(t, "<VersionId>null</"
				    "VersionId><IsLatest>true</IsLatest>");
		s3_xml_date(t, "LastModified", o->attr.mtime_ns);
		s3_xml_add(t, "ETag", l->etags[i].text);
		s3_xml_number(t, "Size",
			      S_ISDIR(o->attr.mode) ? 0 : o->attr.length);
		if (owners)
			s3_xml_owner(s, t, "Owner", o->attr.uid);
		s3_xml_add(t, "StorageClass", "STANDARD");
		text_add(t, versions ? "</Version>" : "</Contents>");
	}
}

static void listing_respond(struct s3_request *s)
{
	const struct object_listing *l = s->state;
	const char *root = l->form == LIST_VERSIONS ? "ListVersionsResult"
						    : "ListBucketResult";
	struct text t = { 0 };
	unsigned i;

	s3_xml_begin(&t, root);
	s3_xml_add(&t, "Name", s->at.bucket);
	add_key(l, &t, "Prefix", l->query.prefix);
	add_markers(s, &t);
	s3_xml_number(&t, "MaxKeys", l->query.max);
	if (l->query.delimiter[0])
		add_key(l, &t, "Delimiter", l->query.delimiter);
	if (l->encoded)
		s3_xml_add(&t, "EncodingType", "url");
	s3_xml_add(&t, "IsTruncated", l->walk.truncated ? "true" : "false");
	add_objects(s, &t);
	for (i = 0; i < l->walk.n; i++) {
		if (!l->walk.listed[i].common)
			continue;
		text_add(&t, "<CommonPrefixes>");
		add_key(l, &t, "Prefix", l->walk.listed[i].key);
		text_add(&t, "</CommonPrefixes>");
	}
	s3_respond_xml(s, &t, root);
}

/* ---- ETags ---- */

static void etags_continue(struct s3_request *s);

static void on_xattrs(struct api_request *req, int code,
		      const schema_xattr_array *xattrs, void *arg)
{
	struct object_listing *l = s3_of(req)->state;
	const struct s3_listed *o = arg;

	l->etags[o - l->walk.listed] =
		s3_etag_in(code ? NULL : xattrs, &o->attr);
	if (code && !is_gone(code))
		l->code = code;
	l->etags_in_flight--;
	if (!l->running)
		etags_continue(s3_of(req));
}

static void etags_continue(struct s3_request *s)
{
	struct object_listing *l = s->state;
	struct s3_listed *o;

	l->running = true;
	while (!l->code && l->next_etag < l->walk.n &&
	       l->etags_in_flight < XATTRS_AT_ONCE) {
		o = &l->walk.listed[l->next_etag++];
		if (o->common)
			continue;
		l->etags_in_flight++;
		if (o->attr.flags & ATTR_HAS_XATTRS)
			files_xattrs(&s->base, &o->attr, on_xattrs, o);
		else
			on_xattrs(&s->base, 0, NULL, o);
	}
	l->running = false;
	if (l->etags_in_flight > 0)
		return;
	if (l->code)
		s3_fail_code(s, l->code);
	else
		listing_respond(s);
}

/* ---- the walk ---- */

static void walk_continue(struct s3_request *s);

static void on_page(struct api_request *req, int code,
		    const struct list_reply *page)
{
	struct s3_request *s = s3_of(req);
	struct object_listing *l = s->state;

	if (code && !is_gone(code)) {
		s3_fail_code(s, code);
		return;
	}
	s3_walk_listed(&l->walk, code ? NULL : page);
	walk_continue(s);
}

/* A directory that was created by a PUT is an object of its own, a marker.  It
 * outlives the keys below it, so a recursive delete must find it listed. */
static void on_directory_xattrs(struct api_request *req, int code,
				const schema_xattr_array *xattrs, void *arg)
{
	struct s3_walk *w = arg;

	if (code) {
		on_page(req, code, NULL);
		return;
	}
	if (xattrs && files_xattr(xattrs, S3_META_XATTR))
		s3_walk_add_marker(w);
	files_list(req, w->directory, w->after.at, w->limit, on_page);
}

static void on_checked(struct api_request *req, int code)
{
	struct object_listing *l = s3_of(req)->state;

	if (code == -EACCES && req->denial.path)
		err_wrap(&req->err, code,
			 "cannot list %s (use a delimiter or another prefix to "
			 "skip it)",
			 l->path);
	if (!code && l->walk.first &&
	    l->walk.directory->flags & ATTR_HAS_XATTRS)
		files_xattrs(req, l->walk.directory, on_directory_xattrs,
			     &l->walk);
	else
		on_directory_xattrs(req, code, NULL, &l->walk);
}

static void on_followed(struct api_request *req, int code,
			const struct files_found *found)
{
	struct s3_request *s = s3_of(req);
	struct object_listing *l = s->state;

	if (code && !is_gone(code) && code != -EACCES && code != -EINVAL) {
		s3_fail_code(s, code);
		return;
	}
	s3_walk_followed(&l->walk, code ? NULL : &found->attr);
	walk_continue(s);
}

static void walk_continue(struct s3_request *s)
{
	struct object_listing *l = s->state;
	struct s3_walk *w = &l->walk;
	enum s3_walk_step step;

	l->answered = true;
	if (l->running)
		return;
	l->running = true;
	do {
		l->answered = false;
		step = s3_walk_next(w);
		if (step == S3_WALK_DONE)
			break;
		free(l->path);
		l->path = s3_path_of(&s->at, w->key.at, w->key.len);
		if (step == S3_WALK_FOLLOW)
			files_find(&s->base,
				   &(struct files_query){ .path = l->path },
				   on_followed);
		else if (w->first)
			files_check(&s->base, w->directory, l->path,
				    R_OK | X_OK, on_checked);
		else
			on_checked(&s->base, 0);
	} while (l->answered);
	l->running = false;
	if (step != S3_WALK_DONE)
		return;
	l->etags = api_request_own(&s->base,
				   mem_array(w->n + 1, sizeof(*l->etags)));
	etags_continue(s);
}

static void listing_close(struct s3_request *s)
{
	struct object_listing *l = s->state;

	s3_walk_close(&l->walk);
	free(l->path);
}

static void on_top(struct api_request *req, int code,
		   const struct files_found *found)
{
	struct s3_request *s = s3_of(req);
	struct object_listing *l = s->state;

	if (code && !is_gone(code)) {
		s3_fail_code(s, code);
		return;
	}
	s3_walk_open(&l->walk, &l->query,
		     !code && S_ISDIR(found->attr.mode) ? &found->attr : NULL);
	s->close = listing_close;
	walk_continue(s);
}

/* ---- the request ---- */

/* A continuation token is the previous page's last key, in hexadecimal. */
static int read_token(struct s3_request *s, const char *token, const char **key)
{
	const size_t len = strlen(token) / 2;
	char *to = api_request_own(&s->base, mem_alloc(len + 1));
	size_t i;

	for (i = 0; i < len; i++)
		to[i] = (char)strtoul(
			(char[]){ token[2 * i], token[2 * i + 1], '\0' }, NULL,
			16);
	*key = to;
	if (strspn(token, "0123456789abcdef") != 2 * len || token[2 * len] ||
	    strlen(to) != len)
		return s3_refuse(s, S3_InvalidArgument,
				 "invalid continuation-token; use the "
				 "NextContinuationToken of the previous page");
	return 0;
}

static int read_query(struct s3_request *s, struct object_listing *l)
{
	static const char *const markers[] = { [LIST_V1] = "marker",
					       [LIST_V2] = "start-after",
					       [LIST_VERSIONS] = "key-marker" };
	const char *type = api_request_argument(&s->base, "list-type");
	const char *max = api_request_argument(&s->base, "max-keys");
	const char *encoding = api_request_argument(&s->base, "encoding-type");
	const char *token = argument_or_empty(s, "continuation-token");
	uint64_t n = S3_PAGE_MAX;

	if (type && strcmp(type, "2") != 0)
		return s3_refuse(s, S3_InvalidArgument,
				 "list-type must be 2 or omitted");
	if (max && !s3_number(max, &n))
		return s3_refuse(s, S3_InvalidArgument,
				 "max-keys must be a non-negative integer");
	if (encoding && strcmp(encoding, "url") != 0)
		return s3_refuse(s, S3_InvalidArgument,
				 "encoding-type must be url or omitted");
	l->form = type                                         ? LIST_V2
		  : api_request_argument(&s->base, "versions") ? LIST_VERSIONS
							       : LIST_V1;
	l->encoded = encoding != NULL;
	l->query = (struct s3_query){
		.prefix = argument_or_empty(s, "prefix"),
		.delimiter = argument_or_empty(s, "delimiter"),
		.after = argument_or_empty(s, markers[l->form]),
		.max = n < S3_PAGE_MAX ? (unsigned)n : S3_PAGE_MAX,
	};
	return token[0] ? read_token(s, token, &l->query.after) : 0;
}

void s3_list_objects(struct s3_request *s)
{
	struct object_listing *l = s3_state(s, sizeof(*l));
	const int code = read_query(s, l);
	const char *slash;
	size_t len;

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	slash = strrchr(l->query.prefix, '/');
	len = slash ? (size_t)(slash + 1 - l->query.prefix) : 0;
	if (s3_check_key(s, l->query.prefix, len)) {
		/* No key can have this prefix. */
		on_top(&s->base, -ENOENT, NULL);
		return;
	}
	s->base.path = api_request_own(
		&s->base, s3_path_of(&s->at, l->query.prefix, len));
	files_find(&s->base, &(struct files_query){ .path = s->base.path },
		   on_top);
}
