/*
 * Reads a manifest by random access.  Every call descends from the root through
 * a cache of decoded blocks, and stops at the first block that is missing.
 *
 * Anyone can compute valid hashes, so nothing is trusted.  A block is checked
 * by itself when it is supplied, and against its parent during each descent.
 */

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "manifest/format.h"

#define RESTORE "; restore it from a copy, or create the snapshot again"

enum {
	/* A call descends at most three times, and all those blocks must fit.
	 */
	CACHE_MIN = 8 << 20,
	RECORD_MIN = 10, /* bytes of an encoded entry */
};

enum part { PART_HEADER, PART_TRAILER, PART_BLOCK };

struct cached {
	struct list link;
	struct manifest_child where;
	struct manifest_block *block;
};

/* A place in a block of level 0. */
struct position {
	const struct manifest_block *leaf;
	unsigned i;            /* may be leaf->n */
	const char *next_path; /* the first of the next leaf, or NULL */
};

struct manifest {
	uint64_t size;
	enum part wanted;
	struct manifest_header header;
	struct manifest_info info;
	struct manifest_child root;

	struct map cache; /* by offset */
	struct list lru;
	size_t cached_bytes, cache_limit;

	/* Of manifest_next(). */
	struct position scan; /* no leaf: seek behind `last_path` */
	struct text last_path;
	struct manifest_info seen;
};

struct manifest *manifest_new(uint64_t size, size_t cache_bytes)
{
	struct manifest *m = mem_alloc(sizeof(*m));

	m->size = size;
	m->cache_limit = cache_bytes > CACHE_MIN ? cache_bytes : CACHE_MIN;
	map_init(&m->cache);
	list_init(&m->lru);
	text_add(&m->last_path, "");
	return m;
}

static void cache_shrink(struct manifest *m, size_t limit)
{
	while (m->cached_bytes > limit) {
		struct cached *c = list_entry(list_pop_front(&m->lru),
					      struct cached, link);

		if (m->scan.leaf == c->block)
			m->scan.leaf = NULL;
		m->cached_bytes -= sizeof(*c) + c->block->memory;
		map_remove(&m->cache, c->where.offset);
		free(c->block);
		free(c);
	}
}

void manifest_free(struct manifest *m)
{
	if (!m)
		return;
	cache_shrink(m, 0);
	map_close(&m->cache);
	text_close(&m->last_path);
	free(m);
}

/* ---- refusals ---- */

static int refuse(struct err *err, const char *state)
{
	err_set(err, -EBADMSG, "the manifest %s" RESTORE, state);
	return -EBADMSG;
}

static int refuse_entry(struct err *err, const char *path, const char *fault)
{
	char *shown = utf8_for_terminal(path, strnlen(path, 200));

	err_set(err, -EBADMSG,
		"the manifest is invalid: the entry '%s' %s" RESTORE, shown,
		fault);
	free(shown);
	return -EBADMSG;
}

static int refuse_oversized(struct err *err)
{
	return err_set(err, -EFBIG,
		       "the manifest is too large: it exceeds " MANIFEST_LIMITS
		       "; take snapshots of the subdirectories");
}

/* ---- supplied bytes ---- */

static int supply_header(struct manifest *m, const void *bytes, size_t len,
			 struct err *err)
{
	struct manifest_header *h = &m->header;
	const size_t name_len = strcspn(MANIFEST_MAGIC, "\r");

	assert(len <= sizeof(*h));
	memcpy(h, bytes, len);
	if (memcmp(h->magic, MANIFEST_MAGIC, len < name_len ? len : name_len) !=
	    0)
		return err_set(err, -EBADMSG,
			       "not a snapshot manifest; `acached fs snapshot "
			       "create` writes one");
	if (len < offsetof(struct manifest_header, uri))
		return refuse(err, "is truncated");
	if (memcmp(h->magic, MANIFEST_MAGIC, sizeof(h->magic)) != 0)
		return err_set(err, -EBADMSG,
			       "the manifest's line endings were converted; "
			       "copy it again as a binary file");
	if (le32toh(h->format) > MANIFEST_FORMAT)
		return err_set(err, -ENOTSUP,
			       "the manifest has format %u, but this release "
			       "reads only format %d; upgrade acached",
			       le32toh(h->format), MANIFEST_FORMAT);
	if (m->size > MANIFEST_SIZE_MAX)
		return refuse_oversized(err);
	if (!h->format || le32toh(h->uri_len) > MANIFEST_PATH_MAX)
		return refuse(err, "was edited or damaged in its header");
	if (m->size <=
	    manifest_header_size(h) + sizeof(struct manifest_trailer))
		return refuse(err, "is truncated");
	m->wanted = PART_TRAILER;
	return 0;
}

