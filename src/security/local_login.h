/*
 * The login of a program that has no secret, and gets its certificate from a
 * mountpoint (wire/local_certificate.h).
 *
 * A request has three steps.  Only local_login_ask() blocks, and it does not
 * use OpenSSL, so another thread may fork meanwhile.
 */
#pragma once

#include "security/login.h"
#include "wire/local_certificate.h"

/* The login has no certificate and no masters yet. */
struct login *local_login_new(const char *point);

/* Identifies the calling thread's effective uid, gid and groups. */
uint64_t local_login_account(void);

/* Free the result with free(). */
struct local_certificate *local_login_request(const struct login *l);
/*
 * Asks the mountpoint, and repeats that for up to `wait_ms` while it is busy or
 * has no leader.  Errors:
 * - -EAGAIN: the time is up.
 * - -EACCES: the request is refused.
 * - -ECANCELED: a signal has interrupted it.
 */
int local_login_ask(const struct login *l, struct local_certificate *request,
		    uint64_t wait_ms, struct err *err) MUST_CHECK;
/* Sets l->host and l->is_read_only, if the mountpoint tells them.  Like
 * local_login_ask(), it blocks and does not use OpenSSL. */
void local_login_ask_host(struct login *l);
/* Takes the certificate, and sets l->masters. */
int local_login_install(struct login *l, const struct local_certificate *reply,
			struct err *err) MUST_CHECK;
