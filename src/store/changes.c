/*
 * The changes of the store that the masters are to hear of.
 *
 * Fills and readers do not wait for the index.  Instead, the changes of a file
 * stay queued until the index has the records behind them, so that kill -9
 * loses no block that was reported.  A slow disk delays only its own files.
 */

#include "store/disk.h"
#include "store/index.h"

typedef void (*change_fn)(void *owner, uint64_t file, enum store_change change);

static void change_add(struct buffer *changes, uint64_t file,
		       enum store_change what)
{
	struct change *c = buffer_add(changes, sizeof(*c));

	*c = (struct change){ .file = file, .what = what };
}

void store_changed_locked(struct store *s, uint64_t file,
			  enum store_change what)
{
	struct entry *e = map_get(&s->files, file);

	if (store_is_replica(file))
		return;
	if (e)
		e->index_position = index_position_locked(e->dir);
	s->n_changes++;
	change_add(&s->changes, file, what);
}

bool entry_is_indexed_locked(const struct entry *e)
{
	return index_is_written_locked(e->dir, e->index_position);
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
			change_add(&s->changes, c[i].file, c[i].what);
	taken.len = n * sizeof(*c);
	mutex_unlock(&s->mutex);
	changes_deliver(&taken, fn, owner);
}

void store_list_files(struct store *s, change_fn fn, void *owner)
{
	struct buffer files = { 0 };
	const struct map_slot *slot;
	const struct entry *e;
	size_t at = 0;

	mutex_lock(&s->mutex);
	while ((slot = map_next(&s->files, &at))) {
		e = slot->value;
		if (e->n_present && !store_is_replica(slot->key) &&
		    entry_is_indexed_locked(e))
			change_add(&files, slot->key,
				   entry_complete(e) ? STORE_COMPLETE
						     : STORE_ADDED);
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
