/*
 * Internal interface of the Google Cloud Storage driver: the state of a mount,
 * and the URL building, authorization and error handling that all of its
 * requests share.
 */
#pragma once

#include "ufs/gcs/gcs_config.h"
#include "ufs/gcs/gcs_identity.h"
#include "ufs/http/http_op.h"
#include "ufs/http/key_ranges.h"
#include "ufs/ufs_write.h"

enum { GCS_LEFT_UPLOADS = 256 };

/* A multipart upload that was still open when its put or stage ended. */
struct gcs_left_upload {
	uint64_t tag;
	char *key, *id; /* NULL in an unused entry */
};

struct gcs {
	struct ufs ufs;
	struct gcs_config config;
	struct gcs_identity identity;
	struct bearer *bearer;       /* NULL: requests are anonymous */
	struct bearer *write_bearer; /* supplies tokens with write scope */
	struct http_storage http;
	struct key_ranges ranges;
	uint64_t no_multipart_until_ms; /* after the server has refused one */
	bool multipart_works;           /* One has been completed since then. */
	/* The oldest entry is overwritten. */
	struct gcs_left_upload left[GCS_LEFT_UPLOADS];
	size_t next_left;
};

struct gcs_op {
	struct http_op http;
	struct gcs *gcs;
	struct text key; /* the mount's prefix and the request's path */
	bool listing;    /* the URL is not that of an existing object */
	struct ufs_version pinned; /* the generation to read, or empty */
	struct bearer *bearer;     /* one of the mount's two */
	struct bearer_use token;
	bool xml;             /* The URL belongs to the XML API. */
	bool billed;          /* The last request named a project to bill. */
	http_op_fn confirmed; /* set by gcs_op_confirm() while it lists */
};

void gcs_op_init(struct gcs_op *op, struct ufs *u,
		 const struct http_op_ops *ops, struct ufs_req *req,
		 ufs_done_fn done);
void gcs_op_close(struct gcs_op *op);

/* Resets the URL.  gcs_op_add_param() can append to `query` afterwards. */
void gcs_op_set_url(struct gcs_op *op, bool listing, const char *query);
void gcs_op_add_param(struct gcs_op *op, const char *name, const char *value,
		      size_t len);
/* Requests the object's metadata with http_op_document(). */
void gcs_op_get_metadata(struct gcs_op *op, http_op_fn then);
/* Likewise for the bucket's versioning state. */
void gcs_op_get_bucket(struct gcs_op *op, http_op_fn then);
/* Passes the result of the call that has just ended to `then`.  If -ENOENT may
 * also mean a missing bucket, a listing decides that first. */
void gcs_op_confirm(struct gcs_op *op, int rv, http_op_fn then);
/* Returns the body of the completed response. */
const char *gcs_op_document(const struct gcs_op *op);

/* Returns the body of the error response. */
const char *gcs_op_refusal(const struct gcs_op *op);

/* Callbacks for struct http_op_ops. */
void gcs_op_send(struct http_call *c);
void gcs_op_on_error(struct http_call *c);
int gcs_op_explain(struct http_call *c, int rv);
void gcs_op_cancel_wait(struct http_op *http);
/* Ends the call if the response was parsed (`parsed`), else retries it. */
void gcs_op_end_document(struct http_call *c, bool parsed);

/* The operations of ufs_ops, in gcs_lookup.c and gcs_read.c. */
void gcs_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
void gcs_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
void gcs_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
extern const struct ufs_write_ops gcs_writes; /* gcs_write.c */
