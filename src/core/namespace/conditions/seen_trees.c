/*
 * Keeps the inventories of seen_trees.h.
 *
 * An inventory is a set of *facts* about paths.  The hash of a path is computed
 * from that of its directory, because a removed directory is freed before its
 * children are.
 */

#include "core/namespace/conditions/seen_trees.h"

#include <errno.h>

#include "core/namespace/arena/hash_set.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_table.h"
#include "core/namespace/format.h"
#include "core/namespace/persist/tags.h"

enum { INVENTORY_BUCKETS = 4096 };

/* The numbers are part of hashes in checkpoints, so they must not change. */
enum fact {
	FACT_VERSION,
	FACT_ANY_VERSION, /* We have written it, perhaps in another version. */
	FACT_DIRECTORY,
	/* What a listing finds at or below the path counts, or does not.  The
	 * deepest such fact applies. */
	FACT_UNLISTED,
	FACT_LISTED,
	FACT_NAME, /* A move takes the file along in any version. */
	FACT_MOVED,
	FACT_COPY,         /* of one version of the source */
	FACT_KNOWN_SOURCE, /* The file's entry has followed such a copy. */
};

/* Both structs are stored in checkpoints, so their layout must not change. */
struct inventory {
	uint64_t op, time_ms;
	uint64_t key; /* of the operation's mount and path */
	uint32_t next, facts;
	uint32_t reclaiming; /* directories whose children are still to come */
	bool removes, unlisted, has_moved, has_gaps;
	bool has_ctimes; /* Its versions end in a dash and the ctime. */
};

struct inventory_table {
	uint32_t n, garbage;
	uint32_t bucket[INVENTORY_BUCKETS];
};

static const schema_bytes no_version = { "", 0 };

/* ---- hashes ---- */

/* A symbolic link may be stored with a suffix (ufs/ufs_links.h). */
static uint64_t hash_name(uint64_t dir, schema_bytes name)
{
	static const char suffix[] = ".rclonelink";
	const size_t n = sizeof(suffix) - 1;

	if (name.len > n &&
	    !memcmp((const char *)name.ptr + name.len - n, suffix, n))
		name.len -= n;
	return XXH3_64bits_withSeed(name.ptr, name.len, dir);
}

/* Extends `hash` by the component after `at`, or returns false at the end. */
static bool hash_step(uint64_t *hash, schema_bytes path, size_t *at)
{
	schema_bytes name;

	name.ptr = path_component(path.ptr, path.len, at, &name.len);
	if (!name.ptr)
		return false;
	*at += name.len;
	*hash = hash_name(*hash, name);
	return true;
}

static uint64_t hash_path(uint64_t hash, schema_bytes path)
{
	for (size_t at = 0; hash_step(&hash, path, &at);)
		continue;
	return hash;
}

/* Removing one hard link changes the ctime of the others. */
static uint64_t hash_fact(const struct inventory *inv, uint64_t path,
			  enum fact fact, schema_bytes version)
{
	const char *dash = inv->has_ctimes && version.len
				   ? memrchr(version.ptr, '-', version.len)
				   : NULL;

	if (dash)
		version.len = (size_t)(dash - (const char *)version.ptr);
	return XXH3_64bits_withSeed(version.ptr, version.len, path + fact);
}

/* ---- the table ---- */

static struct inventory_table *table_of(const struct namespace *ns)
{
	const uint32_t ref = namespace_has_format(ns, FORMAT_0_10)
				     ? writing_of(ns)->inventories
				     : 0;

	return ref ? at_ref(ns, ref) : NULL;
}

static uint32_t *bucket_of(const struct namespace *ns, uint64_t key)
{
	return &table_of(ns)->bucket[key % INVENTORY_BUCKETS];
}

