/*
 * Finds where an entry currently is in its storage while renames are still
 * being written back.
 *
 * A *move* is a rename that is to be applied to the storage.  The namespace
 * already has the paths that the storage will have after all pending moves.  To
 * find an entry's data, its path is traced backward through those moves, latest
 * first.  To find the entry that a move belongs to, the later moves are applied
 * to its target path.  Ended moves can be ignored, because overlapping moves
 * end in order.
 */

#include <errno.h>
#include <string.h>

#include "base/path.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/server_times.h"

static const struct persist_op *move_at(const struct namespace *ns,
					uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

static bool path_is_within(const struct storage_path *p, schema_bytes top)
{
	return p->len >= top.len &&
	       (p->len == top.len || p->bytes[top.len] == '/') &&
	       memcmp(p->bytes, top.ptr, top.len) == 0;
}

bool storage_path_replace_top(struct storage_path *p, size_t n,
			      schema_bytes with)
{
	if (p->len - n + with.len > PATH_BYTES_MAX)
		return false;
	memmove(p->bytes + with.len, p->bytes + n, p->len - n);
	memcpy(p->bytes, with.ptr, with.len);
	p->len = p->len - n + with.len;
	return true;
}

const struct persist_op *move_into(const struct namespace *ns, uint32_t mount,
				   const struct storage_path *p,
				   const struct persist_op *later)
{
	const struct persist_op *s = move_at(
		ns, persist_ops_above_path(ns, mount, path_bytes(p)).move_in);

	if (!s || !later || s->number < later->number)
		return s;
	s = later;
	do
		s = move_at(ns, s->moves.before);
	while (s &&
	       (s->mount != mount || !path_is_within(p, persist_op_to(s))));
	return s;
}

/* Sets `now` to the entry's current path in the storage, and `move` to the
 * pending move that takes it from there, or NULL. */
static int trace_back(const struct namespace *ns, uint32_t slot,
		      struct storage_path *now, const struct persist_op **move)
{
	const uint32_t mount = mount_of(ns, slot)->id;
	const struct persist_op *s;

	*move = NULL;
	if (!storage_path_of(ns, slot, now))
		return -ENAMETOOLONG;
	if (!ns->image->writing || !writing_of(ns)->n_moves)
		return 0;
	while ((s = move_into(ns, mount, now, *move))) {
		if (!storage_path_replace_top(now, s->to_len,
					      persist_op_path(s)))
			return -ENAMETOOLONG;
		*move = s;
	}
	return 0;
}

static schema_bytes put_path(char *to, const struct storage_path *p)
{
	memcpy(to, p->bytes, p->len);
	to[p->len] = '\0';
	return (schema_bytes){ to, p->len };
}

static int locate(const struct namespace *ns, uint32_t slot,
		  struct file_info *out, struct file_strings *strings)
{
	const struct content c = inode_content(ns, slot, strings->version);
	const struct mount *m = mount_of(ns, slot);
	const struct dirty_state *l = dirty_of(ns, slot);
	struct storage_path path;
	const struct persist_op *move;
	int rv;

	*out = (struct file_info){
		.id = inode_id(ns, slot),
		.mount = m ? m->id : 0,
		.path = { strings->path, 0 },
		.length = c.length,
		.version = { strings->version, c.version.len },
		.next_path = { strings->next_path, 0 },
		.server_time = server_times_get(ns, inode_id(ns, slot)),
	};
	memmove(strings->version, c.version.ptr, c.version.len);
	strings->path[0] = strings->next_path[0] = '\0';
	if (l) {
		out->staged = staged_view(&l->staged);
		memcpy(strings->workers, l->staged.workers,
		       sizeof(strings->workers));
		out->staged.workers.at = strings->workers;
	}
	if (!m)
		return 0;
	if (is_unpersisted(ns, slot)) {
		if (storage_path_of(ns, slot, &path))
			out->path = put_path(strings->path, &path);
		return 0;
	}
	rv = trace_back(ns, slot, &path, &move);
	if (rv)
		return rv;
	out->path = put_path(strings->path, &path);
	out->changing = move || (l && l->op);
	if (move && storage_path_replace_top(&path, move->path_len,
					     persist_op_to(move)))
		out->next_path = put_path(strings->next_path, &path);
	return 0;
}

int namespace_locate(const struct namespace *ns, const struct inode_view *v,
		     struct file_info *out, struct file_strings *strings)
{
	return locate(ns, (uint32_t)v->id, out, strings);
}

void note_ended(struct namespace *ns, uint32_t slot)
{
	struct inode_view v;

	ns->has_ended = mode_is_file(mode_of(ns, slot)) &&
			locate(ns, slot, &ns->ended, &ns->ended_strings) == 0;
	ns->ended_entry = (struct former_entry){ .path = { "/", 1 } };
	if (ns->has_ended && namespace_get(ns, inode_id(ns, slot), &v) == 0)
		ns->ended_entry = former_entry_of(ns, &v, ns->ended_path);
}

uint32_t entry_at(const struct namespace *ns, uint32_t mount, schema_bytes path)
{
	struct mount_view m;
	schema_bytes name;
	uint32_t slot;

	if (namespace_mount(ns, mount, &m))
		return 0;
	slot = (uint32_t)m.root;
	for (size_t at = 0;
	     (name.ptr = path_component(path.ptr, path.len, &at, &name.len));
	     at += name.len) {
		if (!is_dir(ns, slot))
			return 0;
		slot = tree_child(ns, slot, name.ptr, name.len);
		if (!slot || tree_is_mount_point(ns, slot))
			return 0;
	}
	return slot;
}

bool storage_path_after_moves(const struct namespace *ns,
			      const struct persist_op *s,
			      struct storage_path *p)
{
	const uint32_t mount = s->mount;
	const uint64_t after = s->number;
	uint32_t next = s->kind == PERSIST_OP_MOVE
				? s->moves.behind
				: writing_of(ns)->moves.first;

	while (persist_ops_above_path(ns, mount, path_bytes(p)).moves_out) {
		while ((s = move_at(ns, next)) &&
		       (s->number < after || s->mount != mount ||
			!path_is_within(p, persist_op_path(s))))
			next = s->moves.behind;
		if (!s)
			break;
		next = s->moves.behind;
		if (!storage_path_replace_top(p, s->path_len, persist_op_to(s)))
			return false;
	}
	return true;
}

uint32_t entry_after_moves(const struct namespace *ns,
			   const struct persist_op *s, schema_bytes path)
{
	struct storage_path p = { .len = 0 };

	if (!storage_path_replace_top(&p, 0, path) ||
	    !storage_path_after_moves(ns, s, &p))
		return 0;
	return entry_at(ns, s->mount, path_bytes(&p));
}

uint32_t entry_moved_by(const struct namespace *ns, const struct persist_op *s,
			schema_bytes below)
{
	struct storage_path p = { .len = 0 };
	const struct persist_op *move;
	uint32_t slot;

	if (!below.len || !storage_path_replace_top(&p, 0, below) ||
	    !storage_path_replace_top(&p, 0, (schema_bytes){ "/", 1 }) ||
	    !storage_path_replace_top(&p, 0, persist_op_to(s)) ||
	    !storage_path_after_moves(ns, s, &p))
		return 0;
	slot = entry_at(ns, s->mount, path_bytes(&p));
	/* Another entry may have taken its place. */
	if (!slot || trace_back(ns, slot, &p, &move) || move != s ||
	    p.len != s->path_len + 1 + below.len ||
	    memcmp(p.bytes + s->path_len + 1, below.ptr, below.len) != 0)
		return 0;
	return slot;
}
