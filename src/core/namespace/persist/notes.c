/* A hash table of the notes on pending changes (notes.h). */

#include "core/namespace/persist/notes.h"

#include <string.h>

#include "core/namespace/format.h"
#include "core/namespace/persist/written.h"

#define NOTE_BUCKETS 65536
#define TABLE_BYTES  (NOTE_BUCKETS * sizeof(uint32_t))

/* Stored in checkpoints, so its layout must not change. */
struct note {
	uint64_t key, client, at, step, unit;
	uint32_t next; /* in its bucket */
	uint32_t flags, wave, stage_dir, receipt_len;
	char receipt[];
};

static size_t note_size(size_t receipt_len)
{
	return offsetof(struct note, receipt) + receipt_len;
}

static struct note *note_at(const struct namespace *ns, uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

static uint32_t *notes_table(const struct namespace *ns)
{
	if (!namespace_has_format(ns, FORMAT_0_5) ||
	    !writing_of(ns)->upgraded.notes)
		return NULL;
	return at_ref(ns, writing_of(ns)->upgraded.notes);
}

/* Returns the link to the note, or the one at the end of its bucket. */
static uint32_t *note_link(const struct namespace *ns, uint64_t key)
{
	uint32_t *link =
		&notes_table(ns)[key * UINT64_C(0x9e3779b97f4a7c15) >> 48];

	while (*link && note_at(ns, *link)->key != key)
		link = &note_at(ns, *link)->next;
	return link;
}

static struct note *note_find(const struct namespace *ns, uint64_t key)
{
	return notes_table(ns) ? note_at(ns, *note_link(ns, key)) : NULL;
}

void notes_drop(struct namespace *ns, uint64_t key)
{
	uint32_t *link = notes_table(ns) ? note_link(ns, key) : NULL;
	const uint32_t ref = link ? *link : 0;

	if (!ref)
		return;
	*link = note_at(ns, ref)->next;
	arena_free(&ns->arena, ref, note_size(note_at(ns, ref)->receipt_len));
}

/* Replaces a note.  Leaves the space that the record's other changes need. */
static void note_put(struct namespace *ns, uint64_t key,
		     const struct note_view *v)
{
	const schema_bytes receipt = v->leader.receipt;
	struct note *n;
	uint32_t ref;

	notes_drop(ns, key);
	if (!namespace_has_format(ns, FORMAT_0_5) ||
	    !tree_has_space(ns, CHANGE_SPACE + 2 * (TABLE_BYTES + receipt.len),
			    0))
		return;
	if (!notes_table(ns))
		writing_of(ns)->upgraded.notes =
			arena_alloc(&ns->arena, TABLE_BYTES);
	ref = arena_alloc(&ns->arena, note_size(receipt.len));
	*note_link(ns, key) = ref;
	n = note_at(ns, ref);
	n->key = key;
	n->client = v->client;
	n->at = v->at;
	n->step = v->leader.step;
	n->unit = v->leader.unit;
	n->flags = v->leader.flags;
	n->wave = v->leader.wave;
	n->stage_dir = v->leader.stage_dir;
	n->receipt_len = (uint32_t)receipt.len;
	if (receipt.len)
		memcpy(n->receipt, receipt.ptr, receipt.len);
}

void notes_touch(struct namespace *ns, uint64_t key)
{
	note_put(ns, key,
		 &(struct note_view){ .client = ns->client,
				      .at = ns->image->applied });
}

void notes_copy(struct namespace *ns, uint64_t from, uint64_t to)
{
	const struct note *n = note_find(ns, from);

	if (n)
		note_put(ns, to,
			 &(struct note_view){ .client = n->client,
					      .at = n->at });
	else
		notes_drop(ns, to);
}

/* Returns 0 if the change is not pending. */
static uint64_t note_key(const struct namespace *ns, bool of_op, uint64_t id)
{
	uint32_t slot;

	if (of_op)
		return persist_op_find(ns, id) ? note_of_op(id) : 0;
	if (inode_lookup_ino(ns, id, &slot) || !own_of(ns, slot))
		return 0;
	return note_of_entry(own_of(ns, slot)->dirty);
}

bool notes_get(const struct namespace *ns, bool of_op, uint64_t id,
	       struct note_view *out)
{
	const struct note *n = note_find(ns, note_key(ns, of_op, id));

	*out = (struct note_view){ 0 };
	if (!n)
		return false;
	out->client = n->client;
	out->at = n->at;
	out->leader = (struct persist_note){
		.step = n->step,
		.unit = n->unit,
		.flags = n->flags,
		.wave = n->wave,
		.stage_dir = n->stage_dir,
		.receipt = { n->receipt, n->receipt_len },
	};
	return true;
}

void notes_apply(struct namespace *ns, const struct persist_note *note)
{
	const uint64_t key = note_key(ns, note->of_op, note->id);
	struct note_view v;

	notes_get(ns, note->of_op, note->id, &v);
	v.leader = *note;
	if (key && v.at <= note->seen && note->receipt.len <= RECEIPT_MAX)
		note_put(ns, key, &v);
}

size_t notes_size(const struct namespace *ns)
{
	const uint32_t *table = notes_table(ns);
	size_t size = table ? arena_round(TABLE_BYTES) : 0;

	for (size_t i = 0; table && i < NOTE_BUCKETS; i++)
		for (const struct note *n = note_at(ns, table[i]); n;
		     n = note_at(ns, n->next))
			size += arena_round(note_size(n->receipt_len));
	return size;
}
