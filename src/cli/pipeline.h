/*
 * Keeps the calls of many items, such as files, in flight for a command, and
 * hands the items back in the order in which they were added.
 *
 * The command decides how many items it adds before it takes one.  It must take
 * them all, even after a failure.  In between it may use cli_call().
 */

#pragma once

#include "cli/cli.h"

struct pipeline {
	struct cli *cli;
	size_t n; /* items that have been added, and not taken */

	struct list items; /* private */
};

struct pipeline_item;
typedef void (*pipeline_reply_fn)(struct pipeline_item *item,
				  const void *reply);

/* The caller's memory, zeroed before its first use. */
struct pipeline_item {
	int code; /* of its last call */

	/* private */
	struct pipeline *pipeline;
	struct list link;
	bool is_busy;
	pipeline_reply_fn on_reply;
	union {
		struct cluster_call call;
		struct client_read read;
	};
	struct err err;
};

void pipeline_init(struct pipeline *p, struct cli *cli);
void pipeline_add(struct pipeline *p, struct pipeline_item *item);

/* Starts a call for an item that has been added and is idle.  `on_reply` may be
 * NULL.  It may start the item's next call, but cannot wait. */
void pipeline_call(struct pipeline_item *item,
		   struct client_operation operation,
		   pipeline_reply_fn on_reply);
/* The same for a read, which fails if it is short. */
void pipeline_read(struct pipeline_item *item, const struct client_read *read);

/* Waits until the oldest item is idle, and removes it.  If its call has failed,
 * cli->err has the message.  Returns NULL if no item is left. */
struct pipeline_item *pipeline_take(struct pipeline *p);
