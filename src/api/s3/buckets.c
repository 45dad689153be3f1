/*
 * The S3 operations on buckets: list, head, create and delete, and the
 * read-only bucket settings that clients query.  gateway.h describes which
 * directories are buckets.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/request/users.h"
#include "api/s3/acl.h"
#include "api/s3/gateway.h"
#include "api/s3/routes.h"

#define LOWER_ALNUM "abcdefghijklmnopqrstuvwxyz0123456789"
#define REGION      "us-east-1"

enum { BUCKETS_MAX = 10000 /* per page */ };

/* ---- ListBuckets ---- */

struct listed_bucket {
	const char *name, *path;
	uint64_t time_ns;
	struct attr attr; /* of a top-level directory */
};

/* State of ListBuckets.  It first collects the mounts, and then top-level
 * directories until those alone would fill the page.  A bucket that the user
 * may not enter gets an empty name. */
struct bucket_list {
	struct s3_request *request;
	const char *prefix, *after;
	uint64_t max;
	struct listed_bucket *buckets;
	size_t n, size;
	size_t n_mounts, next_mount;
	const struct attr *root;
	const char *resume; /* where the listing of the root goes on, or NULL */
	size_t checked;     /* the next bucket whose permissions are checked */
	size_t n_entered;   /* top-level directories that passed that check */
	struct task next_check;
};

/* Names with other characters are omitted, because clients reject them. */
static bool is_listed(const struct bucket_list *c, const char *name)
{
	return !name[strspn(name,
			    LOWER_ALNUM "ABCDEFGHIJKLMNOPQRSTUVWXYZ._-")] &&
	       strncmp(name, c->prefix, strlen(c->prefix)) == 0 &&
	       strcmp(name, c->after) > 0;
}

static void bucket_list_add(struct s3_request *s, const char *name,
			    const char *path, uint64_t time_ns)
{
	struct bucket_list *c = s->state;

	if (c->n == c->size) {
		c->size = 2 * c->size + 16;
		c->buckets =
			mem_resize(c->buckets, c->size, sizeof(*c->buckets));
	}
	c->buckets[c->n++] = (struct listed_bucket){
		.name = api_request_own(&s->base, mem_str(name)),
		.path = path ? api_request_own(&s->base, mem_str(path)) : NULL,
		.time_ns = time_ns,
	};
}

static int compare_buckets(const void *a, const void *b)
{
	return strcmp(((const struct listed_bucket *)a)->name,
		      ((const struct listed_bucket *)b)->name);
}

static void bucket_list_respond(struct s3_request *s)
{
	struct bucket_list *c = s->state;
	const char *last = "";
	struct text t = { 0 };
	size_t i, shown = 0;

	if (c->n)
		qsort(c->buckets, c->n, sizeof(*c->buckets), compare_buckets);
	s3_xml_begin(&t, "ListAllMyBucketsResult");
	s3_xml_owner(s, &t, "Owner", s->base.user->uid);
	text_add(&t, "<Buckets>");
	for (i = 0; i < c->n; i++) {
		if (!c->buckets[i].name[0])
			continue;
		if (shown++ == c->max)
			break;
		last = c->buckets[i].name;
		text_add(&t, "<Bucket>");
		s3_xml_add(&t, "Name", last);
		s3_xml_date(&t, "CreationDate", c->buckets[i].time_ns);
		text_add(&t, "</Bucket>");
	}
	text_add(&t, "</Buckets>");
	if (i < c->n)
		s3_xml_add(&t, "ContinuationToken", last);
	if (c->prefix[0])
		s3_xml_add(&t, "Prefix", c->prefix);
	s3_respond_xml(s, &t, "ListAllMyBucketsResult");
}

/* Whether the user's permissions caused the error.  The master and the storages
 * also return -EACCES.  Clears the denial, because more checks follow. */
static bool take_denial(struct api_request *req, int code)
{
	const bool denied = code == -EACCES && req->denial.path;

	req->denial.path = NULL;
	return denied;
}

static void on_top_page(struct api_request *req, int code,
			const struct list_reply *page);
static void on_top_checked(struct api_request *req, int code);

/* A check may call back at once, so each one gets its own task. */
static void bucket_list_check_next(struct task *t)
{
	struct bucket_list *c = container_of(t, struct bucket_list, next_check);
	struct api_request *req = &c->request->base;

	if (c->checked < c->n)
		files_check(req, &c->buckets[c->checked].attr,
			    c->buckets[c->checked].name, X_OK, on_top_checked);
	else if (c->resume && c->n_entered <= c->max)
		files_list(req, c->root, c->resume, 1000, on_top_page);
	else
		bucket_list_respond(c->request);
}

