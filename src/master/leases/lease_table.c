/* Maps directories to sets of lease holders (lease_table.h). */
#include "master/leases/lease_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { PACKED_MAX = 4, PACKED_BITS = 15, PACKED_MASK = (1 << PACKED_BITS) - 1 };

struct holder_bitmap {
	uint32_t words, count;
	uint64_t bits[];
};

/* Zero if empty.  If the lowest bit is set, the bits above it are PACKED_MAX
 * fields, each 0 or a holder plus one. */
union stored_set {
	uint64_t packed;
	struct holder_bitmap *bitmap;
};

struct leased_dir {
	struct list link;
	uint64_t id;
	union stored_set sets[LEASE_KINDS];
};

static uint64_t bit_of(unsigned holder)
{
	return UINT64_C(1) << holder % 64;
}

/* ---- sets to compute with ---- */

static uint64_t word_of(const struct holder_set *set, unsigned word)
{
	return word < set->words ? set->bits[word] : 0;
}

static void add_word(struct holder_set *set, unsigned word, uint64_t bits)
{
	if (!bits)
		return;
	while (set->words <= word)
		set->bits[set->words++] = 0;
	set->bits[word] |= bits;
}

static void remove_word(struct holder_set *set, unsigned word, uint64_t bits)
{
	if (word < set->words)
		set->bits[word] &= ~bits;
}

void holder_set_add(struct holder_set *set, unsigned holder)
{
	add_word(set, holder / 64, bit_of(holder));
}

void holder_set_remove(struct holder_set *set, unsigned holder)
{
	remove_word(set, holder / 64, bit_of(holder));
}

void holder_set_merge(struct holder_set *set, const struct holder_set *more)
{
	for (unsigned i = 0; i < more->words; i++)
		add_word(set, i, more->bits[i]);
}

int holder_set_next(const struct holder_set *set, unsigned from)
{
	uint64_t mask = ~(bit_of(from) - 1), bits;

	for (unsigned i = from / 64; i < set->words; i++, mask = UINT64_MAX) {
		bits = set->bits[i] & mask;
		if (bits)
			return (int)i * 64 + __builtin_ctzll(bits);
	}
	return -1;
}

/* ---- stored sets ---- */

static bool is_bitmap(union stored_set set)
{
	return set.packed && !(set.packed & 1);
}

static unsigned packed_shift(unsigned field)
{
	return 1 + field * PACKED_BITS;
}

/* The holder in a field, or -1. */
static int packed_holder(union stored_set set, unsigned field)
{
	return (int)(set.packed >> packed_shift(field) & PACKED_MASK) - 1;
}

/* The field that has the holder, or PACKED_MAX.  -1 finds a free field. */
static unsigned packed_find(union stored_set set, int holder)
{
	unsigned field = 0;

	while (field < PACKED_MAX && packed_holder(set, field) != holder)
		field++;
	return field;
}

static bool stored_has(union stored_set set, unsigned holder)
{
	if (!is_bitmap(set))
		return packed_find(set, (int)holder) < PACKED_MAX;
	return holder / 64 < set.bitmap->words &&
	       (set.bitmap->bits[holder / 64] & bit_of(holder));
}

/* `b` may be NULL. */
static struct holder_bitmap *bitmap_add(struct holder_bitmap *b,
					unsigned holder)
{
	const struct holder_bitmap old = b ? *b : (struct holder_bitmap){ 0 };
	const uint32_t words = (holder / 64) | 1, size = words + 1;

	if (!b || holder / 64 >= old.words) {
		b = mem_resize(b, 1 + size, sizeof(uint64_t));
		memset(b->bits + old.words, 0,
		       (size - old.words) * sizeof(uint64_t));
		b->words = size;
	}
	b->count = old.count + 1;
	b->bits[holder / 64] |= bit_of(holder);
	return b;
}

/* The set must not have the holder. */
static void stored_add(union stored_set *set, unsigned holder)
{
	struct holder_bitmap *b = NULL;
	unsigned field;

	if (is_bitmap(*set)) {
		set->bitmap = bitmap_add(set->bitmap, holder);
		return;
	}
	field = packed_find(*set, -1);
	if (field < PACKED_MAX) {
		set->packed |= 1 | (uint64_t)(holder + 1)
					   << packed_shift(field);
		return;
	}
	for (field = 0; field < PACKED_MAX; field++)
		b = bitmap_add(b, (unsigned)packed_holder(*set, field));
	set->packed = 0;
	set->bitmap = bitmap_add(b, holder);
}

