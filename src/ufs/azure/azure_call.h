/*
 * The state of an Azure mount, and one request to the Azure Blob service.
 *
 * Requests carry the mount's credentials, and are retried by http_call.h.
 * http_op_read() sends Get Blob, http_op_head() sends Get Blob Properties, and
 * azure_op_list() sends List Blobs.  If an operation's `step` pointer is set,
 * it instead sends that HTTP call of a write (azure_step.h).
 */
#pragma once

#include "ufs/azure/azure_login.h"
#include "ufs/http/bearer.h"
#include "ufs/http/http_op.h"
#include "ufs/http/http_write.h"
#include "ufs/http/key_ranges.h"

struct azure {
	struct ufs ufs;
	struct azure_config config;
	struct http_storage http;
	struct key_ranges ranges;
	struct azure_login logins[AZURE_MAX_CREDENTIALS];
	struct azure_login *login; /* the current one */
	int64_t skew_s;            /* the server's clock minus ours */
};

struct azure_op {
	struct http_op http;
	struct azure *azure;
	struct azure_login *login; /* of the last request */
	/* The name of the requested blob, without a trailing slash.  Initially
	 * it is the mount's prefix followed by the request's path. */
	struct text key;
	struct http_step *step; /* the write request to send, or NULL */
	/* Optional; called for each header of a 200 response. */
	void (*on_metadata)(struct azure_op *op, const char *name,
			    const char *value);

	/* From the last response. */
	char reason[64];      /* x-ms-error-code, or "" */
	char copy_status[16]; /* x-ms-copy-status, or "" */
	struct keys_listing listing;

	/* Used by ufs_azure.c, and freed with the op. */
	struct keys_page page;
	struct text prefix;  /* of the last listing */
	struct text cursor;  /* cursor of a search that got an empty page */
	char *listing_error; /* error message of a rejected listing */

	/* private */
	struct text query; /* of a listing, or of a pinned read */
	bool pinned;
	struct bearer_use token;
	int64_t signed_s;   /* date of the last request */
	bool clock_adopted; /* already resent once because of clock skew */
	bool directory;     /* x-ms-resource-type is "directory" */
	bool marked;        /* the metadata marks the blob as a directory */
	char md5[32];       /* of the whole read, in base64, or "" */
};

static inline struct azure_op *azure_op_of(struct http_op *http)
{
	return container_of(http, struct azure_op, http);
}

/* http_op_answer() frees it. */
struct azure_op *azure_op_new(struct ufs *u, struct ufs_req *req,
			      ufs_done_fn done);

/* If `v` is pinned, addresses that version instead of the current blob. */
void azure_op_set_version(struct azure_op *op, const struct ufs_version *v);

/* Fills `listing` with a page of up to `limit` names that begin with `prefix`.
 * `cursor` is a cursor (keys.h), or NULL for the first page. */
void azure_op_list(struct azure_op *op, const char *cursor, unsigned limit,
		   http_op_fn then);

/* After a successful HEAD: whether the blob represents a directory. */
bool azure_op_found_directory(const struct azure_op *op);

/* Whether Azure would normalize this path in a URL, and so address a different
 * blob.  It turns backslashes into slashes, and drops the trailing dots of
 * each component. */
bool azure_is_rewritten(const char *path);

/* Whether the response rejects the credential itself, and not its rights. */
bool azure_op_is_unauthenticated(const struct azure_op *op);
