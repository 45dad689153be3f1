/*
 * Implements splice.h.
 *
 * A reply must be in the pipe as a whole.  An ordinary account's pipe has slots
 * for 1 MiB of pages, so the longest READ leaves none for its header.  A slot
 * that comes from a socket can hold several pages.  So the last bytes of such a
 * reply are copied through a socket.  A short read of the first bytes would
 * narrow the kernel's read-ahead.  With pages of 16 or 64 KiB, that saves too
 * few slots, so the caller must copy the longest replies.
 */
#include "fuse/session/splice.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
	PIPE_BYTES = 1 << 20,
	/* Once an account has 64 MiB of pipes, its programs get tiny ones. */
	PIPES = 16,
	IDLE_PIPES = 4,
	SPLICE_MIN = 64 << 10, /* A shorter reply is cheaper to copy. */
	COPIED_BYTES = 32 << 10,
	COPIED_SLOTS = 2, /* A splice moves at most a page per free slot. */
};

static struct channel {
	atomic_bool taken;
	bool is_open; /* Then it is empty, unless it is taken. */
	int pipe[2], socket[2];
} channels[PIPES];

static void channel_close(struct channel *c)
{
	for (int i = 0; i < 2; i++) {
		close(c->pipe[i]);
		if (c->socket[i] >= 0)
			close(c->socket[i]);
	}
	c->is_open = false;
}

static bool channel_open(struct channel *c)
{
	int pair[2]; /* A call that fails may have written to it. */

	if (pipe2(c->pipe, O_CLOEXEC | O_NONBLOCK))
		return false;
	c->is_open =
		fcntl(c->pipe[1], F_SETPIPE_SZ, PIPE_BYTES) >= 0 &&
		!socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK,
			    0, pair);
	for (int i = 0; i < 2; i++)
		c->socket[i] = c->is_open ? pair[i] : -1;
	if (!c->is_open)
		channel_close(c);
	return c->is_open;
}

/* Fails at the end of the file, and if the pipe is full. */
static bool channel_append(const struct channel *c, int fd, loff_t *at,
			   size_t len)
{
	for (ssize_t n; len; len -= (size_t)n) {
		n = splice(fd, at, c->pipe[1], NULL, len, SPLICE_F_NONBLOCK);
		if (n <= 0)
			return false;
	}
	return true;
}

/* Whether a pipe has slots for the header, the reply's first `len` bytes, and
 * `more`. */
static bool splice_fits(const struct splice_reply *r, size_t len, size_t more)
{
	const size_t page = (size_t)getpagesize();

	return page + r->offset % page + len + more * page <= PIPE_BYTES;
}

static bool channel_fill(const struct channel *c, const struct splice_reply *r,
			 const struct fuse_out_header *head)
{
	loff_t at = (loff_t)r->offset;
	char last[COPIED_BYTES];

	if (write(c->pipe[1], head, sizeof(*head)) != sizeof(*head))
		return false;
	if (splice_fits(r, r->len, 0))
		return channel_append(c, r->fd, &at, r->len);
	return channel_append(c, r->fd, &at, r->len - sizeof(last)) &&
	       pread(r->fd, last, sizeof(last), at) == sizeof(last) &&
	       write(c->socket[1], last, sizeof(last)) == sizeof(last) &&
	       channel_append(c, c->socket[0], NULL, sizeof(last));
}

static bool channel_reply(struct channel *c, const struct splice_reply *r)
{
	const struct fuse_out_header head = {
		.len = (uint32_t)(sizeof(head) + r->len),
		.unique = r->unique,
	};

	if (!c->is_open && !channel_open(c))
		return false;
	if (channel_fill(c, r, &head) &&
	    session_reply_from_pipe(r->req, &head, c->pipe[0]))
		return true;
	channel_close(c); /* Its bytes must not get into another reply. */
	return false;
}

bool splice_reply(const struct splice_reply *r)
{
	if (!r->unique || r->len < SPLICE_MIN ||
	    !(splice_fits(r, r->len, 0) ||
	      splice_fits(r, r->len - COPIED_BYTES, COPIED_SLOTS)))
		return false;
	for (struct channel *c = channels; c < channels + PIPES; c++)
		if (!atomic_exchange(&c->taken, true)) {
			const bool sent = channel_reply(c, r);

			if (sent && c >= channels + IDLE_PIPES)
				channel_close(c);
			atomic_store(&c->taken, false);
			return sent;
		}
	return false;
}