static void stored_clear(union stored_set *set)
{
	if (is_bitmap(*set))
		free(set->bitmap);
	set->packed = 0;
}

/* Removes those of the holders from 64 * `word` on that are in `bits`. */
static void stored_remove(union stored_set *set, unsigned word, uint64_t bits)
{
	struct holder_bitmap *b = set->bitmap;
	int holder;

	if (is_bitmap(*set)) {
		if (word >= b->words)
			return;
		b->count -=
			(uint32_t)__builtin_popcountll(b->bits[word] & bits);
		b->bits[word] &= ~bits;
		if (!b->count)
			stored_clear(set);
		return;
	}
	for (unsigned field = 0; field < PACKED_MAX; field++) {
		holder = packed_holder(*set, field);
		if (holder >= 0 && (unsigned)holder / 64 == word &&
		    (bits & bit_of((unsigned)holder)))
			set->packed &=
				~((uint64_t)PACKED_MASK << packed_shift(field));
	}
	if (set->packed == 1)
		set->packed = 0;
}

/* Calls `apply` with the live holders of the set, a word at a time. */
static void stored_apply(const struct lease_table *t, union stored_set set,
			 void (*apply)(struct holder_set *, unsigned, uint64_t),
			 struct holder_set *out)
{
	unsigned i, holder;

	if (is_bitmap(set)) {
		for (i = 0; i < set.bitmap->words; i++)
			apply(out, i,
			      set.bitmap->bits[i] & word_of(&t->live, i));
		return;
	}
	for (i = 0; i < PACKED_MAX; i++) {
		if (packed_holder(set, i) < 0)
			continue;
		holder = (unsigned)packed_holder(set, i);
		apply(out, holder / 64,
		      bit_of(holder) & word_of(&t->live, holder / 64));
	}
}

/* ---- directories ---- */

static void dir_free(struct lease_table *t, struct leased_dir *d)
{
	for (unsigned kind = 0; kind < LEASE_KINDS; kind++)
		stored_clear(&d->sets[kind]);
	map_remove(&t->by_dir, d->id);
	list_remove(&d->link);
	free(d);
}

static void dir_free_if_empty(struct lease_table *t, struct leased_dir *d)
{
	for (unsigned kind = 0; kind < LEASE_KINDS; kind++)
		if (d->sets[kind].packed)
			return;
	dir_free(t, d);
}

bool lease_table_add(struct lease_table *t, uint64_t dir, enum lease_kind kind,
		     unsigned holder)
{
	struct leased_dir *d = map_get(&t->by_dir, dir);

	if (!d) {
		d = mem_alloc(sizeof(*d));
		d->id = dir;
		list_push_back(&t->dirs, &d->link);
		map_put(&t->by_dir, dir, d);
	}
	if (stored_has(d->sets[kind], holder))
		return false;
	stored_add(&d->sets[kind], holder);
	return true;
}

void lease_table_remove(struct lease_table *t, uint64_t dir,
			enum lease_kind kind, unsigned holder)
{
	struct leased_dir *d = map_get(&t->by_dir, dir);

	if (!d)
		return;
	stored_remove(&d->sets[kind], holder / 64, bit_of(holder));
	dir_free_if_empty(t, d);
}

bool lease_table_has(const struct lease_table *t, uint64_t dir,
		     enum lease_kind kind, unsigned holder)
{
	const struct leased_dir *d = map_get(&t->by_dir, dir);

	return d && stored_has(d->sets[kind], holder);
}

void lease_table_clear(struct lease_table *t, uint64_t dir,
		       enum lease_kind kind)
{
	struct leased_dir *d = map_get(&t->by_dir, dir);

	if (!d)
		return;
	stored_clear(&d->sets[kind]);
	dir_free_if_empty(t, d);
}

void lease_table_collect(const struct lease_table *t, uint64_t dir,
			 enum lease_kind kind, struct holder_set *out)
{
	const struct leased_dir *d = map_get(&t->by_dir, dir);

	if (d)
		stored_apply(t, d->sets[kind], add_word, out);
}

void lease_table_exclude(const struct lease_table *t, uint64_t dir,
			 enum lease_kind kind, struct holder_set *out)
{
	const struct leased_dir *d = map_get(&t->by_dir, dir);

