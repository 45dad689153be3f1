#include "fuse/session/in_flight.h"

#include <linux/fuse.h>
#include <stdatomic.h>
#include <string.h>

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

/* A request lies at its place or behind it, past those that hang: as many as
 * the kernel reads ahead (fs.c), one behind the other. */
/* Uniques are even and ascend. */
static struct in_flight_slot *slot(struct in_flight_log *j, uint64_t unique,
				   unsigned i)
{
	return &j->slots[(unique / 2 + i) % IN_FLIGHT_SLOTS];
}

/* The long slot that has this unique; IN_FLIGHT_LONG_SLOTS: none has. */
static unsigned long_slot(const struct in_flight_long *more, uint64_t unique)
{
	unsigned i;

	for (i = 0; more && i < IN_FLIGHT_LONG_SLOTS; i++)
		if (atomic_load(&more->uniques[i]) == unique)
			return i;
	return IN_FLIGHT_LONG_SLOTS;
}

/* It may be here already, if the process before got no further than that. */
static void keep_long(struct in_flight_long *more, const void *request,
		      size_t len)
{
	const struct fuse_in_header *head = request;
	const unsigned i = long_slot(more, 0);

	if (i == IN_FLIGHT_LONG_SLOTS || len > IN_FLIGHT_LONG_REQUEST ||
	    long_slot(more, head->unique) < IN_FLIGHT_LONG_SLOTS)
		return;
	memcpy(more->requests[i], request, len);
	atomic_store(&more->uniques[i], head->unique);
}

void in_flight_keep(struct in_flight_log *j, struct in_flight_long *more,
		    const void *request, size_t len)
{
	const struct fuse_in_header *head = request;
	struct in_flight_slot *s;
	unsigned i;

	if (len > IN_FLIGHT_REQUEST) {
		keep_long(more, request, len);
		len = sizeof(*head);
	}
	for (i = 0; i < IN_FLIGHT_SLOTS; i++) {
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
		 "slots=%d", IN_FLIGHT_SLOTS);
}

void in_flight_keep_if_new(struct in_flight_log *j, struct in_flight_long *more,
			   const void *request, size_t len)
{
	const struct fuse_in_header *head = request;

	if (head->unique > j->last)
		in_flight_keep(j, more, request, len);
}

bool in_flight_has(const struct in_flight_log *j, uint64_t unique)
{
	for (unsigned i = 0; i < IN_FLIGHT_SLOTS; i++)
		if (atomic_load(&j->slots[i].unique) == unique)
			return true;
	return false;
}

void in_flight_forget(struct in_flight_log *j, struct in_flight_long *more,
		      uint64_t unique)
{
	unsigned i = long_slot(more, unique);
	uint64_t was;

	if (i < IN_FLIGHT_LONG_SLOTS)
		atomic_store(&more->uniques[i], 0);
	for (i = 0; i < IN_FLIGHT_SLOTS; i++) {
		was = unique;
		if (atomic_compare_exchange_strong(&slot(j, unique, i)->unique,
						   &was, 0))
			return;
	}
}

void in_flight_replay(struct in_flight_log *j, struct in_flight_long *more,
		      void (*fn)(void *owner, void *request, size_t len),
		      void *owner)
{
	struct fuse_in_header *head;
	unsigned i, at;

	for (i = 0; i < IN_FLIGHT_SLOTS; i++) {
		head = (void *)j->slots[i].request;
		if (!atomic_load(&j->slots[i].unique))
			continue;
		at = long_slot(more, head->unique);
		if (at < IN_FLIGHT_LONG_SLOTS)
			fn(owner, more->requests[at], head->len);
		else
			fn(owner, head,
			   head->len > IN_FLIGHT_REQUEST ? sizeof(*head)
							 : head->len);
	}
}
