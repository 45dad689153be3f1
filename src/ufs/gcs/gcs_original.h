/*
 * Gives a new object the KMS key, type and metadata of the object that it
 * copies or edits (ufs/http/http_original.h).  Without an original, the
 * functions that add something do nothing.
 */
#pragma once

#include "ufs/gcs/gcs_step.h"

/* A request that sets any of these members has to repeat all of them. */
#define GCS_KEPT_MEMBERS                                                   \
	"cacheControl,contentDisposition,contentEncoding,contentLanguage," \
	"contentType,customTime,kmsKeyName,metadata,storageClass"

/* Sets x->original and x->kms_key from a response with those members. */
int gcs_original_take(struct gcs_write *x, const char *answer) MUST_CHECK;

/* Adds the KMS key to a request of the JSON API, as the parameter `name`. */
void gcs_original_add_key(struct http_step *s, const char *name);

/* Whether the headers of the XML API can carry all of the original. */
bool gcs_original_fits_headers(const struct gcs_write *x);
void gcs_original_add_headers(struct http_step *s);
