/* Implements local_files.h with direct-mapped tables of atomic words. */

#include "cluster/local_files.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"

#define SLOTS  8192
#define COUNTS 1024

struct local_files {
	atomic_uint refs;
	_Atomic uint64_t small[SLOTS], large[SLOTS];
	struct read_count {
		_Atomic uint64_t file, bytes;
	} counts[COUNTS];
};

/* Files of one data set have consecutive inode slots, and so do not collide. */
static unsigned slot_of(uint64_t file)
{
	return (unsigned)(file % SLOTS);
}

struct local_files *local_files_new(void)
{
	return local_files_get(mem_alloc(sizeof(struct local_files)));
}

struct local_files *local_files_get(struct local_files *t)
{
	t->refs++;
	return t;
}

void local_files_put(struct local_files *t)
{
	if (--t->refs == 0)
		free(t);
}

void local_files_add(struct local_files *t, uint64_t file, uint64_t length)
{
	(length > LOCAL_FILES_SMALL ? t->large : t->small)[slot_of(file)] =
		file;
}

void local_files_remove(struct local_files *t, uint64_t file)
{
	if (t->small[slot_of(file)] == file)
		t->small[slot_of(file)] = 0;
	if (t->large[slot_of(file)] == file)
		t->large[slot_of(file)] = 0;
}

bool local_files_has(const struct local_files *t, uint64_t file)
{
	return t->small[slot_of(file)] == file ||
	       t->large[slot_of(file)] == file;
}

bool local_files_count_read(struct local_files *t, uint64_t file,
			    uint64_t length, uint64_t bytes)
{
	struct read_count *c = &t->counts[file % COUNTS];

	if (c->file != file) {
		c->file = file;
		c->bytes = 0;
	}
	if (atomic_fetch_add(&c->bytes, bytes) + bytes <= length)
		return false;
	c->bytes = 0;
	return true;
}

void local_files_reset_count(struct local_files *t, uint64_t file)
{
	struct read_count *c = &t->counts[file % COUNTS];

	if (c->file == file)
		c->bytes = 0;
}