static int supply_trailer(struct manifest *m, const void *bytes,
			  struct err *err)
{
	struct manifest_info *info = &m->info;
	struct manifest_trailer t;
	const uint64_t body =
		m->size - manifest_header_size(&m->header) - sizeof(t);
	uint8_t checksum[MANIFEST_HASH_SIZE];

	m->wanted = PART_HEADER; /* if this fails, the header may be at fault */
	memcpy(&t, bytes, sizeof(t));
	if (memcmp(t.magic, MANIFEST_END_MAGIC, sizeof(t.magic)) != 0)
		return refuse(err, "is truncated, or has bytes after its end");
	manifest_checksum(&m->header, &t, checksum);
	if (memcmp(checksum, t.checksum, sizeof(checksum)) != 0)
		return refuse(err,
			      "was edited or damaged: its checksum is wrong");
	if (le64toh(t.size) != m->size)
		return refuse(err, "was edited or damaged: its size is wrong");
	if (!manifest_uri_ok(m->header.uri, le32toh(m->header.uri_len)))
		return refuse(err, "is invalid: its URI is malformed");
	manifest_info_fill(info, &m->header, &t);
	if ((info->files | info->directories | info->links) > UINT32_MAX ||
	    manifest_info_entries(info) > MANIFEST_ENTRIES_MAX)
		return refuse_oversized(err);
	if (manifest_info_entries(info) > body / RECORD_MIN ||
	    info->versioned > info->files || !info->directories)
		return refuse(err, "is invalid: its totals are wrong");
	m->root.offset = le64toh(t.root_offset);
	if (m->root.offset >= body ||
	    body - m->root.offset > MANIFEST_RANGE_MAX)
		return refuse(
			err,
			"is invalid: its root block is missing or too large");
	m->root.len = (uint32_t)(body - m->root.offset);
	memcpy(m->root.hash, t.digest, sizeof(t.digest));
	m->wanted = PART_BLOCK;
	return 0;
}

static const char *record_fault(const struct manifest_block *b, unsigned i,
				uint64_t block_offset)
{
	const struct manifest_entry *e = &b->entries[i];
	const char *fault = b->level ? NULL : manifest_entry_fault(e);
	const int order = i ? manifest_compare(e[-1].path, e->path) : -1;

	if (fault)
		return fault;
	if (order >= 0)
		return order ? "is out of order" : "appears twice";
	if (b->level &&
	    (!b->children[i].len ||
	     b->children[i].offset + b->children[i].len > block_offset))
		return "has an impossible position in the index";
	return NULL;
}

static int supply_block(struct manifest *m, const struct manifest_range *range,
			const void *bytes, struct err *err)
{
	struct manifest_child where = {
		.offset = range->offset - manifest_header_size(&m->header),
		.len = range->len,
	};
	struct manifest_block *b;
	struct cached *c;
	const char *fault;

	if (map_get(&m->cache, where.offset))
		return 0;
	manifest_hash(bytes, range->len, where.hash);
	if (memcmp(where.hash, range->hash, sizeof(where.hash)) != 0)
		return err_set(err, -EBADMSG,
			       "the manifest was edited or damaged: the block "
			       "at byte %" PRIu64
			       " has a wrong checksum" RESTORE,
			       range->offset);
	b = manifest_decode_block(bytes, range->len, &fault);
	if (!b)
		return err_set(err, -EBADMSG,
			       "the manifest is invalid: the block at byte "
			       "%" PRIu64 " %s" RESTORE,
			       range->offset, fault);
	for (unsigned i = 0; i < b->n; i++) {
		fault = record_fault(b, i, where.offset);
		if (fault) {
			refuse_entry(err, b->entries[i].path, fault);
			free(b);
			return -EBADMSG;
		}
	}
	c = mem_alloc(sizeof(*c));
	c->where = where;
	c->block = b;
	map_put(&m->cache, where.offset, c);
	list_push_back(&m->lru, &c->link);
	m->cached_bytes += sizeof(*c) + b->memory;
	cache_shrink(m, m->cache_limit);
	return 0;
}