static void on_top_checked(struct api_request *req, int code)
{
	struct bucket_list *c = s3_of(req)->state;

	if (code && !take_denial(req, code) && code != -ENOENT &&
	    code != -ESTALE) {
		s3_fail_code(s3_of(req), code);
		return;
	}
	if (code)
		c->buckets[c->checked].name = "";
	c->n_entered += !code;
	c->checked++;
	loop_post(req->api->loop, &c->next_check, bucket_list_check_next);
}

static void on_top_page(struct api_request *req, int code,
			const struct list_reply *page)
{
	struct s3_request *s = s3_of(req);
	struct bucket_list *c = s->state;
	char *name = NULL;
	struct attr *attr;

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	c->checked = c->n;
	for (size_t i = 0; i < page->entries.n; i++) {
		const struct dirent *e = &page->entries.at[i];

		free(name);
		name = mem_strn(e->name.ptr, e->name.len);
		if (!S_ISDIR(e->attr.mode) || !is_listed(c, name) ||
		    s3_mount_of(s->gateway, name))
			continue;
		bucket_list_add(s, name, NULL, e->attr.mtime_ns);
		attr = &c->buckets[c->n - 1].attr;
		*attr = e->attr;
		attr->version = attr->target = (schema_bytes){ 0 };
	}
	api_request_own(req, name);
	c->resume = page->more ? name : NULL;
	bucket_list_check_next(&c->next_check);
}

static void on_root(struct api_request *req, int code,
		    const struct files_found *found)
{
	struct s3_request *s = s3_of(req);
	struct bucket_list *c = s->state;

	if (take_denial(req, code)) {
		bucket_list_respond(s);
	} else if (code) {
		s3_fail_code(s, code);
	} else {
		c->root = &found->attr;
		files_list(req, c->root, c->after, 1000, on_top_page);
	}
}

static void on_mount(struct api_request *req, int code,
		     const struct files_found *found);

static void bucket_list_next_mount(struct s3_request *s)
{
	const struct bucket_list *c = s->state;

	if (c->next_mount < c->n_mounts)
		files_find(&s->base,
			   &(struct files_query){
				   .path = c->buckets[c->next_mount].path,
				   .access = X_OK },
			   on_mount);
	else
		files_find(&s->base,
			   &(struct files_query){ .path = "/", .access = R_OK },
			   on_root);
}

/* Whether a mount has just been removed, or has a path that the gateways
 * refuse, such as one with a reserved name. */
static bool is_no_bucket(int code)
{
	return code == -ENOENT || code == -ENOTDIR || code == -ELOOP ||
	       code == -EINVAL || code == -ENAMETOOLONG;
}

static void on_mount(struct api_request *req, int code,
		     const struct files_found *found)
{
	struct s3_request *s = s3_of(req);
	struct bucket_list *c = s->state;
	struct listed_bucket *b = &c->buckets[c->next_mount++];

	if (code && !take_denial(req, code) && !is_no_bucket(code)) {
		/* The lookup's own message names a path that the user may not
		 * be allowed to see. */
		s3_fail(s, s3_error_of(code),
			"cannot look up a mount: %s; retry, or run `acached "
			"admin doctor`",
			err_text(code));
		return;
	}
	if (code)
		b->name = "";
	else
		b->time_ns = found->attr.mtime_ns;
	bucket_list_next_mount(s);
}

static void on_mounts(struct api_request *req, int code, const void *reply)
{
	struct s3_request *s = s3_of(req);
	const struct s3_gateway *f = s->gateway;
	struct bucket_list *c = s->state;
	const struct s3_mount *m;

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	s3_mounts_update(s->gateway, reply);
	for (m = f->mounts; m < f->mounts + f->n_mounts; m++)
		if (is_listed(c, m->bucket) && s3_mount_of(f, m->bucket) == m)
			bucket_list_add(s, m->bucket, m->path, 0);
	c->n_mounts = c->n;
	bucket_list_next_mount(s);
}

static void bucket_list_close(struct s3_request *s)
{
	free(((struct bucket_list *)s->state)->buckets);
}

void s3_list_buckets(struct s3_request *s)
{
	struct bucket_list *c = s3_state(s, sizeof(*c));
	const char *max = api_request_argument(&s->base, "max-buckets");
	const char *prefix = api_request_argument(&s->base, "prefix");
	const char *token =
		api_request_argument(&s->base, "continuation-token");

	s->close = bucket_list_close;
	c->request = s;
	c->prefix = prefix ? prefix : "";
	c->after = token ? token : "";
	c->max = BUCKETS_MAX;
	if (max &&
	    (!s3_number(max, &c->max) || c->max < 1 || c->max > BUCKETS_MAX))
		s3_fail(s, S3_InvalidArgument,
			"max-buckets must be from 1 to %d", BUCKETS_MAX);
	else
		api_request_run(&s->base, client_mounts(), on_mounts);
}

