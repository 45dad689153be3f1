/*
 * Memory that a server shares with one client on its host, for long calls.
 *
 * A socket copies a call twice, through new pages and with many wake-ups.  Here
 * the client copies it into a free slot, and sends only its position.  The
 * server uses the call in place, and frees the slot when it has answered.  So a
 * call stays intact even if its client cancels it or dies.
 *
 * A client could change a call after the server has checked it.  Only trusted
 * clients may therefore get slots.
 *
 * Call these functions on the loop of the connection's owner.
 */
#pragma once

#include "runtime/loop/loop.h"
#include "wire/frame.h"

struct call_slots;

/* Unmaps the memory, which no call may use any more.  `s` may be NULL. */
void call_slots_free(struct call_slots *s);

/* ---- the server ---- */

/* Returns NULL if the system refuses.  Otherwise the caller passes `*fd` to the
 * client, and closes it. */
struct call_slots *call_slots_create(int *fd);
/* Finds the call that a FRAME_SLOT refers to.  `s` may be NULL. */
int call_slots_find(const struct call_slots *s, const struct envelope *position,
		    struct envelope *call) MUST_CHECK;
/* Whether `body` points into a slot.  `s` may be NULL. */
bool call_slots_contain(const struct call_slots *s, const void *body);
/* Lets the client reuse the slot that contains `body`. */
void call_slots_release(struct call_slots *s, const void *body);

/* ---- the client ---- */

/* Returns NULL if the memory is not usable.  The caller keeps `fd`. */
struct call_slots *call_slots_attach(struct loop *loop, int fd);
/* Takes a slot, and returns the place for a header of `len` bytes at `offset`
 * in it.  The caller must send `position`.  Returns NULL if no slot is free,
 * the header does not fit, or `s` is NULL. */
char *call_slots_take(struct call_slots *s, size_t offset, size_t len,
		      struct envelope *position);
/* Orders the filling of a slot before its use and its reuse.  The thread that
 * has filled it calls this, on any loop, before it sends the position. */
void call_slots_publish(struct call_slots *s, uint32_t slot);
