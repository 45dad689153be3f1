/*
 * Reads a byte range of a draft (a file being written) as of a given edit.
 *
 * The event loop looks up the edited ranges (pieces) that make up the range
 * (pieces.h).  A disk thread reads them, verifies their checksums, and applies
 * them in order.  Pieces that are entirely inside the range are read directly
 * into the caller's buffer.
 *
 * Failures: if the draft is dropped during the read, the result is -ENODATA.
 * If its data is corrupt, the draft is flagged as damaged, but not removed.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/memory/buffer.h"
#include "runtime/system/io.h"
#include "runtime/system/page_cache.h"
#include "store/drafts/draft_table.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* Shorter reads need the read-ahead of the page cache. */
#define DIRECT_BYTES ((size_t)4 << 20)

struct draft_read {
	struct task task;
	struct store_draft_req *req;
	struct draft_log *log;
	struct log_reader reader;
	struct layers layers;
	bool may_be_direct;
};

void log_reader_open(struct log_reader *r, const struct log_files *f)
{
	*r = (struct log_reader){ .dir = f->folder->dir->fd,
				  .fds = { -1, -1, -1 } };
	draft_log_path(f, false, r->paths[0]);
	draft_log_path(f, true, r->paths[1]);
}

void log_reader_close(struct log_reader *r)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(r->fds); i++)
		if (r->fds[i] >= 0)
			close(r->fds[i]);
	buffer_put(r->page, STORE_PAGE);
}

/* Returns a descriptor of the file that has the piece's data, or a code. */
static int log_reader_file(struct log_reader *r, const struct piece *piece)
{
	const bool in_data_file = piece->flags & PIECE_IN_DATA_FILE;
	int *fd = &r->fds[piece->link ? 2 : in_data_file];
	const char *path = r->paths[in_data_file];
	char linked[LOG_PATH];

	if (piece->link && (piece->link != r->link || *fd < 0)) {
		if (*fd >= 0)
			close(*fd);
		*fd = -1;
		r->link = piece->link;
		draft_link_path(r->paths[1], piece->link, linked);
		path = linked;
	}
	if (*fd < 0)
		*fd = openat(r->dir, path, O_RDONLY | O_CLOEXEC);
	if (*fd < 0)
		return errno == ENOENT ? -EBADMSG : -errno;
	return *fd;
}

/* A few reclaimed pages are no reason to read a whole range from the disk. */
static bool is_mostly_cached(int fd, size_t len, uint64_t at)
{
	enum { PROBES = 4 };
	unsigned found = 0;

	for (size_t i = 0; i < PROBES; i++)
		found += page_cache_seems_to_have(fd, at + len / PROBES * i, 1);
	return found >= PROBES / 2;
}

/* A large draft may have left the page cache (draft_pages.h), and its upload
 * should not bring it back.  Returns false if a buffered read must follow. */
