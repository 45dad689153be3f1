#include "store/file_io.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "runtime/buffer.h"

#define DIRECT_UNIT ((size_t)4096) /* of offsets, lengths and addresses */
#define DIRECT_MOST ((size_t)1 << 20)

/* Whether to go on after a write of `n` bytes; else *rv is a code. */
static bool wrote(ssize_t n, int *rv)
{
	if (n > 0 || (n < 0 && errno == EINTR))
		return true;
	*rv = n < 0 ? -errno : -EIO;
	return false;
}

int file_append(int fd, const void *buf, size_t len)
{
	size_t done = 0;
	ssize_t n;
	int rv;

	while (done < len) {
		n = write(fd, (const char *)buf + done, len - done);
		if (!wrote(n, &rv))
			return rv;
		done += n > 0 ? (size_t)n : 0;
	}
	return 0;
}

int file_write_at(int fd, const void *buf, size_t len, uint64_t offset)
{
	size_t done = 0;
	ssize_t n;
	int rv;

	while (done < len) {
		n = pwrite(fd, (const char *)buf + done, len - done,
			   (off_t)(offset + done));
		if (!wrote(n, &rv))
			return rv;
		done += n > 0 ? (size_t)n : 0;
	}
	return 0;
}

/* `len` and `offset` are whole units.  -EINVAL: that cannot be done here. */
static int write_direct(int fd, const char *bytes, size_t len, uint64_t offset)
{
	char *room, *aligned;
	size_t n;
	int rv = 0;

	if (fcntl(fd, F_SETFL, O_DIRECT) < 0)
		return -EINVAL;
	room = buffer_get(DIRECT_MOST + DIRECT_UNIT);
	aligned = room + -(uintptr_t)room % DIRECT_UNIT;
	for (; len && !rv; bytes += n, len -= n, offset += n) {
		n = len < DIRECT_MOST ? len : DIRECT_MOST;
		rv = file_write_at(fd, memcpy(aligned, bytes, n), n, offset);
	}
	buffer_put(room, DIRECT_MOST + DIRECT_UNIT);
	return fcntl(fd, F_SETFL, 0) < 0 && !rv ? -errno : rv;
}

int file_write_through(int fd, const void *buf, size_t len, uint64_t offset)
{
	const size_t head = (size_t)(-offset % DIRECT_UNIT);
	const char *bytes = buf;
	size_t end;
	int rv;

	if (len < head + WRITE_MOST)
		return file_write_at(fd, buf, len, offset);
	end = len - (len - head) % DIRECT_UNIT;
	rv = file_write_at(fd, bytes, head, offset);
	if (!rv)
		rv = write_direct(fd, bytes + head, end - head, offset + head);
	if (rv == -EINVAL)
		end = 0;
	else if (rv)
		return rv;
	return file_write_at(fd, bytes + end, len - end, offset + end);
}
