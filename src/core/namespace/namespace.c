/* The namespace's face: the image, applying, looking. */

#include "core/namespace/namespace.h"
#include "core/namespace/cluster/job_list.h"

#include <errno.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/acl_limits.h"
#include "base/path.h"
#include "base/too_new.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/changes/reset.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/persist/dropped.h"
#include "core/namespace/persist/recover.h"
#include "core/namespace/security/expected.h"
#include "core/namespace/tree/departed.h"
#include "core/namespace/tree/index.h"
#include "wire/acl_flags.h"

#define BYTE_ORDER_MARK 0x01020304U
#define LEAST_ARENA     (16U << 20)
/* What dedup, jobs' ends and the like may take when learning is refused. */
#define RESERVE (4U << 20)

static const char magic[8] = "acached";

/* The handle, at the end of the arena. */
static struct namespace *handle(void *arena, size_t size)
{
	const size_t n_departures = departed_capacity(size);
	struct rename_log renames;
	struct namespace *ns;

	assert(size >= LEAST_ARENA);
	renames = rename_log_reserve(arena, &size);
	size -= sizeof(*ns) + n_departures * DEPARTURE_SIZE;
	size &= ~(size_t)63;
	ns = (void *)((unsigned char *)arena + size);
	memset(ns, 0, sizeof(*ns));
	ns->image = arena;
	ns->arena.base = arena;
	ns->arena.state = &ns->image->arena;
	ns->arena.zones = &ns->image->zones;
	ns->room = size - RESERVE;
	ns->cursor = &ns->cursor_space;
	ns->departures = (struct departure *)(void *)(ns + 1);
	ns->departures_max = n_departures;
	ns->renames = renames;
	return ns;
}

struct namespace *namespace_create(void *arena, size_t size)
{
	const struct content c = { .mode = MODE_DIR | 0755 };
	const schema_bytes no_name = { NULL, 0 };
	struct namespace *ns = handle(arena, size);
	struct image *im = ns->image;
	uint32_t root;

	memset(im, 0, sizeof(*im));
	memcpy(im->magic, magic, sizeof(magic));
	im->version = TREE_UNWRITTEN;
	im->byte_order = BYTE_ORDER_MARK;
	im->arena.used = arena_round(sizeof(*im));
	im->n_slots = ROOT_SLOT;
	root = inode_new(ns, ROOT_SLOT, no_name, &c);
	assert(root == ROOT_SLOT);
	return ns;
}

size_t namespace_image(const struct namespace *ns, const void **image)
{
	*image = ns->arena.base;
	return arena_length(&ns->arena);
}

/* Whether the totals can be those of a tree of `len` bytes. */
static bool totals_ok(const struct namespace *ns, size_t len)
{
	const struct image *im = ns->image;

	if (!arena_is_valid(&ns->arena, len) || !slots_are_valid(ns))
		return false;
	return (uint64_t)im->n_inodes + im->n_free + im->n_retired + 1 ==
		       im->n_slots &&
	       im->n_directories <= im->n_inodes && im->n_tombs <= im->n_free &&
	       im->n_clients <= (im->writing ? DEDUP_WRITERS : DEDUP_CLIENTS) &&
	       (im->version > TREE_UNWRITTEN) == (im->writing != 0) &&
	       (im->version >= FORMAT_0_3 ||
		(im->version == TREE_USERS) == (im->users != 0)) &&
	       (!im->users || arena_contains(&ns->arena, 0, im->users, 1)) &&
	       (!im->writing || arena_contains(&ns->arena, 0, im->writing,
					       sizeof(struct writing)));
}

static bool root_ok(const struct namespace *ns)
{
	return arena_contains(&ns->arena, 0, inode_at(ns, ROOT_SLOT)->attrs,
			      sizeof(struct attrs)) &&
	       is_dir(ns, ROOT_SLOT);
}

