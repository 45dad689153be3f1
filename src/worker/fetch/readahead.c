/*
 * Implements readahead.h: keeps the access patterns of files, and turns the
 * classifier's advice into fetches.
 *
 * A file of up to FETCH_UNIT is fetched whole, and needs no pattern.  It still
 * gets a stream, which holds its bytes if the store refuses them.
 */

#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "worker/fetch/fetcher.h"

#define PATTERNS_MAX 1024

/* The files of one directory that have the same suffix.  A program usually
 * reads them alike. */
struct file_family {
	uint64_t key;
	unsigned files;
	struct access_history history;
	uint64_t lead; /* see readahead_family_lead() */
};

struct file_pattern {
	uint64_t id, length;
	struct list link; /* in readahead.by_age */
	struct file_family *family;
	struct access_pattern access;
};

/* ---- patterns ---- */

static struct file_family *family_get(const struct file *f)
{
	struct map *families = &f->fetcher->readahead.families;
	const char *slash = strrchr(f->path, '/');
	const char *name = slash ? slash : f->path, *dot = strrchr(name, '.');
	const uint32_t dir = crc32c(0, f->path, (size_t)(name - f->path));
	const uint64_t key = (uint64_t)f->mount << 32 |
			     (dot ? crc32c(dir, dot, strlen(dot)) : dir);
	struct file_family *family = map_get(families, key);

	if (!family) {
		family = mem_alloc(sizeof(*family));
		family->key = key;
		map_put(families, key, family);
	}
	family->files++;
	return family;
}

static void pattern_free(struct readahead *all, struct list *link)
{
	struct file_pattern *p = list_entry(link, struct file_pattern, link);

	list_remove(link);
	map_remove(&all->patterns, p->id);
	access_pattern_close(&p->access);
	if (--p->family->files == 0)
		free(map_remove(&all->families, p->family->key));
	free(p);
}

static struct access_pattern *pattern_get(const struct file *f)
{
	struct readahead *all = &f->fetcher->readahead;
	struct file_pattern *p = map_get(&all->patterns, f->id);

	if (p && p->length == f->length) {
		list_remove(&p->link);
	} else {
		if (p)
			pattern_free(all, &p->link);
		if (all->patterns.used == PATTERNS_MAX)
			pattern_free(all, list_pop_front(&all->by_age));
		p = mem_alloc(sizeof(*p));
		p->id = f->id;
		p->length = f->length;
		p->family = family_get(f);
		access_pattern_init(&p->access, &p->family->history, f->path,
				    f->length, f->fetcher->env->block_size);
		map_put(&all->patterns, f->id, p);
	}
	list_push_back(&all->by_age, &p->link);
	return &p->access;
}

void readahead_init(struct fetcher *fetcher)
{
	map_init(&fetcher->readahead.patterns);
	map_init(&fetcher->readahead.families);
	list_init(&fetcher->readahead.by_age);
	list_init(&fetcher->streams.all);
	list_init(&fetcher->streams.blocked);
	list_init(&fetcher->streams.resume.link);
}

void readahead_forget(struct fetcher *fetcher)
{
	struct list *l;

	while ((l = list_pop_front(&fetcher->readahead.by_age)))
		pattern_free(&fetcher->readahead, l);
}

void readahead_close(struct fetcher *fetcher)
{
	readahead_forget(fetcher);
	map_close(&fetcher->readahead.patterns);
	map_close(&fetcher->readahead.families);
}

void readahead_note_loss(const struct file *f, uint64_t run)
{
	struct file_pattern *p =
		map_get(&f->fetcher->readahead.patterns, f->id);

	if (p)
		access_pattern_note_loss(&p->access, run);
}

uint64_t *readahead_family_lead(const struct file *f)
{
	struct file_pattern *p =
		map_get(&f->fetcher->readahead.patterns, f->id);

	return p ? &p->family->lead : NULL;
}

/* ---- parts and limits ---- */

uint64_t readahead_part_size(const struct file *f)
{
	const uint64_t block = f->fetcher->env->block_size;

	return block && block < FETCH_UNIT ? block : FETCH_UNIT;
}

uint64_t readahead_part_end(const struct file *f, uint64_t at)
{
	const uint64_t end =
		(at / readahead_part_size(f) + 1) * readahead_part_size(f);

	return end < f->length ? end : f->length;
}

struct block_id readahead_block(const struct file *f, uint64_t at)
{
	const uint64_t size = f->fetcher->env->block_size;

	return (struct block_id){
		.file = f->id,
		.index = size ? (uint32_t)(at / size) : 0,
	};
}

