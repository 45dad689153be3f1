/*
 * The changes of the store that the masters are to hear of.
 *
 * Fills and readers do not wait for the index.  Instead, the changes of a file
 * stay queued until the index has the records behind them, so that kill -9
 * loses no block that was reported.  A slow disk delays only its own files.
 * Meanwhile, reports still name the blocks that the index had before.
 */

#include "store/dirs/index.h"
#include "store/disk.h"

typedef void (*change_fn)(void *owner, uint64_t file, enum store_change change);

struct change {
	uint64_t file;
	enum store_change what;
	/* The pages that it has added to the copy `seq`, and the end of their
	 * record in that copy's index. */
	uint32_t seq;
	struct page_run pages;
	uint64_t index_position;
};

static void change_add(struct buffer *changes, struct change c)
{
	*(struct change *)buffer_add(changes, sizeof(c)) = c;
}

static void change_queue_locked(struct store *s, struct change c)
{
	struct entry *e = map_get(&s->files, c.file);

	if (store_is_replica(c.file))
		return;
	if (e) {
		e->is_new &= !entry_is_indexed_locked(e);
		e->index_position = index_position_locked(e->dir);
		c.index_position = e->index_position;
		c.seq = e->seq;
	}
	s->n_changes++;
	change_add(&s->changes, c);
}

void store_changed_locked(struct store *s, uint64_t file,
			  enum store_change what)
{
	change_queue_locked(s, (struct change){ .file = file, .what = what });
}

void store_filled_locked(struct entry *e, uint64_t first, uint64_t n,
			 bool is_first)
{
	struct change c = { .file = e->node.id,
			    .what = STORE_ADDED,
			    .pages = { (uint32_t)first, (uint32_t)n } };

	if (is_first || (!entry_complete(e) &&
			 store_touches_whole_block_locked(e, first * STORE_PAGE,
							  n * STORE_PAGE)))
		change_queue_locked(e->dir->store, c);
	c.what = STORE_COMPLETE;
	if (entry_complete(e))
		change_queue_locked(e->dir->store, c);
	e->is_new |= is_first;
}

bool entry_is_indexed_locked(const struct entry *e)
{
	return index_is_written_locked(e->dir, e->index_position);
}

/* The pages of a file that has moved wait for the record of its new copy. */
void entry_unindexed_locked(const struct entry *e, struct buffer *out)
{
	const struct buffer *all = &e->dir->store->changes;
	const struct change *c = (const struct change *)(void *)all->at;

	if (entry_is_indexed_locked(e))
		return;
	for (size_t n = all->len / sizeof(*c); n; n--, c++)
		if (c->file == e->node.id &&
		    (c->seq != e->seq ||
		     !index_is_written_locked(e->dir, c->index_position)))
			*(struct page_run *)buffer_add(out, sizeof(c->pages)) =
				c->pages;
}

static bool file_is_indexed_locked(const struct store *s, uint64_t file)
{
	const struct entry *e = map_get(&s->files, file);

	return !e || entry_is_indexed_locked(e);
}

bool store_is_indexed(struct store *s, uint64_t file)
{
	bool indexed;

	mutex_lock(&s->mutex);
	indexed = file_is_indexed_locked(s, file);
	mutex_unlock(&s->mutex);
	return indexed;
}

static void changes_deliver(struct buffer *changes, change_fn fn, void *owner)
{
	const struct change *c = (const struct change *)(void *)changes->at;

	for (size_t i = 0; i < changes->len / sizeof(*c); i++)
		fn(owner, c[i].file, c[i].what);
	buffer_close(changes);
}

/* All changes of a file are taken or none, so they keep their order. */
void store_take_changes(struct store *s, change_fn fn, void *owner)
{
	struct buffer taken;
	struct change *c;
	size_t n = 0;

	mutex_lock(&s->mutex);
	taken = s->changes;
	s->changes = (struct buffer){ 0 };
	c = (struct change *)(void *)taken.at;
	for (size_t i = 0; i < taken.len / sizeof(*c); i++)
		if (file_is_indexed_locked(s, c[i].file))
			c[n++] = c[i];
		else
			change_add(&s->changes, c[i]);
	taken.len = n * sizeof(*c);
	mutex_unlock(&s->mutex);
	changes_deliver(&taken, fn, owner);
}

void store_list_files(struct store *s, change_fn fn, void *owner)
{
	struct buffer files = { 0 };
	const struct map_slot *slot;
	struct change c = { 0 };
	const struct entry *e;
	size_t at = 0;
	bool indexed;

	mutex_lock(&s->mutex);
	while ((slot = map_next(&s->files, &at))) {
		e = slot->value;
		indexed = entry_is_indexed_locked(e);
		c.file = slot->key;
		c.what = indexed && entry_complete(e) ? STORE_COMPLETE
						      : STORE_ADDED;
		if (e->n_present && !store_is_replica(c.file) &&
		    (indexed || !e->is_new))
			change_add(&files, c);
	}
	mutex_unlock(&s->mutex);
	changes_deliver(&files, fn, owner);
}

struct store_backlog store_backlog(struct store *s)
{
	struct store_backlog b = { 0 };

	mutex_lock(&s->mutex);
	b.has_changes = s->changes.len > 0;
	b.version = s->n_changes;
	for (const struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		b.writes_index |= d->flushing || (d->reaper && d->reaper->busy);
		b.moves |= mover_is_busy_locked(d);
		b.version += index_position_locked(d);
	}
	mutex_unlock(&s->mutex);
	return b;
}
