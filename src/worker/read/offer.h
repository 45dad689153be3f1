/*
 * Gets a cached range for a reply, on the loop that has the caller's
 * connection.
 *
 * A range in the page cache is sent from the store's file, or copied if it is
 * short.  Any other range is read by a disk thread, while later replies
 * overtake it.  The offer is declined if the store fails or it has to wait for
 * a buffer, and the worker's loop then takes over.
 */
#pragma once

#include "rpc/server.h"
#include "store/store.h"
#include "worker/common/budget.h"

/* Shorter ranges are cheaper to copy than to send from a file. */
#define OFFER_FILE_MIN (UINT64_C(16) << 10)

enum offer_state {
	OFFER_UNREAD,
	OFFER_IN_FILE,   /* `range` is open */
	OFFER_IN_BUFFER, /* the store has read into `buf`, with `result` */
	OFFER_RELEASED,  /* or the range could not be opened */
};

/* From rpc_offer_file() until rpc.done, all of this belongs to the connection's
 * loop, and so does `buf`. */
struct read_offer {
	struct rpc_offer rpc;
	struct store *store;
	struct store_req req;
	struct budget *budget;
	struct read_buffer *buf; /* NULL: only the store's file will do */
	uint64_t party;          /* for the budget */

	enum offer_state state;
	struct store_range range;
	ssize_t result; /* After a decline, the bytes may be unverified. */
};

/* For rpc.open. */
enum write_opening read_offer_open(struct read_offer *o, struct loop *loop);
/* For rpc.release. */
void read_offer_release(struct rpc_offer *rpc);
/* For rpc.done, with its code.  The caller closes `buf`. */
void read_offer_close(struct read_offer *o, int code);