uint64_t readahead_budget(const struct fetcher *fetcher)
{
	return fetcher->fetches.shares.max / 2;
}

bool readahead_may_start(const struct file *f)
{
	const struct fetcher *fetcher = f->fetcher;

	return fetcher->fetches.shares.bytes + FETCH_UNIT <=
		       readahead_budget(fetcher) &&
	       fetches_have_room(f) && !scans_is_slowed(fetcher, &f->rules);
}

/* ---- reads ---- */

static struct access_advice advise_small(struct file *f,
					 const struct readahead_read *read)
{
	const bool in_order = !read->offset || read->offset == f->read_end;

	if (in_order)
		f->read_end = read->end;
	return (struct access_advice){
		.kind = in_order ? ACCESS_SEQUENTIAL : ACCESS_RANDOM,
		.run = 1,
		.span = read->end,
		.edge = read->end,
		.ahead = in_order ? f->length - read->end : 0,
		.continues = in_order && read->offset,
		.ends = in_order,
	};
}

/* An id names another file once the worker has joined another cluster. */
static bool is_classified(const struct file *f,
			  const struct readahead_read *read)
{
	return read->advice.run && read->file_length == f->length;
}

void readahead_classify(struct file *f, struct readahead_read *read,
			uint64_t offset, size_t len, struct read_intent intent)
{
	struct access_pattern *pattern;

	if (!f || !f->has_info || is_classified(f, read))
		return;
	*read = (struct readahead_read){ .file_length = f->length };
	if (f->dropped || !len || offset >= f->length)
		return;
	read->offset = offset;
	read->end = least(offset + len, f->length);
	if (f->length <= FETCH_UNIT) {
		read->advice = advise_small(f, read);
		return;
	}
	pattern = pattern_get(f);
	if (len >= STORE_PAGE && sweep_note_read(f))
		access_pattern_note_pause(pattern);
	read->advice = access_pattern_note_read(pattern, offset,
						read->end - offset, intent);
}

uint64_t readahead_first_missing(const struct file *f, uint64_t at,
				 uint64_t end)
{
	const struct fetch *fetch;
	uint64_t n;

	for (; at < end; at += n) {
		fetch = fetch_find(f, at);
		if (!fetch)
			fetch = streams_find_fetch(f->fetcher, f->id, at);
		n = fetch ? fetch->end - at
			  : store_present(f->fetcher->store, f->id, at,
					  end - at);
		if (!n)
			break;
	}
	return at;
}

void readahead_fetch(struct file *f, const struct readahead_read *read,
		     uint64_t at, uint32_t instead_of)
{
	const struct access_advice *a = &read->advice;
	const uint64_t share = streams_share(f, a->run);
	/* All of a small file would not stay in memory until it is read. */
	const bool exact = f->fetcher->streams.refusing &&
			   a->kind == ACCESS_SEQUENTIAL &&
			   (a->continues || share < a->ahead);
	uint64_t end = readahead_part_end(f, read->end - 1);

	if (a->edge != read->end) /* backward, or late */
		end = read->end;
	else if (!a->whole || !f->sweep.running)
		end = least(end, a->edge + least(a->ahead, share));
	while ((at = readahead_first_missing(f, at, read->end)) < read->end)
		at = (exact ? fetch_start_range : fetch_start)(f, at, end,
							       instead_of)
			     ->end;
}

void readahead_continue(struct file *f, struct readahead_read *read,
			bool served)
{
	const struct access_advice *a = &read->advice;

	if (!f || !f->has_info || f->dropped || !is_classified(f, read) ||
	    f->fetcher->env->stopping)
		return;
	file_get(f->fetcher, f->id);
	if (a->whole && !read->followed &&
	    sweep_follow(f, read->offset, a->kind == ACCESS_BACKWARD))
		read->advice.ahead = 0;
	streams_follow(f, read, served);
	read->followed = true;
	file_put(f);
}

void readahead_expect(struct file *f, uint64_t offset, uint64_t window)
{
	struct access_advice advice;

	if (f->fetcher->env->stopping || f->dropped || offset >= f->length ||
	    !env_is_home(f->fetcher->env, readahead_block(f, offset), 0) ||
	    streams_are_near(f, offset))
		return;
	/* Only a run that is about to end announces less than a full window. */
	advice = access_pattern_expect(
		pattern_get(f), offset,
		window < STREAM_FIRST_WINDOW ? window : UINT64_MAX);
	streams_expect(f, &advice, window);
}
