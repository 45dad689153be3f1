#include "master/workers/holders.h"

#include <stdlib.h>

#include "base/mem.h"

#define HOLDERS_PART 32768U
#define FILES_LOOKED (8 * HOLDERS_PART) /* by one call of holders_files() */

/* One call of holders_sweep() looks at so much, in about a millisecond. */
#define SWEPT_PARTS   8
#define SWEPT_SEVERAL 4000

struct holder_tag {
	uint32_t worker; /* 0: the tag is void */
	size_t files;    /* that carry it */
};

struct holder {
	uint32_t tag;
	bool complete;
};

/* Of the file with this generation in its slot. */
struct only_holder {
	uint32_t generation;
	uint32_t complete : 1;
	uint32_t tag      : 31; /* 0: nobody */
};

#define TAG_MAX 0x7fffffffU

struct several {
	unsigned n;
	struct holder at[];
};

void holders_init(struct holders *h)
{
	*h = (struct holders){ 0 };
	map_init(&h->several);
	map_init(&h->tag_by_worker);
}

void holders_close(struct holders *h)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&h->several, &at)))
		free(slot->value);
	map_close(&h->several);
	for (at = 0; at < h->n_parts; at++)
		free(h->parts[at]);
	free(h->parts);
	map_close(&h->tag_by_worker);
	free(h->tags);
}

/* 0: it has none. */
static uint32_t tag_of(const struct holders *h, uint32_t worker)
{
	return (uint32_t)(uintptr_t)map_get(&h->tag_by_worker, worker);
}

/* A void tag is used again when no file carries it. */
static uint32_t tag_make(struct holders *h, uint32_t worker)
{
	uint32_t tag = tag_of(h, worker);

	if (tag)
		return tag;
	for (tag = 1; tag < h->n_tags; tag++)
		if (!h->tags[tag].worker && !h->tags[tag].files)
			break;
	if (tag >= h->n_tags) {
		h->n_tags = tag + 1;
		h->tags = mem_resize(h->tags, h->n_tags, sizeof(*h->tags));
	}
	h->tags[tag] = (struct holder_tag){ .worker = worker };
	map_put(&h->tag_by_worker, worker, (void *)(uintptr_t)tag);
	return tag;
}

static void tag_put(struct holders *h, uint32_t tag)
{
	h->tags[tag].files--;
	h->n_void -= !h->tags[tag].worker;
}

/* The place for the only holder of a file; NULL: there is none yet. */
static struct only_holder *place_of(const struct holders *h, uint64_t file)
{
	const uint32_t slot = (uint32_t)file, part = slot / HOLDERS_PART;

	if (part >= h->n_parts || !h->parts[part])
		return NULL;
	return &h->parts[part][slot % HOLDERS_PART];
}

static struct only_holder *make_place(struct holders *h, uint64_t file)
{
	const uint32_t part = (uint32_t)file / HOLDERS_PART;

	if (part >= h->n_parts) {
		h->parts = mem_resize(h->parts, part + 1, sizeof(*h->parts));
		while (h->n_parts <= part)
			h->parts[h->n_parts++] = NULL;
	}
	if (!h->parts[part])
		h->parts[part] =
			mem_array(HOLDERS_PART, sizeof(struct only_holder));
	return place_of(h, file);
}

static void clear_only(struct holders *h, struct only_holder *o)
{
	tag_put(h, o->tag);
	o->tag = 0;
	h->n_only--;
}

/* NULL: it has none, or several. */
static struct only_holder *only_of(const struct holders *h, uint64_t file)
{
	struct only_holder *o = place_of(h, file);

	return o && o->tag && o->generation == file >> 32 ? o : NULL;
}

/* The holders of a file, of which an only one is copied to *only. */
static unsigned holders_of(const struct holders *h, uint64_t file,
			   struct holder *only, const struct holder **out)
{
	const struct only_holder *o = only_of(h, file);
	const struct several *s;

