/*
 * Implements call_slots.h with a memfd whose size is sealed.  Its layout is
 * part of the protocol (doc/development/protocol.md).
 *
 * The client takes the lowest free slot, so that few are ever touched.  It
 * returns the pages of unused slots to the system.
 */
#include "rpc/call_slots.h"

#include <assert.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/amount.h"
#include "base/mem.h"
#include "runtime/memory/job_memory.h"
#include "runtime/system/rlimits.h"

#define SLOT_BYTES ((size_t)1 << 20)

enum {
	SLOTS_MAX = 48, /* for eight writers with six calls each */
	TRIM_MS = 1000,
	/* One connection may take this fraction of `ulimit -v`. */
	ADDRESS_SHARE = 1024,
};

struct slot_memory {
	/* The client sets a word, and the server clears it.  The array fills
	 * the largest page. */
	_Atomic uint32_t busy[16384];
	char slots[][SLOT_BYTES];
};

struct call_slots {
	struct slot_memory *memory;
	size_t n;

	/* The rest is the client's.  The masks have a bit for each slot. */
	struct loop *loop;
	struct timer trim; /* runs while `resident` is not 0 */
	uint64_t resident;
	uint64_t used; /* since the last trim */
};

static size_t slots_bytes(size_t n)
{
	return sizeof(struct slot_memory) + n * SLOT_BYTES;
}

/* Returns how many of `n` slots this process can afford to map. */
static size_t slots_limit(uint64_t n)
{
	return least(least(n, SLOTS_MAX),
		     rlimits_address_space() / ADDRESS_SHARE / SLOT_BYTES);
}

static struct call_slots *slots_map(int fd, size_t n)
{
	void *memory = mmap(NULL, slots_bytes(n), PROT_READ | PROT_WRITE,
			    MAP_SHARED, fd, 0);
	struct call_slots *s;

	if (memory == MAP_FAILED)
		return NULL;
	(void)madvise(memory, slots_bytes(n), MADV_DONTFORK);
	s = mem_alloc(sizeof(*s));
	s->memory = memory;
	s->n = n;
	list_init(&s->trim.link);
	return s;
}

void call_slots_free(struct call_slots *s)
{
	if (!s)
		return;
	loop_timer_stop(&s->trim);
	munmap(s->memory, slots_bytes(s->n));
	free(s);
}

/* ---- the server ---- */

struct call_slots *call_slots_create(int *fd)
{
	const size_t n = slots_limit(
		job_memory_cap(JOB_WRITE_BUFFERS, SLOTS_MAX * SLOT_BYTES) /
		SLOT_BYTES);
	struct call_slots *s = NULL;

	if (!n || slots_bytes(n) > rlimits_file_size())
		return NULL;
	*fd = memfd_create("acached-calls", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	if (*fd < 0)
		return NULL;
	if (!ftruncate(*fd, (off_t)slots_bytes(n)) &&
	    !fcntl(*fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL))
		s = slots_map(*fd, n);
	if (!s)
		close(*fd);
	return s;
}

int call_slots_find(const struct call_slots *s, const struct envelope *position,
		    struct envelope *call)
{
	const uint64_t i = position->id, len = position->number;
	const uint64_t offset = position->extra;

	if (!s || i >= s->n || len > SLOT_BYTES || offset > SLOT_BYTES - len ||
	    !atomic_load(&s->memory->busy[i]) ||
	    envelope_get(call, s->memory->slots[i] + offset, len) ||
	    call->kind != FRAME_CALL)
		return ERR_BAD_MESSAGE;
	return 0;
}

static size_t slots_index(const struct call_slots *s, const void *body)
{
	return ((uintptr_t)body - (uintptr_t)s->memory->slots) / SLOT_BYTES;
}

bool call_slots_contain(const struct call_slots *s, const void *body)
{
	return s && slots_index(s, body) < s->n;
}

void call_slots_release(struct call_slots *s, const void *body)
{
	assert(call_slots_contain(s, body));
	atomic_store(&s->memory->busy[slots_index(s, body)], 0);
}

/* ---- the client ---- */

struct call_slots *call_slots_attach(struct loop *loop, int fd)
{
	const int seals = fcntl(fd, F_GET_SEALS);
	struct call_slots *s;
	struct stat st;

	if (seals < 0 || !(seals & F_SEAL_SHRINK) || fstat(fd, &st) ||
	    (uint64_t)st.st_size < slots_bytes(1))
		return NULL;
	s = slots_map(fd, slots_limit(((uint64_t)st.st_size - slots_bytes(0)) /
				      SLOT_BYTES));
	if (s)
		s->loop = loop;
	return s;
}

static void slots_on_trim(struct timer *t)
{
	struct call_slots *s = container_of(t, struct call_slots, trim);
	const uint64_t idle = s->resident & ~s->used;

	for (size_t i = 0; i < s->n; i++) {
		if (!(idle >> i & 1) || atomic_load(&s->memory->busy[i]))
			continue;
		(void)madvise(s->memory->slots[i], SLOT_BYTES, MADV_REMOVE);
		s->resident &= ~(UINT64_C(1) << i);
	}
	s->used = 0;
	if (s->resident)
		loop_timer_start(s->loop, t, TRIM_MS, slots_on_trim);
}

char *call_slots_take(struct call_slots *s, size_t offset, size_t len,
		      struct envelope *position)
{
	uint32_t i = 0;

	if (!s || offset + len > SLOT_BYTES)
		return NULL;
	while (i < s->n && atomic_load(&s->memory->busy[i]))
		i++;
	if (i == s->n)
		return NULL;
	atomic_store(&s->memory->busy[i], 1);
	if (!s->resident)
		loop_timer_start(s->loop, &s->trim, TRIM_MS, slots_on_trim);
	s->resident |= UINT64_C(1) << i;
	s->used |= UINT64_C(1) << i;
	*position = (struct envelope){ .kind = FRAME_SLOT,
				       .id = i,
				       .number = (uint32_t)len,
				       .extra = offset };
	return s->memory->slots[i] + offset;
}

void call_slots_publish(struct call_slots *s, uint32_t slot)
{
	assert(slot < s->n);
	atomic_store(&s->memory->busy[slot], 1);
}
