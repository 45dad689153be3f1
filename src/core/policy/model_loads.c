/* Implements model_loads.h. */

#include "core/policy/model_loads.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"
#include "core/policy/access_pattern.h"

/* Reads are counted in units.  A unit is read once its first byte is. */
#define UNIT       (UINT64_C(128) << 10)
#define PART       (ACCESS_UNIT / UNIT) /* Requests consist of whole parts. */
#define LENGTH_MAX (UINT64_C(1) << 40)

enum {
	UNREAD_SHARE = 5,
	SKIPPED_SHARE = 64, /* of a shard that counts as read through */
	REQUEST_PARTS = 4,  /* the least, unless they end a shard */
	/* Each shard has a fetch that does not wait for the storage's window.
	 */
	SHARDS_AHEAD = 2,
	DIGITS_MAX = 9,
};

/* What one process has read.  Amounts are in units, as in a shard. */
struct model_load {
	struct list link;
	uint64_t process, read_ms;
	struct map shards; /* by id */
	/* The latest shard that was read through, and whether the one before
	 * that was its predecessor. */
	struct model_shard *finished;
	bool is_in_order;
	uint64_t used, unread;
	uint64_t memory; /* bytes */
};

struct model_shard {
	uint64_t id, dir;
	char *name;
	struct model_shard *next; /* NULL until it is needed and found */
	uint64_t units, used;
	uint64_t requested; /* All units before this one were requested. */
	uint64_t unread;    /* of those */
	uint8_t is_read[];  /* a bit for each unit */
};

/* ---- names ---- */

static size_t name_digits_before(const char *name, size_t end)
{
	size_t n = 0;

	while (n < end && name[end - n - 1] >= '0' && name[end - n - 1] <= '9')
		n++;
	return n;
}

/* Returns the end of the number of a shard: the 3 in "m-3-of-8.pt", or else the
 * last number.  Returns 0 if there is none. */
static size_t name_number_end(const char *name)
{
	size_t last = 0;

	for (size_t end = 1; name[end - 1]; end++) {
		if (!name_digits_before(name, end))
			continue;
		last = end;
		if (strncmp(name + end, "-of-", 4) == 0)
			break;
	}
	return name_digits_before(name, last) <= DIGITS_MAX ? last : 0;
}

static char *name_of_next(const char *name)
{
	const size_t end = name_number_end(name);
	const size_t start = end - name_digits_before(name, end);
	int number = 0;

	for (size_t i = start; i < end; i++)
		number = 10 * number + (name[i] - '0');
	return mem_printf("%.*s%0*d%s", (int)start, name, (int)(end - start),
			  number + 1, name + end);
}

/* ---- loads and shards ---- */

static void load_free(struct model_loads *all, struct model_load *load)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&load->shards, &at))) {
		free(((struct model_shard *)slot->value)->name);
		free(slot->value);
	}
	map_close(&load->shards);
	map_remove(&all->by_process, load->process);
	list_remove(&load->link);
	all->memory -= load->memory;
	free(load);
}

/* Frees idle loads, and the oldest ones that exceed `memory`. */
static void loads_trim(struct model_loads *all, uint64_t now_ms,
		       uint64_t memory)
{
	struct model_load *load;
	struct list *l, *next;

	for (l = all->by_age.next; l != &all->by_age; l = next) {
		next = l->next;
		load = list_entry(l, struct model_load, link);
		if (all->memory <= memory &&
		    now_ms < load->read_ms + MODEL_FORGET_MS)
			break;
		load_free(all, load);
	}
}

static void load_touch(struct model_loads *all, struct model_load *load,
		       uint64_t now_ms)
{
	load->read_ms = now_ms;
	list_remove(&load->link);
	list_push_back(&all->by_age, &load->link);
}

static uint64_t units_before(uint64_t offset)
{
	return (least(offset, LENGTH_MAX) + UNIT - 1) / UNIT;
}

static struct model_shard *shard_get(struct model_loads *all,
				     struct model_load *load, uint64_t dir,
				     const char *name, struct model_file file)
{
	struct model_shard *s = map_get(&load->shards, file.id);
	const size_t size = sizeof(*s) + units_before(file.length) / 8 + 1;
	const size_t memory = size + strlen(name) + sizeof(*load);

	if (s)
		return s;
	s = mem_alloc(size);
	s->id = file.id;
	s->dir = dir;
	s->name = mem_str(name);
	s->units = units_before(file.length);
	map_put(&load->shards, file.id, s);
	load->memory += memory;
	all->memory += memory;
	return s;
}

/* Returns NULL if there is no such file, or if it is known by another name. */
static struct model_shard *shard_next(struct model_loads *all,
				      struct model_load *load,
				      struct model_shard *s)
{
	struct model_shard *next;
	struct model_file file;
	char *name;

