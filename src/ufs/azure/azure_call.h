/*
 * The calls to the Blob service that a mount makes, each authorised in
 * the mount's way and tried again as http_call.h does: Get Blob by
 * http_op_read(), Get Blob Properties by http_op_head(), and List Blobs.  With
 * a `step` it is one of those that write.
 */
#pragma once

#include "ufs/azure/azure_config.h"
#include "ufs/http/bearer.h"
#include "ufs/http/http_op.h"
#include "ufs/http/http_write.h"
#include "ufs/http/keys.h"

struct azure {
	struct ufs ufs;
	struct azure_config config;
	struct http_storage http;
	struct azure_signer *signer; /* with a key */
	struct bearer *bearer;       /* with an identity */
	int64_t skew_s;              /* the storage's clock less ours */
};

struct azure_op {
	struct http_op http;
	struct azure *azure;
	/* The name of the blob that is asked for: at first the request's path
	 * behind the mount's prefix.  It has no slash at its end. */
	struct text key;
	struct http_step *step; /* NULL, or what is sent to that blob */
	/* NULL, or gets the metadata in a success: header name and value. */
	void (*on_metadata)(struct azure_op *op, const char *name,
			    const char *value);

	/* the last answer */
	char reason[64];      /* x-ms-error-code, or "" */
	char copy_status[16]; /* x-ms-copy-status, or "" */
	struct keys_listing listing;

	/* These are the driver's, and are freed with the op. */
	struct keys_page page;
	struct text prefix; /* of the last listing */
	struct text place;  /* where a search goes on behind an empty page */
	char *refusal;      /* the sentence of a listing that was refused */

	/* private */
	struct text query; /* of a listing */
	struct bearer_use token;
	int64_t signed_s;   /* the date that the last request had */
	bool clock_adopted; /* it has been sent again for its date */
	bool directory;     /* the account says that the blob is one */
	bool marked;        /* the blob's metadata says so */
	char md5[32];       /* of all the bytes of a read, in base64, or "" */
};

static inline struct azure_op *azure_op_of(struct http_op *http)
{
	return container_of(http, struct azure_op, http);
}

/* http_op_answer() frees it. */
struct azure_op *azure_op_new(struct ufs *u, struct ufs_req *req,
			      ufs_done_fn done);

/* Fills `listing` with a page of up to `limit` names that begin with `prefix`.
 * `place` is a text of keys.h, or NULL for the first page. */
void azure_op_list(struct azure_op *op, const char *place, unsigned limit,
		   http_op_fn then);

/* Whether the blob that a HEAD has found stands for a directory. */
bool azure_op_found_directory(const struct azure_op *op);

/* In the path of a URL Azure takes a backslash for a slash, and drops dots at
 * the end of a component: a request would find the blob of another name. */
bool azure_is_rewritten(const char *path);