	if (d)
		stored_apply(t, d->sets[kind], remove_word, out);
}

/* ---- filters ---- */

void lease_table_add_filter(struct lease_table *t, unsigned holder,
			    const uint8_t *bits)
{
	uint64_t **slots = &t->filters[holder / 64];

	if (!*slots)
		*slots = mem_array(LEASE_SLOTS, sizeof(**slots));
	holder_set_add(&t->filtered, holder);
	for (unsigned slot = 0; slot < LEASE_SLOTS; slot++)
		if (bits[slot / 8] >> slot % 8 & 1)
			(*slots)[slot] |= bit_of(holder);
}

void lease_table_remove_filter(struct lease_table *t, unsigned holder)
{
	uint64_t **slots = &t->filters[holder / 64];

	if (!(word_of(&t->filtered, holder / 64) & bit_of(holder)))
		return;
	holder_set_remove(&t->filtered, holder);
	if (!word_of(&t->filtered, holder / 64)) {
		free(*slots);
		*slots = NULL;
		return;
	}
	for (unsigned slot = 0; slot < LEASE_SLOTS; slot++)
		(*slots)[slot] &= ~bit_of(holder);
}

bool lease_table_filter_has(const struct lease_table *t, uint64_t key,
			    unsigned holder)
{
	const uint64_t *slots = t->filters[holder / 64];

	return slots && (slots[lease_slot(key)] & bit_of(holder));
}

void lease_table_collect_filters(const struct lease_table *t, uint64_t key,
				 struct holder_set *out)
{
	for (unsigned i = 0; i < t->filtered.words; i++)
		if (t->filters[i])
			add_word(out, i, t->filters[i][lease_slot(key)]);
}

/* ---- holders ---- */

int lease_table_join(struct lease_table *t)
{
	unsigned word = 0, holder;

	while (word_of(&t->taken, word) == UINT64_MAX)
		word++;
	if (word == HOLDER_WORDS)
		return -1;
	holder = word * 64 +
		 (unsigned)__builtin_ctzll(~word_of(&t->taken, word));
	holder_set_add(&t->taken, holder);
	holder_set_add(&t->live, holder);
	return (int)holder;
}

void lease_table_leave(struct lease_table *t, unsigned holder)
{
	lease_table_remove_filter(t, holder);
	holder_set_remove(&t->live, holder);
}

static void sweep_dir(struct lease_table *t, struct leased_dir *d)
{
	for (unsigned i = 0; i < t->swept.words; i++)
		for (unsigned kind = 0; t->swept.bits[i] && kind < LEASE_KINDS;
		     kind++)
			stored_remove(&d->sets[kind], i, t->swept.bits[i]);
	dir_free_if_empty(t, d);
}

/* Visited and new directories go to the end of the list, so `to_sweep` steps
 * from its start reach all the others. */
bool lease_table_sweep(struct lease_table *t, size_t max,
		       bool (*exists)(void *owner, uint64_t dir), void *owner)
{
	struct leased_dir *d;
	struct list *link;
	unsigned i;

	if (!t->to_sweep) {
		t->to_sweep = t->by_dir.used;
		t->swept.words = 0;
		for (i = 0; i < t->taken.words; i++)
			add_word(&t->swept, i,
				 t->taken.bits[i] & ~word_of(&t->live, i));
	}
	for (; t->to_sweep && max; t->to_sweep--, max--) {
		link = list_pop_front(&t->dirs);
		if (!link)
			continue;
		list_push_back(&t->dirs, link);
		d = list_entry(link, struct leased_dir, link);
		if (exists(owner, d->id))
			sweep_dir(t, d);
		else
			dir_free(t, d);
	}
	if (t->to_sweep)
		return false;
	for (i = 0; i < t->swept.words; i++)
		remove_word(&t->taken, i, t->swept.bits[i]);
	return true;
}

void lease_table_init(struct lease_table *t)
{
	*t = (struct lease_table){ 0 };
	map_init(&t->by_dir);
	list_init(&t->dirs);
}

void lease_table_close(struct lease_table *t)
{
	while (!list_empty(&t->dirs))
		dir_free(t, list_entry(t->dirs.next, struct leased_dir, link));
	map_close(&t->by_dir);
	for (unsigned i = 0; i < HOLDER_WORDS; i++)
		free(t->filters[i]);
}
