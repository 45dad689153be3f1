/* Packs each name into one record, which is indexed by name and by id. */
#include "client/names/names.h"

#include <string.h>
#include <sys/stat.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"

enum { BY_NAME, BY_ID }; /* A missing name is not indexed by id. */

/* No entry has this name: its stamp is that of names_complete(). */
#define COMPLETE "/"

/* Followed by struct name_extra if `has_extra`, then by the name, and with
 * `with_bytes` by the version and the target. */
struct name {
	uint64_t parent, id, length, mtime_ns;
	struct lease_stamp stamp;
	uint32_t uid, gid, flags;
	uint16_t mode, len, version_len, target_len;
	bool has_extra, removed, warm;
};

/* The fields that are 0 for a typical file of a data set. */
struct name_extra {
	uint64_t ino, ctime_ns, ticket, named;
	uint32_t persistence, other_names;
};

static struct name_extra *extra_of(const struct name *s)
{
	return (struct name_extra *)(uintptr_t)(s + 1);
}

static char *text_of(const struct name *s)
{
	return (char *)(extra_of(s) + s->has_extra);
}

static bool needs_extra(const struct known_name *k)
{
	const struct attr *a = &k->attr;

	return a->ino || a->ctime_ns || a->ticket || k->named ||
	       a->persistence || a->other_names;
}

static const struct known_name *name_unpack(const struct names *n,
					    const struct name *s,
					    struct known_name *k)
{
	static const struct name_extra none;
	const struct name_extra *x;

	if (!s)
		return NULL;
	x = s->has_extra ? extra_of(s) : &none;
	*k = (struct known_name){
		.attr = { .id = s->id,
			  .length = s->length,
			  .mode = s->mode,
			  .uid = s->uid,
			  .gid = s->gid,
			  .mtime_ns = s->mtime_ns,
			  .version.len = s->version_len,
			  .target.len = s->target_len,
			  .ino = x->ino,
			  .ctime_ns = x->ctime_ns,
			  .persistence = x->persistence,
			  .flags = s->flags,
			  .other_names = x->other_names,
			  .ticket = x->ticket },
		.stamp = s->stamp,
		.named = x->named,
		.removed = s->removed,
		.warm = s->warm,
	};
	if (n->with_bytes) {
		k->attr.version.ptr = text_of(s) + s->len;
		k->attr.target.ptr = text_of(s) + s->len + s->version_len;
	}
	return k;
}

/* An entry that does not fit into its record becomes invalid. */
static void name_pack(struct name *s, const struct known_name *k)
{
	const struct attr *a = &k->attr;

	s->id = a->id;
	s->length = a->length;
	s->mtime_ns = a->mtime_ns;
	s->stamp = k->stamp;
	s->uid = a->uid;
	s->gid = a->gid;
	s->flags = a->flags;
	s->mode = (uint16_t)a->mode;
	s->version_len = (uint16_t)a->version.len;
	s->target_len = (uint16_t)a->target.len;
	s->removed = k->removed;
	s->warm = k->warm;
	if (s->has_extra)
		*extra_of(s) = (struct name_extra){
			.ino = a->ino,
			.ctime_ns = a->ctime_ns,
			.ticket = a->ticket,
			.named = k->named,
			.persistence = a->persistence,
			.other_names = a->other_names,
		};
	else if (needs_extra(k))
		s->stamp = (struct lease_stamp){ 0 };
}

/* ---- finding ---- */

static uint32_t hash_name(uint64_t parent, const void *name, size_t len)
{
	return (uint32_t)XXH3_64bits_withSeed(name, len, parent);
}

static uint32_t hash_id(uint64_t id)
{
	return (uint32_t)XXH3_64bits(&id, sizeof(id));
}

