/*
 * The S3 operations DeleteObject and DeleteObjects.
 *
 * The first pass removes files.  Each is looked up with the user's permissions,
 * and the removals are pipelined so that the journal can group-commit them.
 * The second pass handles directories, one key at a time: those that the keys
 * name, and those that have become empty (prune.h).  It takes the keys in
 * descending order, so that a directory comes after everything below it.
 *
 * Deleting a missing key succeeds, unless the request has a condition.  The key
 * "a" never removes a directory, and "a/" removes only a directory.  A
 * non-empty directory only loses its S3 metadata.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/files/owner.h"
#include "api/request/accounting.h"
#include "api/s3/prune.h"
#include "api/s3/routes.h"

enum { KEYS_MAX = 1000, DOCUMENT_MAX = 4 << 20, REMOVALS_MAX = 32 };

struct delete_key {
	const char *key;
	size_t position;             /* in the request */
	const char *etags;           /* from If-Match or <ETag>, or NULL */
	struct s3_location location; /* has no path if the key is invalid */
	bool is_removed;             /* by this request */
	enum s3_error error;
	const char *why; /* the message for `error` */
};

struct delete_op {
	struct s3_prune prune;
	struct delete_key *keys;
	size_t n_keys, at;
	const struct files_found *found; /* lookup of keys[at] */
	unsigned removals;               /* removals in flight */
	bool awaits_removal;             /* resume at the next reply */
	bool quiet;
	void (*respond)(struct delete_op *d);
};

struct key_removal {
	struct cluster_call call;
	struct delete_op *op;
	struct delete_key *key;
};

static struct delete_op *delete_op_of(struct api_request *req)
{
	return s3_of(req)->state;
}

static void key_refuse(struct delete_key *k, enum s3_error error,
		       const char *why)
{
	k->error = error;
	k->why = why;
}

/* Records the result for a key.  After an error, req->err holds the message. */
static void key_end(struct api_request *req, struct delete_key *k, int code)
{
	k->is_removed = !code;
	if (k->etags && code == ERR_CHANGED)
		code = s3_match_failed(s3_of(req));
	else if (k->etags && (code == -ENOENT || code == -ESTALE ||
			      code == -ENOTDIR || code == -EISDIR))
		code = s3_refuse(s3_of(req), S3_NoSuchKey,
				 "If-Match: there is no such key");
	if (code && code != -ENOENT && code != -ESTALE && code != -ENOTDIR &&
	    code != -EISDIR && code != -ENOTEMPTY)
		key_refuse(k, s3_error_for(s3_of(req), code),
			   api_request_own(req, mem_str(req->err.msg)));
}

static void key_find(struct api_request *req, const struct delete_key *k,
		     files_found_fn done)
{
	files_find(req,
		   &(struct files_query){ .path = k->location.path,
					  .parent_access = W_OK,
					  .link = true },
		   done);
}

/* Checks that the user may remove the entry, and that it meets the
 * condition. */
static void key_check(struct api_request *req, int code,
		      const struct files_found *f, api_request_fn done)
{
	struct delete_op *d = delete_op_of(req);
	const char *etags = d->keys[d->at].etags;

	d->found = f;
	if (!code)
		code = owner_check_sticky(req, &f->parent, &f->attr, f->path);
	if (!code && etags)
		s3_match_version(&d->prune.w, &f->attr, etags, done);
	else
		done(req, code);
}

/* ---- directories (callbacks in reverse order) ---- */

static void directories_next(struct api_request *req, int code);

static void on_pruned(struct api_request *req, int)
{
	delete_op_of(req)->at++;
	s3_write_later(s3_write_of(req), directories_next);
}

/* Whether `b` was removed from the directory that contained `a`. */
static bool keys_are_siblings(const struct delete_key *a,
			      const struct delete_key *b)
{
	const size_t len =
		(size_t)(strrchr(a->location.path, '/') - a->location.path) + 1;

	return b->is_removed &&
	       strncmp(a->location.path, b->location.path, len) == 0 &&
	       !strchr(b->location.path + len, '/');
}

static void prune_above(struct api_request *req)
{
	struct delete_op *d = delete_op_of(req);
	const struct delete_key *k = &d->keys[d->at];

	if (!k->is_removed ||
	    (d->at + 1 < d->n_keys && keys_are_siblings(k, k + 1)))
		on_pruned(req, 0);
	else
		s3_prune(&d->prune, k->location.path, on_pruned);
}

