/*
 * The file format of a dataset snapshot: an append-only, crash-safe index of
 * names.
 *
 * Records are found through two hash tries, one by name and one by node.  The
 * first bits of the hash select a root, and at each record that does not match,
 * two more bits select a child.  Nothing is ever moved or rehashed, and a
 * single store links a record into a trie.
 *
 * A record is written, then recorded as the newest, then linked.  Opening the
 * file links the newest record again, in case a kill interrupted that step.
 */
#include "fuse/view/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "wire/acl_flags.h"

enum {
	MAGIC = 0x61637331, /* "acs1": the layout of the file */
	UNIT = 16, /* bytes; references are offsets in units, and 0 is null */
	ROOTS = 1 << 16,
	WAYS = 4,
	GROWTH = 4 << 20,
};

struct snapshot_head {
	uint32_t magic;
	uint32_t end; /* of the used part, in units */
	uint32_t newest;
	uint32_t reserved;
	uint8_t cluster[16];
	uint32_t by_name[ROOTS], by_node[ROOTS];
};

struct snapshot_record {
	uint32_t by_name[WAYS], by_node[WAYS];
	uint64_t parent; /* 0: this is the root */
	uint64_t id, length, mtime_ns;
	uint32_t mode, uid, gid;
	uint32_t sibling; /* was added to the directory before this one */
	uint32_t last_child;
	uint32_t listing; /* not 0: the directory is complete */
	uint32_t name_len, target_len;
	/* The name, a NUL, the target.  A regular file may have its ticket in
	 * place of a target.  A directory may have time_flags_of(). */
	char text[];
};

struct snapshot_listing {
	uint32_t n;
	uint32_t children[];
};

struct snapshot {
	char *file;
	int fd;
	struct snapshot_head
		*head; /* has a mapping of its own, which never moves */
	char *all;
	size_t size;
};

static void *at(const struct snapshot *s, uint32_t ref)
{
	return ref ? s->all + (size_t)ref * UNIT : NULL;
}

/* A store that the compiler cannot reorder with other stores. */
static void publish(uint32_t *place, uint32_t value)
{
	atomic_signal_fence(memory_order_seq_cst);
	*(volatile uint32_t *)place = value;
	atomic_signal_fence(memory_order_seq_cst);
}

static uint64_t node_of(const struct snapshot_record *r)
{
	return r->parent ? r->id : SNAPSHOT_ROOT;
}

/* Returns the link to the node's record, or the null link where it belongs. */
static uint32_t *node_link(const struct snapshot *s, uint64_t node)
{
	uint64_t hash = XXH3_64bits(&node, sizeof(node));
	uint32_t *link = &s->head->by_node[hash % ROOTS];
	struct snapshot_record *r;

	for (hash /= ROOTS; (r = at(s, *link)); hash /= WAYS) {
		if (node_of(r) == node)
			break;
		link = &r->by_node[hash % WAYS];
	}
	return link;
}

/* The same for a name. */
static uint32_t *name_link(const struct snapshot *s, uint64_t dir,
			   const void *name, size_t len)
{
	uint64_t hash = XXH3_64bits_withSeed(name, len, dir);
	uint32_t *link = &s->head->by_name[hash % ROOTS];
	struct snapshot_record *r;

	for (hash /= ROOTS; (r = at(s, *link)); hash /= WAYS) {
		if (r->parent == dir && r->name_len == len &&
		    memcmp(r->text, name, len) == 0)
			break;
		link = &r->by_name[hash % WAYS];
	}
	return link;
}

static struct snapshot_record *record_of(const struct snapshot *s,
					 uint64_t node)
{
	return at(s, *node_link(s, node));
}

/* ---- adding ---- */

/* Allocates the disk blocks first, so that a full disk causes no SIGBUS. */
static int grow(struct snapshot *s, size_t least)
{
	const size_t size = (least / GROWTH + 1) * GROWTH;
	const int rv =
		posix_fallocate(s->fd, (off_t)s->size, (off_t)(size - s->size));
	void *all;

	if (rv)
		return -rv;
	all = mremap(s->all, s->size, size, MREMAP_MAYMOVE);
	if (all == MAP_FAILED)
		return -ENOMEM;
	s->all = all;
	s->size = size;
	return 0;
}

/* Allocates zeroed bytes.  This may move the mapping, and thus all records. */
static int allocate(struct snapshot *s, size_t bytes, uint32_t *ref)
{
	const uint64_t end = (uint64_t)s->head->end + (bytes + UNIT - 1) / UNIT;
	int rv = end > UINT32_MAX ? -ENOSPC : 0;

	*ref = s->head->end;
	if (!rv && end * UNIT > s->size)
		rv = grow(s, end * UNIT);
	if (!rv)
		publish(&s->head->end, (uint32_t)end);
	return rv;
}

