/* Implements holders.h. */

#include "master/workers/holders.h"

#include <stdlib.h>

#include "base/mem.h"
#include "master/workers/slot_set.h"

#define HOLDERS_PART 32768U
#define SCAN_SLOTS   (8 * HOLDERS_PART) /* per call of holders_files() */
#define SWEEP_SLOTS  4000               /* per call of holders_sweep() */

/*
 * An entry has the file's generation in its upper half, then a tag, then these
 * flags.  A cell of the array is 0, one entry, or a pointer to a list, whose
 * alignment leaves IS_ENTRY clear.
 */
enum { IS_ENTRY = 1, IS_COMPLETE = 2, TAG_SHIFT = 2 };

struct entry_list {
	size_t n; /* at least 2 */
	uint64_t at[];
};

enum tag_state { TAG_FREE, TAG_CURRENT, TAG_UNCONFIRMED, TAG_VOID };

struct holder_tag {
	uint32_t worker;
	enum tag_state state;
	size_t entries;
	/* The slots with such an entry.  Only a current tag's set is exact; the
	 * others also keep the slots whose entries have been replaced. */
	struct slot_set slots;
};

/* ---- entries and cells ---- */

static struct holder_tag *entry_tag(const struct holders *h, uint64_t entry)
{
	return &h->tags[(uint32_t)entry >> TAG_SHIFT];
}

static bool entry_is_of(uint64_t entry, uint64_t file)
{
	return entry >> 32 == file >> 32;
}

static struct entry_list *list_of(uint64_t cell)
{
	return cell & IS_ENTRY ? NULL : (struct entry_list *)(uintptr_t)cell;
}

/* Returns NULL if the slot's part has not been allocated. */
static uint64_t *cell_find(const struct holders *h, uint32_t slot)
{
	const uint32_t part = slot / HOLDERS_PART;

	if (part >= h->n_parts || !h->parts[part])
		return NULL;
	return &h->parts[part][slot % HOLDERS_PART];
}

static uint64_t *cell_make(struct holders *h, uint32_t slot)
{
	const uint32_t part = slot / HOLDERS_PART;

	if (part >= h->n_parts) {
		h->parts = mem_resize(h->parts, part + 1, sizeof(*h->parts));
		while (h->n_parts <= part)
			h->parts[h->n_parts++] = NULL;
	}
	if (!h->parts[part])
		h->parts[part] = mem_array(HOLDERS_PART, sizeof(uint64_t));
	return &h->parts[part][slot % HOLDERS_PART];
}

/* The entries of a slot, valid until one is added or removed. */
struct entries {
	uint64_t *at;
	size_t n;
};

static struct entries entries_of(const struct holders *h, uint32_t slot)
{
	uint64_t *cell = cell_find(h, slot);
	struct entry_list *list = cell ? list_of(*cell) : NULL;

	if (list)
		return (struct entries){ list->at, list->n };
	return (struct entries){ cell, cell && *cell };
}

static bool entries_have_file(struct entries e, uint64_t file)
{
	for (size_t i = 0; i < e.n; i++)
		if (entry_is_of(e.at[i], file))
			return true;
	return false;
}

static void entry_append(struct holders *h, uint32_t slot, uint64_t entry)
{
	uint64_t *cell = cell_make(h, slot);
	struct entry_list *list = list_of(*cell);
	const size_t n = list ? list->n : 1;

	h->n_files += !entries_have_file(entries_of(h, slot), entry);
	if (!*cell) {
		*cell = entry;
		return;
	}
	list = mem_resize(list, 1, sizeof(*list) + (n + 1) * sizeof(entry));
	if (n == 1) {
		list->at[0] = *cell;
		h->n_lists++;
	}
	list->at[n] = entry;
	list->n = n + 1;
	*cell = (uintptr_t)list;
}

/* Removes entry `index` of the slot.  The others keep their order. */
static void entry_remove(struct holders *h, uint32_t slot, size_t index)
{
	uint64_t *cell = cell_find(h, slot);
	struct entry_list *list = list_of(*cell);
	const uint64_t entry = list ? list->at[index] : *cell;
	struct holder_tag *tag = entry_tag(h, entry);
	struct entries rest;

	if (list) {
		for (list->n--; index < list->n; index++)
			list->at[index] = list->at[index + 1];
	} else {
		*cell = 0;
	}
	if (list && list->n == 1) {
		*cell = list->at[0];
		free(list);
		h->n_lists--;
	}
	rest = entries_of(h, slot);
	h->n_files -= !entries_have_file(rest, entry);
	tag->entries--;
	for (size_t i = 0; i < rest.n; i++)
		if (entry_tag(h, rest.at[i]) == tag)
			return; /* the worker has another version */
	slot_set_remove(&tag->slots, slot);
}

/* Returns the index of the worker's entry for the file, or `e.n`.  There is at
 * most one, whatever the state of its tag. */
