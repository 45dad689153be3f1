/*
 * Where blocks are, and where WebHDFS is served beside them: tables of
 * wire/messages.h.
 *
 * Only the master that leads knows these faces, and only for as long as they
 * announce themselves.  Each is known by the worker that it is beside.
 */

#pragma once

#define GATEWAY_HOLD_MS                                      \
	1000 /* The answer to an announcement waits so long. \
	      */
#define GATEWAY_IPS_MAX 8

#define BLOCK_HOSTS_BLOCKS 256 /* of one reply */
#define BLOCK_HOSTS_EACH   3   /* workers of one block */

/*
 * For who holds the cluster key: WebHDFS is served at `address`, a numeric
 * HOST:PORT, beside the worker that listens at `socket` on `host`.  `ips` are
 * the numeric addresses of that host, without the loopback's.  `worker` is that
 * of the last reply.
 *
 * The reply names the worker, and waits: a face whose call is cancelled, or
 * whose connection ends, is gone at once, and so is one that does not ask again
 * soon.  If no such worker is known, the reply says 0 at once.
 */
#define ANNOUNCE_FACE_REQUEST(F) \
	F(str, address)          \
	F(str, host)             \
	F(str, socket)           \
	F(str_array, ips)        \
	F(u32, worker)
#define ANNOUNCE_FACE_REPLY(F) F(u32, worker)

/*
 * Where a client shall read the file `id` from `offset` on, or write if `id` is
 * 0.  It has come from the numeric address `client` to a face on `host`, which
 * is beside `worker` unless that is 0.  `address` is HOST:PORT of another face,
 * or empty if the client had best stay.
 */
#define CHOOSE_FACE_REQUEST(F) \
	F(u64, id)             \
	F(u64, offset)         \
	F(str, client)         \
	F(str, host)           \
	F(u32, worker)
#define CHOOSE_FACE_REPLY(F) F(str, address)

/* A worker that has a block, or will cache it.  `ip` is the numeric address by
 * which other hosts know its host; empty if there is none. */
#define BLOCK_HOST(F)  \
	F(u32, block)  \
	F(u32, worker) \
	F(str, host)   \
	F(str, ip)     \
	F(u32, port)

/* The workers of `n` blocks of a version from `first` on, in the order of the
 * blocks, each with its home first.  -ESTALE: that version is no more. */
#define BLOCK_HOSTS_REQUEST(F) \
	F(u64, id)             \
	F(u32, first)          \
	F(u32, n)
#define BLOCK_HOSTS_REPLY(F) F(block_host_array, hosts)

#define GATEWAY_CALLS(C)                                                 \
	C(70, announce_face, ANNOUNCE_FACE_REQUEST, ANNOUNCE_FACE_REPLY) \
	C(71, choose_face, CHOOSE_FACE_REQUEST, CHOOSE_FACE_REPLY)       \
	C(72, block_hosts, BLOCK_HOSTS_REQUEST, BLOCK_HOSTS_REPLY)
