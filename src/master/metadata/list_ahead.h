/*
 * Detects a program that walks a directory tree, and lists directories before
 * the program reaches them.
 *
 * A program *enters* a directory when it lists it, or looks up an uncached name
 * in it.  When several sibling directories are entered without a pause, the
 * remaining siblings are listed in parallel.  So are their subdirectories, as
 * deep as the program itself has gone.
 *
 * Each entered directory earns credit for a few listings of a few pages, so
 * little is wasted when the program stops.  A listing that fails or is too long
 * suspends prefetching until the next directory is entered.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/namespace/namespace.h"

struct loader;

enum entered_by { ENTERED_BY_LISTING, ENTERED_BY_LOOKUP, ENTERED_WAYS };

struct list_ahead {
	struct map dirs;   /* by directory, since the last pause */
	struct list queue; /* directories whose children are to be listed */
	uint64_t active_ms;
	unsigned credit; /* number of listings that may still start */
	unsigned running;
};

void list_ahead_init(struct list_ahead *a);
void list_ahead_close(struct list_ahead *a);

/* May start a listing of `dir` itself, which the program's request then
 * joins. */
void list_ahead_entered(struct loader *l, const struct inode_view *dir,
			enum entered_by by);
/* Call when any listing ends, whether or not it was started here. */
void list_ahead_ended(struct loader *l, uint64_t dir, int code);