static bool read_direct(int fd, void *to, size_t len, uint64_t at)
{
	bool whole;

	if (len < DIRECT_BYTES || ((uintptr_t)to | len | at) % DISK_UNIT)
		return false;
	if (is_mostly_cached(fd, len, at)) {
		/* Read-ahead would make the next range look cached too, and so
		 * on to the end of the file. */
		(void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
		return false;
	}
	if (fcntl(fd, F_SETFL, O_DIRECT) < 0)
		return false;
	whole = preadv(fd, &(struct iovec){ to, len }, 1, (off_t)at) ==
		(ssize_t)len;
	(void)fcntl(fd, F_SETFL, 0);
	return whole;
}

static int verify_pieces(const struct piece *piece, size_t n, const char *bytes)
{
	for (; n; n--, bytes += piece++->len)
		if (crc32c(piece->seed, bytes, piece->len) != piece->sum)
			return -EBADMSG;
	return 0;
}

/* Reads and verifies `n` pieces that are adjacent on disk. */
static int read_pieces(struct log_reader *r, const struct piece *piece,
		       size_t n, char *to, bool may_be_direct)
{
	const size_t len = piece[n - 1].at + piece[n - 1].len - piece->at;
	const int fd = log_reader_file(r, piece);
	ssize_t got;

	if (fd < 0)
		return fd;
	if (may_be_direct && read_direct(fd, to, len, piece->at) &&
	    !verify_pieces(piece, n, to))
		return 0;
	got = io_read_at(fd, to, len, (off_t)piece->at);
	if (got != (ssize_t)len)
		return got < 0 ? (int)got : -EBADMSG;
	return verify_pieces(piece, n, to);
}

int log_reader_check(struct log_reader *r, const struct piece *piece)
{
	if (!r->page)
		r->page = buffer_get(STORE_PAGE);
	return read_pieces(r, piece, 1, r->page, false);
}

/* Returns how many pieces, from `piece` on and at most `most`, can be read with
 * one system call. */
static size_t count_adjacent(const struct piece *piece, size_t most,
			     uint64_t end)
{
	size_t n;

	for (n = 1; n < most; n++, piece++)
		if (piece[1].kind != STORE_WRITE ||
		    (piece[1].flags ^ piece->flags) & PIECE_IN_DATA_FILE ||
		    piece[1].link != piece->link ||
		    piece[1].flags & PIECE_CLIPPED ||
		    piece[1].offset != piece->offset + piece->len ||
		    piece[1].at != piece->at + piece->len ||
		    piece[1].offset + piece[1].len > end)
			break;
	return n;
}

static ssize_t read_work(struct task *t)
{
	struct draft_read *r = container_of(t, struct draft_read, task);
	const uint64_t offset = r->req->offset, end = offset + r->req->len;
	const struct piece *piece;
	char *buf = r->req->buf;
	uint64_t from, to;
	size_t i, n;
	int rv = 0;

	if (r->layers.has_gaps)
		memset(buf, 0, r->req->len);
	for (i = 0; i < r->layers.n && !rv; i += n) {
		piece = &r->layers.at[i];
		from = piece->flags & PIECE_CLIPPED
			       ? (piece->offset / REGION + 1) * REGION
			       : piece->offset;
		from = from > offset ? from : offset;
		to = piece->offset + piece->len;
		to = to < end ? to : end;
		n = 1;
		if (piece->kind != STORE_WRITE) {
			memset(buf + (from - offset), 0, to - from);
		} else if (to - from == piece->len) {
			n = count_adjacent(piece, r->layers.n - i, end);
			rv = read_pieces(&r->reader, piece, n,
					 buf + (from - offset),
					 r->may_be_direct);
		} else if (!(rv = log_reader_check(&r->reader, piece))) {
			memcpy(buf + (from - offset),
			       r->reader.page + (from - piece->offset),
			       to - from);
		}
	}
	log_reader_close(&r->reader);
	return rv;
}

static int missing(struct store_draft_req *req)
{
	return err_set(&req->err, -ENODATA,
		       "this worker does not have draft %016" PRIx64
		       " as of edit %" PRIu64,
		       req->draft, req->edit_seq);
}

static void on_missing(struct task *t)
{
	struct store_draft_req *req =
		container_of(t, struct store_draft_req, task);

	req->done(req, missing(req));
}

/* A failed sync truncates the unsynced edits.  The synced ones are intact, so a
 * failed read of a truncated edit does not mean that the draft is damaged. */
static bool was_truncated(const struct draft_read *r)
{
	const struct branch *b =
		stored_draft_branch_at(r->log->named.folder->dir->store,
				       r->req->draft, r->req->edit_seq);

	return r->log->failed && b && r->req->edit_seq > b->synced_seq;
}

static int read_failed(struct draft_read *r, int code)
{
	const char *dir = r->log->named.folder->dir->path;
	struct store_draft_req *req = r->req;

	if (r->log->leaving)
		return missing(req);
	if (code != -EBADMSG && code != -EIO)
		return err_set(&req->err, code, "%s/%s: read: %s", dir,
			       r->reader.paths[0], err_text(code));
	err_set(&req->err, -EIO,
		"%s/%s: the unpersisted data near byte %" PRIu64
		" of the file is damaged on this disk",
		dir, r->reader.paths[0], req->offset);
	if (was_truncated(r))
		return -EIO;
	if (!r->log->damaged)
		log_error("draft damaged", "error=\"%s\"", req->err.msg);
	r->log->damaged = true;
	return -EIO;
}

static void on_read(struct task *t)
{
	struct draft_read *r = container_of(t, struct draft_read, task);
	const int code = t->status ? read_failed(r, (int)t->status) : 0;
	struct store_draft_req *req = r->req;

	draft_log_put(r->log);
	free(r->layers.at);
	free(r);
	req->done(req, code);
}

void store_draft_read(struct store *s, struct store_draft_req *req,
		      store_draft_fn done)
{
	const struct branch *b =
		stored_draft_branch_at(s, req->draft, req->edit_seq);
	uint64_t end, hole_end;
	struct draft_read *r;
	struct view view;

	req->done = done;
	if (!b) {
		loop_post(s->loop, &req->task, on_missing);
		return;
	}
	req->length = branch_length(b, req->edit_seq);
	if (req->offset >= req->length)
		req->len = 0;
	else if (req->len > req->length - req->offset)
		req->len = (size_t)(req->length - req->offset);
	end = req->offset + req->len;
	hole_end =
		end < req->length ? pieces_hole_end(&b->log->pieces, end) : 0;
	hole_end = hole_end < req->length ? hole_end : req->length;
	req->hole = hole_end > end ? hole_end - end : 0;

	r = mem_alloc(sizeof(*r));
	r->req = req;
	r->log = b->log;
	r->log->users++;
	r->may_be_direct = r->log->named.folder->dir->reads_direct;
	view = branch_view(b, req->edit_seq);
	pieces_find(&r->log->pieces, &view, req->offset, req->len, &r->layers);
	log_reader_open(&r->reader, &r->log->named);
	workpool_submit(r->log->named.folder->dir->pool, s->loop, &r->task,
			read_work, on_read);
}
