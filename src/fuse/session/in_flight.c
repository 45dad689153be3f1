#include "fuse/session/in_flight.h"

#include <linux/fuse.h>
#include <stdatomic.h>
#include <string.h>

#define LOG_MODULE "fuse"
#include "runtime/log.h"

/* A request lies at its place or behind it, past those that hang: as many as
 * the kernel reads ahead (fs.c), one behind the other. */
/* Uniques are even and ascend. */
static struct journal_slot *slot(struct journal *j, uint64_t unique, unsigned i)
{
	return &j->slots[(unique / 2 + i) % JOURNAL_SLOTS];
}

/* The long slot that has this unique; JOURNAL_LONG_SLOTS: none has. */
static unsigned long_slot(const struct journal_long *more, uint64_t unique)
{
	unsigned i;

	for (i = 0; more && i < JOURNAL_LONG_SLOTS; i++)
		if (atomic_load(&more->uniques[i]) == unique)
			return i;
	return JOURNAL_LONG_SLOTS;
}

/* It may be here already, if the process before got no further than that. */
static void keep_long(struct journal_long *more, const void *request,
		      size_t len)
{
	const struct fuse_in_header *head = request;
	const unsigned i = long_slot(more, 0);

	if (i == JOURNAL_LONG_SLOTS || len > JOURNAL_LONG_REQUEST ||
	    long_slot(more, head->unique) < JOURNAL_LONG_SLOTS)
		return;
	memcpy(more->requests[i], request, len);
	atomic_store(&more->uniques[i], head->unique);
}

void journal_keep(struct journal *j, struct journal_long *more,
		  const void *request, size_t len)
{
	const struct fuse_in_header *head = request;
	struct journal_slot *s;
	unsigned i;

	if (len > JOURNAL_REQUEST) {
		keep_long(more, request, len);
		len = sizeof(*head);
	}
	for (i = 0; i < JOURNAL_SLOTS; i++) {
		s = slot(j, head->unique, i);
		if (atomic_load(&s->unique))
			continue;
		memcpy(s->request, request, len);
		atomic_store(&s->unique, head->unique);
		j->last = head->unique;
		return;
	}
	log_warn("too many FUSE requests in flight; this one will not survive "
		 "a restart of the fuse process",
		 "slots=%d", JOURNAL_SLOTS);
}

void journal_keep_if_new(struct journal *j, struct journal_long *more,
			 const void *request, size_t len)
{
	const struct fuse_in_header *head = request;

	if (head->unique > j->last)
		journal_keep(j, more, request, len);
}

void journal_forget(struct journal *j, struct journal_long *more,
		    uint64_t unique)
{
	unsigned i = long_slot(more, unique);
	uint64_t was;

	if (i < JOURNAL_LONG_SLOTS)
		atomic_store(&more->uniques[i], 0);
	for (i = 0; i < JOURNAL_SLOTS; i++) {
		was = unique;
		if (atomic_compare_exchange_strong(&slot(j, unique, i)->unique,
						   &was, 0))
			return;
	}
}

void journal_replay(struct journal *j, struct journal_long *more,
		    void (*fn)(void *owner, void *request, size_t len),
		    void *owner)
{
	struct fuse_in_header *head;
	unsigned i, at;

	for (i = 0; i < JOURNAL_SLOTS; i++) {
		head = (void *)j->slots[i].request;
		if (!atomic_load(&j->slots[i].unique))
			continue;
		at = long_slot(more, head->unique);
		if (at < JOURNAL_LONG_SLOTS)
			fn(owner, more->requests[at], head->len);
		else
			fn(owner, head,
			   head->len > JOURNAL_REQUEST ? sizeof(*head)
						       : head->len);
	}
}
