/*
 * A request frame that sends file data from the caller's memory.
 *
 * A frame cannot be withdrawn, and the server may apply a cancelled call.  So
 * the data is copied if the caller needs its memory back before it is sent.
 */
#pragma once

#include <sys/uio.h>

#include "rpc/conn.h"

struct borrowed;

/* Sends `o`, followed by the last `o->borrowed` bytes of its header: `data`,
 * and a copy of `tail`.  The connection must be ready.  `*handle` is not NULL
 * while `data` is in use. */
void borrowed_send(struct borrowed **handle, struct conn *c, struct out *o,
		   struct iovec data, struct iovec tail);
/* Ends the use of the data and of `handle`.  `*handle` may be NULL. */
void borrowed_return(struct borrowed **handle);
