/*
 * Writes a manifest in one pass.  Each level of the tree has one open block.  A
 * full block is written when the next record arrives, and then becomes a record
 * of the level above.
 */

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "manifest/format.h"

struct level {
	struct manifest_encoder encoder;
	struct text first_path;
};

struct manifest_writer {
	manifest_write_fn write;
	void *arg;
	char *uri;
	struct manifest_header header;
	struct manifest_info totals;
	uint64_t offset; /* of the next block */
	struct level levels[MANIFEST_LEVELS];
};

struct manifest_writer *manifest_writer_new(const char *uri,
					    manifest_write_fn fn, void *arg)
{
	struct manifest_writer *w = mem_alloc(sizeof(*w));

	w->write = fn;
	w->arg = arg;
	w->uri = mem_str(uri);
	return w;
}

void manifest_writer_free(struct manifest_writer *w)
{
	if (!w)
		return;
	for (unsigned i = 0; i < MANIFEST_LEVELS; i++) {
		manifest_encoder_close(&w->levels[i].encoder);
		text_close(&w->levels[i].first_path);
	}
	free(w->uri);
	free(w);
}

/* The size of the file if no more blocks follow. */
static uint64_t writer_size(const struct manifest_writer *w)
{
	return manifest_header_size(&w->header) + w->offset +
	       sizeof(struct manifest_trailer);
}

static int writer_put_header(struct manifest_writer *w, struct err *err)
{
	struct manifest_header *h = &w->header;
	const size_t len = strlen(w->uri);

	if (!manifest_uri_ok(w->uri, len))
		return err_set(err, -EINVAL,
			       "the storage's URI is too long for a manifest, "
			       "or has a control character");
	memcpy(h->magic, MANIFEST_MAGIC, sizeof(h->magic));
	h->format = htole32(MANIFEST_FORMAT);
	h->uri_len = htole32((uint32_t)len);
	memcpy(h->uri, w->uri, len);
	return w->write(w->arg, h, manifest_header_size(h), err);
}

static int writer_put_block(struct manifest_writer *w, unsigned level,
			    struct manifest_child *where, struct err *err)
{
	struct manifest_encoder *c = &w->levels[level].encoder;
	const uint64_t entries = manifest_info_entries(&w->totals);

	manifest_encode_block(c, level);
	where->offset = w->offset;
	where->len = (uint32_t)c->block.len;
	manifest_hash(c->block.at, c->block.len, where->hash);
	w->offset += c->block.len;
	if (entries > MANIFEST_ENTRIES_MAX ||
	    writer_size(w) > MANIFEST_SIZE_MAX)
		return err_set(err, -EFBIG,
			       "the manifest would exceed " MANIFEST_LIMITS
			       "; take snapshots of the subdirectories");
	return w->write(w->arg, c->block.at, c->block.len, err);
}

static bool level_is_full(const struct level *l)
{
	return l->encoder.n == MANIFEST_BLOCK_RECORDS ||
	       l->encoder.text >= MANIFEST_BLOCK_TEXT;
}

static struct manifest_encoder *level_begin_record(struct level *l,
						   const char *path)
{
	if (!l->encoder.n) {
		text_clear(&l->first_path);
		text_add(&l->first_path, path);
	}
	return &l->encoder;
}

/* Writes the level's block, and any full blocks directly above it. */
static int writer_close_block(struct manifest_writer *w, unsigned level,
			      struct err *err)
{
	struct manifest_child written[MANIFEST_LEVELS];
	unsigned i = level;
	int rv;

	do {
		/* The limit on entries allows at most 7 levels. */
		assert(i + 1 < MANIFEST_LEVELS);
		rv = writer_put_block(w, i, &written[i], err);
		if (rv)
			return rv;
	} while (level_is_full(&w->levels[++i]));
	for (; i > level; i--) {
		const char *path = w->levels[i - 1].first_path.at;

		manifest_encode_child(level_begin_record(&w->levels[i], path),
				      path, &written[i - 1]);
	}
	return 0;
}

int manifest_writer_add(struct manifest_writer *w,
			const struct manifest_entry *e, struct err *err)
{
	const struct manifest_entry entry = manifest_entry_filled(e);
	const char *fault = manifest_entry_fault(&entry);
	struct level *leaf = &w->levels[0];
	const char *last = leaf->encoder.last_path.at;
	int rv = 0;

	if (!fault && (last ? manifest_compare(last, e->path) >= 0 : *e->path))
		fault = "is out of order";
	if (fault)
		return err_set(err, -EINVAL, "the entry '%s' %s", e->path,
			       fault);
	if (!last)
		rv = writer_put_header(w, err);
	else if (level_is_full(leaf))
		rv = writer_close_block(w, 0, err);
	if (rv)
		return rv;
	manifest_encode_entry(level_begin_record(leaf, e->path), &entry);
	manifest_info_count(&w->totals, &entry);
	return 0;
}

int manifest_writer_finish(struct manifest_writer *w,
			   struct manifest_info *info, struct err *err)
{
	struct manifest_trailer t = {
		.files = htole64(w->totals.files),
		.directories = htole64(w->totals.directories),
		.links = htole64(w->totals.links),
		.versioned = htole64(w->totals.versioned),
		.bytes = htole64(w->totals.bytes),
	};
	struct manifest_child root;
	unsigned level = 0;
	int rv = 0;

	if (!w->totals.directories)
		return err_set(err, -EINVAL, "the manifest has no root entry");
	while (!rv && level + 1 < MANIFEST_LEVELS &&
	       w->levels[level + 1].encoder.n)
		rv = writer_close_block(w, level++, err);
	if (!rv)
		rv = writer_put_block(w, level, &root, err);
	if (rv)
		return rv;
	t.size = htole64(writer_size(w));
	t.root_offset = htole64(root.offset);
	memcpy(t.digest, root.hash, sizeof(t.digest));
	manifest_checksum(&w->header, &t, t.checksum);
	memcpy(t.magic, MANIFEST_END_MAGIC, sizeof(t.magic));
	manifest_info_fill(info, &w->header, &t);
	return w->write(w->arg, &t, sizeof(t), err);
}