	if (s->next)
		return s->next;
	name = name_of_next(s->name);
	if (name_number_end(name) && all->find(all, s->dir, name, &file) &&
	    file.length) {
		next = shard_get(all, load, s->dir, name, file);
		s->next = strcmp(next->name, name) == 0 ? next : NULL;
	}
	free(name);
	return s->next;
}

static bool shard_has_read(const struct model_shard *s, uint64_t unit)
{
	assert(unit < s->units);
	return s->is_read[unit / 8] >> unit % 8 & 1;
}

static void shard_add_read(struct model_load *load, struct model_shard *s,
			   uint64_t from, uint64_t to)
{
	for (uint64_t unit = from; unit < least(to, s->units); unit++) {
		if (shard_has_read(s, unit))
			continue;
		s->is_read[unit / 8] |= (uint8_t)(1 << unit % 8);
		s->used++;
		load->used++;
		s->unread -= unit < s->requested;
		load->unread -= unit < s->requested;
	}
}

static bool shard_is_read_through(const struct model_shard *s)
{
	return s->units - s->used <= s->units / SKIPPED_SHARE;
}

/* ---- requesting ---- */

/*
 * Requests further parts, with at most `allowed` unread units.  Returns whether
 * the shard needs no more for now.
 *
 * The last part waits for the first read.  If a file is cached completely when
 * it is opened, the kernel may read it without us, and the requests would end.
 */
static bool shard_request(struct model_loads *all, struct model_load *load,
			  struct model_shard *s, uint64_t allowed)
{
	const uint64_t end = s->used ? s->units : (s->units - 1) / PART * PART;
	uint64_t to = s->requested + allowed, unread = 0;

	if (to < least(end, s->requested + REQUEST_PARTS * PART))
		return false;
	to = to < end ? to / PART * PART : end;
	for (uint64_t unit = s->requested; unit < to; unit++)
		unread += !shard_has_read(s, unit);
	if (unread)
		all->request(all, s->id, s->requested * UNIT, to * UNIT);
	s->requested = to;
	s->unread += unread;
	load->unread += unread;
	return to == end;
}

/* Requests the shards that follow the finished one. */
static void load_look_ahead(struct model_loads *all, struct model_load *load)
{
	struct model_shard *s = load->finished;
	uint64_t ahead = 0, allowed;

	for (int i = 0; i < SHARDS_AHEAD && (s = shard_next(all, load, s));
	     i++) {
		assert(load->unread <= load->used / UNREAD_SHARE);
		allowed = least(
			load->used / UNREAD_SHARE - load->unread,
			excess(MODEL_AHEAD_MAX / UNIT, ahead + s->unread));
		if (!shard_request(all, load, s, allowed))
			break;
		ahead += s->unread;
	}
}

void model_loads_note_read(struct model_loads *all, struct model_reader reader,
			   uint64_t id, uint64_t from, uint64_t to)
{
	struct model_load *load;
	struct model_shard *s;
	bool was_finished;
	uint64_t used;

	loads_trim(all, reader.now_ms, MODEL_MEMORY_MAX);
	load = map_get(&all->by_process, reader.process);
	s = load ? map_get(&load->shards, id) : NULL;
	if (!s)
		return;
	used = s->used;
	was_finished = shard_is_read_through(s);
	shard_add_read(load, s, units_before(from), units_before(to));
	if (s->used == used)
		return;
	load_touch(all, load, reader.now_ms);
	if (!was_finished && shard_is_read_through(s)) {
		load->is_in_order = load->finished &&
				    shard_next(all, load, load->finished) == s;
		load->finished = s;
	}
	if (load->is_in_order)
		load_look_ahead(all, load);
}

void model_loads_note_open(struct model_loads *all, struct model_reader reader,
			   uint64_t dir, const char *name,
			   struct model_file file)
{
	struct model_load *load;

	if (!file.length || !name_number_end(name))
		return;
	loads_trim(all, reader.now_ms, MODEL_MEMORY_MAX);
	load = map_get(&all->by_process, reader.process);
	if (!load) {
		load = mem_alloc(sizeof(*load));
		load->process = reader.process;
		list_init(&load->link);
		map_init(&load->shards);
		map_put(&all->by_process, reader.process, load);
	}
	load_touch(all, load, reader.now_ms);
	shard_get(all, load, dir, name, file);
}

void model_loads_init(struct model_loads *all)
{
	map_init(&all->by_process);
	list_init(&all->by_age);
	all->memory = 0;
}

void model_loads_close(struct model_loads *all)
{
	loads_trim(all, 0, 0);
	assert(list_empty(&all->by_age));
	map_close(&all->by_process);
}
