#include "rpc/handshake.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cluster_id.h"
#include "runtime/secrets/secret.h"
#include "security/credential.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

/* How often an established connection looks for a change of the credential. */
#define RECHECK_MS 1000

const char *rpc_role_name(enum rpc_role role)
{
	static const char *const names[] = {
		[RPC_CLIENT] = "client",
		[RPC_MASTER] = "master",
		[RPC_WORKER] = "worker",
		[RPC_FUSE] = "fuse",
	};

	return role > 0 && (size_t)role < ARRAY_SIZE(names) ? names[role]
							    : "peer";
}

struct fixed_buffer {
	uint8_t *to;
	size_t len;
};

static int put_fixed(void *data, const char *bytes, size_t len)
{
	struct fixed_buffer *b = data;

	memcpy(b->to + b->len, bytes, len);
	b->len += len;
	return 0;
}

static bool is_known(const uint8_t cluster[16])
{
	static const uint8_t none[16];

	return memcmp(cluster, none, sizeof(none)) != 0;
}

static size_t encode_hello(const struct rpc_identity *me, const uint8_t *nonce,
			   bool prove, bool local, uint8_t *out)
{
	const struct hello hello = {
		.version = RPC_VERSION,
		/* An older server would refuse us with nothing but numbers.
		 * This way it answers, and check() names its release. */
		.oldest = 1,
		.role = me->role,
		.cluster = { me->cluster, is_known(me->cluster) ? 16 : 0 },
		.nonce = { nonce, CONN_NONCE_LEN },
		.prove = prove,
		.lz4 = true,
		.lanes = me->lanes,
		.session = me->session,
		.node = me->node,
		.tls = true,
		.clear_payloads = me->clear_payloads,
		.own_rights = me->credential && !me->key,
		.psk = me->credential && credential_is_psk(me->credential),
		.local = local,
	};
	struct fixed_buffer b = { out, 0 };
	msgpack_packer packer;

	msgpack_packer_init(&packer, &b, put_fixed);
	hello_encode(&hello, &packer);
	return b.len;
}

size_t handshake_hello(const struct rpc_identity *me, const uint8_t *nonce,
		       bool prove, uint8_t *out)
{
	return encode_hello(me, nonce, prove, false, out);
}

void handshake_send_hello(struct conn *c, bool prove)
{
	uint8_t nonce[CONN_NONCE_LEN], said[CONN_HELLO_MAX];
	msgpack_packer body;
	struct out *o = conn_begin(c, FRAME_HELLO, 0, 0, &body);
	struct rpc_identity me = *c->me;
	size_t len;

	me.credential = c->credential;
	if (c->server)
		me.session = c->session;
	secret_random(nonce, sizeof(nonce));
	len = encode_hello(&me, nonce, prove, c->peer.local, said);
	body.callback(body.data, (char *)said, len);
	conn_finish(c, o);
}

/* The peer belongs to another cluster than `me->joined`.  A worker accepts one
 * that was restored from its own.  Its error is not final, so its calls go on
 * as if that master were down. */
static int check_other_cluster(const struct rpc_identity *me,
			       const struct hello *h, struct err *err)
{
	if (me->role != RPC_WORKER)
		return err_set(err, -ESTALE,
			       "the cluster was recreated: unmount and mount "
			       "it again");
	if (h->role != RPC_MASTER ||
	    cluster_id_is_restored_from(h->cluster.ptr, me->joined))
		return 0;
	return err_set(err, -EXDEV,
		       "the master belongs to another cluster than the "
		       "worker's data");
}

static int check(const struct rpc_identity *me, const struct hello *h,
		 struct err *err)
{
	if (h->version < RPC_OLDEST_VERSION)
		return err_set(err, -EPROTO,
			       "the %s runs release " REFUSED_RELEASE
			       " or older: upgrade it to " OLDEST_RELEASE
			       " first, or stop it and start it again with "
			       "release " PACKAGE_VERSION,
			       rpc_role_name((enum rpc_role)h->role));
	if (h->oldest > RPC_VERSION)
		return err_set(err, -EPROTO,
			       "incompatible protocol versions: %u to %u "
			       "offered, %u to %u supported",
			       h->oldest, h->version, RPC_OLDEST_VERSION,
			       RPC_VERSION);
	if (h->nonce.len != CONN_NONCE_LEN ||
	    (h->cluster.len != 0 && h->cluster.len != 16))
		return err_set(err, -EPROTO, "invalid handshake message");
	if (h->cluster.len && is_known(me->cluster) &&
	    memcmp(h->cluster.ptr, me->cluster, 16) != 0)
		return err_set(
			err, -EPROTO,
			"the two processes belong to different clusters");
	if (h->cluster.len && me->joined && is_known(me->joined) &&
	    memcmp(h->cluster.ptr, me->joined, 16) != 0)
		return check_other_cluster(me, h, err);
	return 0;
}