/* A renamed entry has two records; its node refers to the first. */
static void link_newest(struct snapshot *s)
{
	const uint32_t ref = s->head->newest;
	const struct snapshot_record *r = at(s, ref);
	uint32_t *link = node_link(s, node_of(r));

	if (!*link)
		publish(link, ref);
	if (!r->parent)
		return;
	publish(name_link(s, r->parent, r->text, r->name_len), ref);
	publish(&record_of(s, r->parent)->last_child, ref);
}

/* The directory's ATTR_TIME_PENDING, in units of ATTR_TIME_UNLISTED.  NULL if
 * its time was never pending. */
static char *time_flags_of(const struct snapshot_record *r)
{
	return S_ISDIR(r->mode) && r->target_len
		       ? (char *)(uintptr_t)r->text + r->name_len + 1
		       : NULL;
}

static char time_flags_in(const struct attr *a)
{
	return (char)((a->flags & ATTR_TIME_PENDING) / ATTR_TIME_UNLISTED);
}

static void set_attr(struct snapshot_record *r, const struct attr *a)
{
	r->length = a->length;
	r->mtime_ns = a->mtime_ns;
	r->mode = mode_without_acl(a->mode, a->flags);
	r->uid = a->uid;
	r->gid = a->gid;
	atomic_signal_fence(memory_order_seq_cst);
	r->id = a->id;
}

void snapshot_set_root(struct snapshot *s, const struct attr *a)
{
	struct snapshot_record *root = record_of(s, SNAPSHOT_ROOT);

	if (root->id)
		return;
	root->target_len = 1; /* load_file() has left room for it */
	root->text[1] = time_flags_in(a);
	set_attr(root, a);
}

void snapshot_set_time(struct snapshot *s, uint64_t node, const struct attr *a)
{
	struct snapshot_record *r = record_of(s, node);
	char *flags = r ? time_flags_of(r) : NULL;

	if (!flags || !*flags)
		return;
	r->mtime_ns = a->mtime_ns;
	atomic_signal_fence(memory_order_seq_cst);
	*flags = time_flags_in(a);
}

static bool has_ticket(const struct snapshot_record *r)
{
	return S_ISREG(r->mode) && r->target_len == sizeof(uint64_t);
}

void snapshot_set_ticket(struct snapshot *s, uint64_t node, uint64_t ticket)
{
	struct snapshot_record *r = record_of(s, node);

	if (r && has_ticket(r))
		memcpy(r->text + r->name_len + 1, &ticket, sizeof(ticket));
}

int snapshot_add(struct snapshot *s, uint64_t dir, schema_bytes name,
		 const struct attr *a)
{
	const struct snapshot_record *parent = record_of(s, dir);
	const char time_flags = time_flags_in(a);
	schema_bytes target =
		S_ISREG(a->mode) && a->ticket
			? (schema_bytes){ &a->ticket, sizeof(a->ticket) }
			: a->target;
	uint32_t ref, sibling;
	struct snapshot_record *r;
	int rv;

	if (!parent)
		return -ESTALE;
	if (parent->listing || *name_link(s, dir, name.ptr, name.len))
		return 0;
	if (time_flags)
		target = (schema_bytes){ &time_flags, 1 };
	sibling = parent->last_child;
	rv = allocate(s, sizeof(*r) + name.len + 1 + target.len, &ref);
	if (rv)
		return rv;
	r = at(s, ref);
	r->parent = dir;
	r->sibling = sibling;
	set_attr(r, a);
	r->name_len = (uint32_t)name.len;
	r->target_len = (uint32_t)target.len;
	memcpy(r->text, name.ptr, name.len);
	if (target.len)
		memcpy(r->text + name.len + 1, target.ptr, target.len);
	publish(&s->head->newest, ref);
	link_newest(s);
	return 0;
}

static int compare_names(const void *a, const void *b, void *snapshot)
{
	const struct snapshot_record *x = at(snapshot, *(const uint32_t *)a);
	const struct snapshot_record *y = at(snapshot, *(const uint32_t *)b);

	return strcmp(x->text, y->text);
}

/* The names are sorted, so that hosts agree on their order whatever each has
 * looked up before. */
