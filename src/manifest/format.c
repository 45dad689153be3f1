#include "manifest/format.h"

#include <assert.h>
#include <endian.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"

enum {
	STRINGS_PER_ENTRY = 4,
	ENTRY_TEXT_MAX = 2 * MANIFEST_PATH_MAX + MANIFEST_ETAG_MAX +
			 MANIFEST_VERSION_ID_MAX,
};

static_assert(sizeof(struct manifest_trailer) == 128, "it has no padding");

/* ---- the header and the trailer ---- */

size_t manifest_header_size(const struct manifest_header *h)
{
	return offsetof(struct manifest_header, uri) + le32toh(h->uri_len);
}

void manifest_hash(const void *bytes, size_t len,
		   uint8_t out[MANIFEST_HASH_SIZE])
{
	if (!SHA256(bytes, len, out))
		abort(); /* out of memory; see crypto_check() */
}

void manifest_checksum(const struct manifest_header *h,
		       const struct manifest_trailer *t,
		       uint8_t out[MANIFEST_HASH_SIZE])
{
	struct text covered = { 0 };

	text_addn(&covered, h, manifest_header_size(h));
	text_addn(&covered, t, offsetof(struct manifest_trailer, checksum));
	manifest_hash(covered.at, covered.len, out);
	text_close(&covered);
}

void manifest_info_fill(struct manifest_info *info,
			const struct manifest_header *h,
			const struct manifest_trailer *t)
{
	*info = (struct manifest_info){
		.files = le64toh(t->files),
		.directories = le64toh(t->directories),
		.links = le64toh(t->links),
		.versioned = le64toh(t->versioned),
		.bytes = le64toh(t->bytes),
	};
	memcpy(info->uri, h->uri, le32toh(h->uri_len));
	for (size_t i = 0; i < MANIFEST_HASH_SIZE; i++) {
		snprintf(info->digest + 2 * i, 3, "%02x", t->digest[i]);
		snprintf(info->checksum + 2 * i, 3, "%02x", t->checksum[i]);
	}
}

void manifest_info_count(struct manifest_info *info,
			 const struct manifest_entry *e)
{
	info->directories += S_ISDIR(e->mode);
	info->links += S_ISLNK(e->mode);
	if (S_ISREG(e->mode)) {
		info->files++;
		info->versioned += *e->version_id != '\0';
		info->bytes += e->size;
	}
}

uint64_t manifest_info_entries(const struct manifest_info *info)
{
	return info->files + info->directories + info->links;
}

bool manifest_uri_ok(const char *uri, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if ((uint8_t)uri[i] < ' ' || uri[i] == '\177')
			return false;
	return len <= MANIFEST_PATH_MAX && memmem(uri, len, "://", 3);
}

/* ---- entries ---- */

size_t manifest_parent_len(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? (size_t)(slash - path) : 0;
}

/* A ".." after a name counts as leaving, since that name may be a link too. */
bool manifest_link_leaves(const struct manifest_entry *e)
{
	const size_t target_len = strlen(e->target);
	size_t depth = 0, at = 0, len;
	const char *name;

	if (!S_ISLNK(e->mode))
		return false;
	for (const char *c = e->path; *c; c++)
		depth += *c == '/';
	for (; (name = path_component(e->target, target_len, &at, &len));
	     at += len) {
		if (len == 2 && memcmp(name, "..", 2) == 0) {
			if (depth-- == 0)
				return true;
		} else if (len != 1 || name[0] != '.') {
			depth = 0;
		}
	}
	return e->target[0] == '/';
}

const char *manifest_name(const struct manifest_entry *e)
{
	const char *slash = strrchr(e->path, '/');

	return slash ? slash + 1 : e->path;
}

int manifest_compare(const char *path_a, const char *path_b)
{
	const size_t a = manifest_parent_len(path_a);
	const size_t b = manifest_parent_len(path_b);
	int order;

	if (a == b)
		return strcmp(path_a, path_b);
	order = memcmp(path_a, path_b, a < b ? a : b);
	if (order)
		return order;
	return a < b ? -1 : 1;
}

size_t manifest_valid_len(const char *path)
{
	size_t valid = 0, end;

	for (size_t at = 0;; at = end + 1) {
		end = (size_t)(strchrnul(path + at, '/') - path);
		if (end > MANIFEST_PATH_MAX ||
		    !path_name_ok(path + at, end - at))
			return valid;
		if (!path[end])
			return end;
		valid = end;
	}
}