static struct name *find_name(const struct names *n, uint64_t parent,
			      const void *name, size_t len)
{
	const uint32_t hash = hash_name(parent, name, len);
	struct name *s = NULL;

	while ((s = record_cache_find(&n->records, BY_NAME, hash, s)))
		if (s->parent == parent && s->len == len &&
		    memcmp(text_of(s), name, len) == 0)
			break;
	return s;
}

/* The next name with that id after `s`; the one that was put last is first. */
static struct name *find_id(const struct names *n, uint64_t id, struct name *s)
{
	const uint32_t hash = hash_id(id);

	while ((s = record_cache_find(&n->records, BY_ID, hash, s)))
		if (s->id == id)
			break;
	return s;
}

const struct known_name *names_get(const struct names *n, uint64_t parent,
				   const void *name, size_t len,
				   struct known_name *out)
{
	struct name *s = find_name(n, parent, name, len);

	if (s)
		record_cache_note_use(s);
	return name_unpack(n, s, out);
}

const struct known_name *names_peek(const struct names *n, uint64_t parent,
				    schema_bytes name, struct known_name *out)
{
	return name_unpack(n, find_name(n, parent, name.ptr, name.len), out);
}

const struct known_name *names_get_id(const struct names *n, uint64_t id,
				      struct known_name *out)
{
	return name_unpack(n, find_id(n, id, NULL), out);
}

bool names_has_id(const struct names *n, uint64_t id)
{
	return find_id(n, id, NULL) != NULL;
}

char *names_copy_name(const struct names *n, uint64_t id, uint64_t *dir)
{
	struct name *s = find_id(n, id, NULL);

	while (s && !s->len) /* A GETATTR has stored it without a name. */
		s = find_id(n, id, s);
	if (!s)
		s = find_id(n, id, NULL);
	if (!s)
		return NULL;
	*dir = s->parent;
	return mem_strn(text_of(s), s->len);
}

/* ---- storing ---- */

static void names_on_evicting(struct record_cache *c, const void *record)
{
	const struct names *n = container_of(c, struct names, records);
	const struct name *s = record;
	struct name *complete =
		s->len && s->id ? find_name(n, s->parent, COMPLETE, 1) : NULL;

	if (complete)
		complete->stamp = (struct lease_stamp){ 0 };
	metric_add(METRIC_metadata_evictions, 1);
}

void names_init(struct names *n, const struct region_options *space)
{
	*n = (struct names){ 0 };
	record_cache_init(&n->records, space);
	n->records.evicting = names_on_evicting;
}

void names_close(struct names *n)
{
	record_cache_close(&n->records);
}

static void link_id(struct names *n, struct name *s)
{
	if (s->id)
		record_cache_link(&n->records, s, BY_ID, hash_id(s->id));
	else
		record_cache_unlink(&n->records, s, BY_ID);
}

/* One name to store. */
struct name_put {
	uint64_t parent;
	schema_bytes name;
	struct known_name known;
	bool ahead;
};

/* Returns a record of the right size for the name.  Entries that local changes
 * can update get their extra fields in advance.
 *
 * An old record is replaced, so that no name of a listing is evicted before
 * that listing is marked as complete. */
static struct name *record_for(struct names *n, struct name *s,
			       const struct name_put *p)
{
	const struct attr *a = &p->known.attr;
	const bool extra = needs_extra(&p->known) || S_ISDIR(a->mode) ||
			   (a->flags & ATTR_WRITABLE);
	const size_t bytes = n->with_bytes ? a->version.len + a->target.len : 0;

	if (s && (s->has_extra || !extra) &&
	    bytes <= (size_t)s->version_len + s->target_len &&
	    !record_cache_is_old(&n->records, s))
		return s;
	if (s) {
		record_cache_unlink(&n->records, s, BY_NAME);
		record_cache_unlink(&n->records, s, BY_ID);
	}
	s = record_cache_add(&n->records,
			     sizeof(*s) + extra * sizeof(struct name_extra) +
				     p->name.len + bytes,
			     p->ahead);
	s->parent = p->parent;
	s->has_extra = extra;
	s->len = (uint16_t)p->name.len;
	memcpy(text_of(s), p->name.ptr, s->len);
	record_cache_link(&n->records, s, BY_NAME,
			  hash_name(s->parent, text_of(s), s->len));
	metric_set(METRIC_metadata_bytes, record_cache_bytes(&n->records));
	return s;
}

