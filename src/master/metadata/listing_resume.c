/* Writes and reads the notes of a long listing (listing_resume.h). */
#include "master/metadata/listing_resume.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"

#define UNSEEN_MAX 16384

/* The last page marks the directory as completely listed at that time, so the
 * earlier pages must not be much older. */
#define NOTE_AGE_MAX_MS 60000

#define LISTING_STATE(F)     \
	F(bool, known)       \
	F(bytes, token)      \
	F(bytes, highest)    \
	F(u64_array, unseen) \
	F(u64, pages)        \
	F(u64, added)        \
	F(u64, changed)      \
	F(u64, skipped)      \
	F(u64, wall_ms)

SCHEMA_STRUCT(listing_state, LISTING_STATE)
SCHEMA_STRUCT_DEFINE(listing_state, LISTING_STATE)
SCHEMA_MESSAGE(listing_state)
SCHEMA_MESSAGE_DEFINE(listing_state)

static struct namespace *tree(const struct listing_resume *r)
{
	return journal_namespace(r->loader->o.journal);
}

static uint64_t wall_ms(const struct listing_resume *r)
{
	return r->loader->o.wall_ms(r->loader->o.owner);
}

/* The clock of the note's author may be ahead of ours. */
static bool note_is_recent(const struct listing_resume *r,
			   const struct listing_state *s)
{
	const uint64_t now_ms = wall_ms(r);

	return now_ms <= s->wall_ms + NOTE_AGE_MAX_MS &&
	       s->wall_ms <= now_ms + NOTE_AGE_MAX_MS;
}

/* In the order of the namespace. */
static bool name_is_after(schema_bytes name, const struct listed_name *other)
{
	const int c = memcmp(name.ptr, other->bytes,
			     name.len < other->len ? name.len : other->len);

	return c ? c > 0 : name.len > other->len;
}

static void name_set(struct listed_name *to, schema_bytes name)
{
	assert(name.len <= sizeof(to->bytes));
	to->len = name.len;
	memcpy(to->bytes, name.ptr, name.len);
}

void listing_resume_init(struct listing_resume *r, struct loader *l,
			 uint64_t dir, listing_seen_fn has_seen)
{
	r->loader = l;
	r->dir = dir;
	r->has_seen = has_seen;
	map_init(&r->unseen);
}

static char *resume_from(struct listing_resume *r,
			 const struct listing_state *s,
			 struct loader_found *found, size_t *skipped)
{
	if (s->known != r->known || !s->token.len ||
	    s->highest.len > PATH_NAME_MAX || !note_is_recent(r, s))
		return NULL;
	name_set(&r->inherited, s->highest);
	r->highest = r->compared = r->inherited;
	for (size_t i = 0; i < s->unseen.n; i++)
		map_put(&r->unseen, s->unseen.at[i], r);
	*found = (struct loader_found){ s->pages, s->added, s->changed, 0 };
	*skipped = s->skipped;
	return mem_strn(s->token.ptr, s->token.len);
}

/* A persist operation that the directory has now may be settled before the last
 * page, although its file lies behind the token.  A record that forgets entries
 * of the directory ends the sweep that the note relies on. */
char *listing_resume_begin(struct listing_resume *r, bool known,
			   struct loader_found *found, size_t *skipped)
{
	struct resume_notes *notes = r->loader->o.notes;
	const struct resume_note *note =
		resume_notes_find(notes, r->job, r->dir);
	struct listing_state s;
	char *token = NULL;
	msgpack_zone zone;
	struct err err;

	r->known = known;
	r->has_notes = true;
	r->due_ms = loop_now_ms(r->loader->o.loop) + RESUME_NOTE_MS;
	if (!note || persist_ops_touch_dir(tree(r), r->dir) ||
	    last_use_has(&r->loader->use, r->dir, USE_FORGETTING) ||
	    !msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE))
		return NULL;
	if (!listing_state_decode(&s, note->state.ptr, note->state.len, &zone,
				  &err))
		token = resume_from(r, &s, found, skipped);
	msgpack_zone_destroy(&zone);
	return token;
}