struct manifest_entry manifest_entry_filled(const struct manifest_entry *e)
{
	struct manifest_entry filled = *e;

	filled.etag = e->etag ? e->etag : "";
	filled.version_id = e->version_id ? e->version_id : "";
	filled.target = e->target ? e->target : "";
	return filled;
}

static bool version_id_ok(const char *id)
{
	size_t len = 0;

	while (id[len] > ' ' && id[len] <= '~')
		len++;
	return !id[len] && len <= MANIFEST_VERSION_ID_MAX;
}

const char *manifest_entry_fault(const struct manifest_entry *e)
{
	if (*e->path == '/')
		return "has an absolute path";
	if (e->path[manifest_valid_len(e->path)])
		return "has a path component that is empty, too long, . or ..";
	if (!S_ISREG(e->mode) && !S_ISDIR(e->mode) && !S_ISLNK(e->mode))
		return "is not a file, a directory or a symbolic link";
	if (e->mode & ~(uint32_t)(S_IFMT | 0777))
		return "has a setuid, setgid or other special mode bit";
	if (!*e->path && !S_ISDIR(e->mode))
		return "is the root, but not a directory";
	if (e->size > INT64_MAX)
		return "has an impossible size";
	if (e->etag_len > MANIFEST_ETAG_MAX || !version_id_ok(e->version_id))
		return "has an invalid ETag or version ID";
	if (S_ISLNK(e->mode) != (*e->target != '\0') ||
	    strlen(e->target) > MANIFEST_PATH_MAX)
		return "has an invalid link target";
	return NULL;
}

size_t manifest_entry_text(const struct manifest_entry *e)
{
	return strlen(e->path) + e->etag_len + strlen(e->version_id) +
	       strlen(e->target);
}

/* ---- encoding a block ---- */

void manifest_encoder_close(struct manifest_encoder *c)
{
	text_close(&c->records);
	text_close(&c->last_path);
	text_close(&c->block);
}

static void encode_number(struct text *to, uint64_t value)
{
	uint8_t bytes[10];
	size_t n = 0;

	for (; value >= 0x80; value >>= 7)
		bytes[n++] = (uint8_t)(value | 0x80);
	bytes[n++] = (uint8_t)value;
	text_addn(to, bytes, n);
}

static void encode_string(struct manifest_encoder *c, const char *s, size_t len)
{
	encode_number(&c->records, len);
	text_addn(&c->records, s, len);
	c->text += (uint32_t)len;
}

static void encode_path(struct manifest_encoder *c, const char *path)
{
	uint32_t shared = 0;

	while (shared < c->last_path.len &&
	       path[shared] == c->last_path.at[shared])
		shared++;
	encode_number(&c->records, shared);
	encode_string(c, path + shared, strlen(path + shared));
	text_cut(&c->last_path, shared);
	text_add(&c->last_path, path + shared);
	c->text += shared;
	c->n++;
}

void manifest_encode_entry(struct manifest_encoder *c,
			   const struct manifest_entry *e)
{
	encode_path(c, e->path);
	encode_number(&c->records, e->mode);
	encode_number(&c->records, (uint32_t)(e->uid + 1));
	encode_number(&c->records, (uint32_t)(e->gid + 1));
	encode_number(&c->records, e->size);
	encode_number(&c->records, e->mtime_ns);
	encode_string(c, e->etag, e->etag_len);
	encode_string(c, e->version_id, strlen(e->version_id));
	encode_string(c, e->target, strlen(e->target));
}

void manifest_encode_child(struct manifest_encoder *c, const char *first_path,
			   const struct manifest_child *child)
{
	encode_path(c, first_path);
	encode_number(&c->records, child->offset);
	encode_number(&c->records, child->len);
	text_addn(&c->records, child->hash, sizeof(child->hash));
}

void manifest_encode_block(struct manifest_encoder *c, unsigned level)
{
	assert(c->n >= 1 && c->n <= MANIFEST_BLOCK_RECORDS);
	text_clear(&c->block);
	encode_number(&c->block, level);
	encode_number(&c->block, c->n);
	encode_number(&c->block, c->text);
	text_addn(&c->block, c->records.at, c->records.len);
	assert(c->block.len <= MANIFEST_RANGE_MAX);
	text_clear(&c->records);
	text_clear(&c->last_path);
	c->n = c->text = 0;
}

/* ---- decoding a block ---- */

/* After a fault, numbers decode as 0 and strings as "". */
struct decoder {
	const uint8_t *at, *end;
	char *text;       /* where the next string goes */
	size_t text_left; /* not counting the NULs */
	const char *fault;
};