int namespace_check_format(const void *image, size_t len, struct err *err)
{
	const struct image *im = image;

	if (len < sizeof(*im) || memcmp(im->magic, magic, sizeof(magic)) != 0 ||
	    im->byte_order != BYTE_ORDER_MARK || im->version <= FORMAT_NEWEST)
		return 0;
	return err_set(err, -EPROTONOSUPPORT,
		       "the namespace has format %u: " FORMAT_TOO_NEW,
		       im->version);
}

int namespace_open(struct namespace **out, void *arena, size_t size,
		   size_t image_len, struct err *err)
{
	struct image *im = arena;
	struct namespace *ns;

	if (namespace_check_format(im, image_len, err))
		return -EPROTONOSUPPORT;
	if (image_len < sizeof(*im) ||
	    memcmp(im->magic, magic, sizeof(magic)) != 0)
		return err_set(err, -EBADMSG,
			       "the data is not a namespace checkpoint");
	if (im->version < TREE_OLDEST || im->byte_order != BYTE_ORDER_MARK)
		return err_set(err, -EPROTONOSUPPORT,
			       "the namespace checkpoint has an unsupported "
			       "byte order or format (its format is %u; "
			       "this release supports up to %u)",
			       im->version, FORMAT_NEWEST);
	if (size < LEAST_ARENA || image_len > size - LEAST_ARENA / 2)
		return err_set(
			err, -ENOSPC,
			"the namespace needs %zu bytes, which do not fit "
			"into the %zu bytes reserved for it",
			image_len, size);
	ns = handle(arena, size);
	if (!totals_ok(ns, image_len))
		return err_set(err, -EBADMSG,
			       "the namespace checkpoint is damaged: "
			       "its totals are inconsistent");
	if (!root_ok(ns))
		return err_set(err, -EBADMSG,
			       "the namespace checkpoint is damaged: "
			       "it has no root directory");
	if (im->version < TREE_UNWRITTEN)
		im->version = TREE_UNWRITTEN;
	ns->renames.from = im->applied;
	*out = ns;
	return 0;
}

void namespace_set_cluster(struct namespace *ns, const uint8_t uuid[16])
{
	memcpy(ns->image->uuid, uuid, sizeof(ns->image->uuid));
}

static int cluster_apply(struct namespace *ns, const struct cluster_record *r,
			 uint64_t time_ms)
{
	static const uint8_t unset[sizeof(ns->image->uuid)];

	if (r->uuid.len != sizeof(unset) || !r->block_size ||
	    memcmp(r->uuid.ptr, unset, sizeof(unset)) == 0)
		return -EINVAL;
	if (memcmp(ns->image->uuid, unset, sizeof(unset)) != 0)
		return -EEXIST;
	memcpy(ns->image->uuid, r->uuid.ptr, sizeof(unset));
	ns->image->block_size = r->block_size;
	if (ns->image->version >= FORMAT_0_4)
		writing_of(ns)->upgraded.first_format = ns->image->version;
	dir_time_changed(ns, ROOT_SLOT, time_ms);
	return 0;
}

/* From here on the tree is one that only masters which write can read.  All of
 * those reclaim in slices. */
static void begin_writing(struct namespace *ns)
{
	struct image *im = ns->image;

	im->writing = arena_alloc(&ns->arena, sizeof(struct writing));
	im->version = TREE_NO_USERS;
	im->sliced = 1;
}

/* Gives the image the format that the record needs. */
static void raise_format(struct namespace *ns, const struct journal_record *r)
{
	struct image *im = ns->image;
	const enum journal_type needs = journal_record_needs(r);
	const struct format_step *step =
		format_missing_step(im->version, needs);

	if (!im->writing && needs >= JOURNAL_commit)
		begin_writing(ns);
	if (!step)
		return;
	if (im->version < FORMAT_0_3)
		writing_of(ns)->upgraded.was_empty = im->n_inodes == 1;
	im->version = step->format;
}