static void on_directory_removed(struct api_request *req, int code)
{
	struct delete_op *d = delete_op_of(req);

	key_end(req, &d->keys[d->at], code);
	prune_above(req);
}

static void on_metadata_cleared(struct api_request *req, int code, const void *)
{
	struct delete_op *d = delete_op_of(req);

	if (code && code != -ENODATA)
		on_directory_removed(req, code);
	else
		change_remove(req, d->keys[d->at].location.path,
			      REMOVE_DIRECTORY, 0, on_directory_removed);
}

/* The metadata is removed first, so that a concurrent delete of the directory's
 * last key also prunes the directory. */
static void directory_clear_metadata(struct api_request *req, int code)
{
	const struct files_found *f = delete_op_of(req)->found;
	const struct xattr meta = {
		.name = { S3_META_XATTR, strlen(S3_META_XATTR) },
	};

	if (code || !(f->attr.flags & ATTR_HAS_XATTRS))
		on_metadata_cleared(req, code, NULL);
	else
		api_request_run(
			req,
			client_set_xattr((struct client_at){ f->attr.id, "" },
					 meta, XATTR_REMOVE),
			on_metadata_cleared);
}

static void on_directory_found(struct api_request *req, int code,
			       const struct files_found *f)
{
	key_check(req, !code && !S_ISDIR(f->attr.mode) ? -ENOTDIR : code, f,
		  directory_clear_metadata);
}

static void directories_next(struct api_request *req, int)
{
	struct delete_op *d = delete_op_of(req);
	const struct delete_key *k = &d->keys[d->at];

	if (d->at == d->n_keys)
		d->respond(d);
	else if (!k->error && k->location.directory)
		key_find(req, k, on_directory_found);
	else
		prune_above(req);
}

static int keys_descending(const void *a, const void *b)
{
	const struct delete_key *x = a, *y = b;

	return strcmp(y->key, x->key);
}

/* ---- files ---- */

static void files_next(struct api_request *req, int code);

static void on_file_removed(struct cluster_call *call, int code, const void *)
{
	struct key_removal *r = container_of(call, struct key_removal, call);
	struct delete_op *d = r->op;
	struct api_request *req = &d->prune.w.request->base;

	if (code)
		req->err = call->err;
	key_end(req, r->key, code);
	free(r);
	d->removals--;
	if (d->awaits_removal)
		files_next(req, 0);
}

static void file_remove(struct api_request *req, int code)
{
	struct delete_op *d = delete_op_of(req);
	const struct files_found *f = d->found;
	struct delete_key *k = &d->keys[d->at++];
	struct key_removal *r;

	if (code) {
		key_end(req, k, code);
	} else {
		r = mem_alloc(sizeof(*r));
		r->op = d;
		r->key = k;
		d->removals++;
		client_run(req->api->client, &r->call,
			   client_remove_version(
				   (struct client_at){ f->parent.id, f->rest },
				   k->etags ? f->attr.id : 0),
			   on_file_removed);
	}
	s3_write_later(&d->prune.w, files_next);
}

static void on_file_found(struct api_request *req, int code,
			  const struct files_found *f)
{
	key_check(req,
		  !code && S_ISDIR(f->attr.mode) &&
				  delete_op_of(req)
					  ->keys[delete_op_of(req)->at]
					  .etags
			  ? -EISDIR
			  : code,
		  f, file_remove);
}

static void files_next(struct api_request *req, int)
{
	struct delete_op *d = delete_op_of(req);
	struct delete_key *k;

	for (; d->at < d->n_keys; d->at++) {
		k = &d->keys[d->at];
		if (!k->error && !k->location.path &&
		    s3_locate_key(s3_of(req), k->key, &k->location))
			key_end(req, k, -EBADMSG);
		if (!k->error && !k->location.directory)
			break;
	}
	d->awaits_removal = d->at < d->n_keys ? d->removals == REMOVALS_MAX
					      : d->removals > 0;
	if (d->awaits_removal)
		return;
	if (d->at < d->n_keys) {
		key_find(req, &d->keys[d->at], on_file_found);
		return;
	}
	d->at = 0;
	qsort(d->keys, d->n_keys, sizeof(*d->keys), keys_descending);
	directories_next(req, 0);
}

/* ---- DeleteObject ---- */

