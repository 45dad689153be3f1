/*
 * The state of a write operation on Azure Blob Storage, and of its steps.
 *
 * A step is one HTTP call within a write operation (http_write.h).
 */
#pragma once

#include "ufs/azure/azure_call.h"

/* The metadata header that stores the tag of a conditional write. */
#define AZURE_TAG_HEADER "x-ms-meta-acached_tag"

enum {
	AZURE_MAX_METADATA =
		HTTP_STEP_MAX_FIELDS - 5, /* The driver needs 5 headers. */
	AZURE_PROPERTIES = 6,
};

struct azure_write {
	struct http_write http;
	struct azure *azure;
	struct timer poll;
	const char *target;
	size_t id_bytes; /* length of another program's block IDs, or 0 */
	/* The source's metadata.  A copy that adds metadata must resend it. */
	struct http_field kept[AZURE_MAX_METADATA];
	size_t n_kept;
	bool kept_overflow;
	/* The encryption scope, type and so on of a put's original, or NULL. */
	char *properties[AZURE_PROPERTIES];
};

struct azure_step {
	struct http_step http;
	struct ufs_req req; /* only supplies the path to `op` */
	struct azure_op *op;
	bool slash;          /* address the blob "PATH/" */
	bool saves_metadata; /* save the response's metadata in `kept` */
	size_t id_bytes;     /* the write's value when the block was sent */
	char tag[HTTP_TAG_TEXT];
};

static inline struct azure_write *azure_write_of(const struct http_step *s)
{
	return container_of(s->write, struct azure_write, http);
}

static inline struct azure_step *azure_step_of(struct http_step *s)
{
	return container_of(s, struct azure_step, http);
}

static inline struct azure_op *azure_step_op(struct http_step *s)
{
	return azure_step_of(s)->op;
}

/* These restate a put's original.  Each block needs the encryption scope, and
 * the request that publishes the blob needs everything. */
void azure_step_add_scope(struct http_step *s);
void azure_step_add_original(struct http_step *s);

/* Starts a write operation.  http_write_end() frees it. */
struct azure_write *azure_write_new(struct ufs *u, struct ufs_write *w,
				    ufs_written_fn done);
