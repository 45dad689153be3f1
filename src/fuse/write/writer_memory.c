/* Allocates the writers' buffer slots, and releases pages with madvise(2). */
#include "fuse/write/writer_memory.h"

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

#include "client/writer.h"
#include "fuse/session/memory_file.h"

int pen_memory_init(struct pen_memory *m, int memory)
{
	m->bytes = memory_file_map(memory, MEMORY_WRITERS,
				   (size_t)PEN_MEMORIES * WRITER_MEMORY);
	return m->bytes ? 0 : -errno;
}

void *pen_memory_at(const struct pen_memory *m, uint32_t number)
{
	return m->bytes + (size_t)number * WRITER_MEMORY;
}

void pen_memory_claim(struct pen_memory *m, uint32_t number)
{
	m->used[number] = true;
}

static void give_back(struct pen_memory *m, uint32_t first, uint32_t n)
{
	(void)madvise(pen_memory_at(m, first), (size_t)n * WRITER_MEMORY,
		      MADV_REMOVE);
}

void pen_memory_trim(struct pen_memory *m, uint32_t number)
{
	const size_t page = (size_t)getpagesize();
	const size_t head = (WRITER_HEAD + page - 1) / page * page;

	(void)madvise((char *)pen_memory_at(m, number) + head,
		      WRITER_MEMORY - head, MADV_REMOVE);
}

void pen_memory_sweep(struct pen_memory *m)
{
	uint32_t first = 0, i;

	for (i = 0; i <= PEN_MEMORIES; i++) {
		if (i < PEN_MEMORIES && !m->used[i])
			continue;
		if (first < i)
			give_back(m, first, i - first);
		first = i + 1;
	}
}

bool pen_memory_take(struct pen_memory *m, uint32_t *number)
{
	if (m->n_warm) {
		*number = m->warm[--m->n_warm];
		return true;
	}
	while (m->first_free < PEN_MEMORIES && m->used[m->first_free])
		m->first_free++;
	if (m->first_free == PEN_MEMORIES)
		return false;
	*number = m->first_free;
	m->used[*number] = true;
	return true;
}

void pen_memory_give(struct pen_memory *m, uint32_t number)
{
	if (m->n_warm < PEN_MEMORIES_WARM) {
		m->warm[m->n_warm++] = number;
		return;
	}
	give_back(m, number, 1);
	m->used[number] = false;
	if (number < m->first_free)
		m->first_free = number;
}
