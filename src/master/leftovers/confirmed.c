/* Implements confirmed.h.  A file that is forgotten only stays private. */

#include "master/leftovers/confirmed.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"

enum { CONFIRMED_MAX = 1 << 18 };

static const schema_bytes no_name;

/* FNV-1a */
static uint64_t hash_add(uint64_t hash, const void *bytes, size_t len)
{
	for (size_t i = 0; i < len; i++)
		hash = (hash ^ ((const uint8_t *)bytes)[i]) *
		       UINT64_C(0x100000001b3);
	return hash;
}

/* `name` is a path below `top`, or empty. */
static uint64_t hash_of(uint32_t mount, schema_bytes top, schema_bytes name,
			schema_bytes version)
{
	uint64_t h = UINT64_C(0xcbf29ce484222325);

	h = hash_add(hash_add(h, &mount, sizeof(mount)), top.ptr, top.len);
	if (name.len)
		h = hash_add(hash_add(h, "/", 1), name.ptr, name.len);
	return hash_add(hash_add(h, "", 1), version.ptr, version.len);
}

static void confirmed_clear(struct confirmed *c)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&c->ids, &at));)
		free(slot->value);
	map_close(&c->ids);
	map_init(&c->ids);
}

/* A move or an attribute change has turned `was` into `version`. */
static void confirmed_follow(struct confirmed *c,
			     const struct persist_op_view *op,
			     schema_bytes name, schema_bytes was,
			     schema_bytes version)
{
	const schema_bytes to = op->kind == PERSIST_OP_MOVE ? op->to : op->path;
	uint64_t *id =
		map_remove(&c->ids, hash_of(op->mount, op->path, name, was));

	if (id)
		free(map_put(&c->ids, hash_of(op->mount, to, name, version),
			     id));
}

static void confirmed_note_end(struct confirmed *c, const struct namespace *ns,
			       const struct persist_op_end *end)
{
	struct persist_op_view op;
	struct inode_view v;

	if (end->result != PERSIST_OP_DONE || !end->version.len ||
	    !persist_ops_get(ns, end->step, &op) || !S_ISREG(op.mode))
		return;
	if (op.kind == PERSIST_OP_MOVE || op.kind == PERSIST_OP_ATTRS)
		confirmed_follow(c, &op, no_name, end->was, end->version);
	else if (op.kind == PERSIST_OP_PUT && !namespace_get(ns, op.id, &v))
		free(map_put(&c->ids,
			     hash_of(op.mount, op.path, no_name, end->version),
			     mem_copy(&v.file_id, sizeof(v.file_id))));
}

static void confirmed_note_moved(struct confirmed *c,
				 const struct namespace *ns,
				 const struct moved_record *m)
{
	struct persist_op_view op;

	if (!persist_ops_get(ns, m->step, &op) || op.kind != PERSIST_OP_MOVE ||
	    m->were.n != m->paths.n || m->versions.n != m->paths.n)
		return;
	for (size_t i = 0; i < m->paths.n; i++)
		if (m->versions.at[i].len)
			confirmed_follow(c, &op, m->paths.at[i], m->were.at[i],
					 m->versions.at[i]);
}

void confirmed_applying(struct confirmed *c, const struct namespace *ns,
			const struct journal_record *r)
{
	if (r->type == JOURNAL_reset || c->ids.used >= CONFIRMED_MAX)
		confirmed_clear(c);
	if (r->type == JOURNAL_moved)
		confirmed_note_moved(c, ns, &r->moved);
	if (r->type == JOURNAL_persist)
		for (size_t i = 0; i < r->persist.ends.n; i++)
			confirmed_note_end(c, ns, &r->persist.ends.at[i]);
}

bool confirmed_has(const struct confirmed *c, const struct file_info *f)
{
	const uint64_t *id = map_get(
		&c->ids, hash_of(f->mount, f->path, no_name, f->version));

	return id && *id == f->id;
}
