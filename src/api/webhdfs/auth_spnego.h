/*
 * The server side of Kerberos authentication over HTTP ("Negotiate", RFC 4559),
 * in a single round trip.
 *
 * These functions read files and so may block.  Call them at startup or from
 * the thread pool.
 */
#pragma once

#include "base/err.h"

/* Checks that the keytab has keys for a principal HTTP/HOST. */
int spnego_check_keytab(const char *keytab, struct err *err) MUST_CHECK;

/* The caller frees the strings, even after a failure. */
struct spnego_client {
	char *principal; /* "yarn/node7@EXAMPLE.COM" */
	char *name;      /* "yarn" */
	char *reply;     /* base64 token for mutual authentication, or NULL */
};

/* Verifies `encoded`, the text after "Negotiate" in the header.  Returns
 * -EKEYREJECTED if it is invalid, or if the client is not in the realm of the
 * service. */
int spnego_accept(const char *keytab, const char *encoded,
		  struct spnego_client *out, struct err *err) MUST_CHECK;

/* Maps a principal to a user name, which the caller frees.  Returns NULL if the
 * principal is not in the realm of `service`.  Does not block. */
char *spnego_name_of(const char *principal, const char *service);
