/* Writes data to a file, and leaves long runs of zeros as holes. */

#include "store/dirs/sparse.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/dirs/file_io.h"

enum {
	BLOCK = 4096,
	/* Shorter holes would fragment ordinary files for little gain. */
	HOLE_MIN = 32 << 10,
};

static bool is_zero_block(const char *at)
{
	return !at[0] && memcmp(at, at + 1, BLOCK - 1) == 0;
}

/* Returns how many bytes come before the first hole, and sets *hole to its
 * length, or to 0 if there is none. */
static size_t find_hole(const char *buf, size_t len, size_t *hole)
{
	size_t start, end;

	for (start = 0; start + HOLE_MIN <= len; start = end + BLOCK) {
		for (end = start; end + BLOCK <= len; end += BLOCK)
			if (!is_zero_block(buf + end))
				break;
		*hole = end - start;
		if (*hole >= HOLE_MIN)
			return start;
	}
	*hole = 0;
	return len;
}

size_t sparse_data_bytes(const void *buf, size_t len)
{
	size_t at, data, hole, sum = 0;

	for (at = 0; at < len; at += data + hole) {
		data = find_hole((const char *)buf + at, len - at, &hole);
		sum += data;
	}
	return sum;
}

int sparse_write_dense(int fd, const struct sparse_range *r, size_t piece)
{
	size_t at;
	int rv = 0;

	for (at = 0; at < r->len && !rv; at += piece)
		rv = file_write_at(fd, (const char *)r->buf + at,
				   r->len - at < piece ? r->len - at : piece,
				   r->offset + at);
	return rv;
}

/* Makes the range read as zeros.  After a crash the file may have stale data
 * there, so a hole is punched.  If the file system cannot do that, the zeros
 * are written. */
static int leave_hole(int fd, const struct sparse_range *r, size_t piece)
{
	struct stat st;
	off_t data;

	if (fstat(fd, &st) < 0 || ((uint64_t)st.st_size < r->file_size &&
				   ftruncate(fd, (off_t)r->file_size) < 0))
		return -errno;
	data = lseek(fd, (off_t)r->offset, SEEK_DATA);
	if (data < 0 ? errno == ENXIO : (uint64_t)data >= r->offset + r->len)
		return 0;
	if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
		      (off_t)r->offset, (off_t)r->len) == 0)
		return 0;
	return sparse_write_dense(fd, r, piece);
}

int sparse_write(int fd, const struct sparse_range *r, size_t piece)
{
	const char *buf = r->buf;
	size_t at, data, hole;
	int rv = 0;

	for (at = 0; at < r->len && !rv; at += data + hole) {
		data = find_hole(buf + at, r->len - at, &hole);
		rv = sparse_write_dense(fd,
					&(struct sparse_range){ buf + at, data,
								r->offset + at,
								r->file_size },
					piece);
		if (!rv && hole)
			rv = leave_hole(
				fd,
				&(struct sparse_range){ buf + at + data, hole,
							r->offset + at + data,
							r->file_size },
				piece);
	}
	return rv;
}
