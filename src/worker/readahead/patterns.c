/* Implements patterns.h. */

#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "worker/readahead/state.h"

#define PATTERNS_MAX 1024

/* Files with the same suffix, whose directories differ at most in digits.  A
 * program usually reads them alike. */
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

static struct file_family *family_get(const struct file *f)
{
	struct map *families = &f->fetcher->readahead->patterns.families;
	const char *slash = strrchr(f->path, '/');
	const char *name = slash ? slash : f->path, *dot = strrchr(name, '.');
	const uint32_t dir =
		access_hash_directory(0, f->path, (size_t)(name - f->path));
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

static void pattern_free(struct patterns *all, struct list *link)
{
	struct file_pattern *p = list_entry(link, struct file_pattern, link);

	list_remove(link);
	map_remove(&all->by_file, p->id);
	access_pattern_close(&p->access);
	if (--p->family->files == 0)
		free(map_remove(&all->families, p->family->key));
	free(p);
}

struct access_pattern *readahead_pattern(const struct file *f)
{
	struct patterns *all = &f->fetcher->readahead->patterns;
	struct file_pattern *p = map_get(&all->by_file, f->id);

	if (p && p->length == f->length) {
		list_remove(&p->link);
	} else {
		if (p)
			pattern_free(all, &p->link);
		if (all->by_file.used == PATTERNS_MAX)
			pattern_free(all, list_pop_front(&all->by_age));
		p = mem_alloc(sizeof(*p));
		p->id = f->id;
		p->length = f->length;
		p->family = family_get(f);
		access_pattern_init(&p->access, &p->family->history, f->path,
				    f->length, f->fetcher->env->block_size);
		map_put(&all->by_file, f->id, p);
	}
	list_push_back(&all->by_age, &p->link);
	return &p->access;
}

void patterns_init(struct fetcher *fetcher)
{
	map_init(&fetcher->readahead->patterns.by_file);
	map_init(&fetcher->readahead->patterns.families);
	list_init(&fetcher->readahead->patterns.by_age);
}

void patterns_forget(struct fetcher *fetcher)
{
	struct list *l;

	while ((l = list_pop_front(&fetcher->readahead->patterns.by_age)))
		pattern_free(&fetcher->readahead->patterns, l);
}

void patterns_close(struct fetcher *fetcher)
{
	patterns_forget(fetcher);
	map_close(&fetcher->readahead->patterns.by_file);
	map_close(&fetcher->readahead->patterns.families);
}

void readahead_note_loss(const struct file *f, uint64_t run)
{
	struct file_pattern *p =
		map_get(&f->fetcher->readahead->patterns.by_file, f->id);

	if (p)
		access_pattern_note_loss(&p->access, run);
}

uint64_t *readahead_family_lead(const struct file *f)
{
	struct file_pattern *p =
		map_get(&f->fetcher->readahead->patterns.by_file, f->id);

	return p ? &p->family->lead : NULL;
}
