/*
 * The checkpoint file format: a header, then the namespace's memory image in
 * compressed pieces with checksums.  Several threads load the pieces in
 * parallel.
 */

#include "master/journal/image_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <lz4.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/too_new.h"
#include "runtime/system/io.h"
#include "runtime/threads/lock.h"
#include "runtime/threads/parallel.h"

#define IMAGE_MAGIC UINT64_C(0x31544b5043434100) /* "\0ACCPKT1" */
#define PIECE       ((size_t)256 << 10)
/* Version 2 stores each piece uncompressed, followed by a struct
 * v2_piece_trailer. */
#define IMAGE_OLDEST  2
#define IMAGE_VERSION 3

/* The range is 1 to 65,537. 4 is nearly twice as fast as 1, and its output is 1
 * % larger. */
#define LZ4_ACCELERATION 4

/* In host byte order, like the image itself. */
struct image_header {
	uint64_t magic;
	uint32_t version;
	uint32_t piece; /* bytes */
	uint64_t index;
	uint64_t len; /* of the image */
	uint32_t pad;
	uint32_t header_crc; /* of the preceding fields */
};

/* Precedes the stored bytes of each piece. */
struct piece_header {
	uint32_t crc; /* of the index, `number`, `stored` and the bytes */
	uint32_t number;
	uint32_t stored; /* size of the LZ4 block, or of the raw piece */
};

struct v2_piece_trailer {
	uint32_t crc; /* of index, number and the piece */
	uint32_t number;
};

int image_file_read_at(int fd, void *to, size_t len, off_t at)
{
	const ssize_t n = io_read_at(fd, to, len, at);

	if (n < 0)
		return (int)n;
	return (size_t)n < len ? -ENODATA : 0;
}

bool image_file_write_at(int fd, const void *data, size_t len, off_t at)
{
	const char *p = data;
	ssize_t n;

	while (len > 0) {
		n = pwrite(fd, p, len, at);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return false;
		p += n;
		at += n;
		len -= (size_t)n;
	}
	return true;
}

static void set_header_crc(struct image_header *h)
{
	h->header_crc = crc32c(0, h, offsetof(struct image_header, header_crc));
}

static uint32_t crc_of(uint64_t index, const struct piece_header *h,
		       const void *stored)
{
	uint32_t crc = crc32c(0, &index, sizeof(index));

	crc = crc32c(crc, &h->number, sizeof(h->number));
	crc = crc32c(crc, &h->stored, sizeof(h->stored));
	return crc32c(crc, stored, h->stored);
}

/* The output buffer for one piece.  It can be static because each checkpoint is
 * written by its own child process. */
static struct {
	struct piece_header head;
	char block[PIECE];
	LZ4_stream_t lz4;
} out;

/* Compresses a piece into `out`.  Returns the number of bytes to write. */
static size_t pack_piece(uint64_t index, uint32_t number, const char *piece,
			 size_t len)
{
	int n = LZ4_compress_fast_extState(&out.lz4, piece, out.block, (int)len,
					   (int)len - 1, LZ4_ACCELERATION);

	if (n <= 0) {
		memcpy(out.block, piece, len);
		n = (int)len;
	}
	out.head.number = number;
	out.head.stored = (uint32_t)n;
	out.head.crc = crc_of(index, &out.head, out.block);
	return sizeof(out.head) + (size_t)n;
}

bool image_file_write(int fd, uint64_t index, const void *image, size_t len)
{
	struct image_header h = { .magic = IMAGE_MAGIC,
				  .version = IMAGE_VERSION,
				  .piece = PIECE,
				  .index = index,
				  .len = len };
	off_t to = sizeof(h);
	uint32_t number;
	size_t at, n, packed;

	for (at = 0, number = 0; at < len; at += n, number++) {
		n = len - at < PIECE ? len - at : PIECE;
		packed = pack_piece(index, number, (const char *)image + at, n);
		if (!image_file_write_at(fd, &out, packed, to))
			return false;
		to += (off_t)packed;
	}
	set_header_crc(&h);
	return image_file_write_at(fd, &h, sizeof(h), 0) && fsync(fd) == 0;
}

/* A piece as it is stored in the file. */
struct stored_piece {
	struct piece_header head;
	char block[PIECE];
};

struct image_reader {
	int fd;
	struct image_header header;
	uint32_t n; /* pieces */
};

