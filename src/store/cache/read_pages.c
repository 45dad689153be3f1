/*
 * Reads a range from a backing file in one request, and verifies all the pages
 * that it touches.  Runs on a disk thread.
 *
 * The request has three parts.  The body goes into the caller's buffer.  The
 * head and the tail extend it to whole pages, and go into a scratch buffer.
 * They also take the ends of the range that are not aligned for O_DIRECT.
 */

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/uio.h>

#include "base/crc32c.h"
#include "runtime/memory/buffer.h"
#include "runtime/system/io.h"
#include "store/disk.h"

enum { HEAD, BODY, TAIL, PARTS };

struct page_read {
	char *buf; /* the caller's, for `len` bytes at `offset` */
	uint64_t offset, len;
	uint64_t from, to; /* the pages around them, within the file */
	struct iovec parts[PARTS];
	char *scratch;
	size_t scratch_len;
};

/* Makes each part's address and length a multiple of `unit`. */
static void page_read_divide(struct page_read *r, uint64_t unit)
{
	const size_t in_head = -r->offset % unit,
		     padding = -(uintptr_t)r->buf % unit,
		     lost = MIN(MAX(in_head, padding), r->len),
		     head = r->offset + in_head - r->from,
		     body = (r->len - lost) / unit * unit,
		     tail = roundup(r->to, unit) - r->from - head - body;

	if (body)
		r->parts[BODY] = (struct iovec){ r->buf + padding, body };
	if (!head && !tail)
		return;
	r->scratch_len = MAX(head + tail, BUFFER_PAGED);
	assert(r->scratch_len <= 2 * (STORE_PAGE + DISK_UNIT));
	r->scratch = buffer_get(r->scratch_len);
	r->parts[HEAD] = (struct iovec){ r->scratch, head };
	r->parts[TAIL] = (struct iovec){ r->scratch + head, tail };
}

/* The kernel first writes back any dirty pages of the range.  After a failure,
 * a buffered read shows whether the disk or O_DIRECT was the cause. */
static bool page_read_direct(const struct page_read *r, int fd)
{
	const int flags = fcntl(fd, F_GETFL);
	struct iovec parts[PARTS];
	int n = 0;

	if (flags < 0 || fcntl(fd, F_SETFL, flags | O_DIRECT) < 0)
		return false;
	for (int i = 0; i < PARTS; i++)
		if (r->parts[i].iov_len)
			parts[n++] = r->parts[i];
	if (preadv(fd, parts, n, (off_t)r->from) >= (ssize_t)(r->to - r->from))
		return true;
	(void)fcntl(fd, F_SETFL, flags);
	return false;
}

static int page_read_buffered(const struct page_read *r, int fd, uint64_t *bad)
{
	uint64_t at = r->from;
	size_t len;
	ssize_t n;

	for (int i = 0; i < PARTS; i++, at += len) {
		len = MIN(r->parts[i].iov_len, r->to - at);
		n = io_read_at(fd, r->parts[i].iov_base, len, (off_t)at);
		*bad = at + (uint64_t)MAX(n, 0);
		if (n != (ssize_t)len)
			return n < 0 ? (int)n : -ENODATA;
	}
	return 0;
}

static bool page_read_verify(const struct page_read *r, const struct entry *e,
			     uint64_t *bad)
{
	uint64_t at = r->from, page, page_end, n;
	uint32_t sum = 0;

	for (const struct iovec *p = r->parts; p < r->parts + PARTS; p++)
		for (size_t i = 0; i < p->iov_len && at < r->to; i += n) {
			page = at / STORE_PAGE;
			page_end = MIN((page + 1) * STORE_PAGE, r->to);
			n = MIN(p->iov_len - i, page_end - at);
			sum = crc32c(sum, (char *)p->iov_base + i, n);
			at += n;
			if (at < page_end)
				continue;
			if (sum != e->words[page]) {
				*bad = page * STORE_PAGE;
				return false;
			}
			sum = 0;
		}
	assert(at == r->to);
	return true;
}

/* Puts the bytes of the range in their places in the caller's buffer. */
static void page_read_assemble(const struct page_read *r)
{
	const size_t before = r->offset - r->from,
		     head = MIN(r->parts[HEAD].iov_len - before, r->len),
		     body = r->parts[BODY].iov_len;

	if (body && r->parts[BODY].iov_base != r->buf + head)
		memmove(r->buf + head, r->parts[BODY].iov_base, body);
	if (!r->scratch)
		return;
	memcpy(r->buf, r->scratch + before, head);
	memcpy(r->buf + head + body, r->parts[TAIL].iov_base,
	       r->len - head - body);
}

int read_pages(struct entry *e, int fd, const struct store_req *req, size_t len,
	       uint64_t *bad)
{
	struct page_read r = {
		.buf = req->buf,
		.offset = req->offset,
		.len = len,
		.from = req->offset / STORE_PAGE * STORE_PAGE,
		.to = MIN(entry_pages(req->offset + len) * STORE_PAGE, e->size),
	};
	const uint64_t span = r.to - r.from;
	const enum residency residency = residency_of(e, fd, r.from, span);
	const bool ahead = residency_wants_read_ahead(e->dir);
	/* The rest of a file that a client wants will enter the page cache. */
	const bool direct = residency == NOT_RESIDENT && !ahead &&
			    e->check == CHECK_UNWANTED &&
			    !residency_admits(e, r.offset, len);
	int rv = 0;

	*bad = r.from;
	if (residency != RESIDENT)
		atomic_fetch_add(&e->dir->store->disk_traffic, len);
	page_read_divide(&r, direct ? DISK_UNIT : 1);
	if (!direct || !page_read_direct(&r, fd)) {
		/* The advice keeps the kernel from reading further. */
		if (residency != RESIDENT && !ahead)
			(void)posix_fadvise(fd, (off_t)r.from, (off_t)span,
					    POSIX_FADV_WILLNEED);
		rv = page_read_buffered(&r, fd, bad);
	}
	if (!rv && !req->sums_sent && !page_read_verify(&r, e, bad))
		rv = -ENODATA;
	if (!rv)
		page_read_assemble(&r);
	buffer_put(r.scratch, r.scratch_len);
	return rv;
}