static int apply_security(struct namespace *ns, const struct journal_record *r,
			  struct namespace_result *res)
{
	switch (r->type) {
	case JOURNAL_user:
		return user_apply(ns, &r->user);
	case JOURNAL_token:
		return token_apply(ns, &r->token, res);
	case JOURNAL_join_token:
		return join_token_apply(ns, &r->join_token, res);
	case JOURNAL_enroll:
		return enroll_apply(ns, &r->enroll);
	case JOURNAL_revoke:
		return revoke_apply(ns, &r->revoke);
	case JOURNAL_keys:
		return keys_apply(ns, &r->keys);
	case JOURNAL_reseal:
		return reseal_apply(ns, &r->reseal);
	case JOURNAL_tls_policy:
		return tls_policy_apply(ns, &r->tls_policy, res);
	default:
		return -EINVAL;
	}
}

/* The records about jobs, workers and sessions. */
static int apply_activity(struct namespace *ns, const struct journal_record *r,
			  struct namespace_result *res)
{
	const uint64_t time_ms = r->stamp.time_ms;

	switch (r->type) {
	case JOURNAL_job:
		return job_apply(ns, &r->job, time_ms, res);
	case JOURNAL_job_paths:
		return job_paths_apply(ns, &r->job_paths);
	case JOURNAL_job_end:
		return job_end_apply(ns, &r->job_end, time_ms, res);
	case JOURNAL_worker:
		return worker_apply(ns, &r->worker, res);
	case JOURNAL_decommission:
		return decommission_apply(ns, &r->decommission);
	case JOURNAL_session:
		return session_apply(ns, &r->session);
	default:
		return -EINVAL;
	}
}

/* The records in which the leader advances write-back. */
static int apply_write_back(struct namespace *ns,
			    const struct journal_record *r)
{
	switch (r->type) {
	case JOURNAL_persist:
		return persist_apply(ns, &r->persist);
	case JOURNAL_moved:
		return moved_apply(ns, &r->moved);
	case JOURNAL_settle:
		return settle_apply(ns, &r->settle);
	case JOURNAL_listed:
		return listed_apply(ns, &r->listed);
	case JOURNAL_seen:
		return seen_apply(ns, &r->seen);
	default:
		return -EINVAL;
	}
}

static int apply(struct namespace *ns, const struct journal_record *r,
		 struct namespace_result *res)
{
	ns->now_ms = r->stamp.time_ms;
	ns->client = r->stamp.client;
	raise_format(ns, r);
	if (!expected_holds(ns, r))
		return -EAGAIN;
	switch (r->type) {
	case JOURNAL_cluster:
		return cluster_apply(ns, &r->cluster, ns->now_ms);
	case JOURNAL_mount:
		return mount_apply(ns, &r->mount, ns->now_ms, res);
	case JOURNAL_unmount:
		return unmount_apply(ns, &r->unmount, ns->now_ms, res);
	case JOURNAL_learn:
		return learn_apply(ns, &r->learn, ns->now_ms);
	case JOURNAL_forget:
		return forget_apply(ns, &r->forget, ns->now_ms);
	case JOURNAL_job:
	case JOURNAL_job_paths:
	case JOURNAL_job_end:
	case JOURNAL_worker:
	case JOURNAL_decommission:
	case JOURNAL_session:
		return apply_activity(ns, r, res);
	case JOURNAL_commit:
		return commit_apply(ns, &r->commit, res);
	case JOURNAL_set_xattr:
		return set_xattr_apply(ns, &r->set_xattr, res);
	case JOURNAL_restage:
		return restage_apply(ns, &r->restage, res);
	case JOURNAL_persist:
	case JOURNAL_moved:
	case JOURNAL_settle:
	case JOURNAL_listed:
	case JOURNAL_seen:
		return apply_write_back(ns, r);
	case JOURNAL_link:
		return link_apply(ns, &r->link, res);
	case JOURNAL_forget_ids:
		return forget_ids_apply(ns, &r->forget_ids, res);
	case JOURNAL_user:
	case JOURNAL_token:
	case JOURNAL_join_token:
	case JOURNAL_enroll:
	case JOURNAL_revoke:
	case JOURNAL_keys:
	case JOURNAL_reseal:
	case JOURNAL_tls_policy:
		return apply_security(ns, r, res);
	case JOURNAL_upgrade:
	case JOURNAL_finalize:
	case JOURNAL_finalize_0_5:
	case JOURNAL_finalize_0_6:
	case JOURNAL_finalize_0_7:
	case JOURNAL_finalize_0_9:
	case JOURNAL_finalize_0_10:
		return 0;
	case JOURNAL_recover:
		return recover_apply(ns, &r->recover, res);
	case JOURNAL_reset:
		return reset_apply(ns, &r->reset);
	case JOURNAL_compare:
		break;
	case JOURNAL_create:
		return create_apply(ns, &r->create, res);
	case JOURNAL_rename:
		return rename_apply(ns, &r->rename, res);
	case JOURNAL_remove:
		return remove_apply(ns, &r->remove, res);
	case JOURNAL_set_attr:
		return set_attr_apply(ns, &r->set_attr, res);
	case JOURNAL_reclaim:
		return reclaim_apply(ns, &r->reclaim);
	case JOURNAL_rule:
		return rule_apply(ns, &r->rule, ns->now_ms, res);
	case JOURNAL_expire:
		return expire_apply(ns, &r->expire, ns->now_ms, res);
	}
	return -EINVAL;
}

