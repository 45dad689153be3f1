/*
 * The server's side of "Negotiate" (RFC 4559) with Kerberos, in one step.  All
 * of it reads files, and so blocks: for the start, and for a pool.
 */
#pragma once

#include "base/err.h"

/* Whether the keytab has keys of a principal HTTP/HOST. */
int spnego_check_keytab(const char *keytab, struct err *err) MUST_CHECK;

/* Its strings are the caller's to free, also after a failure. */
struct spnego_client {
	char *principal; /* "yarn/node7@EXAMPLE.COM" */
	char *name;      /* "yarn" */
	char *reply;     /* in base64, which proves us to the client; or NULL */
};

/* `encoded` is what follows "Negotiate".  -EKEYREJECTED: it proves nobody, or
 * somebody of another realm than that of the service. */
int spnego_accept(const char *keytab, const char *encoded,
		  struct spnego_client *out, struct err *err) MUST_CHECK;

/* The user's name for a principal of the same realm as `service`, to be freed;
 * else NULL.  It does not block. */
char *spnego_name_of(const char *principal, const char *service);
