/*
 * Bytes between processes, the one thing that a loop lends to rpc/ alone.
 *
 * Real: our own non-blocking TCP and unix sockets on the loop (libuv's streams
 * pass no file descriptors, its sendfile runs on the pool that raft needs).
 * Simulated: queues in memory, which drop, delay and cut as a seed says.
 * Callbacks come on the loop, never before the call returns.
 *
 * Addresses: "unix:PATH" (any length: a path over 107 bytes is bound and
 * reached through /proc/self/fd of its directory), "HOST:PORT", "[V6]:PORT"; a
 * port of 0 listens on one of the kernel's choosing.  The address to connect to
 * may also be a comma-separated list of one server's TCP addresses (dial.h).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "runtime/loop/loop.h"

struct connection;
struct listener;
struct loop_pool;
struct tls_stream;

/* Who is at the other end, as the system says. */
struct peer_credentials {
	bool local; /* a unix socket: uid, gid and pid are known */
	uid_t uid;
	gid_t gid;
	pid_t pid;
	char address[128]; /* for logs */
};

struct connection_events {
	/* Where the next bytes shall go, and how many at most: a frame's
	 * payload lands where it is wanted, without a copy.  NULL: nothing is
	 * read until resume(). */
	void *(*room)(void *owner, size_t *len);

	/* `len` bytes have come into that room; `fd` is a descriptor that came
	 * with them, the owner's from now on, else -1 (unix sockets only). */
	void (*received)(void *owner, size_t len, int fd);

	/* The handshake that start_tls() began is complete. */
	void (*secured)(void *owner);

	/* Last, after each write's `sent`: cut by the other end or the network
	 * (-ECONNRESET, ...), or closed here (-ECANCELED). */
	void (*closed)(void *owner, int code);

	/* These two may be NULL.  They let another loop receive a long frame
	 * into memory of its own.  The first returns the number of bytes until
	 * the next frame begins, or SIZE_MAX. */
	size_t (*frame_left)(void *owner);
	/* After room(): whether the owner takes `bytes`, from malloc(), in
	 * place of that room.  If so, received() follows for all of them. */
	bool (*adopt)(void *owner, void *bytes, size_t len);
};

enum write_opening {
	WRITE_READY,
	WRITE_DECLINED, /* Nothing of it is sent, and `sent` comes. */
	/* Later writes overtake it, and `sent` does not come, until the owner
	 * calls send_queue_resume(). */
	WRITE_DEFERRED,
};

/* The transport's until `sent`.  The range of `file`, unless -1, follows the
 * bytes by sendfile; `pass_fd`, unless -1, goes along as a descriptor. */
struct connection_write {
	struct list link;
	const void *buf;
	size_t len;
	const void *buf2; /* follows buf, without a copy */
	size_t len2;
	int file;
	uint64_t file_offset, file_len;
	int pass_fd;
	/* May be NULL.  Sets `file` or `buf2` just before the write's turn, on
	 * the loop that has the socket.  With WRITE_READY it clears `open`. */
	enum write_opening (*open)(struct connection_write *w,
				   struct loop *loop);
	/* May be NULL.  Another loop that has sent the payload calls it, so
	 * that less is left for `sent` to do. */
	void (*release)(struct connection_write *w);
	void (*sent)(struct connection_write *w, int code);

	/* private */
	struct send_queue *deferred_by; /* must be NULL at first */
	struct relay *relay;
	struct task task;
};

struct connection_tls {
	struct tls_stream *stream; /* must stay until closed() or stop_tls() */
	bool urgent;  /* its handshake overtakes those of other connections */
	bool on_loop; /* its handshake may not run on another thread */
};

/* Where a TCP listener can be reached now. */
struct listener_info {
	char name[300]; /* NAME:PORT; "" if it listens on an IP literal */
	/* A comma-separated list of IP:PORT.  It is short, because the lists of
	 * 1,000 workers must fit in one frame. */
	char ips[400];
	bool wildcard; /* it listens on all interfaces */
};

struct transport_ops {
	/* `bound`, of 300 bytes, gets the address as others reach it. */
	int (*listen)(struct transport *t, const char *address,
		      void (*accepted)(void *owner, struct connection *c,
				       const struct peer_credentials *peer),
		      void *owner, struct listener **out, char *bound,
		      struct err *err);
	void (*unlisten)(struct transport *t, struct listener *l);
	/* Never NULL: a failure comes by closed(). */
	struct connection *(*connect)(struct transport *t, const char *address);
	void (*start)(struct connection *c, const struct connection_events *ev,
		      void *owner);
	/* Goes out at the end of the loop's turn, with all others. */
	void (*write)(struct connection *c, struct connection_write *w);
	void (*resume)(struct connection *c); /* room() may be asked again */
	/* Sends what it can of what was written without waiting. */
	void (*close)(struct connection *c);

	/* The rest may be NULL, for a network whose addresses never change. */
	void (*describe)(const struct listener *l, struct listener_info *out);
	/* The handshake is over, and the peer is the right one.  Unless this is
	 * called, the next connection prefers the server's other addresses. */
	void (*confirm)(struct connection *c);
	/* Whether this host or the server has changed its IP address since the
	 * connection was made.  Call it repeatedly while the server is silent.
	 */
	bool (*has_moved)(struct connection *c);
	/* Whether the peer's host has acknowledged nothing of what was sent
	 * repeatedly.  May be NULL. */
	bool (*is_retransmitting)(struct connection *c);
	/* Whether the peer's host has accepted the connection, and is not known
	 * to have stopped acknowledging.  May be NULL. */
	bool (*is_acknowledged)(struct connection *c);
	/* It carries written data, so another loop should drive its socket for
	 * a while.  receive_clear() must not follow.  May be NULL. */
	void (*note_bulk)(struct connection *c);

	/* Every peer is an administrator without authenticating.  Only the
	 * simulated network sets it, and then the rest is NULL. */
	bool trusts_all;

	/* Sends what was written in clear text, and starts the TLS handshake.
	 * Until secured(), nothing is received and further writes wait. */
	void (*start_tls)(struct connection *c,
			  const struct connection_tls *tls);
	/* Sends what was written, and goes on in clear text.  The connection
	 * fails if the peer has sent more than was received. */
	void (*stop_tls)(struct connection *c);
	/* From now on, `buf2` and the file of each write go outside TLS. */
	void (*send_clear_payloads)(struct connection *c);
	/* Called inside received(): the next `len` bytes come outside TLS. */
	void (*receive_clear)(struct connection *c, size_t len);

	/* May be NULL.  Points `buf2` of a write to a copy, before its `sent`.
	 * No thread reads the original afterwards. */
	void (*replace_data)(struct connection *c, struct connection_write *w,
			     const void *copy);
};

struct transport {
	const struct transport_ops *ops;
};

/* The real one, for a loop of libuv; sets loop->transport.  Close it when the
 * loop runs no more, before loop_uv_free(): it ends every connection that is
 * left, and its callbacks come inside. */
void transport_real_init(struct loop *l);
void transport_real_close(struct loop *l);
/* Accepted connections that send payloads, and all that carry written data,
 * move to the loops of `pool` while it takes jobs (rpc/spread.c).
 * Stop the pool before transport_real_close(), and free it afterwards. */
void transport_real_spread(struct loop *l, struct loop_pool *pool);
/* From now on, connections that send payloads share a saturated link fairly
 * (rpc/link_share.h). */
void transport_real_share_link(struct loop *l);
/* In a child that was forked while the loop ran: closes the sockets, and no
 * more; the parent's connections go on. */
void transport_real_abandon(struct loop *l);