void namespace_apply(struct namespace *ns, const struct journal_record *record,
		     struct namespace_result *res)
{
	const struct dedup_result *known = NULL;
	const uint64_t client = record->stamp.client;

	*res = (struct namespace_result){ 0 };
	if (record->type == JOURNAL_compare) /* not even a command */
		return;
	ns->image->applied++;
	ns->cursor->dir = 0;
	ns->stale = (uint64_t *)(void *)ns;
	ns->n_stale = 0;
	ns->n_changes = 0;
	ns->changed_all = false;
	ns->n_subtrees = 0;
	ns->has_ended = false;
	if (client)
		known = dedup_find(ns, client, record->stamp.sequence);
	if (known) {
		res->code = known->code;
		res->id = known->id;
		res->updated = known->bits & 1;
		res->repeated = true;
		return;
	}
	res->code = apply(ns, record, res);
	if (!res->code)
		dropped_applied(ns, record, res->id);
	res->stale = ns->stale;
	res->n_stale = ns->n_stale;
	res->changes = ns->changes;
	res->n_changes = ns->n_changes;
	res->changed_all = ns->changed_all || ns->n_subtrees;
	res->subtrees = ns->subtrees;
	res->n_subtrees = ns->changed_all ? 0 : ns->n_subtrees;
	res->ended = ns->has_ended ? &ns->ended : NULL;
	res->ended_entry = &ns->ended_entry;
	if (client && res->code != -EAGAIN)
		dedup_remember(ns, client, record->stamp.sequence, res);
}

bool namespace_has_applied(const struct namespace *ns, uint64_t client,
			   uint64_t sequence)
{
	return client && dedup_find(ns, client, sequence);
}

/* A new file is `writing` too, but not growing until its first commit. */
static uint32_t growth_flags(const struct namespace *ns, uint32_t slot)
{
	const struct own *o = own_of(ns, slot);
	const bool held = (o->flags & ATTR_GROWING) && o->dirty &&
			  dirty_of(ns, slot)->writing;

	if (is_dir(ns, slot))
		return 0;
	return (o->flags & ATTR_GROWTH) | (held ? ATTR_HELD : 0);
}

static void view_links(const struct namespace *ns, uint32_t slot,
		       struct inode_view *out)
{
	const uint32_t primary = link_primary(ns, slot);
	const struct own *o = own_of(ns, primary);

	out->file_id = inode_id(ns, primary);
	out->file_ino = o->ino;
	out->other_names = link_count(ns, primary) - 1;
	out->ctime_ns = o->ctime_ns;
	out->flags |= o->attrs.xattrs ? ATTR_HAS_XATTRS : 0;
	out->flags |= growth_flags(ns, primary);
	out->flags |= o->flags & OWN_CTIME_IS_MTIME ? ATTR_CTIME_IS_MTIME : 0;
}