	if (o) {
		*only = (struct holder){ o->tag, o->complete };
		*out = only;
		return 1;
	}
	s = map_get(&h->several, file);
	*out = s ? s->at : NULL;
	return s ? s->n : 0;
}

size_t holders_files_held(const struct holders *h)
{
	return h->n_only + h->several.used;
}

static unsigned holders_select(const struct holders *h, uint64_t file,
			       bool only_complete, uint32_t *out, unsigned max)
{
	const struct holder *at;
	struct holder only;
	unsigned n = holders_of(h, file, &only, &at), i, k = 0;

	for (i = 0; i < n && k < max; i++)
		if (h->tags[at[i].tag].worker &&
		    (at[i].complete || !only_complete))
			out[k++] = h->tags[at[i].tag].worker;
	return k;
}

unsigned holders_get(const struct holders *h, uint64_t file, uint32_t *out,
		     unsigned max)
{
	return holders_select(h, file, false, out, max);
}

unsigned holders_get_complete(const struct holders *h, uint64_t file,
			      uint32_t *out, unsigned max)
{
	return holders_select(h, file, true, out, max);
}

static const struct holder *holder_find(const struct holder *at, unsigned n,
					uint32_t tag)
{
	for (; n > 0; n--, at++)
		if (at->tag == tag)
			return at;
	return NULL;
}

bool holders_has(const struct holders *h, uint64_t file, uint32_t worker)
{
	const struct holder *at;
	struct holder only;
	unsigned n = holders_of(h, file, &only, &at);

	return holder_find(at, n, tag_of(h, worker)) != NULL;
}

bool holders_is_complete(const struct holders *h, uint64_t file,
			 uint32_t worker)
{
	const struct holder *at;
	struct holder only;
	unsigned n = holders_of(h, file, &only, &at);

	at = holder_find(at, n, tag_of(h, worker));
	return at && at->complete;
}

/* Takes `tag` and all void ones out of them; how many are left. */
static unsigned drop_holders(struct holders *h, struct several *s, uint32_t tag)
{
	unsigned i, n = 0;

	for (i = 0; i < s->n; i++)
		if (s->at[i].tag != tag && h->tags[s->at[i].tag].worker)
			s->at[n++] = s->at[i];
		else
			tag_put(h, s->at[i].tag);
	s->n = n;
	return n;
}

/* It takes the place of a void holder, so that restarts add none. */
static void add_to_several(struct holders *h, uint64_t file, struct holder new)
{
	struct several *s = map_get(&h->several, file);
	unsigned i, n = 0;

	for (i = 0; s && i < s->n; i++)
		if (s->at[i].tag == new.tag) {
			s->at[i].complete = new.complete;
			return;
		}
	if (s)
		n = drop_holders(h, s, 0);
	s = mem_resize(s, 1, sizeof(*s) + (n + 1) * sizeof(s->at[0]));
	s->at[n] = new;
	s->n = n + 1;
	h->tags[new.tag].files++;
	map_put(&h->several, file, s);
}

/* What is said last counts: who had all of it may have a part again. */
static void holder_add(struct holders *h, uint64_t file, struct holder new)
{
	struct only_holder *o = place_of(h, file);

	if (o && o->tag && !h->tags[o->tag].worker)
		clear_only(h, o);
	o = only_of(h, file);
	if (!o && !map_get(&h->several, file)) {
		o = make_place(h, file);
		if (!o->tag) {
			o->generation = (uint32_t)(file >> 32);
			o->tag = TAG_MAX & new.tag;
			h->tags[new.tag].files++;
			h->n_only++;
		} else {
			o = NULL; /* another version's */
		}
	}
	if (o && o->tag == new.tag) {
		o->complete = new.complete;
		return;
	}
	if (o) {
		add_to_several(h, file, (struct holder){ o->tag, o->complete });
		clear_only(h, o);
	}
	add_to_several(h, file, new);
}

void holders_add(struct holders *h, uint64_t file, uint32_t worker)
{
	holder_add(h, file, (struct holder){ tag_make(h, worker), false });
}

