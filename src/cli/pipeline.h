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

	/* private */
	struct list items;
	const struct pipeline_item *awaited;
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

/* ---- the arguments of a command ---- */

struct pipeline_path {
	struct pipeline_item item;
	void *arg; /* that of struct pipeline_paths */
	char *path;
	bool is_early; /* it was begun when it was added */

	/* private */
	size_t width; /* The next one waits while this many are in flight. */
};

struct pipeline_paths {
	void *arg;
	size_t width; /* arguments at a time */
	/* Of the command's struct that begins with a struct pipeline_path.  The
	 * rest of it is zero at first. */
	size_t item_size;
	/* The command changes its paths, so their order may matter.  Only
	 * different entries of one directory are then in flight together. */
	bool changes;
	/* Starts the argument's first call, perhaps ahead of its turn. */
	void (*begin)(struct pipeline_path *p);
	/* Does the rest, as the function of cli_each_path() does.  item.code is
	 * the result of the calls so far. */
	int (*finish)(struct pipeline_path *p);
};

struct request_limits;
/* Keeps no more arguments in flight than the mount of `p` allows requests.
 * `begin` calls this if the argument's calls read or list the storage. */
void pipeline_keep_to(struct pipeline_path *p, struct request_limits *limits);

/* Like cli_each_path(), and with the same order of output. */
int pipeline_each_path(struct cli *cli, int argc, char **argv,
		       const struct pipeline_paths *how);