static void view_own(const struct namespace *ns, uint32_t slot,
		     struct inode_view *out)
{
	const struct own *o = own_of(ns, slot);

	out->ino = out->file_ino = o->ino;
	out->ctime_ns = o->ctime_ns;
	out->persistence = persistence_of(ns, slot);
	out->flags |= o->attrs.xattrs ? ATTR_HAS_XATTRS : 0;
	out->flags |= is_scratch(ns, slot) ? ATTR_SCRATCH_MOUNT : 0;
	out->flags |= o->flags & OWN_ASSUMED ? ATTR_UNCHECKED : 0;
	out->flags |= growth_flags(ns, slot);
	out->flags |= o->flags & OWN_CTIME_IS_MTIME ? ATTR_CTIME_IS_MTIME : 0;
	if (o->dirty)
		out->staged = staged_view(&dirty_of(ns, slot)->staged);
	if (o->flags & OWN_LINKED)
		view_links(ns, slot, out);
}

/* With an ACL in the namespace, the mode shows its mask, as in Linux. */
static void view_acl(const struct namespace *ns, uint32_t mode,
		     struct inode_view *out)
{
	schema_bytes acl = { 0 };

	if (mode & (mode_is_dir(mode) ? ACL_PASSES_ON : ACL_EXISTS))
		out->flags |= ATTR_STORED_ACL;
	if (out->flags & ATTR_HAS_XATTRS)
		acl = namespace_access_acl(ns, out->id);
	if (!acl.len)
		return;
	out->mode = mode & ~ACL_LIMITS;
	mode |= acl_limits_of_posix(acl.ptr, acl.len);
	out->flags |= flags_of_excess(mode & ~acl_limited_mode(mode));
}

static void view(const struct namespace *ns, uint32_t slot,
		 struct inode_view *out)
{
	const struct inode *i = inode_at(ns, slot);
	const struct attrs *a = attrs_of(ns, i);
	const struct mount *m = a->mount ? at_ref(ns, a->mount) : NULL;
	const bool dir = mode_is_dir(a->mode);

	out->id = (uint64_t)i->generation << 32 | slot;
	out->parent = inode_id(ns, i->parent);
	out->mode = acl_limited_mode(a->mode);
	out->uid = a->uid;
	out->gid = a->gid;
	out->length = dir ? 0 : i->length;
	out->mtime_ns = dir ? dir_time(ns, slot) : i->mtime_ns;
	out->name = inode_name(ns, slot);
	inode_strings(ns, slot, &out->version, &out->target);
	out->mount = m ? m->id : 0;
	out->is_mount_point = m && m->root == slot;
	out->complete_ms = dir ? dir_of(ns, slot)->complete_ms : 0;
	out->ino = out->file_id = out->file_ino = out->id;
	out->other_names = 0;
	out->ctime_ns = 0;
	out->persistence = m ? PERSISTED : NOT_PERSISTED;
	out->flags = !m || m->writable ? ATTR_WRITABLE : 0;
	if (m && m->has_scratch)
		out->flags |= ATTR_SCRATCH_MOUNT;
	if (m && m->stores_links)
		out->flags |= ATTR_LINKS_MOUNT |
			      (out->is_mount_point ? ATTR_LINKS_ROOT : 0);
	out->staged = (struct staged){ 0 };
	if (!a->refs)
		view_own(ns, slot, out);
	view_acl(ns, a->mode, out);
	if (dir)
		out->flags |= dir_time_pending(ns, slot);
}

int namespace_get(const struct namespace *ns, uint64_t id,
		  struct inode_view *out)
{
	uint32_t slot;
	int rv = inode_lookup(ns, id, &slot);

	if (!rv)
		view(ns, slot, out);
	return rv;
}

int namespace_get_slot(const struct namespace *ns, uint32_t slot,
		       struct inode_view *out)
{
	return slot_exists(ns, slot)
		       ? namespace_get(ns, inode_id(ns, slot), out)
		       : -ENOENT;
}

