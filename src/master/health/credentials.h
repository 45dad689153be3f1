/*
 * Lists the credentials that are due for renewal (runtime/secrets/validity.h):
 * those of this master and of the processes that report to it, the CA, and join
 * tokens.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "master/state/state.h"

#define CREDENTIALS_LISTED 8

/* All zeros is empty. */
struct due_credentials {
	/* Those that end first, in that order. */
	struct due_credential {
		int64_t end;
		char text[400]; /* says what ends, where and when */
	} at[CREDENTIALS_LISTED];
	size_t n, n_expired;

	uint64_t token;  /* the join token that ends first, as far as known */
	uint64_t cursor; /* of the search for it, which takes many updates */
};

void due_credentials_update(struct due_credentials *d, const struct master *m);