int manifest_supply(struct manifest *m, const struct manifest_range *range,
		    const void *bytes, size_t len, struct err *err)
{
	if (len < range->len)
		return refuse(err, "is truncated");
	if (range->part != m->wanted)
		return 0; /* another caller was faster */
	if (m->wanted == PART_HEADER)
		return supply_header(m, bytes, range->len, err);
	if (m->wanted == PART_TRAILER)
		return supply_trailer(m, bytes, err);
	return supply_block(m, range, bytes, err);
}

/* ---- searching ---- */

int manifest_open(struct manifest *m, const struct manifest_info **info,
		  struct manifest_range *need, struct err *err)
{
	if (m->wanted == PART_BLOCK) {
		*info = &m->info;
		return 0;
	}
	if (!m->size)
		return refuse(err, "is empty");
	*need = (struct manifest_range){ .part = (uint8_t)m->wanted };
	if (m->wanted == PART_TRAILER) {
		need->len = sizeof(struct manifest_trailer);
		need->offset = m->size - need->len;
	} else {
		need->len = m->size < sizeof(m->header) ? (uint32_t)m->size
							: sizeof(m->header);
	}
	return MANIFEST_NEED;
}

static int cache_get(struct manifest *m, const struct manifest_child *where,
		     const struct manifest_block **block,
		     struct manifest_range *need, struct err *err)
{
	struct cached *c = map_get(&m->cache, where->offset);

	if (!c) {
		need->offset = manifest_header_size(&m->header) + where->offset;
		need->len = where->len;
		need->part = PART_BLOCK;
		memcpy(need->hash, where->hash, sizeof(need->hash));
		return MANIFEST_NEED;
	}
	if (memcmp(c->where.hash, where->hash, sizeof(where->hash)) != 0)
		return refuse(err, "is invalid: two of its blocks overlap");
	list_remove(&c->link);
	list_push_back(&m->lru, &c->link);
	*block = c->block;
	return 0;
}

/* The last record that does not sort after `path`.  The first one must not. */
static unsigned block_search(const struct manifest_block *b, const char *path)
{
	unsigned low = 0, high = b->n;

	while (high - low > 1) {
		const unsigned middle = (low + high) / 2;

		if (manifest_compare(b->entries[middle].path, path) <= 0)
			low = middle;
		else
			high = middle;
	}
	return low;
}

/* Finds the last entry that does not sort after `path`. */
static int reader_seek(struct manifest *m, const char *path, struct position *p,
		       struct manifest_range *need, struct err *err)
{
	const struct manifest_child *where = &m->root;
	const struct manifest_info *info;
	const struct manifest_block *b;
	const char *first = "", *next = NULL;
	unsigned above = MANIFEST_LEVELS, i;
	int rv = manifest_open(m, &info, need, err);

	while (!rv && !(rv = cache_get(m, where, &b, need, err))) {
		if (b->level >= above || strcmp(b->entries[0].path, first) != 0)
			return refuse_entry(err, first, "is missing");
		if (next &&
		    manifest_compare(b->entries[b->n - 1].path, next) >= 0)
			return refuse_entry(err, next,
					    "is out of order or appears twice");
		i = block_search(b, path);
		if (!b->level) {
			*p = (struct position){ b, i, next };
			break;
		}
		first = b->entries[i].path;
		if (i + 1 < b->n)
			next = b->entries[i + 1].path;
		where = &b->children[i];
		above = b->level;
	}
	return rv;
}

static bool is_in_directory(const char *path, const char *directory, size_t len)
{
	return manifest_parent_len(path) == len &&
	       memcmp(path, directory, len) == 0;
}