/* ---- HeadBucket ---- */

static void on_entered(struct api_request *req, int code,
		       const struct files_found *)
{
	struct s3_request *s = s3_of(req);

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	/* Any region is accepted, so echo the client's to avoid a redirect. */
	api_response_header(req, "x-amz-bucket-region", "%s",
			    s->auth.region[0] ? s->auth.region : REGION);
	s3_respond(s, 200);
}

void s3_head_bucket(struct s3_request *s)
{
	files_find(&s->base,
		   &(struct files_query){ .path = s->at.top, .access = X_OK },
		   on_entered);
}

/* ---- CreateBucket ---- */

static bool has_reserved_affix(const char *name)
{
	static const char *const prefixes[] = { "xn--", "sthree-",
						"amzn-s3-demo-" };
	static const char *const suffixes[] = { "-s3alias", "--ol-s3", ".mrap",
						"--x-s3", "--table-s3" };
	const size_t len = strlen(name);
	size_t i;

	for (i = 0; i < ARRAY_SIZE(prefixes); i++)
		if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	for (i = 0; i < ARRAY_SIZE(suffixes); i++)
		if (len >= strlen(suffixes[i]) &&
		    strcmp(name + len - strlen(suffixes[i]), suffixes[i]) == 0)
			return true;
	return false;
}

static bool looks_like_address(const char *name)
{
	unsigned dots = 0;

	for (; *name == '.' || (*name >= '0' && *name <= '9'); name++)
		dots += *name == '.';
	return !*name && dots == 3;
}

static bool is_valid_bucket_name(const char *name)
{
	const size_t len = strlen(name);

	return len >= 3 && len <= 63 && strspn(name, LOWER_ALNUM ".-") == len &&
	       strchr(LOWER_ALNUM, name[0]) &&
	       strchr(LOWER_ALNUM, name[len - 1]) && !strstr(name, "..") &&
	       !strstr(name, ".-") && !strstr(name, "-.") &&
	       !looks_like_address(name) && !has_reserved_affix(name);
}

static void respond_created(struct s3_request *s)
{
	api_response_header(&s->base, "Location", "/%s", s->at.bucket);
	s3_respond(s, 200);
}

/* As in S3, creating a bucket that the user already owns is an error too,
 * except in us-east-1. */
static void on_existing(struct api_request *req, int code,
			const struct files_found *found)
{
	struct s3_request *s = s3_of(req);

	if (code)
		s3_fail_code(s, code);
	else if (!S_ISDIR(found->attr.mode))
		s3_fail(s, S3_BucketAlreadyExists,
			"%s is a file; choose another bucket name", s->at.top);
	else if (found->attr.uid != req->user->uid)
		s3_fail(s, S3_BucketAlreadyExists,
			"%s belongs to another user; choose another bucket "
			"name",
			s->at.top);
	else if (strcmp(s->auth.region, REGION) != 0)
		s3_fail(s, S3_BucketAlreadyOwnedByYou,
			"you already own this bucket (%s); use it as it is",
			s->at.top);
	else
		respond_created(s);
}

static void on_made(struct api_request *req, int code)
{
	if (code == -EEXIST) /* Lost a race with another request. */
		files_find(req,
			   &(struct files_query){ .path = s3_of(req)->at.top },
			   on_existing);
	else if (code)
		s3_fail_code(s3_of(req), code);
	else
		respond_created(s3_of(req));
}

static void on_new_bucket_lookup(struct api_request *req, int code,
				 const struct files_found *found)
{
	struct s3_request *s = s3_of(req);

	if (code != -ENOENT)
		on_existing(req, code, found);
	else if (!is_valid_bucket_name(s->at.bucket))
		s3_fail(s, S3_InvalidBucketName,
			"a new bucket name must have 3 to 63 lowercase "
			"letters, digits, dots and hyphens, with a letter or "
			"digit at each end and on both sides of each dot; it "
			"must not be an IP address or have a prefix or suffix "
			"that S3 reserves");
	else
		change_mkdir(req, s->at.top, s3_acl_is_private(s) ? 0700 : 0777,
			     FILES_UMASK, CHANGE_NEW, on_made);
}

