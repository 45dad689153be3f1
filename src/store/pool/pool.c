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
#include "runtime/secrets/secret.h"
#include "runtime/system/io.h"
#include "store/pool/pool_objects.h"

#define ATTRIBUTE       "user.sums"
#define TIME_ATTRIBUTE  "user.time"
#define TOKEN_ATTRIBUTE "user.token"
#define PROBE           "probe"
#define PROBE_LINK      "probe-link"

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

static void pool_unlink(int pool, struct pool_key key, const char *suffix)
{
	char path[POOL_PATH];

	pool_key_path(key, suffix, path);
	(void)unlinkat(pool, path, 0);
}

static void pool_make_subdir(int pool, struct pool_key key)
{
	char path[POOL_PATH];

	pool_key_path(key, "", path);
	(void)mkdirat(pool, (char[]){ path[0], path[1], '\0' }, 0700);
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

/* ---- aliases ---- */

/* The content of an alias, in the machine's byte order. */
struct alias {
	struct pool_key target;
	uint64_t token;
};

/* The alias is valid only once it has its content, so the time comes first. */
static void alias_add(int pool, const struct pool_object *o,
		      const struct alias *a)
{
	int fd;

	pool_remove(pool, o->key);
	pool_make_subdir(pool, o->key);
	fd = pool_open_file(pool, o->key, POOL_ALIAS,
			    O_WRONLY | O_CREAT | O_EXCL);
	if (fd < 0)
		return;
	if (!pool_set_time(fd, o->server_time) &&
	    write(fd, a, sizeof(*a)) == sizeof(*a))
		pool_objects_add(pool, o->key);
	close(fd);
}

void pool_set_aliases(int pool, struct pool_key key, int fd,
		      const struct pool_object *aliases, size_t n)
{
	struct alias a = { .target = key };

	(void)fremovexattr(fd, TOKEN_ATTRIBUTE);
	if (!n)
		return;
	secret_random(&a.token, sizeof(a.token));
	if (fsetxattr(fd, TOKEN_ATTRIBUTE, &a.token, sizeof(a.token), 0) < 0)
		return;
	for (size_t i = 0; i < n; i++)
		alias_add(pool, &aliases[i], &a);
}

/* Opens the file that the key's alias refers to, or returns -1.  An alias of
 * another server time is removed, since its object has been replaced. */
static int alias_follow(int pool, struct pool_key key, uint64_t server_time,
			struct pool_key *target)
{
	int fd = pool_open_file(pool, key, POOL_ALIAS, O_RDONLY);
	struct alias a;
	uint64_t token;

	if (fd < 0)
		return -1;
	const bool is_whole = read(fd, &a, sizeof(a)) == sizeof(a);
	const bool has_time = pool_match_time(fd, server_time);

	close(fd);
	if (!has_time)
		pool_unlink(pool, key, POOL_ALIAS);
	if (!is_whole || !has_time)
		return -1;
	*target = a.target;
	fd = pool_open_file(pool, a.target, "", O_RDONLY);
	if (fd < 0 || (fgetxattr(fd, TOKEN_ATTRIBUTE, &token, sizeof(token)) ==
			       sizeof(token) &&
		       token == a.token))
		return fd;
	close(fd);
	return -1;
}

bool pool_resolve(int pool, struct pool_key key, struct pool_key *target)
{
	const int fd = alias_follow(pool, key, SERVER_TIME_UNUSED, target);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

bool pool_leave_to_aliases(int fd)
{
	return fgetxattr(fd, TOKEN_ATTRIBUTE, NULL, 0) > 0 &&
	       !pool_set_time(fd, SERVER_TIME_UNKNOWN + 1);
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

/* Closes `fd`, which is the key's file or -1. */
static struct pool_found pool_read_file(int pool, const struct pool_range *r,
					int fd, uint64_t server_time, void *buf)
{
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

/* Closes `fd`, which is the key's file or -1. */
static bool pool_file_has_all(int pool, struct pool_key key, uint64_t size,
			      int fd)
{
	const struct pool_range all = { .key = key, .size = size, .len = size };
	size_t first, end;

	if (fd < 0)
		return false;

	uint32_t *words = pool_load_words(pool, &all, fd);

	pool_find_gap(words, pool_pages(&all), &first, &end);
	free(words);
	close(fd);
	return first == pool_pages(&all);
}

bool pool_has_all(int pool, struct pool_key key, uint64_t size,
		  uint64_t server_time)
{
	struct pool_key target = key;

	if (pool_file_has_all(pool, key, size,
			      pool_open_file(pool, key, "", O_RDONLY)))
		return true;

	const int fd = alias_follow(pool, key, server_time, &target);

	return pool_file_has_all(pool, target, size, fd);
}

/* A key can have both a file and an alias, since a job that reads through the
 * alias caches those pages. */
struct pool_found pool_read(int pool, const struct pool_range *r,
			    uint64_t server_time, void *buf)
{
	const struct pool_found found = pool_read_file(
		pool, r, pool_open_file(pool, r->key, "", O_RDONLY),
		server_time, buf);
	struct pool_range original = *r;

	if (found.head == r->len)
		return found;
	const int fd = alias_follow(pool, r->key, server_time, &original.key);

	return fd < 0 ? found
		      : pool_read_file(pool, &original, fd, SERVER_TIME_UNUSED,
				       buf);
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
	pool_make_subdir(pool, key);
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
	pool_objects_remove(pool, key);
	pool_unlink(pool, key, POOL_ALIAS);
	pool_unlink(pool, key, POOL_SUMS);
	pool_unlink(pool, key, "");
}