static int read_header(struct image_reader *r, uint64_t index, size_t size,
		       struct err *err)
{
	struct image_header *h = &r->header;
	int rv = image_file_read_at(r->fd, h, sizeof(*h), 0);
	uint32_t crc;

	if (rv)
		return err_set(err, rv, "%s", err_text(rv));
	crc = h->header_crc;
	set_header_crc(h);
	if (h->magic != IMAGE_MAGIC || crc != h->header_crc ||
	    h->index != index)
		return err_set(err, -EBADMSG, "byte 0: damaged header");
	if (h->version > IMAGE_VERSION)
		return err_set(err, -EPROTONOSUPPORT,
			       "the checkpoint file has format version "
			       "%u: " FORMAT_TOO_NEW,
			       h->version);
	if (h->version < IMAGE_OLDEST || h->piece != PIECE)
		return err_set(
			err, -EBADMSG,
			"format version %u, but this release supports %d to %d",
			h->version, IMAGE_OLDEST, IMAGE_VERSION);
	if (h->len > size)
		return err_set(
			err, -EFBIG,
			"the checkpoint exceeds the namespace's memory limit");
	r->n = (uint32_t)((h->len + PIECE - 1) / PIECE);
	return 0;
}

/* The uncompressed length of piece `i`. */
static size_t piece_length(const struct image_reader *r, uint32_t i)
{
	return i + 1 < r->n ? PIECE : r->header.len - (size_t)i * PIECE;
}

/* Sets `*to` to the end of piece `i`, which begins at `from`.  If the piece's
 * header is bad, sets it to the end of that header. */
static int find_end(const struct image_reader *r, uint32_t i, off_t from,
		    off_t *to)
{
	const size_t len = piece_length(r, i);
	struct piece_header h;
	int rv;

	if (r->header.version == IMAGE_OLDEST) {
		*to = from + (off_t)(len + sizeof(struct v2_piece_trailer));
		return 0;
	}
	*to = from + (off_t)sizeof(h);
	rv = image_file_read_at(r->fd, &h, sizeof(h), from);
	if (rv)
		return rv;
	if (h.number != i || h.stored > len)
		return -EBADMSG;
	*to += h.stored;
	return 0;
}

/* Verifies a piece of format version 2. */
static bool v2_piece_is_valid(const struct image_reader *r, uint32_t i,
			      const char *piece, size_t len)
{
	uint32_t crc = crc32c(0, &r->header.index, sizeof(r->header.index));
	struct v2_piece_trailer trailer;

	memcpy(&trailer, piece + len, sizeof(trailer));
	crc = crc32c(crc, &i, sizeof(i));
	return trailer.number == i && trailer.crc == crc32c(crc, piece, len);
}

/* Reads piece `i` from the file range [`from`, `to`), and verifies it.  Unpacks
 * it into `image` unless that is NULL.  Returns -EBADMSG if it is damaged. */
static int read_piece(const struct image_reader *r, uint32_t i, off_t from,
		      off_t to, struct stored_piece *buf, char *image)
{
	const size_t size = (size_t)(to - from), len = piece_length(r, i);
	const char *block = buf->block;
	size_t stored = size - sizeof(buf->head);
	int rv = image_file_read_at(r->fd, buf, size, from);

	if (rv)
		return rv;
	if (r->header.version == IMAGE_OLDEST) {
		block = (const char *)buf;
		stored = len;
		if (!v2_piece_is_valid(r, i, block, len))
			return -EBADMSG;
	} else if (buf->head.number != i || buf->head.stored != stored ||
		   buf->head.crc !=
			   crc_of(r->header.index, &buf->head, block)) {
		return -EBADMSG;
	}
	if (!image)
		return 0;
	image += (size_t)i * PIECE;
	if (stored == len)
		memcpy(image, block, len);
	else if (LZ4_decompress_safe(block, image, (int)stored, (int)len) !=
		 (int)len)
		return -EBADMSG;
	return 0;
}

static int piece_failed(off_t from, off_t to, int rv, struct err *err)
{
	if (rv != -EBADMSG)
		return err_set(err, rv, "byte %jd: %s", (intmax_t)from,
			       err_text(rv));
	return err_set(err, rv, "bytes %jd to %jd: damaged: wrong checksum",
		       (intmax_t)from, (intmax_t)to - 1);
}