/* Finds the first entry that sorts after `path`, or else the last leaf's end.
 */
static int reader_seek_after(struct manifest *m, const char *path,
			     struct position *p, struct manifest_range *need,
			     struct err *err)
{
	const int rv = reader_seek(m, path, p, need, err);

	if (rv || ++p->i < p->leaf->n || !p->next_path)
		return rv;
	return reader_seek(m, p->next_path, p, need, err);
}

int manifest_find(struct manifest *m, const char *path,
		  const struct manifest_entry **entry,
		  struct manifest_range *need, struct err *err)
{
	struct position p;
	const int rv = reader_seek(m, path, &p, need, err);

	if (rv)
		return rv;
	if (strcmp(p.leaf->entries[p.i].path, path) != 0) {
		err_set(err, -ENOENT, "not in the snapshot");
		return -ENOENT;
	}
	*entry = &p.leaf->entries[p.i];
	return 0;
}

static int reader_check_directory(struct manifest *m, const char *path,
				  struct manifest_range *need, struct err *err)
{
	const struct manifest_entry *e;
	const int rv = manifest_find(m, path, &e, need, err);

	if (!rv && !S_ISDIR(e->mode))
		return err_set(err, -ENOTDIR, "not a directory");
	return rv;
}

int manifest_list(struct manifest *m, const char *directory, const char *after,
		  struct manifest_page *page, struct manifest_range *need,
		  struct err *err)
{
	const size_t len = strlen(directory);
	struct position p;
	char *start;
	int rv = reader_check_directory(m, directory, need, err);

	if (rv)
		return rv;
	start = mem_printf("%s%s%s", directory, len ? "/" : "", after);
	rv = reader_seek_after(m, start, &p, need, err);
	free(start);
	if (rv)
		return rv;
	*page = (struct manifest_page){ .entries = &p.leaf->entries[p.i] };
	while (p.i + page->n < p.leaf->n &&
	       is_in_directory(page->entries[page->n].path, directory, len))
		page->n++;
	page->more = page->n && p.next_path &&
		     is_in_directory(p.next_path, directory, len);
	return 0;
}

/* ---- reading everything ---- */

static int scan_check_entry(struct manifest *m, const struct manifest_entry *e,
			    struct manifest_range *need, struct err *err)
{
	const size_t len = manifest_parent_len(e->path);
	char *parent;
	int rv;

	if (is_in_directory(m->last_path.at, e->path, len))
		return 0;
	parent = mem_strn(e->path, len);
	rv = reader_check_directory(m, parent, need, err);
	free(parent);
	if (rv == -ENOENT || rv == -ENOTDIR)
		return refuse_entry(err, e->path, "has no parent directory");
	return rv;
}

static int scan_check_totals(const struct manifest *m, struct err *err)
{
	const struct manifest_info *a = &m->info, *b = &m->seen;

	if (a->files != b->files || a->directories != b->directories ||
	    a->links != b->links || a->versioned != b->versioned ||
	    a->bytes != b->bytes)
		return refuse(err, "is invalid: its totals are wrong");
	return 0;
}

int manifest_next(struct manifest *m, const struct manifest_entry **entry,
		  struct manifest_range *need, struct err *err)
{
	struct position p = m->scan;
	const struct manifest_entry *e;
	int rv = 0;

	*entry = NULL;
	if (!m->seen.directories)
		rv = reader_seek(m, "", &p, need, err);
	else if (!p.leaf || p.i == p.leaf->n)
		rv = reader_seek_after(m, m->last_path.at, &p, need, err);
	if (rv)
		return rv;
	if (p.i == p.leaf->n)
		return scan_check_totals(m, err);
	e = &p.leaf->entries[p.i];
	rv = scan_check_entry(m, e, need, err);
	if (rv)
		return rv;
	m->scan = (struct position){ .leaf = p.leaf, .i = p.i + 1 };
	text_clear(&m->last_path);
	text_add(&m->last_path, e->path);
	manifest_info_count(&m->seen, e);
	*entry = e;
	return 0;
}
