/*
 * Implements pool_objects.h.
 *
 * One sparse file holds a series of hash tables of growing size.  A key goes
 * into the first one that has room near its object's position.  So the file
 * grows with the pool, is never rebuilt, and costs no inode for each object.
 *
 * Nothing is locked.  A race can lose a key, whose object is then fetched
 * again.
 */

#include "store/pool/pool_objects.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/defs.h"
#include "store/pool/pool.h"

enum {
	FIRST_SLOTS = 1 << 10,
	LAST_SLOTS = 1 << 25,
	GROWTH = 8,
	WINDOW = 16, /* the slots of one table that an object may use */
};

typedef bool (*slot_test_fn)(int pool, struct pool_key slot,
			     struct pool_key key);

/* Returns the offset of the object's first slot that passes the test, or -1. */
static off_t pool_objects_find(int pool, int fd, struct pool_key key,
			       slot_test_fn test)
{
	for (uint64_t start = 0, n = FIRST_SLOTS; n <= LAST_SLOTS;
	     start += n, n *= GROWTH) {
		const uint64_t at = start + pool_key_object(key) % (n - WINDOW);
		struct pool_key slots[WINDOW] = { 0 };
		const ssize_t got = pread(fd, slots, sizeof(slots),
					  (off_t)(at * sizeof(key)));

		for (unsigned i = 0; got >= 0 && i < WINDOW; i++)
			if (test(pool, slots[i], key))
				return (off_t)((at + i) * sizeof(key));
		if (got < (ssize_t)sizeof(slots))
			break;
	}
	return -1;
}

/* Returns whether a slot passes the test.  It then gets `value`, if given. */
static bool pool_objects_visit(int pool, struct pool_key key, slot_test_fn test,
			       const struct pool_key *value)
{
	const int create = value && pool_key_is_set(*value) ? O_CREAT : 0;
	const int fd = openat(pool, POOL_OBJECTS,
			      O_RDWR | O_CLOEXEC | O_NOATIME | create, 0600);
	off_t offset;

	if (fd < 0)
		return false;
	offset = pool_objects_find(pool, fd, key, test);
	if (offset >= 0 && value)
		(void)!pwrite(fd, value, sizeof(*value), offset);
	close(fd);
	return offset >= 0;
}

static bool slot_can_take(int, struct pool_key slot, struct pool_key key)
{
	return !pool_key_is_set(slot) ||
	       pool_key_object(slot) == pool_key_object(key);
}

void pool_objects_add(int pool, struct pool_key key)
{
	pool_objects_visit(pool, key, slot_can_take, &key);
}

static bool slot_has_key(int, struct pool_key slot, struct pool_key key)
{
	return pool_key_same(slot, key);
}

void pool_objects_remove(int pool, struct pool_key key)
{
	pool_objects_visit(pool, key, slot_has_key, &(struct pool_key){ 0 });
}

static bool slot_has_file(int pool, struct pool_key slot, struct pool_key key)
{
	struct pool_key target;
	struct stat st;

	if (pool_key_object(slot) != pool_key_object(key))
		return false;
	return pool_stat(pool, slot, &st) || pool_resolve(pool, slot, &target);
}

bool pool_objects_has(int pool, struct pool_key key)
{
	return pool_objects_visit(pool, key, slot_has_file, NULL);
}