void s3_create_bucket(struct s3_request *s)
{
	const char *lock = s3_header(s, "x-amz-bucket-object-lock-enabled");

	if (lock && (lock[0] == 't' || lock[0] == 'T'))
		s3_fail(s, S3_NotImplemented,
			"Object Lock is not supported; create the bucket "
			"without it");
	else if (s3_acl_check(s))
		s3_fail_code(s, -EBADMSG);
	else
		files_find(&s->base, &(struct files_query){ .path = s->at.top },
			   on_new_bucket_lookup);
}

/* ---- DeleteBucket ---- */

/* Unfinished uploads are deleted with the bucket.  They are removed one at a
 * time, and then the directory is removed if it is empty.  An object that is
 * created in the meantime is therefore never lost. */

static void on_upload_removed(struct api_request *req, int code)
{
	if (code && code != -ENOENT)
		s3_fail_code(s3_of(req), code);
	else
		s3_delete_bucket(s3_of(req));
}

static void on_leftovers(struct api_request *req, int code, const void *reply)
{
	const struct list_reply *page = reply;
	struct s3_request *s = s3_of(req);
	const struct dirent *e;
	size_t i;

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	e = page->entries.at;
	for (i = 0; i < page->entries.n; i++)
		if (!temp_name_is_reserved(e[i].name.ptr, e[i].name.len))
			break;
	if (i < page->entries.n || page->more || i == 0)
		s3_fail(s, S3_BucketNotEmpty,
			"%s is not empty; first delete all its keys, including "
			"those that end in a slash",
			s->at.top);
	else
		change_remove(
			req,
			api_request_own(req, s3_path_of(&s->at, e->name.ptr,
							e->name.len)),
			REMOVE_ALL, CHANGE_INTERNAL, on_upload_removed);
}

static void on_bucket_removed(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);

	if (code == -ENOTEMPTY)
		api_request_run(req,
				client_list(&(struct client_list){
					.path = s->at.top, .limit = 100 }),
				on_leftovers);
	else if (code == -EBUSY)
		s3_fail(s, S3_InvalidBucketState,
			"%s is a mount or contains one; remove the mount with "
			"`acached fs unmount`",
			s->at.top);
	else if (code == -EROFS)
		s3_fail(s, S3_InvalidBucketState,
			"%s is on a read-only mount; remove the mount with "
			"`acached fs unmount`",
			s->at.top);
	else if (code == -ENOENT)
		s3_fail(s, S3_NoSuchBucket, "%s was removed concurrently",
			s->at.top);
	else if (code)
		s3_fail_code(s, code);
	else
		s3_respond(s, 204);
}

void s3_delete_bucket(struct s3_request *s)
{
	change_remove(&s->base, s->at.top, REMOVE_DIRECTORY, 0,
		      on_bucket_removed);
}

/* ---- settings ---- */

/* The responses that S3 gives for an unconfigured bucket. */
static const struct bucket_setting {
	const char *argument;
	const char *root, *inside; /* the XML response, unless `error` is set */
	enum s3_error error;
} settings[] = {
	{ "accelerate", "AccelerateConfiguration", "", 0 },
	{ "cors", .error = S3_NoSuchCORSConfiguration },
	{ "encryption",
	  .error = S3_ServerSideEncryptionConfigurationNotFoundError },
	{ "lifecycle", .error = S3_NoSuchLifecycleConfiguration },
	{ "location", "LocationConstraint", "", 0 },
	{ "logging", "BucketLoggingStatus", "", 0 },
	{ "notification", "NotificationConfiguration", "", 0 },
	{ "object-lock", .error = S3_ObjectLockConfigurationNotFoundError },
	{ "ownershipControls", .error = S3_OwnershipControlsNotFoundError },
	{ "policy", .error = S3_NoSuchBucketPolicy },
	{ "policyStatus", "PolicyStatus", "<IsPublic>false</IsPublic>", 0 },
	{ "publicAccessBlock",
	  .error = S3_NoSuchPublicAccessBlockConfiguration },
	{ "replication", .error = S3_ReplicationConfigurationNotFoundError },
	{ "requestPayment", "RequestPaymentConfiguration",
	  "<Payer>BucketOwner</Payer>", 0 },
	{ "versioning", "VersioningConfiguration", "", 0 },
	{ "website", .error = S3_NoSuchWebsiteConfiguration },
};

void s3_get_bucket_setting(struct s3_request *s)
{
	const struct bucket_setting *at = settings;
	struct text t = { 0 };

	while (strcmp(at->argument, s->operation->needs) != 0)
		at++;
	if (at->error) {
		s3_fail(s, at->error,
			"acached does not support the bucket setting \"%s\"",
			at->argument);
		return;
	}
	s3_xml_begin(&t, at->root);
	text_add(&t, at->inside);
	s3_respond_xml(s, &t, at->root);
}
