/*
 * Implements pool.h.
 *
 * The checksums of a file are an array of 32-bit words in the machine's byte
 * order, in which 0 stands for an unpublished page.  Each word is mixed with
 * the key, so a file under a wrong name fails verification.
 */

#include "store/pool/pool.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/server_time.h"
#include "runtime/system/io.h"
#include "store/pool/pool_objects.h"

#define ATTRIBUTE      "user.sums"
#define TIME_ATTRIBUTE "user.time"
#define PROBE          "probe"
#define PROBE_LINK     "probe-link"

enum { SMALL_PAGES = POOL_SMALL / POOL_PAGE, WORD = sizeof(uint32_t) };

/* Without O_NONBLOCK, the open would wait for another process's lease. */
static int pool_open_file(int pool, struct pool_key key, const char *suffix,
			  int flags)
{
	char path[POOL_PATH];

	pool_key_path(key, suffix, path);
	return openat(pool, path,
		      flags | O_CLOEXEC | O_NOATIME | O_NOFOLLOW | O_NONBLOCK,
		      0600);
}

static int pool_probe(int pool)
{
	const int fd = openat(pool, PROBE, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	const struct flock lock = { .l_type = F_RDLCK };
	int rv = 0;

	if (fd < 0)
		return -errno;
	if (fsetxattr(fd, ATTRIBUTE, "", 1, 0) < 0 ||
	    fcntl(fd, F_OFD_SETLK, &lock) < 0 ||
	    (linkat(pool, PROBE, pool, PROBE_LINK, 0) < 0 && errno != EEXIST))
		rv = -errno;
	close(fd);
	return rv;
}

int pool_open(const char *path)
{
	struct stat st;
	int pool, rv;

	if (mkdir(path, 0700) < 0 && errno != EEXIST)
		return -errno;
	pool = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (pool < 0)
		return -errno;
	if (fstat(pool, &st) < 0 || st.st_uid != geteuid() || st.st_mode & 077)
		rv = -EPERM;
	else
		rv = pool_probe(pool);
	if (rv)
		close(pool);
	return rv ? rv : pool;
}

/* ---- checksums ---- */

static uint32_t pool_word(const struct pool_range *r, uint32_t sum)
{
	return sum ^ (uint32_t)r->key.low;
}

static size_t pool_pages(const struct pool_range *r)
{
	assert(r->len && r->offset % POOL_PAGE == 0 && r->offset < r->size &&
	       r->len <= r->size - r->offset);
	return howmany(r->len, POOL_PAGE);
}

/* Returns a word for each page of the range, in an array to free. */
static uint32_t *pool_load_words(int pool, const struct pool_range *r, int fd)
{
	const size_t first = r->offset / POOL_PAGE, n = pool_pages(r);
	uint32_t *words = mem_array(n, WORD), all[SMALL_PAGES] = { 0 };

	if (r->size <= POOL_SMALL) {
		if (fgetxattr(fd, ATTRIBUTE, all, sizeof(all)) > 0)
			memcpy(words, all + first, n * WORD);
		return words;
	}
	fd = pool_open_file(pool, r->key, POOL_SUMS, O_RDONLY);
	if (fd >= 0) {
		io_read_at(fd, words, n * WORD, (off_t)(first * WORD));
		close(fd);
	}
	return words;
}

void pool_publish(int pool, const struct pool_range *r, int fd,
		  const uint32_t *sums)
{
	const size_t first = r->offset / POOL_PAGE, n = pool_pages(r);
	uint32_t *words = mem_array(n, WORD), all[SMALL_PAGES] = { 0 };

	for (size_t i = 0; i < n; i++)
		words[i] = pool_word(r, sums[i]);
	if (r->size <= POOL_SMALL) {
		if (r->len < r->size)
			(void)fgetxattr(fd, ATTRIBUTE, all, sizeof(all));
		memcpy(all + first, words, n * WORD);
		(void)fsetxattr(fd, ATTRIBUTE, all,
				howmany(r->size, POOL_PAGE) * WORD, 0);
	} else {
		fd = pool_open_file(pool, r->key, POOL_SUMS,
				    O_WRONLY | O_CREAT);
		if (fd >= 0) {
			(void)!pwrite(fd, words, n * WORD,
				      (off_t)(first * WORD));
			close(fd);
		}
	}
	free(words);
}

enum pool_match pool_compare(int pool, const struct pool_range *r, int fd,
			     const uint32_t *sums)
{
	uint32_t *words = pool_load_words(pool, r, fd);
	enum pool_match match = POOL_SAME;

	for (size_t i = 0; i < pool_pages(r) && match != POOL_DIFFERENT; i++)
		if (words[i] != pool_word(r, sums[i]))
			match = words[i] ? POOL_DIFFERENT : POOL_UNPUBLISHED;
	free(words);
	return match;
}

void pool_unpublish(int fd)
{
	(void)fremovexattr(fd, ATTRIBUTE);
	(void)fremovexattr(fd, TIME_ATTRIBUTE);
}

/* ---- server times ---- */

int pool_set_time(int fd, uint64_t server_time)
{
	const uint32_t time = (uint32_t)server_time;

	if (!server_time_is_known(server_time))
		return 0;
	return fsetxattr(fd, TIME_ATTRIBUTE, &time, sizeof(time), 0) ? -errno
								     : 0;
}

bool pool_match_time(int fd, uint64_t server_time)
{
	uint32_t has = SERVER_TIME_UNKNOWN;

	if (!server_time_is_known(server_time))
		return true;
	if (fgetxattr(fd, TIME_ATTRIBUTE, &has, sizeof(has)) < 0 &&
	    errno != ENODATA)
		return false;
	return server_time_accepts(server_time, has) &&
	       (server_time_is_known(has) || !pool_set_time(fd, server_time));
}

/* ---- reading ---- */

/* Reads the pages from `first` to `end` of the range in one request.  Clears
 * the words of those that fail verification. */
static void pool_read_pages(int fd, const struct pool_range *r, char *buf,
			    uint32_t *words, size_t first, size_t end)
{
	const size_t from = first * POOL_PAGE;
	const size_t to = MIN(end * POOL_PAGE, r->len);
	bool is_read;

	if (first == end)
		return;
	is_read = io_read_at(fd, buf + from, to - from,
			     (off_t)(r->offset + from)) == (ssize_t)(to - from);
	for (size_t at = from; at < to; at += POOL_PAGE) {
		const size_t len = MIN(POOL_PAGE, to - at);
		uint32_t *word = &words[at / POOL_PAGE];

		if (!is_read || *word != pool_word(r, crc32c(0, buf + at, len)))
			*word = 0;
	}
}

/* Finds the shortest run of pages that has all the unpublished ones. */
static void pool_find_gap(const uint32_t *words, size_t n, size_t *first,
			  size_t *end)
{
	for (*first = 0; *first < n && words[*first]; ++*first)
		;
	for (*end = n; *end > *first && words[*end - 1]; --*end)
		;
}

struct pool_found pool_read(int pool, const struct pool_range *r,
			    uint64_t server_time, void *buf)
{
	const int fd = pool_open_file(pool, r->key, "", O_RDONLY);
	const size_t n = pool_pages(r);
	size_t first, end;
	uint32_t *words;

	if (fd < 0)
		return (struct pool_found){ 0 };
	if (!pool_match_time(fd, server_time)) {
		close(fd);
		return (struct pool_found){ 0 };
	}
	words = pool_load_words(pool, r, fd);
	pool_find_gap(words, n, &first, &end);
	pool_read_pages(fd, r, buf, words, 0, first);
	pool_read_pages(fd, r, buf, words, end, n);
	pool_find_gap(words, n, &first, &end);
	free(words);
	close(fd);
	return (struct pool_found){ MIN(first * POOL_PAGE, r->len),
				    r->len - MIN(end * POOL_PAGE, r->len) };
}

bool pool_has_all(int pool, struct pool_key key, uint64_t size)
{
	const struct pool_range all = { .key = key, .size = size, .len = size };
	const int fd = pool_open_file(pool, key, "", O_RDONLY);
	size_t first, end;

	if (fd < 0)
		return false;

	uint32_t *words = pool_load_words(pool, &all, fd);

	pool_find_gap(words, pool_pages(&all), &first, &end);
	free(words);
	close(fd);
	return first == pool_pages(&all);
}

/* ---- names ---- */

int pool_adopt(int pool, struct pool_key key, int dir, const char *path)
{
	char name[POOL_PATH];

	pool_key_path(key, "", name);
	return linkat(pool, name, dir, path, 0) < 0 ? -errno : 0;
}

static int pool_link(int pool, struct pool_key key, int dir, const char *path)
{
	char name[POOL_PATH];

	pool_key_path(key, "", name);
	if (linkat(dir, path, pool, name, 0) == 0)
		return 0;
	if (errno != ENOENT)
		return -errno;
	(void)mkdirat(pool, (char[]){ name[0], name[1], '\0' }, 0700);
	return linkat(dir, path, pool, name, 0) < 0 ? -errno : 0;
}

int pool_add(int pool, struct pool_key key, int dir, const char *path)
{
	const int rv = pool_link(pool, key, dir, path);

	if (!rv)
		pool_objects_add(pool, key);
	return rv;
}

bool pool_stat(int pool, struct pool_key key, struct stat *st)
{
	char name[POOL_PATH];

	pool_key_path(key, "", name);
	return fstatat(pool, name, st, AT_SYMLINK_NOFOLLOW) == 0;
}

bool pool_names(int pool, struct pool_key key, const struct stat *st)
{
	struct stat named;

	return st->st_nlink > 1 && pool_stat(pool, key, &named) &&
	       named.st_ino == st->st_ino && named.st_dev == st->st_dev;
}

/* In the other order, this could remove the checksums of the next file. */
void pool_remove(int pool, struct pool_key key)
{
	char name[POOL_PATH];

	pool_objects_remove(pool, key);
	pool_key_path(key, POOL_SUMS, name);
	(void)unlinkat(pool, name, 0);
	pool_key_path(key, "", name);
	(void)unlinkat(pool, name, 0);
}