static void single_respond(struct delete_op *d)
{
	if (d->keys->error)
		s3_fail(d->prune.w.request, d->keys->error, "%s", d->keys->why);
	else
		s3_respond(d->prune.w.request, 204);
}

void s3_delete_object(struct s3_request *s)
{
	struct delete_op *d = s3_write_begin(s, sizeof(*d));

	d->respond = single_respond;
	d->keys = api_request_own(&s->base, mem_alloc(sizeof(*d->keys)));
	d->keys->key = s->at.key;
	d->keys[d->n_keys++].location = s->at;
	if (s3_write_check_matching(&d->prune.w)) {
		s3_fail_code(s, -EBADMSG);
		return;
	}
	d->keys->etags = d->prune.w.if_match;
	files_next(&s->base, 0);
}

/* ---- DeleteObjects ---- */

static int keys_by_position(const void *a, const void *b)
{
	const struct delete_key *x = a, *y = b;

	return (x->position > y->position) - (x->position < y->position);
}

static void batch_respond(struct delete_op *d)
{
	const struct delete_key *k;
	struct text t = { 0 };

	qsort(d->keys, d->n_keys, sizeof(*d->keys), keys_by_position);
	s3_xml_begin(&t, "DeleteResult");
	for (k = d->keys; k < d->keys + d->n_keys; k++) {
		if (k->location.path)
			api_account_item(
				&d->prune.w.request->base, k->location.path,
				k->error ? s3_error_status(k->error) : 204);
		if (!k->error && d->quiet)
			continue;
		text_add(&t, k->error ? "<Error>" : "<Deleted>");
		s3_xml_add(&t, "Key", k->key);
		if (k->error) {
			s3_xml_add(&t, "Code", s3_error_name(k->error));
			s3_xml_add(&t, "Message", k->why);
		}
		text_add(&t, k->error ? "</Error>" : "</Deleted>");
	}
	s3_write_respond(&d->prune.w, &t, "DeleteResult");
}

/* Keys beyond KEYS_MAX are only counted; they all share one spare slot. */
static void on_delete_element(void *owner, const struct xml_element *e)
{
	static const char inside[] = "Delete/Object/";
	struct delete_op *d = owner;
	struct delete_key *k =
		&d->keys[d->n_keys < KEYS_MAX ? d->n_keys : KEYS_MAX];
	const char *name;

	if (strcmp(e->path, "Delete/Quiet") == 0)
		d->quiet = strcmp(e->text, "true") == 0;
	else if (strcmp(e->path, "Delete/Object") == 0)
		k->position = d->n_keys++;
	if (strncmp(e->path, inside, strlen(inside)) != 0)
		return;
	name = e->path + strlen(inside);
	if (strcmp(name, "Key") == 0)
		k->key = api_request_own(&d->prune.w.request->base,
					 mem_str(e->text));
	else if (strcmp(name, "ETag") == 0)
		k->etags = api_request_own(&d->prune.w.request->base,
					   mem_str(e->text));
	else if (strcmp(name, "VersionId") != 0)
		key_refuse(k, S3_NotImplemented,
			   "the only supported delete condition is <ETag>");
	else if (e->len && strcmp(e->text, "null") != 0)
		key_refuse(k, S3_NoSuchVersion,
			   "object versioning is not supported");
}

static void on_keys_read(struct api_request *req, int code)
{
	struct delete_op *d = delete_op_of(req);
	bool well_formed = d->n_keys > 0 && d->n_keys <= KEYS_MAX;
	size_t i;

	for (i = 0; well_formed && i < d->n_keys; i++)
		well_formed = d->keys[i].key && d->keys[i].key[0];
	if (!code && !well_formed)
		code = s3_refuse(
			s3_of(req), S3_MalformedXML,
			"<Delete> must list 1 to %d objects, each with a key",
			KEYS_MAX);
	if (code) {
		s3_write_fail(&d->prune.w, code);
		return;
	}
	s3_write_start_keepalive(&d->prune.w);
	files_next(req, 0);
}

void s3_delete_objects(struct s3_request *s)
{
	struct delete_op *d = s3_write_begin(s, sizeof(*d));

	d->respond = batch_respond;
	d->keys = api_request_own(&s->base,
				  mem_array(KEYS_MAX + 1, sizeof(*d->keys)));
	s3_read_xml(&d->prune.w, DOCUMENT_MAX, false, on_delete_element,
		    on_keys_read);
}
