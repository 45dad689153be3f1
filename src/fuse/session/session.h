/*
 * The session with the kernel: one descriptor of /dev/fuse, served by one
 * process after the other.
 *
 * The supervisor mounts, and holds the descriptor and a memory file for as long
 * as the mountpoint lives; a process that dies leaves both to the next.  What
 * the next must know lies in the memory file: the kernel's INIT, which comes
 * once and is given to libfuse again by every later process, and what was
 * answered.  Requests that were read and not answered the kernel sends again if
 * asked (FUSE_NOTIFY_RESEND, Linux 6.9); on older kernels each request is kept
 * in the memory file until its answer.  Either way a request may have been
 * carried out before: handlers must not mind.
 *
 * Requests are read and handed to the handlers (libfuse's, low level) on the
 * loop, or by receivers.h; replies may be sent from any thread.  Answers must
 * lie in memory that is present: a page fault during the copy, while the
 * process is being killed, ends the request with EIO.
 */
#pragma once

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>
#include <time.h>

#include "base/err.h"
#include "runtime/loop/loop.h"

struct fuse_out_header;
struct origin;
struct receivers;
struct session;

/* Bytes of the memory file that are the session's; others may use what is
 * behind them. */
#define SESSION_MEMORY (8 << 20)

#define SESSION_MAX_WRITE (1 << 20) /* bytes in one request */

struct session_options {
	int device;          /* of /dev/fuse, mounted */
	int memory;          /* a memory file, of any size */
	unsigned starts;     /* how many served before us */
	bool no_resend;      /* for tests: as on a kernel without it */
	bool no_direct_mmap; /* for tests: as before Linux 6.6 */
	bool writable;       /* else each change is answered with EROFS */
	const struct fuse_lowlevel_ops *ops;
	void *owner; /* session_owner() */
	struct receivers *receivers;

	/* Whether the node's file is neither written nor followed.  Only then
	 * may receivers serve it in any order. */
	bool (*is_at_rest)(void *owner, fuse_ino_t node);
	/* May be NULL.  Sees each request before its handler; true: it is given
	 * to session_handle() or session_refuse(), now or as a copy later. */
	bool (*screen)(void *owner, struct session *s, void *request,
		       size_t len);
	/* May be NULL.  All requests that were queued have been read. */
	void (*drained)(void *owner);
	/* May be NULL.  The answer to session_probe_page(). */
	void (*probed)(void *owner, fuse_ino_t node, bool cached);
	void (*ended)(void *owner); /* the mountpoint is no more */
};

/* Fails if a predecessor agreed on features with the kernel that we cannot
 * serve: the mountpoint must then be made anew. */
int session_new(struct session **out, struct loop *loop,
		const struct session_options *o, struct err *err) MUST_CHECK;

/* Reads no more: what is unread waits for the next process. */
void session_stop(struct session *s);

/* For session_options.screen; `refusal` is an errno. */
void session_handle(struct session *s, void *request, size_t len);
void session_refuse(struct session *s, const void *request, int refusal);

/* Requests that were read and not answered.  Any thread. */
unsigned session_in_flight(const struct session *s);
void *session_owner(fuse_req_t req);
/* The same for the handler `init`, which is given the session. */
void *session_owner_of(const struct session *s);
/* Only while its handler runs: the kernel's number of the request.  *resent: a
 * process before has read it, and has certainly not answered. */
uint64_t session_unique(fuse_req_t req, bool *resent);
/* The number for the header of a READ's reply, or 0 if its handler has already
 * returned. */
uint64_t session_read_unique(fuse_req_t req);
/* Any thread.  Sends the reply that is in the pipe, and begins with `head`.
 * After a failure the caller still has to answer. */
bool session_reply_from_pipe(fuse_req_t req, const struct fuse_out_header *head,
			     int pipe) MUST_CHECK;
/* Only while its handler runs: the program that writes, truncates or gives away
 * a file must not leave it set-user-ID or set-group-ID. */
bool session_drops_privileges(fuse_req_t req);
/* Of the change that the request with that number asks for: the same in each
 * process that the kernel sends it to. */
void session_origin(fuse_req_t req, uint64_t unique, struct origin *out);
/* The `client` of all those origins. */
uint64_t session_client(const struct session *s);
/* Whether a descriptor may bypass the page cache without the program noticing
 * (Linux 6.9).  Before 6.6 it cannot be mapped shared.  Before 6.9 writes to
 * its mapping may be lost (Linux commit 9511176bbaee), and the buffer of a read
 * is not pinned (738adade96b2).  If another thread forks, the read may then
 * succeed and leave old bytes in the buffer. */
bool session_direct_is_safe(fuse_req_t req);
/* Whether the kernel has agreed to read backing files by itself. */
bool session_has_passthrough(fuse_req_t req);

/* Asks whether the page cache has the node's byte at `offset`.  Never waits.
 * Returns false if the kernel does not know the node, or refuses.  Otherwise
 * session_options.probed gets the answer. */
bool session_probe_page(int device, fuse_ino_t node, uint64_t offset);

/* Raises the kernel's size of a file to at least `size`, and changes no byte.
 * Blocks while the page of the last byte is locked: see invalidate.h. */
void session_raise_size(int device, fuse_ino_t node, uint64_t size);

/* Has the kernel ask for the attributes of a node before it uses them again;
 * false if it does not know the node.  Never waits, and leaves its pages. */
bool session_expire_attrs(int device, fuse_ino_t node);
/* The same for a directory, and for the listing that it keeps of it. */
void session_drop_listing(int device, fuse_ino_t dir);
/* Blocks while the directory is locked: see invalidate.h. */
void session_drop_name(int device, fuse_ino_t dir, const char *name);
/* The same for a file and the pages of `len` bytes, or with 0 of all, from
 * `offset` on.  It waits for those that are being read or written. */
void session_drop_pages(int device, fuse_ino_t node, uint64_t offset,
			uint64_t len);
