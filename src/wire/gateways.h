/*
 * The calls by which a WebHDFS gateway finds where blocks are cached, and
 * redirects a client to a gateway near them.
 *
 * Names on the wire call a gateway a "face".  Only the leader tracks gateways,
 * and only while they keep announcing themselves.  It identifies each by the
 * worker that the gateway runs next to.
 */

#pragma once

#define GATEWAY_HOLD_MS 1000 /* delay of the reply to an announcement */

#define GATEWAY_IPS_MAX 8

#define BLOCK_HOSTS_BLOCKS 256 /* maximum blocks in one reply */
#define BLOCK_HOSTS_EACH   3   /* maximum workers per block */

/*
 * Announces that a gateway serves WebHDFS at `address`, a numeric HOST:PORT,
 * next to the worker that listens on `socket` on `host`.  `ips` are the numeric
 * addresses of that host, excluding loopback.  `worker` is the value from the
 * previous reply.  With `https`, a `name` that is not empty replaces the host
 * in redirects, because the certificate is valid for it.  With `needs_proof`,
 * it does not trust a bare user name.
 *
 * The reply has the worker's id, and is delayed like a long poll.  The leader
 * forgets a gateway as soon as its call is cancelled or its connection closes,
 * or if it does not call again soon.  If the worker is unknown, the leader
 * replies immediately with 0.
 */
#define ANNOUNCE_FACE_REQUEST(F) \
	F(str, address)          \
	F(str, host)             \
	F(str, socket)           \
	F(str_array, ips)        \
	F(u32, worker)           \
	F(bool, https)           \
	F(str, name)             \
	F(bool, needs_proof)
#define ANNOUNCE_FACE_REPLY(F) F(u32, worker)

/*
 * Chooses the gateway from which a client should read the file `id` at
 * `offset`, or to which it should write if `id` is 0.  The client has connected
 * from the numeric address `client` to a gateway on `host`, which runs next to
 * `worker` (0 for none).  `address` in the reply is the HOST:PORT of another
 * gateway, or empty if the client should not be redirected.  Only a gateway
 * with the same value of `https` is chosen.  The reply repeats that field.
 * If the caller `trusts_names`, no gateway that needs proof is chosen.
 */
#define CHOOSE_FACE_REQUEST(F) \
	F(u64, id)             \
	F(u64, offset)         \
	F(str, client)         \
	F(str, host)           \
	F(u32, worker)         \
	F(bool, https)         \
	F(bool, trusts_names)
#define CHOOSE_FACE_REPLY(F) \
	F(str, address)      \
	F(bool, https)

/* A worker that has a block or will cache it.  `ip` is the numeric address at
 * which other hosts reach it, or empty if there is none. */
#define BLOCK_HOST(F)  \
	F(u32, block)  \
	F(u32, worker) \
	F(str, host)   \
	F(str, ip)     \
	F(u32, port)

/* Returns the workers of `n` blocks of a file version, starting at block
 * `first`.  The list is in block order, with each block's home worker first.
 * Fails with -ESTALE if the version no longer exists. */
#define BLOCK_HOSTS_REQUEST(F) \
	F(u64, id)             \
	F(u32, first)          \
	F(u32, n)
#define BLOCK_HOSTS_REPLY(F) F(block_host_array, hosts)

#define GATEWAY_CALLS(C)                                                 \
	C(70, announce_face, ANNOUNCE_FACE_REQUEST, ANNOUNCE_FACE_REPLY) \
	C(71, choose_face, CHOOSE_FACE_REQUEST, CHOOSE_FACE_REPLY)       \
	C(72, block_hosts, BLOCK_HOSTS_REQUEST, BLOCK_HOSTS_REPLY)
