/* What fake_ufs.c and fake_ufs_write.c share. */

#pragma once

#include "lib/fake_ufs.h"
#include "ufs/ufs_write.h"

struct fake_object {
	char *path; /* That of a directory ends in a slash. */
	uint64_t size, content;
	const char *target; /* of a link */
	/* What was written; if NULL, the bytes are those of the content
	 * `pattern`. */
	unsigned char *bytes;
	uint64_t pattern;
	uint32_t permissions, uid, gid;
	uint64_t mtime_ns;
	bool tagged; /* A conditional write with `tag` has made it. */
	uint64_t tag;
};

struct fake_ufs {
	struct list link; /* all there are */
	struct ufs_ops ops;
	char *uri;
	uint64_t random;
	struct fake_object *objects; /* by path */
	size_t n, room;
	uint64_t last_content;
	struct list calls, writes; /* in flight */
	struct fake_ufs_faults faults;
	struct fake_ufs_numbers numbers;
	unsigned fail_after, fail_n, lose_n;
	int fail_code;
	bool held;
	uint64_t *leftovers; /* their tags */
	char **targets;      /* of all links that were ever written */
	size_t n_targets;
};

/* What one loop has open. */
struct fake_handle {
	struct ufs ufs;
	struct fake_ufs *f;
	struct list link;
	unsigned n_calls;
};

uint64_t fake_draw(struct fake_ufs *f, uint64_t n);
/* The code that the next request fails with, or 0. */
int fake_fault(struct fake_ufs *f);

size_t fake_lower_bound(const struct fake_ufs *f, const char *path);
struct fake_object *fake_find(const struct fake_ufs *f, const char *path);
bool fake_has_prefix(const struct fake_ufs *f, size_t i, const char *prefix);
void fake_object_stat(const struct fake_object *o, struct ufs_stat *st);
void fake_object_read(const struct fake_object *o, uint64_t offset, void *buf,
		      size_t len);

extern const struct ufs_write_ops fake_flat_writes;
void fake_writes_release(struct fake_ufs *f); /* after a hold */
void fake_writes_drop(struct fake_handle *h);
void fake_writes_close(struct fake_ufs *f);
