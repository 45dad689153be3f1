/* Allocates the writers' buffer slots, and releases pages with madvise(2). */
#include "fuse/write/writer_slots.h"

#include <errno.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/write/writer.h"
#include "fuse/session/memory_file.h"
#include "runtime/system/rlimits.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

#define LEAST_SLOTS 64
#define WARM_LARGE  8
#define WARM_BYTES  (WARM_LARGE * (uint64_t)WRITER_MEMORY)
/* A writer's state and its list of edits take at most this much. */
#define OVERHEAD_BYTES (48 << 10)

/* The number of slots in a memory file of this size. */
static uint64_t slots_within(uint64_t bytes)
{
	return bytes > MEMORY_WRITERS ? (bytes - MEMORY_WRITERS) / WRITER_MEMORY
				      : 0;
}

/* As many as the process's limits allow, with half of the address space.  But a
 * predecessor may have used all that the file has. */
static uint32_t count_slots(int memory)
{
	const uint64_t by_space = rlimits_address_space() / 2 / WRITER_MEMORY;
	uint64_t n = slots_within(rlimits_file_size());
	struct stat st;

	if (n > by_space)
		n = by_space;
	if (n < LEAST_SLOTS)
		n = LEAST_SLOTS;
	if (!fstat(memory, &st) && n < slots_within((uint64_t)st.st_size))
		n = slots_within((uint64_t)st.st_size);
	return n < WRITER_SLOTS ? (uint32_t)n : WRITER_SLOTS;
}

int writer_slots_init(struct writer_slots *m, int memory, bool for_batches)
{
	m->warm_max = for_batches ? WRITER_SLOTS_WARM : WARM_LARGE;
	m->n = count_slots(memory);
	m->bytes = memory_file_map(memory, MEMORY_WRITERS,
				   (size_t)m->n * WRITER_MEMORY);
	return m->bytes ? 0 : -errno;
}

void *writer_slots_at(const struct writer_slots *m, uint32_t number)
{
	return m->bytes + (size_t)number * WRITER_MEMORY;
}

void writer_slots_claim(struct writer_slots *m, uint32_t number)
{
	m->used[number] = true;
}

static void give_back(struct writer_slots *m, uint32_t first, uint32_t n)
{
	(void)madvise(writer_slots_at(m, first), (size_t)n * WRITER_MEMORY,
		      MADV_REMOVE);
}

void writer_slots_trim(struct writer_slots *m, uint32_t number)
{
	const size_t page = (size_t)getpagesize();
	const size_t head = (WRITER_HEAD + page - 1) / page * page;

	(void)madvise((char *)writer_slots_at(m, number) + head,
		      WRITER_MEMORY - head, MADV_REMOVE);
	m->touched[number] = 0;
}

void writer_slots_sweep(struct writer_slots *m)
{
	uint32_t first = 0, i;

	for (i = 0; i <= m->n; i++) {
		if (i < m->n && !m->used[i])
			continue;
		if (first < i)
			give_back(m, first, i - first);
		first = i + 1;
	}
}

bool writer_slots_alloc(struct writer_slots *m, uint32_t *number)
{
	if (m->n_warm) {
		*number = m->warm[--m->n_warm];
		m->warm_bytes -= m->touched[*number];
		return true;
	}
	while (m->first_free < m->n && m->used[m->first_free])
		m->first_free++;
	if (m->first_free == m->n) {
		if (m->n < WRITER_SLOTS && !m->has_run_out)
			log_error("too many files are open for writing: raise "
				  "`ulimit -v` and `ulimit -f`",
				  "most=%u", (unsigned)m->n);
		m->has_run_out = true;
		return false;
	}
	*number = m->first_free;
	m->used[*number] = true;
	return true;
}

void writer_slots_free(struct writer_slots *m, uint32_t number,
		       uint64_t written)
{
	const uint32_t bytes = written < WRITER_MEMORY - OVERHEAD_BYTES
				       ? (uint32_t)written + OVERHEAD_BYTES
				       : WRITER_MEMORY;

	if (bytes > m->touched[number])
		m->touched[number] = bytes;
	if (m->n_warm < m->warm_max &&
	    m->warm_bytes + m->touched[number] <= WARM_BYTES) {
		m->warm[m->n_warm++] = number;
		m->warm_bytes += m->touched[number];
		return;
	}
	give_back(m, number, 1);
	m->touched[number] = 0;
	m->used[number] = false;
	if (number < m->first_free)
		m->first_free = number;
}