/* State shared by the threads that load an image. */
struct image_load {
	struct image_reader r;
	off_t *at;         /* offset of each piece, then the end of the last */
	uint32_t n;        /* pieces that were found */
	char *image;       /* the destination */
	atomic_uint next;  /* the first piece that no thread has taken */
	struct mutex lock; /* protects the fields below */
	uint32_t bad;      /* the first piece that failed; `n` if none */
	int rv;            /* its error */
};

static void note_failure(struct image_load *l, uint32_t i, int rv)
{
	mutex_lock(&l->lock);
	if (i < l->bad) {
		l->bad = i;
		l->rv = rv;
	}
	mutex_unlock(&l->lock);
	atomic_store(&l->next, l->n); /* all earlier pieces are already taken */
}

/* A thread takes one huge page at a time.  If two threads faulted on the same
 * huge page, the kernel would zero one for each. */
#define PIECES_PER_BATCH (((size_t)2 << 20) / PIECE)

static void load_pieces(void *arg)
{
	struct image_load *l = arg;
	struct stored_piece *buf = mem_resize(NULL, 1, sizeof(*buf));
	uint32_t i, end;
	int rv = 0;

	while (!rv &&
	       (i = atomic_fetch_add(&l->next, PIECES_PER_BATCH)) < l->n) {
		end = i + PIECES_PER_BATCH < l->n ? i + PIECES_PER_BATCH : l->n;
		for (; !rv && i < end; i++) {
			rv = read_piece(&l->r, i, l->at[i], l->at[i + 1], buf,
					l->image);
			if (rv)
				note_failure(l, i, rv);
		}
	}
	free(buf);
}

/* Damage in a piece may first show in the next piece's header, so the pieces
 * before a bad header are verified too. */
static int load_image(struct image_load *l, struct err *err)
{
	int rv = 0;

	/* Each piece is found through the header of the previous one.  Read the
	 * whole file ahead, so that the disk does not seek between headers. */
	posix_fadvise(l->r.fd, 0, 0, POSIX_FADV_WILLNEED);
	l->at[0] = sizeof(l->r.header);
	while (!rv && l->n < l->r.n) {
		rv = find_end(&l->r, l->n, l->at[l->n], &l->at[l->n + 1]);
		l->n += !rv;
	}
	l->bad = l->n;
	l->rv = rv;
	parallel_run(load_pieces, l);
	return l->rv ? piece_failed(l->at[l->bad], l->at[l->bad + 1], l->rv,
				    err)
		     : 0;
}

ssize_t image_file_read(int fd, uint64_t index, void *arena, size_t size,
			struct err *err)
{
	struct image_load l = { .r.fd = fd, .image = arena };
	int rv = read_header(&l.r, index, size, err);

	if (rv)
		return rv;
	l.at = mem_resize(NULL, (size_t)l.r.n + 1, sizeof(*l.at));
	mutex_init(&l.lock);
	rv = load_image(&l, err);
	mutex_close(&l.lock);
	free(l.at);
	return rv ? rv : (ssize_t)l.r.header.len;
}

ssize_t image_file_read_start(int fd, uint64_t index, void **start,
			      struct err *err)
{
	struct image_reader r = { .fd = fd };
	const off_t from = sizeof(r.header);
	int rv = read_header(&r, index, SIZE_MAX, err);
	struct stored_piece *buf;
	off_t to;

	*start = NULL;
	if (rv || !r.n)
		return rv;
	*start = mem_alloc(PIECE);
	buf = mem_alloc(sizeof(*buf));
	rv = find_end(&r, 0, from, &to);
	if (!rv)
		rv = read_piece(&r, 0, from, to, buf, *start);
	free(buf);
	return rv ? piece_failed(from, to, rv, err)
		  : (ssize_t)piece_length(&r, 0);
}

ssize_t image_file_verify(int fd, uint64_t index, struct err *err)
{
	static struct stored_piece buf;
	struct image_reader r = { .fd = fd };
	int rv = read_header(&r, index, SIZE_MAX, err);
	off_t from = sizeof(r.header), to;
	uint32_t i;

	for (i = 0; !rv && i < r.n; i++, from = to) {
		rv = find_end(&r, i, from, &to);
		if (!rv)
			rv = read_piece(&r, i, from, to, &buf, NULL);
		if (rv)
			piece_failed(from, to, rv, err);
	}
	return rv ? rv : (ssize_t)r.header.len;
}