int snapshot_complete(struct snapshot *s, uint64_t dir)
{
	const struct snapshot_record *r = record_of(s, dir);
	uint32_t n = 0, child, ref;
	struct snapshot_listing *l;
	int rv;

	if (!r)
		return -ESTALE;
	if (r->listing)
		return 0;
	child = r->last_child;
	for (r = at(s, child); r; r = at(s, r->sibling))
		n++;
	rv = allocate(s, sizeof(*l) + n * sizeof(l->children[0]), &ref);
	if (rv)
		return rv;
	l = at(s, ref);
	l->n = n;
	for (; (r = at(s, child)); child = r->sibling)
		l->children[--n] = child;
	qsort_r(l->children, l->n, sizeof(l->children[0]), compare_names, s);
	publish(&record_of(s, dir)->listing, ref);
	return 0;
}

/* ---- lookups ---- */

static bool entry_of(const struct snapshot_record *r,
		     struct snapshot_entry *out)
{
	if (!r)
		return false;
	out->name = r->text;
	out->parent = r->parent ? r->parent : SNAPSHOT_ROOT;
	out->complete = r->listing != 0;
	out->attr = (struct attr){
		.id = r->id,
		.length = r->length,
		.mode = r->mode,
		.uid = r->uid,
		.gid = r->gid,
		.mtime_ns = r->mtime_ns,
		.target = { r->text + r->name_len + 1, r->target_len },
	};
	if (has_ticket(r)) {
		memcpy(&out->attr.ticket, out->attr.target.ptr, r->target_len);
		out->attr.target.len = 0;
	}
	if (time_flags_of(r)) {
		out->attr.flags =
			(uint32_t)*time_flags_of(r) * ATTR_TIME_UNLISTED;
		out->attr.target.len = 0;
	}
	return true;
}

bool snapshot_get(const struct snapshot *s, uint64_t node,
		  struct snapshot_entry *out)
{
	return entry_of(record_of(s, node), out);
}

bool snapshot_find(const struct snapshot *s, uint64_t dir, const char *name,
		   struct snapshot_entry *out)
{
	return entry_of(at(s, *name_link(s, dir, name, strlen(name))), out);
}

bool snapshot_child(const struct snapshot *s, uint64_t dir, uint64_t index,
		    struct snapshot_entry *out)
{
	const struct snapshot_record *r = record_of(s, dir);
	const struct snapshot_listing *l = r ? at(s, r->listing) : NULL;

	return l && index < l->n && entry_of(at(s, l->children[index]), out);
}

/* ---- the file ---- */

static void *map_file(int fd, size_t size)
{
	void *p = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

	return p == MAP_FAILED ? NULL : p;
}

static int load_file(struct snapshot *s, bool create)
{
	struct stat st;
	int rv;

	if (create)
		snapshot_unlink(s);
	s->fd = open(s->file,
		     O_RDWR | O_CLOEXEC | (create ? O_CREAT | O_EXCL : 0),
		     0600);
	if (s->fd < 0)
		return -errno;
	rv = create ? -posix_fallocate(s->fd, 0, GROWTH) : 0;
	if (rv)
		return rv;
	if (fstat(s->fd, &st) || st.st_size < GROWTH)
		return -EBADMSG;
	s->size = (size_t)st.st_size;
	s->head = map_file(s->fd, sizeof(*s->head));
	s->all = map_file(s->fd, s->size);
	if (!s->head || !s->all)
		return -ENOMEM;
	if (create) { /* the root's record is all zeros */
		s->head->magic = MAGIC;
		s->head->newest = sizeof(*s->head) / UNIT;
		s->head->end = s->head->newest +
			       sizeof(struct snapshot_record) / UNIT + 1;
	}
	if (s->head->magic != MAGIC || s->head->end > s->size / UNIT)
		return -EBADMSG;
	link_newest(s);
	return 0;
}

int snapshot_open(struct snapshot **out, const char *file, bool create,
		  struct err *err)
{
	struct snapshot *s = mem_alloc(sizeof(*s));
	int rv;

	s->file = mem_str(file);
	rv = load_file(s, create);
	if (rv) {
		snapshot_close(s);
		return err_set(err, rv, "%s: %s", file, err_text(rv));
	}
	*out = s;
	return 0;
}

void snapshot_close(struct snapshot *s)
{
	if (s->head)
		munmap(s->head, sizeof(*s->head));
	if (s->all)
		munmap(s->all, s->size);
	if (s->fd >= 0)
		close(s->fd);
	free(s->file);
	free(s);
}

void snapshot_unlink(const struct snapshot *s)
{
	unlink(s->file);
}

uint8_t *snapshot_cluster(struct snapshot *s)
{
	return s->head->cluster;
}
