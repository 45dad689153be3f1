/* The encoding of a manifest, and the rules for its entries.  Private to this
 * folder. */

#pragma once

#include "codec/text.h"
#include "manifest/manifest.h"

#define MANIFEST_MAGIC     "\211ACM\r\n\032\n"
#define MANIFEST_END_MAGIC "ACM-END\n"
#define MANIFEST_SIZE_MAX  ((uint64_t)256 << 30)
#define MANIFEST_LIMITS    "1,000,000,000 entries or 256 GiB"

enum {
	MANIFEST_FORMAT = 1,
	MANIFEST_ENTRIES_MAX = 1000000000,
	MANIFEST_LEVELS = 8,
	/* A block is full at either of these.  The digest depends on them. */
	MANIFEST_BLOCK_RECORDS = 1024,
	MANIFEST_BLOCK_TEXT = 128 << 10,
};

/* As in the file: little-endian, and without padding. */
struct manifest_header {
	char magic[8];
	uint32_t format, uri_len;
	char uri[MANIFEST_PATH_MAX + 1]; /* only `uri_len` bytes are stored */
};

struct manifest_trailer {
	uint64_t size, root_offset;
	uint64_t files, directories, links, versioned, bytes;
	uint8_t digest[MANIFEST_HASH_SIZE], checksum[MANIFEST_HASH_SIZE];
	char magic[8];
};

size_t manifest_header_size(const struct manifest_header *h);
void manifest_hash(const void *bytes, size_t len,
		   uint8_t out[MANIFEST_HASH_SIZE]);
void manifest_checksum(const struct manifest_header *h,
		       const struct manifest_trailer *t,
		       uint8_t out[MANIFEST_HASH_SIZE]);
void manifest_info_fill(struct manifest_info *info,
			const struct manifest_header *h,
			const struct manifest_trailer *t);
/* Adds an entry to the totals. */
void manifest_info_count(struct manifest_info *info,
			 const struct manifest_entry *e);
uint64_t manifest_info_entries(const struct manifest_info *info);

bool manifest_uri_ok(const char *uri, size_t len);
/* The length of the path's directory, without the slash. */
size_t manifest_parent_len(const char *path);
/* The length of the longest valid path that consists of leading components. */
size_t manifest_valid_len(const char *path);

/* A copy with "" for each NULL.  The functions below need that. */
struct manifest_entry manifest_entry_filled(const struct manifest_entry *e);
/* Why a manifest may not contain this entry, or NULL. */
const char *manifest_entry_fault(const struct manifest_entry *e);
/* The total length of its four strings. */
size_t manifest_entry_text(const struct manifest_entry *e);

/* ---- blocks ---- */

struct manifest_child {
	uint64_t offset; /* from the end of the header */
	uint32_t len;
	uint8_t hash[MANIFEST_HASH_SIZE];
};

/* A block that is being encoded.  Zeroed, it is empty. */
struct manifest_encoder {
	uint32_t n, text;
	struct text records, last_path, block;
};

void manifest_encoder_close(struct manifest_encoder *c);
void manifest_encode_entry(struct manifest_encoder *c,
			   const struct manifest_entry *e);
void manifest_encode_child(struct manifest_encoder *c, const char *first_path,
			   const struct manifest_child *child);
/* Puts the finished block into c->block, and starts the next one. */
void manifest_encode_block(struct manifest_encoder *c, unsigned level);

struct manifest_block {
	size_t memory;
	unsigned level, n; /* n is not 0 */
	/* Above level 0, these exist and the entries have only paths. */
	struct manifest_child *children;
	struct manifest_entry entries[];
};

/* Checks only the encoding, not the entries or their order.  Returns a block
 * for free(), or NULL with the reason in *fault. */
struct manifest_block *manifest_decode_block(const void *bytes, size_t len,
					     const char **fault);