static bool decoder_require(struct decoder *d, bool ok, const char *fault)
{
	if (!ok && !d->fault)
		d->fault = fault;
	return !d->fault;
}

static bool decode_bytes(struct decoder *d, void *to, size_t len)
{
	if (!decoder_require(d, len <= (size_t)(d->end - d->at), "ends early"))
		return false;
	memcpy(to, d->at, len);
	d->at += len;
	return true;
}

static uint64_t decode_number(struct decoder *d, uint64_t max)
{
	static const char fault[] = "has a length or a number above its limit";
	uint64_t value = 0;
	uint8_t byte = 0x80;

	for (unsigned shift = 0; byte & 0x80; shift += 7) {
		if (!decode_bytes(d, &byte, 1) ||
		    !decoder_require(d, shift < 63 || byte <= 1, fault))
			return 0;
		value |= (uint64_t)(byte & 0x7f) << shift;
	}
	return decoder_require(d, value <= max, fault) ? value : 0;
}

/* The first `shared` bytes of `prefix`, followed by `len` bytes of input. */
static const char *decode_joined(struct decoder *d, const char *prefix,
				 size_t shared, size_t len)
{
	char *s = d->text;

	if (!decoder_require(d, shared + len <= d->text_left,
			     "has more text than it declares") ||
	    !decode_bytes(d, s + shared, len))
		return "";
	memcpy(s, prefix, shared);
	d->text += shared + len + 1; /* the memory is zeroed */
	d->text_left -= shared + len;
	return s;
}

static const char *decode_string(struct decoder *d, const char *prefix,
				 size_t shared)
{
	const size_t len = decode_number(d, MANIFEST_PATH_MAX - shared);
	const char *s = decode_joined(d, prefix, shared, len);

	decoder_require(d, strlen(s) == shared + len, "has a NUL in a name");
	return s;
}

static void decode_entry(struct decoder *d, struct manifest_entry *e)
{
	e->mode = (uint32_t)decode_number(d, UINT32_MAX);
	e->uid = (uint32_t)decode_number(d, UINT32_MAX) - 1;
	e->gid = (uint32_t)decode_number(d, UINT32_MAX) - 1;
	e->size = decode_number(d, UINT64_MAX);
	e->mtime_ns = decode_number(d, UINT64_MAX);
	e->etag_len = (uint32_t)decode_number(d, MANIFEST_ETAG_MAX);
	e->etag = decode_joined(d, "", 0, e->etag_len);
	e->version_id = decode_string(d, "", 0);
	e->target = decode_string(d, "", 0);
}

static void decode_child(struct decoder *d, struct manifest_child *child)
{
	child->offset = decode_number(d, MANIFEST_SIZE_MAX);
	child->len = (uint32_t)decode_number(d, MANIFEST_RANGE_MAX);
	decode_bytes(d, child->hash, sizeof(child->hash));
}

struct manifest_block *manifest_decode_block(const void *bytes, size_t len,
					     const char **fault)
{
	struct decoder d = { .at = bytes, .end = (const uint8_t *)bytes + len };
	const size_t level = decode_number(&d, MANIFEST_LEVELS - 1);
	const size_t n = decode_number(&d, MANIFEST_BLOCK_RECORDS);
	const size_t n_children = level ? n : 0;
	const char *path = "";
	struct manifest_block *b;
	size_t memory;

	d.text_left = decode_number(&d, MANIFEST_BLOCK_TEXT + ENTRY_TEXT_MAX);
	memory = sizeof(*b) + n * (sizeof(*b->entries) + STRINGS_PER_ENTRY) +
		 n_children * sizeof(*b->children) + d.text_left;
	b = mem_alloc(memory);
	b->memory = memory;
	b->level = (unsigned)level;
	b->n = (unsigned)n;
	b->children = (struct manifest_child *)(b->entries + n);
	d.text = (char *)(b->children + n_children);
	for (size_t i = 0; i < n && !d.fault; i++) {
		path = decode_string(&d, path, decode_number(&d, strlen(path)));
		b->entries[i].path = path;
		if (level)
			decode_child(&d, &b->children[i]);
		else
			decode_entry(&d, &b->entries[i]);
	}
	if (decoder_require(&d, n && d.at == d.end && !d.text_left,
			    "is empty or has unused bytes"))
		return b;
	*fault = d.fault;
	free(b);
	return NULL;
}
