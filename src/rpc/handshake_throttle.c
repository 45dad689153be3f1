/*
 * Throttles wrong secrets in a server's handshakes
 * (runtime/secrets/throttle.h).
 *
 * A user may have chosen a weak secret.  Such a pre-shared key is not even
 * checked while its name is throttled at the client's address.  That client
 * gets -EAGAIN, and retries.
 *
 * A cluster key cannot be guessed, and all its holders on a host look alike.
 * So it is always checked, and only the refusal is delayed.  A process with the
 * right key never waits, whatever its neighbours send.
 */
#include "rpc/handshake.h"

#include <errno.h>
#include <stdio.h>

#include "runtime/secrets/throttle.h"
#include "security/credential.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

#define KEY_ACCOUNT "" /* no pre-shared key has this name */

struct handshake_attempt {
	struct throttle *throttle;
	struct throttle_attempt attempt;
	char local_source[24];
};

/* On a unix socket, each uid is a source. */
static void handshake_attempt_init(struct handshake_attempt *a,
				   const struct conn *c, const char *account)
{
	snprintf(a->local_source, sizeof(a->local_source), "uid %u",
		 c->peer.uid);
	a->throttle = c->ops->throttle(c->owner);
	a->attempt = (struct throttle_attempt){
		.address = c->peer.local ? a->local_source : c->peer.address,
		.account = account,
		.now_ms = loop_now_ms(c->loop),
	};
}

static void handshake_note_failure(const struct conn *c, const char *account)
{
	struct handshake_attempt a;

	handshake_attempt_init(&a, c, account);
	if (throttle_note_failure(a.throttle, &a.attempt))
		log_warn("throttling wrong secrets", "peer=\"%s\"",
			 c->peer.address);
}

bool handshake_throttle_psk(void *conn, const char *name,
			    enum credential_psk_event event)
{
	struct conn *c = conn;
	struct handshake_attempt a;

	handshake_attempt_init(&a, c, name);
	if (event == CREDENTIAL_PSK_OFFERED)
		return throttle_wait_ms(a.throttle, &a.attempt) == 0;
	if (event == CREDENTIAL_PSK_WRONG)
		handshake_note_failure(c, name);
	else
		throttle_note_success(a.throttle, &a.attempt);
	return true;
}

static void handshake_on_delayed_refusal(struct timer *t)
{
	struct conn *c = container_of(t, struct conn, timer);
	const struct err why = c->err;

	handshake_note_failure(c, KEY_ACCOUNT);
	handshake_refuse(c, why.code, why.msg);
}

void handshake_refuse_key(struct conn *c, const char *reason)
{
	struct handshake_attempt a;
	uint64_t wait_ms = 0;

	if (c->ops->throttle) {
		handshake_attempt_init(&a, c, KEY_ACCOUNT);
		wait_ms = throttle_wait_ms(a.throttle, &a.attempt);
		if (!wait_ms)
			handshake_note_failure(c, KEY_ACCOUNT);
	}
	if (!wait_ms) {
		handshake_refuse(c, -EACCES, reason);
		return;
	}
	c->phase = CONN_REFUSING;
	err_set(&c->err, -EACCES, "%s", reason);
	loop_timer_stop(&c->timer);
	loop_timer_start(c->loop, &c->timer, wait_ms,
			 handshake_on_delayed_refusal);
}
