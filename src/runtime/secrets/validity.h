/*
 * This process's credentials that expire and do not renew themselves.
 *
 * The code that loads one registers its end here.  Workers and gateways report
 * the most urgent to the leader (cluster/agent.c), which warns the operator
 * (master/health/credentials.h).  Times are in seconds since 1970.  All
 * functions are thread-safe.
 */
#pragma once

#include <stdint.h>

#include "base/defs.h"

/* How long before its end each kind of credential is due for renewal. */
enum validity_notice {
	NOTICE_CA = 30 * 86400,
	NOTICE_CERTIFICATE = 14 * 86400,
	NOTICE_TOKEN = 7 * 86400,
	NOTICE_DELEGATION = 86400,
	NOTICE_SESSION = 3600, /* Kerberos tickets, session keys */
};

struct validity {
	char name[200];
	int64_t end;
};

/* Registers or replaces the credential of `owner`; an `end` of 0 removes it.
 * The name must have no secret.  A credential that is replaced at shorter
 * intervals than its notice is due only when it has half of the time left that
 * it had at its last renewal. */
void validity_set(const void *owner, int64_t end, enum validity_notice notice,
		  const char *name_format, ...) ATTR_PRINTF(4, 5);
void validity_clear(const void *owner);
/* Gets the credential that ends first among those that are due. */
bool validity_first_due(struct validity *out);