/* Returns the claimed role, unless the principal `p` is not entitled to it.
 * `p` is NULL for an administrator, and before authentication. */
static enum rpc_role entitled_role(uint32_t role, const struct principal *p)
{
	if (!p || p->role == PRINCIPAL_ADMIN)
		return (enum rpc_role)role;
	if (role == RPC_MASTER ||
	    (role == RPC_WORKER && p->role != PRINCIPAL_WORKER))
		return RPC_CLIENT;
	return (enum rpc_role)role;
}

/* Replaces everything that an earlier hello has said. */
static int take_hello(struct conn *c, const struct hello *h, struct err *err)
{
	struct rpc_peer *peer = &c->peer;
	int rv = 0;

	peer->role = entitled_role(h->role, peer->principal);
	peer->node = h->node;
	if (c->ops->check)
		rv = c->ops->check(c->owner, peer, err);
	if (!rv)
		rv = check(c->me, h, err);
	if (rv)
		return rv;
	peer->lanes = h->lanes;
	peer->session = h->session;
	memset(peer->cluster, 0, 16);
	if (h->cluster.len)
		memcpy(peer->cluster, h->cluster.ptr, 16);
	return 0;
}

bool handshake_trusts(const struct peer_credentials *peer)
{
	return peer->local && (peer->uid == 0 || peer->uid == geteuid());
}

/* -EAGAIN is no fault: the process has no certificate yet. */
void handshake_refuse(struct conn *c, int code, const char *reason)
{
	const struct failure failure = { { reason, strlen(reason) } };
	msgpack_packer body;
	struct out *o = conn_begin(c, FRAME_REFUSED, 0, (uint32_t)-code, &body);

	/* A client's calls fail with the reason, and their caller reports it.
	 */
	if (c->server && code != -EAGAIN)
		log_warn("connection refused",
			 "peer=\"%s\" role=%s reason=\"%s\"", c->peer.address,
			 rpc_role_name(c->peer.role), reason);
	failure_encode(&failure, &body);
	conn_finish(c, o);
	c->refused_here = true;
	conn_close(c, code, "%s", reason);
}

/* ---- established connections ---- */

static void on_recheck(struct timer *t);

/* All connections of a loop share one wake-up. */
static void schedule_recheck(struct conn *c)
{
	loop_timer_start(c->loop, &c->timer,
			 RECHECK_MS - loop_now_ms(c->loop) % RECHECK_MS,
			 on_recheck);
}

/* The connection ends as if it had broken, so its calls are retried.  The next
 * handshake decides whether the peer is refused: it may have a new certificate.
 */
static void on_recheck(struct timer *t)
{
	struct conn *c = container_of(t, struct conn, timer);
	struct credential *credential = c->credential;
	const uint64_t generation = credential_generation(credential);
	struct err err = { 0 };
	int rv = 0;

	if (generation != c->generation)
		rv = credential_recheck_peer(credential, c->verified, &err);
	c->generation = generation;
	if (!rv) {
		schedule_recheck(c);
		return;
	}
	log_info("connection closed because its peer is no longer allowed",
		 "peer=\"%s\" role=%s reason=\"%s\"", c->peer.address,
		 rpc_role_name(c->peer.role), err.msg);
	conn_close(c, -ECONNRESET, "%s", err.msg);
}

void handshake_finish(struct conn *c, const struct principal *principal)
{
	const struct transport_ops *transport = c->loop->transport->ops;

	if (transport->confirm)
		transport->confirm(c->connection);
	c->phase = CONN_READY;
	c->peer.principal = principal;
	c->peer.has_key = principal->role == PRINCIPAL_ADMIN;
	if (c->me->joined && !is_known(c->me->joined))
		memcpy(c->me->joined, c->peer.cluster, 16);
	loop_timer_stop(&c->timer);
	if (c->verified)
		schedule_recheck(c);
	c->ops->ready(c->owner);
}

