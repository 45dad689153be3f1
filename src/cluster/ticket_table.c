/*
 * Stores tickets in a set-associative table.
 *
 * A process that is killed while it changes an entry leaves at worst a wrong
 * ticket, which a worker refuses and the leader replaces.
 */
#include "cluster/ticket_table.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/threads/lock.h"

enum {
	WAYS = 16,
	OWN_BUCKETS = 4096, /* 65,536 tickets in 1.5 MiB */
};

/* This layout passes from one release to the next in a handover. */
struct ticket_memory {
	uint64_t used; /* not 0: a ticket has been added */
	struct ticket_entry {
		uint64_t id, mac;
		uint32_t right; /* 0: the entry is free */
		uint32_t keep_until_s;
	} buckets[][WAYS];
};

static_assert(sizeof(struct ticket_entry) == TICKET_ENTRY_BYTES,
	      "the next process must understand the entries");

struct ticket_table {
	atomic_uint refs;
	atomic_bool used;
	struct mutex mutex;
	struct ticket_memory *memory; /* NULL until it is needed */
	size_t n_buckets;
	bool owns_memory;
};

struct ticket_table *ticket_table_new(void)
{
	struct ticket_table *t = mem_alloc(sizeof(*t));

	atomic_init(&t->refs, 1);
	atomic_init(&t->used, false);
	mutex_init(&t->mutex);
	return t;
}

struct ticket_table *ticket_table_share(struct ticket_table *t)
{
	atomic_fetch_add(&t->refs, 1);
	return t;
}

void ticket_table_put(struct ticket_table *t)
{
	if (atomic_fetch_sub(&t->refs, 1) > 1)
		return;
	if (t->owns_memory)
		free(t->memory);
	mutex_close(&t->mutex);
	free(t);
}

void ticket_table_use_memory(struct ticket_table *t, void *memory, size_t len)
{
	assert(len >= sizeof(*t->memory) + sizeof(t->memory->buckets[0]));
	mutex_lock(&t->mutex);
	if (t->owns_memory)
		free(t->memory);
	t->owns_memory = false;
	t->memory = memory;
	t->n_buckets =
		(len - sizeof(*t->memory)) / sizeof(t->memory->buckets[0]);
	atomic_store(&t->used, t->memory->used != 0);
	mutex_unlock(&t->mutex);
}

bool ticket_table_is_unused(struct ticket_table *t)
{
	return !atomic_load_explicit(&t->used, memory_order_acquire);
}

/* Returns the ticket's entry, or else the entry to evict for it. */
static struct ticket_entry *ticket_table_find(const struct ticket_table *t,
					      uint32_t right, uint64_t id)
{
	const uint64_t hash = (id ^ id >> 29) * UINT64_C(0x9e3779b97f4a7c15);
	struct ticket_entry *bucket =
		t->memory->buckets[(hash >> 32) * t->n_buckets >> 32];
	struct ticket_entry *victim = NULL, *e;

	/* The search starts at a way that depends on the id, so that tickets
	 * with the same time are evicted at random. */
	for (unsigned i = 0; i < WAYS; i++) {
		e = &bucket[((hash >> 28) + i) % WAYS];
		if (e->id == id && e->right == right)
			return e;
		if (!victim ||
		    (victim->right &&
		     (!e->right || e->keep_until_s < victim->keep_until_s)))
			victim = e;
	}
	return victim;
}

void ticket_table_add(struct ticket_table *t, const struct ticket *ticket,
		      uint32_t keep_until_s)
{
	struct ticket_entry *e;

	if (!ticket->mac)
		return;
	mutex_lock(&t->mutex);
	if (!t->memory) {
		t->n_buckets = OWN_BUCKETS;
		t->memory =
			mem_alloc(sizeof(*t->memory) +
				  OWN_BUCKETS * sizeof(t->memory->buckets[0]));
		t->owns_memory = true;
	}
	t->memory->used = 1;
	e = ticket_table_find(t, ticket->right, ticket->id);
	if (e->id == ticket->id && e->right == ticket->right &&
	    e->keep_until_s > keep_until_s)
		keep_until_s = e->keep_until_s;
	*e = (struct ticket_entry){ ticket->id, ticket->mac, ticket->right,
				    keep_until_s };
	atomic_store_explicit(&t->used, true, memory_order_release);
	mutex_unlock(&t->mutex);
}

uint64_t ticket_table_get(struct ticket_table *t, enum ticket_right right,
			  uint64_t id, uint32_t keep_until_s)
{
	struct ticket_entry *e;
	uint64_t mac = 0;

	if (ticket_table_is_unused(t))
		return 0;
	mutex_lock(&t->mutex);
	e = ticket_table_find(t, right, id);
	if (e->id == id && e->right == right) {
		mac = e->mac;
		if (e->keep_until_s < keep_until_s)
			e->keep_until_s = keep_until_s;
	}
	mutex_unlock(&t->mutex);
	return mac;
}
