#include "objects.h"

#include "../control.h"

static struct object **sorted;
static size_t n_sorted, capacity;
static uint64_t file_end; /* Offsets are never reused. */

void *must(void *p)
{
	if (!p)
		fail("memory");
	return p;
}

int objects_fd(void)
{
	static int fd = -1;

	if (fd < 0 && (fd = memfd_create("objects", MFD_CLOEXEC)) < 0)
		fail("memfd_create");
	return fd;
}

static uint64_t whole_pages(uint64_t length)
{
	return (length + BENCH_PAGE - 1) / BENCH_PAGE * BENCH_PAGE;
}

static void extent_put(struct extent *e)
{
	if (--e->refs)
		return;
	if (fallocate(objects_fd(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
		      (off_t)e->offset, (off_t)whole_pages(e->length)))
		fail("fallocate");
	free(e);
}

struct object *object_new(const char *name)
{
	struct object *o = must(calloc(1, sizeof(*o)));

	o->name = must(strdup(name));
	o->modified = time(NULL);
	o->refs = 1;
	return o;
}

struct object *object_get(struct object *o)
{
	o->refs++;
	return o;
}

void object_put(struct object *o)
{
	if (!o || --o->refs)
		return;
	for (size_t i = 0; i < o->n_extents; i++)
		extent_put(o->extents[i]);
	free(o->extents);
	free(o->metadata);
	free(o->name);
	free(o);
}

static void object_add_extent(struct object *o, struct extent *e)
{
	o->extents = must(reallocarray(o->extents, o->n_extents + 1,
				       sizeof(struct extent *)));
	o->extents[o->n_extents++] = e;
	o->size += e->length;
	e->refs++;
}

uint64_t object_extend(struct object *o, uint64_t length)
{
	struct extent *e;

	if (!length)
		return 0;
	e = must(malloc(sizeof(*e)));
	*e = (struct extent){ .offset = file_end, .length = length };
	file_end += whole_pages(length);
	/* Bytes that are never written read as zeros. */
	if (ftruncate(objects_fd(), (off_t)file_end))
		fail("ftruncate");
	object_add_extent(o, e);
	return e->offset;
}

void object_generate(struct object *o, uint64_t length, uint64_t seed)
{
	if (!length)
		return;
	object_extend(o, length);
	o->extents[o->n_extents - 1]->generated = true;
	o->extents[o->n_extents - 1]->seed = seed;
}

void object_append(struct object *o, const struct object *from)
{
	for (size_t i = 0; i < from->n_extents; i++)
		object_add_extent(o, from->extents[i]);
}

size_t objects_seek(const char *name)
{
	size_t low = 0, high = n_sorted;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (strcmp(sorted[middle]->name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct object *objects_at(size_t position, const char *prefix)
{
	if (position >= n_sorted ||
	    strncmp(sorted[position]->name, prefix, strlen(prefix)) != 0)
		return NULL;
	return sorted[position];
}

struct object *objects_find(const char *name)
{
	struct object *o = objects_at(objects_seek(name), name);

	return o && strcmp(o->name, name) == 0 ? o : NULL;
}

static void objects_remove_range(size_t first, size_t end)
{
	if (first == end)
		return;
	for (size_t i = first; i < end; i++)
		object_put(sorted[i]);
	memmove(sorted + first, sorted + end,
		(n_sorted - end) * sizeof(struct object *));
	n_sorted -= end - first;
}

void objects_remove(const char *name)
{
	size_t at = objects_seek(name);

	if (objects_find(name))
		objects_remove_range(at, at + 1);
}

void objects_remove_all(const char *prefix)
{
	size_t first = objects_seek(prefix), end = first;

	while (objects_at(end, prefix))
		end++;
	objects_remove_range(first, end);
}

void objects_insert(struct object *o)
{
	size_t at = objects_seek(o->name);

	objects_remove(o->name);
	if (n_sorted == capacity) {
		capacity = capacity ? 2 * capacity : 1024;
		sorted = must(reallocarray(sorted, capacity,
					   sizeof(struct object *)));
	}
	memmove(sorted + at + 1, sorted + at,
		(n_sorted - at) * sizeof(struct object *));
	sorted[at] = object_get(o);
	n_sorted++;
}
