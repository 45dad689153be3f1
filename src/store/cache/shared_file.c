/* Implements shared_file.h. */

#include "store/cache/shared_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "runtime/memory/buffer.h"
#include "runtime/system/io.h"
#include "store/store.h"

/* A write that is interrupted ends at a multiple of this. */
#define BLOCK ((size_t)4096)

int shared_file_lock(int fd, short type, uint64_t offset, uint64_t len)
{
	const struct flock lock = { .l_type = type,
				    .l_start = (off_t)offset,
				    .l_len = (off_t)len };

	return fcntl(fd, F_OFD_SETLK, &lock) < 0 ? -errno : 0;
}

bool shared_file_is_hole(int fd, const struct sparse_range *r)
{
	const off_t data = lseek(fd, (off_t)r->offset, SEEK_DATA);

	return data < 0 ? errno == ENXIO : (uint64_t)data >= r->offset + r->len;
}

static int shared_file_compare_page(const char *found, const char *wanted,
				    size_t len)
{
	static const char zeros[BLOCK];
	int rv = 0;

	for (size_t at = 0; at < len; at += BLOCK) {
		const size_t n = MIN(BLOCK, len - at);

		if (memcmp(found + at, wanted + at, n) == 0)
			continue;
		if (memcmp(found + at, zeros, n) != 0)
			return -EBADMSG;
		rv = -ENODATA;
	}
	return rv;
}

int shared_file_compare(int fd, const struct sparse_range *r)
{
	const size_t room = MIN(r->len, STORE_PAGE);
	char *found = buffer_get(room);
	int rv = 0;

	for (size_t at = 0; at < r->len && rv != -EBADMSG; at += room) {
		const size_t len = MIN(room, r->len - at);
		int code = -EBADMSG;

		if (io_read_at(fd, found, len, (off_t)(r->offset + at)) ==
		    (ssize_t)len)
			code = shared_file_compare_page(
				found, (const char *)r->buf + at, len);
		rv = code ? code : rv;
	}
	buffer_put(found, room);
	return rv;
}