static size_t entry_find(const struct holders *h, struct entries e,
			 uint64_t file, uint32_t worker)
{
	size_t i;

	for (i = 0; i < e.n; i++)
		if (entry_is_of(e.at[i], file) &&
		    entry_tag(h, e.at[i])->worker == worker)
			break;
	return i;
}

/* ---- tags ---- */

/* Returns 0 if the worker has no current tag. */
static uint32_t tag_of(const struct holders *h, uint32_t worker)
{
	return (uint32_t)(uintptr_t)map_get(&h->tag_by_worker, worker);
}

static uint32_t tag_make(struct holders *h, uint32_t worker)
{
	uint32_t tag = tag_of(h, worker);

	if (tag)
		return tag;
	for (tag = 1; tag < h->n_tags && h->tags[tag].state != TAG_FREE; tag++)
		;
	if (tag >= h->n_tags) {
		h->n_tags = tag + 1;
		h->tags = mem_resize(h->tags, h->n_tags, sizeof(*h->tags));
	}
	h->tags[tag] = (struct holder_tag){
		.worker = worker,
		.state = TAG_CURRENT,
	};
	map_put(&h->tag_by_worker, worker, (void *)(uintptr_t)tag);
	return tag;
}

static void tag_free(struct holder_tag *tag)
{
	slot_set_clear(&tag->slots);
	tag->state = TAG_FREE;
}

/* ---- changes ---- */

/* The last report counts: a complete file can become partial again. */
static void holder_add(struct holders *h, uint64_t file, uint32_t worker,
		       uint64_t flags)
{
	const uint32_t tag = tag_make(h, worker), slot = (uint32_t)file;
	const uint64_t entry =
		(file - slot) | (uint64_t)tag << TAG_SHIFT | flags | IS_ENTRY;
	const struct entries e = entries_of(h, slot);
	const size_t i = entry_find(h, e, file, worker);

	if (i < e.n) {
		entry_tag(h, e.at[i])->entries--;
		e.at[i] = entry;
	} else {
		entry_append(h, slot, entry);
	}
	h->tags[tag].entries++;
	slot_set_add(&h->tags[tag].slots, slot);
}

void holders_add(struct holders *h, uint64_t file, uint32_t worker)
{
	holder_add(h, file, worker, 0);
}

void holders_complete(struct holders *h, uint64_t file, uint32_t worker)
{
	holder_add(h, file, worker, IS_COMPLETE);
}

void holders_remove(struct holders *h, uint64_t file, uint32_t worker)
{
	const struct entries e = entries_of(h, (uint32_t)file);
	const size_t i = entry_find(h, e, file, worker);

	if (i < e.n)
		entry_remove(h, (uint32_t)file, i);
}

void holders_forget(struct holders *h, uint64_t file)
{
	const uint32_t slot = (uint32_t)file;

	for (size_t i = entries_of(h, slot).n; i-- > 0;)
		if (entry_is_of(entries_of(h, slot).at[i], file))
			entry_remove(h, slot, i);
}

void holders_begin_report(struct holders *h, uint32_t worker)
{
	const uint32_t tag = tag_of(h, worker);

	if (!tag)
		return;
	map_remove(&h->tag_by_worker, worker);
	h->tags[tag].state = TAG_UNCONFIRMED;
}

void holders_end_report(struct holders *h, uint32_t worker)
{
	for (uint32_t i = 1; i < h->n_tags; i++) {
		struct holder_tag *tag = &h->tags[i];

		if (tag->worker != worker || tag->state != TAG_UNCONFIRMED)
			continue;
		if (tag->entries) {
			tag->state = TAG_VOID;
			h->n_void_tags++;
		} else {
			tag_free(tag);
		}
	}
}

void holders_remove_worker(struct holders *h, uint32_t worker)
{
	holders_begin_report(h, worker);
	holders_end_report(h, worker);
	holders_sweep(h);
}

static void sweep_slot(struct holders *h, const struct holder_tag *tag,
		       uint32_t slot)
{
	for (size_t i = entries_of(h, slot).n; i-- > 0;) {
		if (entry_tag(h, entries_of(h, slot).at[i]) != tag)
			continue;
		entry_remove(h, slot, i);
		if (h->swept)
			h->swept(h->owner, slot);
	}
}

bool holders_sweep(struct holders *h)
{
	unsigned swept = 0;
	uint32_t slot;

	for (uint32_t i = 1; h->n_void_tags && i < h->n_tags; i++) {
		struct holder_tag *tag = &h->tags[i];

		if (tag->state != TAG_VOID)
			continue;
		while (tag->entries && slot_set_take(&tag->slots, &slot)) {
			sweep_slot(h, tag, slot);
			if (++swept == SWEEP_SLOTS)
				return true;
		}
		tag_free(tag);
		h->n_void_tags--;
	}
	return false;
}