int namespace_get_ino(const struct namespace *ns, uint64_t ino,
		      struct inode_view *out)
{
	uint32_t slot;
	int rv = inode_lookup_ino(ns, ino, &slot);

	if (!rv)
		view(ns, slot, out);
	return rv;
}

/* A slot that is used again has another incarnation. */
bool namespace_was_replaced(const struct namespace *ns, uint64_t ino)
{
	uint32_t slot;

	return inode_lookup_ino(ns, ino, &slot) == -ESTALE &&
	       inode_id(ns, slot) >> 48 == ino >> 48 &&
	       inode_lookup(ns, inode_id(ns, slot), &slot) == 0;
}

int namespace_child(const struct namespace *ns, uint64_t parent,
		    const void *name, size_t len, struct inode_view *out)
{
	uint32_t slot;
	int rv = inode_lookup(ns, parent, &slot);

	if (rv)
		return rv;
	if (!is_dir(ns, slot))
		return -ENOTDIR;
	slot = tree_child(ns, slot, name, len);
	if (!slot)
		return -ENOENT;
	view(ns, slot, out);
	return 0;
}

int namespace_find(const struct namespace *ns, const void *path, size_t len,
		   struct inode_view *out, size_t *rest)
{
	uint32_t slot = ROOT_SLOT, child;
	const char *name;
	size_t n;
	int rv = 0;

	if (!path_ok(path, len))
		return -EINVAL;
	for (*rest = 0; (name = path_component(path, len, rest, &n));
	     *rest += n) {
		if (!is_dir(ns, slot)) {
			rv = -ENOTDIR;
			break;
		}
		child = tree_child(ns, slot, name, n);
		if (!child) {
			rv = -ENOENT;
			break;
		}
		slot = child;
	}
	view(ns, slot, out);
	return rv;
}

/* The place behind `after` in the directory of `slot`. */
static int seek_after(const struct namespace *ns, uint32_t slot, uint64_t after,
		      struct index_place *p)
{
	const uint32_t a = (uint32_t)after;
	schema_bytes name = { "", 0 };
	const struct inode *i;

	if (after) {
		if (!slot_exists(ns, a))
			return -ESTALE;
		i = inode_at(ns, a);
		if (i->parent != slot || !i->data ||
		    i->generation >> 16 != after >> 48)
			name = departed_name(ns, inode_id(ns, slot), after);
		else
			name = inode_name(ns, a);
		if (!name.len)
			return -ESTALE;
	}
	if (index_seek(ns, dir_of(ns, slot), name.ptr, name.len, p) && after)
		index_step(p);
	return 0;
}

/* The child at the place of the cursor, which moves on. */
static int next_child(const struct namespace *ns, uint64_t dir,
		      struct inode_view *out)
{
	struct cursor *c = ns->cursor;
	const uint32_t slot = index_at(ns, &c->place);

	c->dir = 0;
	if (!slot)
		return -ENOENT;
	view(ns, slot, out);
	index_step(&c->place);
	c->dir = dir;
	c->after = out->id;
	return 0;
}

int namespace_next(const struct namespace *ns, uint64_t dir, uint64_t after,
		   struct inode_view *out)
{
	struct cursor *c = ns->cursor;
	uint32_t slot;
	int rv = inode_lookup(ns, dir, &slot);

	if (rv)
		return rv;
	if (!is_dir(ns, slot))
		return -ENOTDIR;
	if (c->dir != dir || c->after != after || !after) {
		c->dir = 0;
		rv = seek_after(ns, slot, after, &c->place);
		if (rv)
			return rv;
	}
	return next_child(ns, dir, out);
}

static bool cursor_is_after(const struct namespace *ns, uint64_t dir,
			    const void *name, size_t len)
{
	schema_bytes last;

	if (ns->cursor->dir != dir)
		return false;
	last = inode_name(ns, (uint32_t)ns->cursor->after);
	return last.len == len && memcmp(last.ptr, name, len) == 0;
}