void listing_resume_take_page(struct listing_resume *r,
			      const struct storage_req *req)
{
	r->has_notes &= req->distant;
	/* A job that joins later would have too many entries to compare. */
	r->has_notes &= r->job || !r->known;
	for (size_t i = 0; r->has_notes && r->known && i < req->page.n; i++) {
		const schema_bytes name = req->page.at[i].name;

		if (name.len <= PATH_NAME_MAX &&
		    name_is_after(name, &r->highest))
			name_set(&r->highest, name);
	}
}

/* Adds the unseen entries up to the highest name.  Returns false if there are
 * too many. */
static bool resume_compare(struct listing_resume *r)
{
	struct inode_view v;
	int rv = r->compared.len ? namespace_next_name(tree(r), r->dir,
						       r->compared.bytes,
						       r->compared.len, &v)
				 : namespace_next(tree(r), r->dir, 0, &v);

	for (; !rv && !name_is_after(v.name, &r->highest);
	     rv = namespace_next(tree(r), r->dir, v.id, &v)) {
		if (!r->has_seen(r, &v))
			map_put(&r->unseen, v.id, r);
		if (r->unseen.used > UNSEEN_MAX)
			return false;
	}
	r->compared = r->highest;
	return true;
}

/* A later page may have had an entry, if the storage has another order. */
static size_t resume_list_unseen(struct listing_resume *r, uint64_t *ids)
{
	const struct map_slot *slot;
	struct inode_view v;
	size_t at = 0, n = 0;

	while ((slot = map_next(&r->unseen, &at)))
		if (!namespace_get(tree(r), slot->key, &v) &&
		    !r->has_seen(r, &v))
			ids[n++] = slot->key;
	return n;
}

static void resume_submit(struct listing_resume *r)
{
	struct inode_view v;

	if (!r->loader->stopped && !namespace_get(tree(r), r->dir, &v))
		resume_note_submit(r->loader->o.journal,
				   &(struct resume_note){
					   .job = r->job,
					   .dir = r->dir,
					   .writable = v.flags & ATTR_WRITABLE,
					   .state = { r->next_note.data,
						      r->next_note.size },
				   });
	msgpack_sbuffer_clear(&r->next_note);
}

void listing_resume_end_page(struct listing_resume *r,
			     const struct storage_req *req, unsigned records,
			     const struct loader_found *found, size_t skipped)
{
	const uint64_t now_ms = loop_now_ms(r->loader->o.loop);
	struct listing_state s;
	msgpack_packer packer;
	const char *token;
	uint64_t *ids;

	if (!req->more) { /* No note may follow the last record. */
		r->has_notes = false;
		msgpack_sbuffer_clear(&r->next_note);
	}
	if (!r->has_notes || !r->job)
		return;
	r->has_notes = !r->known || resume_compare(r);
	if (!r->has_notes || r->next_note.size || now_ms < r->due_ms)
		return;
	r->due_ms = now_ms + RESUME_NOTE_MS;
	token = storage_scanned(req).token;
	ids = mem_array(r->unseen.used + 1, sizeof(*ids));
	s = (struct listing_state){
		.known = r->known,
		.token = { token, strlen(token) },
		.highest = { r->highest.bytes, r->highest.len },
		.unseen = { ids, resume_list_unseen(r, ids) },
		.pages = found->pages,
		.added = found->new,
		.changed = found->changed,
		.skipped = skipped,
		.wall_ms = wall_ms(r),
	};
	msgpack_packer_init(&packer, &r->next_note, msgpack_sbuffer_write);
	listing_state_encode(&s, &packer);
	free(ids);
	r->awaited = records;
	if (!records)
		resume_submit(r);
}

void listing_resume_applied(struct listing_resume *r, int code)
{
	if (code) {
		r->has_notes = false;
		msgpack_sbuffer_clear(&r->next_note);
	}
	if (r->next_note.size && --r->awaited == 0)
		resume_submit(r);
}

bool listing_resume_had(const struct listing_resume *r,
			const struct inode_view *v)
{
	return r->inherited.len && !name_is_after(v->name, &r->inherited) &&
	       !map_get(&r->unseen, v->id);
}

/* After a failure, the next listing starts from the beginning. */
void listing_resume_close(struct listing_resume *r)
{
	if (!r->loader->stopped)
		resume_notes_drop_listing(r->loader->o.notes, r->dir);
	map_close(&r->unseen);
	msgpack_sbuffer_destroy(&r->next_note);
}
