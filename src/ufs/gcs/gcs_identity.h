/*
 * Who a mount is to Google Cloud, from the first place that tells:
 *
 *	options of the mount; GOOGLE_APPLICATION_CREDENTIALS; gcloud's
 *	application default credentials; the metadata server; nobody
 *
 * A token is good to whoever gets it.  So a storage that is not Google's is
 *shown the identity of the process only if gs.auth asks for that, and the
 *default metadata server is never asked for it.
 */
#pragma once

#include <jansson.h>

#include "ufs/http/bearer.h"
#include "ufs/ufs_option.h"

/* With neither credentials nor a metadata server it is nobody. */
struct gcs_identity {
	json_t *credentials;
	char *file; /* has them, and is read again for each token; or NULL */
	char *oauth_url; /* replaces the token server that they name; or NULL */
	char *metadata_url;
};

/* Reads files, but asks nobody.  To be closed after a failure too. */
int gcs_identity_find(struct gcs_identity *id, const struct ufs_options *o,
		      bool google, struct err *err) MUST_CHECK;
void gcs_identity_close(struct gcs_identity *id);

/* The make() of bearer.h, for a `struct gcs_identity` that is somebody. */
int gcs_identity_ask(void *identity, struct bearer_request *q, struct err *err);
/* The same, of a token that may write too. */
int gcs_identity_ask_to_write(void *identity, struct bearer_request *q,
			      struct err *err);
