/*
 * Finds the credentials of a Google Cloud Storage mount.  The first of these
 * sources that has credentials wins; without any, access is anonymous:
 *
 *	1. the mount options
 *	2. GOOGLE_APPLICATION_CREDENTIALS
 *	3. gcloud's application default credentials
 *	4. the metadata server
 *
 * Any server that receives a token can reuse it.  Therefore, if the endpoint is
 * not Google's, the credentials of the process are used only when gs.auth
 * requests them, and the default metadata server is never contacted.
 */
#pragma once

#include <jansson.h>

#include "ufs/http/bearer.h"
#include "ufs/ufs_option.h"

/* Access is anonymous if both `credentials` and `metadata_url` are NULL. */
struct gcs_identity {
	json_t *credentials;
	char *file; /* credentials file, reloaded for each token; or NULL */
	char *oauth_url; /* overrides the credentials' token server; or NULL */
	char *metadata_url;
};

/* Reads files, but makes no network request.  Close `id` even on failure. */
int gcs_identity_find(struct gcs_identity *id, const struct ufs_options *o,
		      bool google, struct err *err) MUST_CHECK;
void gcs_identity_close(struct gcs_identity *id);

/* Returns the project that Google's libraries would bill, or NULL.  The text is
 * valid until the next token request. */
const char *gcs_identity_quota_project(const struct gcs_identity *id);

/* The make() callback of bearer.h, for a read-only token.  `identity` is a
 * struct gcs_identity that is not anonymous. */
int gcs_identity_read_token(void *identity, struct bearer_request *q,
			    struct err *err);
/* The same for a read-write token. */
int gcs_identity_write_token(void *identity, struct bearer_request *q,
			     struct err *err);