/* `s` is the name's present record, or NULL. */
static void put_name(struct names *n, struct name *s, struct name_put *p)
{
	const struct attr *a = &p->known.attr;
	char *bytes;

	p->known.warm = s && s->warm && s->id == a->id;
	s = record_for(n, s, p);
	name_pack(s, &p->known);
	link_id(n, s);
	bytes = text_of(s) + s->len;
	if (n->with_bytes && a->version.len)
		memcpy(bytes, a->version.ptr, a->version.len);
	if (n->with_bytes && a->target.len)
		memcpy(bytes + a->version.len, a->target.ptr, a->target.len);
}

static void put_or_replace(struct names *n, struct name_put *p)
{
	struct name *s = find_name(n, p->parent, p->name.ptr, p->name.len);
	const struct attr *a = &p->known.attr;
	struct known_name old;
	const bool replaces = n->keeps_replaced && s && s->id &&
			      s->id != a->id && name_unpack(n, s, &old);

	/* A master never sends so much. */
	if (p->name.len + a->version.len + a->target.len > RECORD_BYTES_MAX / 2)
		return;
	put_name(n, s, p);
	if (replaces && !names_has_id(n, old.attr.id))
		put_name(n, find_name(n, old.attr.id, "", 0),
			 &(struct name_put){ .parent = old.attr.id,
					     .name = { "", 0 },
					     .known.attr = old.attr });
}

void names_put(struct names *n, uint64_t parent, const void *name, size_t len,
	       const struct attr *a, struct lease_stamp stamp)
{
	put_or_replace(n, &(struct name_put){
				  .parent = parent,
				  .name = { name, len },
				  .known = { .attr = *a, .stamp = stamp },
			  });
}

void names_put_ahead(struct names *n, uint64_t parent, const struct dirent *e,
		     struct lease_stamp stamp)
{
	put_or_replace(n, &(struct name_put){
				  .parent = parent,
				  .name = e->name,
				  .known = { .attr = e->attr, .stamp = stamp },
				  .ahead = true,
			  });
}

bool names_are_thrashing(const struct names *n)
{
	return record_cache_is_thrashing(&n->records);
}

/* ---- changing ---- */

/* A needless store would make the kernel write the page to the disk. */
void names_set_warm(struct names *n, uint64_t id, bool warm)
{
	struct name *s = find_id(n, id, NULL);

	if (s && s->warm != warm)
		s->warm = warm;
}

void names_each_of(struct names *n, uint64_t id,
		   void (*update)(void *arg, uint64_t dir,
				  struct known_name *k),
		   void *arg)
{
	struct name *s = NULL;
	struct known_name k;

	while ((s = find_id(n, id, s))) {
		name_unpack(n, s, &k);
		update(arg, s->len ? s->parent : 0, &k);
		name_pack(s, &k);
	}
}

void names_renew(struct names *n, uint64_t from, const struct attr *to)
{
	struct known_name k;
	struct name *s;

	while (from != to->id && (s = find_id(n, from, NULL))) {
		name_unpack(n, s, &k);
		k.attr = *to;
		k.warm = false;
		name_pack(s, &k);
		link_id(n, s);
	}
}

void names_set_complete(struct names *n, uint64_t dir, struct lease_stamp stamp)
{
	names_put(n, dir, COMPLETE, 1, &(struct attr){ 0 }, stamp);
}

struct lease_stamp names_complete(const struct names *n, uint64_t dir)
{
	const struct name *s = find_name(n, dir, COMPLETE, 1);

	return s ? s->stamp : (struct lease_stamp){ 0 };
}
