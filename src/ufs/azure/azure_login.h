/*
 * The credentials of an open Azure mount, of which one is current.
 *
 * The next one takes over if the storage refuses anonymous access, or if the
 * current one cannot get its first token.  An identity that has had a token
 * stays, whatever the storage answers.  If the last one gets no token either,
 * the next request begins with the first again.
 */
#pragma once

#include "ufs/azure/azure_config.h"

struct azure;

struct azure_login {
	struct azure *azure;
	const struct azure_credential *credential;
	struct azure_signer *signer; /* NULL without an account key */
	struct bearer *bearer;       /* NULL without OAuth tokens */
	int64_t sas_end_s;           /* 0 if it is not known */

	/* private */
	struct login_process *cli;
	uint64_t cli_seen;
	uint64_t opened_ms;
	bool was_absent; /* Its token service may just be starting. */
};

/* Sets `logins` and `login`, after the rest of `a`.  Sends no request. */
void azure_logins_open(struct azure *a, const char *ca_file);
void azure_logins_close(struct azure *a);

/* The storage has denied a request of `l`.  Returns true if it should be sent
 * again.  Otherwise adds to `err` which variables are or could be used. */
bool azure_login_denied(struct azure_login *l, struct err *err);
/* Adds to `err` why a variable has no effect, if there is such a variable. */
void azure_login_explain(const struct azure *a, struct err *err);