int namespace_next_name(const struct namespace *ns, uint64_t dir,
			const void *name, size_t len, struct inode_view *out)
{
	struct index_place *place = &ns->cursor->place;
	uint32_t slot;
	int rv = inode_lookup(ns, dir, &slot);

	if (rv)
		return rv;
	if (!is_dir(ns, slot))
		return -ENOTDIR;
	if (!cursor_is_after(ns, dir, name, len) &&
	    index_seek(ns, dir_of(ns, slot), name, len, place))
		index_step(place);
	return next_child(ns, dir, out);
}

/* Writes the names from `slot` up to below `top`, from the end of `buf` on;
 * where they begin.  Each has a "/" before it. */
static ssize_t names_up(const struct namespace *ns, uint32_t slot,
			bool to_mount, char *buf, size_t size)
{
	schema_bytes name;
	size_t at = size;

	while (slot != ROOT_SLOT &&
	       !(to_mount && tree_is_mount_point(ns, slot))) {
		name = inode_name(ns, slot);
		if (at < name.len + 1)
			return -ENAMETOOLONG;
		at -= name.len;
		memcpy(buf + at, name.ptr, name.len);
		buf[--at] = '/';
		slot = inode_at(ns, slot)->parent;
	}
	return (ssize_t)at;
}

bool storage_path_of(const struct namespace *ns, uint32_t slot,
		     struct storage_path *out)
{
	const ssize_t at =
		names_up(ns, slot, true, out->bytes, sizeof(out->bytes));

	if (at < 0)
		return false;
	out->len = sizeof(out->bytes) - (size_t)at;
	if (out->len) /* without the first "/" */
		memmove(out->bytes, out->bytes + at + 1, --out->len);
	return true;
}

ssize_t namespace_path(const struct namespace *ns, uint64_t id, char *buf,
		       size_t size)
{
	uint32_t slot;
	ssize_t at;
	int rv = inode_lookup(ns, id, &slot);

	if (rv)
		return rv;
	if (size < 2)
		return -ENAMETOOLONG;
	at = names_up(ns, slot, false, buf, size - 1);
	if (at < 0)
		return at;
	if ((size_t)at == size - 1)
		buf[--at] = '/';
	memmove(buf, buf + at, size - 1 - (size_t)at);
	buf[size - 1 - (size_t)at] = '\0';
	return (ssize_t)size - 1 - at;
}

ssize_t namespace_ufs_path(const struct namespace *ns, uint64_t id, char *buf,
			   size_t size)
{
	uint32_t slot;
	ssize_t at;
	int rv = inode_lookup(ns, id, &slot);

	if (rv)
		return rv;
	if (!attrs_of(ns, inode_at(ns, slot))->mount)
		return -ENODEV;
	if (size < 2)
		return -ENAMETOOLONG;
	at = names_up(ns, slot, true, buf, size);
	if (at < 0)
		return at;
	at++; /* the first "/" */
	if ((size_t)at > size) {
		buf[0] = '\0';
		return 0;
	}
	memmove(buf, buf + at, size - (size_t)at);
	buf[size - (size_t)at] = '\0';
	return (ssize_t)size - at;
}

/* Mountpoints may remember answers of release 0.1.0, which counted every
 * command: no number of those comes again. */
#define CHANGE_FROM (UINT64_C(1) << 40)

void namespace_totals(const struct namespace *ns, struct namespace_totals *out)
{
	const struct image *im = ns->image;

	memcpy(out->uuid, im->uuid, sizeof(out->uuid));
	out->block_size = im->block_size;
	out->inodes = im->n_inodes;
	out->directories = im->n_directories;
	out->files = im->n_inodes - im->n_directories;
	out->mounts = im->n_mounts;
	out->applied = im->applied;
	out->change = CHANGE_FROM + im->applied - im->last_job - im->last_end;
	out->workers = im->last_worker;
	out->to_reclaim =
		im->cut != 0 || !im->sliced || seen_trees_have_garbage(ns);
	out->format = im->version;
	out->written = im->writing != 0;
}

uint64_t namespace_digest(const struct namespace *ns)
{
	return XXH3_64bits(ns->arena.base, arena_length(&ns->arena));
}