bool holders_need_sweep(const struct holders *h)
{
	return h->n_void_tags > 0;
}

/* ---- queries ---- */

static bool is_current(const struct holders *h, uint64_t entry)
{
	return entry_tag(h, entry)->state == TAG_CURRENT;
}

/* Returns the worker's confirmed entry for the file, or 0. */
static uint64_t entry_get(const struct holders *h, uint64_t file,
			  uint32_t worker)
{
	const struct entries e = entries_of(h, (uint32_t)file);
	const size_t i = entry_find(h, e, file, worker);

	return i < e.n && is_current(h, e.at[i]) ? e.at[i] : 0;
}

bool holders_has(const struct holders *h, uint64_t file, uint32_t worker)
{
	return entry_get(h, file, worker) != 0;
}

bool holders_is_complete(const struct holders *h, uint64_t file,
			 uint32_t worker)
{
	return entry_get(h, file, worker) & IS_COMPLETE;
}

size_t holders_files_held(const struct holders *h)
{
	return h->n_files;
}

static unsigned holders_select(const struct holders *h, uint64_t file,
			       uint64_t flags, uint32_t *out, unsigned max)
{
	const struct entries e = entries_of(h, (uint32_t)file);
	unsigned n = 0;

	for (size_t i = 0; i < e.n && n < max; i++)
		if (entry_is_of(e.at[i], file) && is_current(h, e.at[i]) &&
		    (e.at[i] & flags) == flags)
			out[n++] = entry_tag(h, e.at[i])->worker;
	return n;
}

unsigned holders_get(const struct holders *h, uint64_t file, uint32_t *out,
		     unsigned max)
{
	return holders_select(h, file, 0, out, max);
}

unsigned holders_get_complete(const struct holders *h, uint64_t file,
			      uint32_t *out, unsigned max)
{
	return holders_select(h, file, IS_COMPLETE, out, max);
}

unsigned holders_describe(const struct holders *h, uint64_t file,
			  struct file_holder *out, unsigned max)
{
	const struct entries e = entries_of(h, (uint32_t)file);
	const struct holder_tag *tag;
	unsigned n = 0;

	for (size_t i = 0; i < e.n && n < max; i++) {
		tag = entry_tag(h, e.at[i]);
		if (entry_is_of(e.at[i], file) && tag->state != TAG_VOID)
			out[n++] = (struct file_holder){
				.worker = tag->worker,
				.complete = e.at[i] & IS_COMPLETE,
				.confirmed = tag->state == TAG_CURRENT,
			};
	}
	return n;
}

unsigned holders_versions(const struct holders *h, uint32_t slot,
			  uint32_t worker, uint64_t *out, unsigned max)
{
	const struct entries e = entries_of(h, slot);
	unsigned n = 0;

	for (size_t i = 0; i < e.n && n < max; i++)
		if (is_current(h, e.at[i]) &&
		    (!worker || entry_tag(h, e.at[i])->worker == worker) &&
		    !entries_have_file((struct entries){ out, n }, e.at[i]))
			out[n++] = e.at[i] >> 32 << 32 | slot;
	return n;
}

static bool next_slot(const struct holders *h, uint32_t worker, uint64_t *at,
		      uint32_t *slot)
{
	const uint32_t tag = tag_of(h, worker);

	if (worker)
		return tag && slot_set_next(&h->tags[tag].slots, at, slot);
	while (*at / HOLDERS_PART < h->n_parts && !h->parts[*at / HOLDERS_PART])
		*at += HOLDERS_PART - *at % HOLDERS_PART;
	*slot = (uint32_t)*at;
	return (*at)++ / HOLDERS_PART < h->n_parts;
}

unsigned holders_files(const struct holders *h, uint32_t worker, uint64_t *at,
		       uint64_t *out, unsigned max)
{
	unsigned n = 0, found;
	uint32_t slot;

	for (unsigned i = 0; i < SCAN_SLOTS && n < max; i++) {
		if (!next_slot(h, worker, at, &slot)) {
			*at = 0;
			break;
		}
		found = holders_versions(h, slot, worker, out + n, max - n);
		if (n && n + found == max) { /* the slot may have more */
			*at = slot;
			break;
		}
		n += found;
	}
	return n;
}

/* ---- lifecycle ---- */

void holders_init(struct holders *h)
{
	*h = (struct holders){ 0 };
}

void holders_close(struct holders *h)
{
	for (size_t i = 0; i < h->n_parts; i++) {
		for (size_t k = 0;
		     h->n_lists && h->parts[i] && k < HOLDERS_PART; k++)
			free(list_of(h->parts[i][k]));
		free(h->parts[i]);
	}
	free(h->parts);
	for (uint32_t i = 1; i < h->n_tags; i++)
		slot_set_clear(&h->tags[i].slots);
	free(h->tags);
	map_close(&h->tag_by_worker);
}