/* ---- choosing the authentication ---- */

/* Whether the peer must authenticate.  `own_rights` is from its hello. */
static bool wants_proof(const struct conn *c, bool own_rights)
{
	if (c->loop->transport->ops->trusts_all)
		return false;
	if (!c->server)
		return !c->peer.local;
	return !c->trusted || (own_rights && c->credential);
}

static void on_first_hello(struct conn *c, const struct hello *h)
{
	struct err err = { 0 };

	if (!wants_proof(c, h->own_rights) && !h->prove) {
		if (c->server)
			handshake_send_hello(c, false);
		handshake_finish(c, &principal_admin);
	} else if (c->credential) {
		handshake_tls_start(c, h);
	} else {
		err_set(&err, -EACCES,
			"the %s has no cluster key to authenticate with",
			rpc_role_name(c->me->role));
		handshake_refuse(c, err.code, err.msg);
	}
}

static void on_hello(struct conn *c, const struct envelope *e)
{
	struct err err = { 0 };
	msgpack_zone zone;
	struct hello h;
	int rv;

	if (e->body_len > CONN_HELLO_MAX) {
		handshake_refuse(c, -EPROTO,
				 "the handshake message is too long");
		return;
	}
	if (!msgpack_zone_init(&zone, 1024))
		abort();
	rv = hello_decode(&h, e->body, e->body_len, &zone, &err);
	if (!rv)
		rv = take_hello(c, &h, &err);
	if (rv == -ENXIO) /* the wrong server has done nothing wrong */
		conn_close(c, rv, "%s", err.msg);
	else if (rv)
		handshake_refuse(c, rv == ERR_BAD_MESSAGE ? -EPROTO : rv,
				 err.msg);
	else if (c->phase == CONN_HELLO)
		on_first_hello(c, &h);
	else
		handshake_tls_finish(c, &h);
	msgpack_zone_destroy(&zone);
}

/* The other end gives a reason and closes. */
static void on_refused(struct conn *c, const struct envelope *e)
{
	struct failure failure = { { "refused", 7 } };
	int code = e->number < 10000 ? -(int)e->number : -EPROTO;
	msgpack_zone zone;

	/* Only an authenticated peer can judge our credential. */
	if (!c->verified && (code == -EKEYREVOKED || code == -EKEYEXPIRED ||
			     code == -EKEYREJECTED))
		code = -EPROTO;
	if (!msgpack_zone_init(&zone, 256))
		abort();
	if (failure_decode(&failure, e->body, e->body_len, &zone, NULL))
		failure.message.len = 0;
	conn_close(c, code ? code : -EPROTO, "refused this %s: %.*s",
		   rpc_role_name(c->me->role), (int)failure.message.len,
		   failure.message.ptr);
	msgpack_zone_destroy(&zone);
}

static void on_late(struct timer *t)
{
	struct conn *c = container_of(t, struct conn, timer);

	if (c->server)
		log_warn("connection closed because its handshake timed out",
			 "peer=\"%s\" waited_ms=%d", c->peer.address,
			 CONN_HANDSHAKE_MS);
	conn_close(c, -ETIMEDOUT, "the handshake timed out after %d ms",
		   CONN_HANDSHAKE_MS);
}

void handshake_start(struct conn *c)
{
	loop_timer_start(c->loop, &c->timer, CONN_HANDSHAKE_MS, on_late);
	if (!c->server)
		handshake_send_hello(c, wants_proof(c, false));
}

int handshake_frame(struct conn *c, const struct frame *f)
{
	if (c->phase == CONN_REFUSING)
		return 0;
	if (c->phase == CONN_TLS_HELLO && handshake_tls_refuse_client(c))
		return 0;
	switch (f->e.kind) {
	case FRAME_HELLO:
		if (c->phase != CONN_HELLO && c->phase != CONN_TLS_HELLO)
			return ERR_BAD_MESSAGE;
		on_hello(c, &f->e);
		return 0;
	case FRAME_REFUSED:
		on_refused(c, &f->e);
		return 0;
	}
	return ERR_BAD_MESSAGE;
}
