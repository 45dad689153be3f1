/*
 * Parses responses from the JSON API of Google Cloud Storage: object metadata,
 * listing pages and errors.
 */
#pragma once

#include <jansson.h>

#include "ufs/http/keys.h"

/* The fields that the parser uses.  Requests need not select any others. */
#define GCS_OBJECT_FIELDS "name,size,generation,updated"
#define GCS_PAGE_FIELDS \
	"kind,nextPageToken,prefixes,items(" GCS_OBJECT_FIELDS ",timeDeleted)"

/* Returns the member `name` if it is a non-empty string, else NULL.  `object`
 * may be any JSON value, or NULL. */
const char *gcs_json_text(const json_t *object, const char *name);

/* Parses a non-negative decimal number.  Returns -1 if `text` is not one. */
int64_t gcs_number(const char *text);

/* Fills `st`.  Returns false unless `text` is the metadata of object `key`. */
bool gcs_json_object(const char *text, const char *key, struct ufs_stat *st);

/* Fills the empty listing `l`.  Returns false if `text` is not a valid page. */
bool gcs_json_page(const char *text, struct keys_listing *l);

/* Parses a bucket's metadata.  Any other text gives UFS_VERSIONING_UNKNOWN. */
enum ufs_versioning gcs_json_versioning(const char *text);

/* Whether this error comes from a bucket whose requesters pay. */
bool gcs_demands_project(int status, const char *body);

/* The properties of a request that affect the meaning of an error response. */
struct gcs_request_info {
	const char *key; /* of the object; NULL if none has to exist */
	bool anonymous;
};

/* Whether this is a 404 of the JSON API that does not say whether the object or
 * the bucket is missing.  fake-gcs-server sends these. */
bool gcs_json_is_ambiguous(int status, const char *body);

/* Sets `err` to the code, cause and fix for an error response.  The code is
 * -ENOENT only if the storage itself reports the object as missing, which may
 * be ambiguous.  Returns true if the error is transient. */
bool gcs_json_error(int status, const char *body,
		    const struct gcs_request_info *asked, struct err *err);
