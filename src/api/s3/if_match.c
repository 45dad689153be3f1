/*
 * Implements If-Match for S3 writes and deletes.
 *
 * The gateway compares the ETag of the current version, and records that
 * version's ID.  The master then replaces or removes only that version.  Of
 * several requests with the same ETag, at most one therefore succeeds, even on
 * different hosts.
 */
#include <errno.h>

#include "api/s3/conditions.h"
#include "api/s3/write.h"

int s3_match_failed(struct s3_request *s)
{
	return s3_refuse(s, S3_PreconditionFailed,
			 "If-Match: the object's ETag does not match");
}

static void on_xattrs(struct api_request *req, int code,
		      const schema_xattr_array *xattrs, void *arg)
{
	struct s3_gateway_write *w = s3_write_of(req);
	const struct attr *found = &w->matched;
	const struct s3_conditions conditions = { .match = arg };

	if (code == -ESTALE || code == -ENOENT ||
	    (!code &&
	     s3_conditions_evaluate(&conditions, s3_etag_in(xattrs, found).text,
				    found->mtime_ns) != S3_MET))
		code = s3_match_failed(w->request);
	w->match_done(req, code);
}

void s3_match_version(struct s3_gateway_write *w, const struct attr *found,
		      const char *etags, api_request_fn done)
{
	struct api_request *req = &w->request->base;
	void *arg = (void *)(uintptr_t)etags;

	w->matched = *found;
	w->match_done = done;
	if (found->flags & ATTR_HAS_XATTRS)
		files_xattrs(req, &w->matched, on_xattrs, arg);
	else
		on_xattrs(req, 0, NULL, arg);
}

static void on_target(struct api_request *req, int code,
		      const struct files_found *f)
{
	struct s3_gateway_write *w = s3_write_of(req);

	if (code == -ENOENT)
		code = s3_refuse(w->request, S3_NoSuchKey,
				 "If-Match: there is no such key");
	if (code)
		w->match_done(req, code);
	else
		s3_match_version(w, &f->attr, w->if_match, w->match_done);
}

void s3_match_target(struct s3_gateway_write *w, api_request_fn done)
{
	w->match_done = done;
	if (w->if_match)
		s3_find(w->request, &w->request->at, 0, on_target);
	else
		done(&w->request->base, 0);
}