static struct inventory *inventory_at(const struct namespace *ns, uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

/* Returns the ref that leads to the operation's inventory, or NULL. */
static uint32_t *inventory_link(const struct namespace *ns,
				const struct persist_op *s)
{
	uint32_t *at;

	if (!s || !mode_is_dir(s->mode) || !table_of(ns))
		return NULL;
	at = bucket_of(ns, hash_path(s->mount, persist_op_path(s)));
	while (*at && inventory_at(ns, *at)->op != s->number)
		at = &inventory_at(ns, *at)->next;
	return *at ? at : NULL;
}

static struct inventory *inventory_of(const struct namespace *ns, uint64_t op)
{
	const uint32_t *at =
		op ? inventory_link(ns, persist_op_find(ns, op)) : NULL;

	return at ? inventory_at(ns, *at) : NULL;
}

static struct inventory *inventory_new(struct namespace *ns,
				       const struct persist_op *s)
{
	struct inventory *inv;
	uint32_t ref;

	if (!seen_applies(ns, s->mount))
		return NULL;
	if (!table_of(ns))
		writing_of(ns)->inventories =
			arena_alloc(&ns->arena, sizeof(struct inventory_table));
	ref = arena_alloc(&ns->arena, sizeof(*inv));
	inv = inventory_at(ns, ref);
	inv->op = s->number;
	inv->time_ms = ns->now_ms;
	inv->key = hash_path(s->mount, persist_op_path(s));
	inv->removes = s->kind == PERSIST_OP_DELETE_TREE;
	inv->next = *bucket_of(ns, inv->key);
	*bucket_of(ns, inv->key) = ref;
	inv->unlisted = !inv->removes;
	table_of(ns)->n++;
	return inv;
}

static void inventory_free(struct namespace *ns, uint32_t *link)
{
	const uint32_t ref = *link;
	const struct inventory *inv = inventory_at(ns, ref);

	*link = inv->next;
	table_of(ns)->n--;
	hash_set_discard(&ns->arena, &table_of(ns)->garbage, inv->facts);
	arena_free(&ns->arena, ref, sizeof(*inv));
	seen_trees_collect(ns, RECLAIM_AT_ONCE / 10);
}

bool seen_trees_have_garbage(const struct namespace *ns)
{
	return table_of(ns) && table_of(ns)->garbage;
}

void seen_trees_collect(struct namespace *ns, uint32_t n)
{
	if (table_of(ns))
		hash_set_collect(&ns->arena, &table_of(ns)->garbage, n);
}

uint64_t seen_trees_size(const struct namespace *ns)
{
	const struct inventory_table *t = table_of(ns);
	const struct inventory *inv;
	uint64_t size;

	if (!t)
		return 0;
	size = arena_round(sizeof(*t)) + hash_set_size(&ns->arena, t->garbage);
	for (unsigned b = 0; b < INVENTORY_BUCKETS; b++)
		for (inv = inventory_at(ns, t->bucket[b]); inv;
		     inv = inventory_at(ns, inv->next))
			size += arena_round(sizeof(*inv)) +
				hash_set_size(&ns->arena, inv->facts);
	return size;
}

/* ---- facts ---- */

/* Leaves the space that write-back needs to go on. */
static void fact_add(struct namespace *ns, struct inventory *inv, uint64_t path,
		     enum fact fact, schema_bytes version)
{
	if (tree_has_space(ns, CHANGE_SPACE / 2 + HASH_SET_SPACE, 0))
		hash_set_add(&ns->arena, &inv->facts,
			     hash_fact(inv, path, fact, version));
	else
		inv->has_gaps = true;
}

static bool fact_holds(const struct namespace *ns, const struct inventory *inv,
		       uint64_t path, enum fact fact, schema_bytes version)
{
	return hash_set_has(&ns->arena, inv->facts,
			    hash_fact(inv, path, fact, version));
}

/* Returns the last word on a path, whose directory has the verdict `above`. */
static bool is_unlisted(const struct namespace *ns, const struct inventory *inv,
			uint64_t path, bool above)
{
	return !fact_holds(ns, inv, path, FACT_LISTED, no_version) &&
	       (above || fact_holds(ns, inv, path, FACT_UNLISTED, no_version));
}

/* An empty version stands for any. */
static void version_add(struct namespace *ns, struct inventory *inv,
			uint64_t path, schema_bytes version)
{
	fact_add(ns, inv, path, version.len ? FACT_VERSION : FACT_ANY_VERSION,
		 version);
}

static bool version_is_known(const struct namespace *ns,
			     const struct inventory *inv, uint64_t path,
			     schema_bytes version)
{
	return fact_holds(ns, inv, path, FACT_VERSION, version) ||
	       fact_holds(ns, inv, path, FACT_ANY_VERSION, no_version);
}

static void expectation_add(struct namespace *ns, struct inventory *inv,
			    uint64_t path, const struct expectation *e)
{
	if (e->unsure || e->kind == REQUIRES_NOTHING)
		version_add(ns, inv, path, no_version);
	else if (e->kind == REQUIRES_VERSION)
		version_add(ns, inv, path, expectation_version(ns, e));
}

/* ---- the removed inodes ---- */

static void file_add(struct namespace *ns, struct inventory *inv, uint64_t path,
		     uint32_t slot)
{
	const struct own *o = own_of(ns, slot);
	const struct expectation *e =
		o ? expectation_at(ns, seen_find(ns, SEEN_FILE, o->ino)) : NULL;
	const bool is_unsure = own_has(ns, slot, OWN_UNSURE) &&
			       !own_has(ns, slot, OWN_FOREIGN);
	char version[VERSION_MAX];

	if (e)
		expectation_add(ns, inv, path, e);
	if (!may_be_stored(ns, slot) || (e && is_unpersisted(ns, slot)))
		return;
	version_add(ns, inv, path,
		    is_unsure ? no_version
			      : inode_content(ns, slot, version).version);
}

static struct inventory_dir dir_add(struct namespace *ns, struct inventory *inv,
				    uint64_t path, uint32_t slot)
{
	const bool unlisted =
		may_be_stored(ns, slot) && !dir_of(ns, slot)->complete_ms;

	fact_add(ns, inv, path, FACT_DIRECTORY, no_version);
	fact_add(ns, inv, path, unlisted ? FACT_UNLISTED : FACT_LISTED,
		 no_version);
	inv->unlisted |= unlisted;
	if (!dir_of(ns, slot)->index)
		return (struct inventory_dir){ 0 };
	inv->reclaiming++;
	return (struct inventory_dir){ inv->op, path };
}

void seen_tree_remove(struct namespace *ns, uint32_t slot)
{
	const struct persist_op *s = persist_op_find(ns, writing_of(ns)->made);
	struct inventory *inv = inventory_new(ns, s);
	const struct mount *m = mount_of(ns, slot);

	assert(s->kind == PERSIST_OP_DELETE_TREE);
	if (!inv)
		return;
	inv->has_ctimes =
		m->uri_len > 5 && !memcmp(at_ref(ns, m->uri), "file:", 5);
	if (dir_of(ns, slot)->n_children)
		note_subtree(ns, slot);
	sums_clear(ns, slot);
	cut_off_for(ns, dir_of(ns, slot), dir_add(ns, inv, 0, slot));
}

struct inventory_dir seen_tree_add(struct namespace *ns,
				   struct inventory_dir up, uint32_t slot)
{
	struct inventory *inv = inventory_of(ns, up.op);
	const uint64_t path =
		inv ? hash_name(up.hash, inode_name(ns, slot)) : 0;

	if (!inv || !mount_of(ns, slot))
		return (struct inventory_dir){ 0 };
	if (is_dir(ns, slot))
		return dir_add(ns, inv, path, slot);
	file_add(ns, inv, path, slot);
	if (fact_holds(ns, inv, up.hash, FACT_UNLISTED, no_version))
		fact_add(ns, inv, path, FACT_LISTED, no_version);
	return (struct inventory_dir){ 0 };
}

void seen_tree_reclaimed(struct namespace *ns, struct inventory_dir dir)
{
	struct inventory *inv = inventory_of(ns, dir.op);

	assert(!inv || inv->reclaiming);
	if (inv)
		inv->reclaiming--;
}

/* ---- the results of earlier operations ---- */

/* Returns the first removal after the operation `after` that covers `path`, and
 * the length of its own path in `top`. */
static struct inventory *removal_above(const struct namespace *ns,
				       uint32_t mount, schema_bytes path,
				       uint64_t after, size_t *top)
{
	struct inventory *first = NULL, *inv;
	uint64_t key = mount;

	for (size_t at = 0; hash_step(&key, path, &at) && at < path.len;)
		for (inv = inventory_at(ns, *bucket_of(ns, key)); inv;
		     inv = inventory_at(ns, inv->next))
			if (inv->removes && inv->key == key &&
			    inv->op > after &&
			    (!first || inv->op < first->op)) {
				first = inv;
				*top = at;
			}
	return first;
}

/* Returns the next move, from `ref` on, that takes `path` away after `s`. */
static const struct persist_op *move_above(const struct namespace *ns,
					   const struct persist_op *s,
					   schema_bytes path, uint32_t ref)
{
	const struct persist_op *move;

	if (!persist_ops_above_path(ns, s->mount, path).moves_out)
		return NULL;
	for (; ref; ref = move->moves.behind) {
		move = at_ref(ns, ref);
		if (move->number > s->number && move->mount == s->mount &&
		    is_at_or_below(path, persist_op_path(move)))
			return move;
	}
	return NULL;
}

static uint64_t hash_below(const struct storage_path *p, size_t top)
{
	return hash_path(0, (schema_bytes){ p->bytes + top, p->len - top });
}

/* Follows the object that `s` leaves at `p`, and adds it to the later moves
 * that take it along.  Returns the removal that will then find it, and its path
 * there, or NULL. */
static struct inventory *follow_object(struct namespace *ns,
				       const struct persist_op *s,
				       struct storage_path *p, uint64_t *path)
{
	uint32_t next = s->kind == PERSIST_OP_MOVE
				? s->moves.behind
				: writing_of(ns)->moves.first;
	const struct persist_op *move;
	struct inventory *inv;
	size_t top = 0;

	for (;; s = move) {
		inv = removal_above(ns, s->mount, path_bytes(p), s->number,
				    &top);
		move = move_above(ns, s, path_bytes(p), next);
		if (!move || (inv && inv->op < move->number))
			break;
		inv = inventory_of(ns, move->number);
		if (inv)
			version_add(ns, inv, hash_below(p, move->path_len),
				    no_version);
		if (!storage_path_replace_top(p, move->path_len,
					      persist_op_to(move)))
			return NULL;
		next = move->moves.behind;
	}
	if (inv)
		*path = hash_below(p, top);
	return inv;
}

void seen_tree_op_ended(struct namespace *ns, const struct persist_op *s)
{
	uint32_t *link = inventory_link(ns, s);
	const struct expectation *e;
	struct storage_path p;
	struct inventory *inv;
	uint64_t path;

	if (link)
		inventory_free(ns, link);
	p.len = 0;
	if (!table_of(ns) || !table_of(ns)->n || mode_is_dir(s->mode) ||
	    !storage_path_replace_top(&p, 0,
				      s->kind == PERSIST_OP_MOVE
					      ? persist_op_to(s)
					      : persist_op_path(s)))
		return;
	e = expectation_at(ns, seen_find(ns, SEEN_TARGET, s->number));
	/* A delete that was abandoned leaves its object to a later removal. */
	if (s->kind == PERSIST_OP_DELETE && (!e || e->kind == REQUIRES_ABSENT))
		return;
	inv = follow_object(ns, s, &p, &path);
	if (inv && e)
		expectation_add(ns, inv, path, e);
}

void seen_tree_move(struct namespace *ns, const struct persist_op *s)
{
	if (mode_is_dir(s->mode))
		(void)inventory_new(ns, s);
}

static uint64_t hash_source(const struct copied_file *file)
{
	return XXH3_64bits_withSeed(file->was.ptr, file->was.len,
				    hash_path(0, file->below));
}

bool seen_tree_has_copy(const struct namespace *ns,
			const struct copied_file *file, schema_bytes copy)
{
	const struct inventory *inv = inventory_of(ns, file->move->number);

	return inv && copy.len &&
	       fact_holds(ns, inv, hash_source(file), FACT_COPY, copy);
}

/* Whether the removal knows by itself what it may delete at `p`. */
static bool removal_has_listed(const struct namespace *ns,
			       const struct inventory *inv,
			       const struct storage_path *p)
{
	size_t at = persist_op_find(ns, inv->op)->path_len;
	uint64_t path = 0;
	bool unlisted = is_unlisted(ns, inv, path, false);

	while (hash_step(&path, path_bytes(p), &at))
		unlisted = is_unlisted(ns, inv, path, unlisted);
	return !unlisted && !inv->reclaiming && !inv->has_gaps;
}

/* Whether the file's entry has taken the version of the copy. */
static bool entry_knows_copy(const struct namespace *ns,
			     const struct copied_file *file)
{
	const uint32_t slot = entry_moved_by(ns, file->move, file->below);
	char buf[VERSION_MAX];
	schema_bytes known;

	if (!slot || is_dir(ns, slot))
		return false;
	known = seen_stored_version(ns, slot, buf);
	return known.len == file->version.len &&
	       !memcmp(known.ptr, file->version.ptr, known.len);
}

void seen_tree_moved(struct namespace *ns, const struct copied_file *file,
		     schema_bytes to)
{
	const struct persist_op *s = file->move;
	struct inventory *inv = inventory_of(ns, s->number);
	/* The source was ours or older than the rename, or that is unknown. */
	const bool was_seen =
		!inv || inv->unlisted ||
		version_is_known(ns, inv, hash_path(0, file->below), file->was);
	/* A removal may know only the copy that this one replaces. */
	const bool repeats_known =
		inv && fact_holds(ns, inv, hash_source(file), FACT_KNOWN_SOURCE,
				  no_version);
	struct storage_path p;
	uint64_t path;

	if (inv && file->version.len && entry_knows_copy(ns, file))
		fact_add(ns, inv, hash_source(file), FACT_KNOWN_SOURCE,
			 no_version);
	if (inv) {
		fact_add(ns, inv, hash_path(0, file->below), FACT_MOVED,
			 no_version);
		fact_add(ns, inv, hash_source(file), FACT_COPY, file->version);
		inv->has_moved = true;
	}
	p.len = 0;
	if (!table_of(ns) || !storage_path_replace_top(&p, 0, to) ||
	    !storage_path_replace_top(&p, 0, (schema_bytes){ "/", 1 }) ||
	    !storage_path_replace_top(&p, 0, persist_op_to(s)))
		return;
	inv = follow_object(ns, s, &p, &path);
	if (inv && file->version.len &&
	    (repeats_known || version_is_known(ns, inv, path, file->was) ||
	     (was_seen && !removal_has_listed(ns, inv, &p))))
		version_add(ns, inv, path, file->version);
}

void seen_inherit(struct namespace *ns, uint64_t put, schema_bytes version)
{
	struct expectation *e =
		namespace_has_format(ns, FORMAT_0_10) && put
			? expectation_at(ns, seen_find(ns, SEEN_TARGET, put))
			: NULL;

	if (e && version.len && version.len <= VERSION_MAX &&
	    tree_has_space(ns, HASH_SET_SPACE, 0))
		expectation_set(ns, e, REQUIRES_NOTHING, version);
}

/* ---- the leader's listing ---- */

int listed_apply(struct namespace *ns, const struct listed_record *r)
{
	struct inventory *inv = inventory_of(ns, r->step);
	uint64_t dir = 0, path;
	bool unlisted;

	if (r->versions.n != r->files.n)
		return -EINVAL;
	if (!inv || inv->reclaiming || !inv->unlisted)
		return -ENOENT;
	unlisted = is_unlisted(ns, inv, dir, !inv->removes);
	for (size_t at = 0; hash_step(&dir, r->dir, &at);)
		unlisted = is_unlisted(ns, inv, dir, unlisted);
	if (unlisted)
		fact_add(ns, inv, dir, FACT_DIRECTORY, no_version);
	for (size_t i = 0; i < r->files.n; i++) {
		path = hash_name(dir, r->files.at[i]);
		if (is_unlisted(ns, inv, path, unlisted))
			fact_add(ns, inv, path, FACT_VERSION,
				 r->versions.at[i]);
		if (!inv->removes)
			fact_add(ns, inv, path, FACT_NAME, no_version);
	}
	inv->unlisted = !r->last;
	return 0;
}

/* ---- queries ---- */

struct inventory_view seen_tree_get(const struct namespace *ns, uint64_t op)
{
	const struct inventory *inv = inventory_of(ns, op);

	if (!inv || !seen_applies(ns, persist_op_find(ns, op)->mount))
		return (struct inventory_view){ .state = INVENTORY_NONE };
	return (struct inventory_view){
		.state = inv->reclaiming ? INVENTORY_RECLAIMING
			 : inv->unlisted ? INVENTORY_UNLISTED
					 : INVENTORY_READY,
		.time_ms = inv->time_ms,
		.has_moved = inv->has_moved,
	};
}

/* A move that is in doubt takes the file along.  A directory's marker may look
 * like an empty file. */
bool seen_tree_knows(const struct namespace *ns, uint64_t op, schema_bytes path,
		     schema_bytes version, uint64_t length)
{
	const struct inventory *inv = inventory_of(ns, op);
	const uint64_t hash = hash_path(0, path);

	if (inv && !inv->removes &&
	    (inv->unlisted || inv->has_gaps ||
	     fact_holds(ns, inv, hash, FACT_NAME, no_version) ||
	     entry_moved_by(ns, persist_op_find(ns, op), path)))
		return true;
	return inv && (version_is_known(ns, inv, hash, version) ||
		       (!length &&
			fact_holds(ns, inv, hash, FACT_DIRECTORY, no_version)));
}

bool seen_tree_has_moved(const struct namespace *ns, uint64_t op,
			 schema_bytes path)
{
	const struct inventory *inv = inventory_of(ns, op);

	return inv &&
	       fact_holds(ns, inv, hash_path(0, path), FACT_MOVED, no_version);
}