void holders_complete(struct holders *h, uint64_t file, uint32_t worker)
{
	holder_add(h, file, (struct holder){ tag_make(h, worker), true });
}

/* Puts the holders that a file has without `tag` where so many belong. */
static void remove_from_several(struct holders *h, uint64_t file, uint32_t tag)
{
	struct several *s = map_get(&h->several, file);

	if (!s || drop_holders(h, s, tag) > 1)
		return;
	map_remove(&h->several, file);
	if (s->n == 1) {
		tag_put(h, s->at[0].tag);
		holder_add(h, file, s->at[0]);
	}
	free(s);
}

void holders_remove(struct holders *h, uint64_t file, uint32_t worker)
{
	struct only_holder *o = only_of(h, file);

	if (!o)
		remove_from_several(h, file, tag_of(h, worker));
	else if (o->tag == tag_of(h, worker))
		clear_only(h, o);
}

void holders_remove_worker(struct holders *h, uint32_t worker)
{
	const uint32_t tag = tag_of(h, worker);

	if (!tag)
		return;
	map_remove(&h->tag_by_worker, worker);
	h->tags[tag].worker = 0;
	h->n_void += h->tags[tag].files;
	holders_sweep(h);
}

static void sweep_only(struct holders *h)
{
	struct only_holder *part;
	size_t n, i;

	for (n = 0; n < SWEPT_PARTS && n < h->n_parts; n++) {
		part = h->parts[h->swept_part++ % h->n_parts];
		for (i = 0; part && i < HOLDERS_PART; i++)
			if (part[i].tag && !h->tags[part[i].tag].worker)
				clear_only(h, &part[i]);
	}
}

/* Entries of the map move; what is missed for that is met in the next round. */
static void sweep_several(struct holders *h)
{
	uint64_t files[SWEPT_SEVERAL];
	const struct map_slot *slot;
	const struct several *s;
	size_t looked = 0, n = 0;
	unsigned i;

	while (looked < SWEPT_SEVERAL && looked < h->several.used) {
		slot = map_next(&h->several, &h->swept_place);
		if (!slot) {
			h->swept_place = 0;
			continue;
		}
		looked++;
		s = slot->value;
		for (i = 0; i < s->n && h->tags[s->at[i].tag].worker; i++)
			;
		if (i < s->n)
			files[n++] = slot->key;
	}
	for (i = 0; i < n; i++)
		remove_from_several(h, files[i], 0);
}

bool holders_sweep(struct holders *h)
{
	if (h->n_void)
		sweep_only(h);
	if (h->n_void)
		sweep_several(h);
	return h->n_void > 0;
}

void holders_forget(struct holders *h, uint64_t file)
{
	struct only_holder *o = only_of(h, file);
	struct several *s = map_remove(&h->several, file);

	if (o)
		clear_only(h, o);
	while (s && s->n > 0)
		tag_put(h, s->at[--s->n].tag);
	free(s);
}

/* A place is a slot, then, behind all slots, one in the map. */
unsigned holders_files(const struct holders *h, uint32_t worker, uint64_t *at,
		       uint64_t *out, unsigned max)
{
	const uint64_t slots = (uint64_t)h->n_parts * HOLDERS_PART;
	const uint64_t end = *at + FILES_LOOKED;
	const struct only_holder *o;
	struct map_slot *slot;
	unsigned n = 0;
	uint32_t holder;
	size_t place;

	for (; *at < slots && *at < end && n < max; ++*at) {
		o = place_of(h, *at);
		holder = o && o->tag ? h->tags[o->tag].worker : 0;
		if (holder && (!worker || holder == worker))
			out[n++] = (uint64_t)o->generation << 32 | *at;
	}
	place = (size_t)(*at - slots);
	while (*at >= slots && *at < end && n < max) {
		slot = map_next(&h->several, &place);
		*at = slot ? slots + place : 0;
		if (!slot)
			break;
		if (worker ? holders_has(h, slot->key, worker)
			   : holders_get(h, slot->key, &holder, 1) > 0)
			out[n++] = slot->key;
	}
	return n;
}
