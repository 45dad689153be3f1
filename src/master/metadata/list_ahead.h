/*
 * Lists directories before a program that goes through a tree comes to them.
 *
 * A program enters a directory when it lists it, or looks up a name there that
 * is not known.  When several directories beside each other are entered without
 * a pause, the others beside them are listed, many at once, and so is what lies
 * below those, as deep as the program has gone itself.  Each directory that is
 * entered pays for a few such listings of a few pages, so a program that stops
 * leaves little waste.  A listing that fails or is too long ends this until the
 * next directory is entered.
 *
 * Master's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/namespace/namespace.h"

struct loader;

enum entered_by { ENTERED_BY_LISTING, ENTERED_BY_LOOKUP, ENTERED_WAYS };

struct list_ahead {
	struct map visits; /* by directory, since the last pause */
	struct list queue; /* The children of these are to be listed. */
	uint64_t active_ms;
	unsigned credit; /* So many more listings may begin. */
	unsigned running;
};

void list_ahead_init(struct list_ahead *a);
void list_ahead_close(struct list_ahead *a);

/* This may begin a listing of `dir` itself, which the program then joins. */
void list_ahead_entered(struct loader *l, const struct inode_view *dir,
			enum entered_by by);
/* A listing has ended, whoever began it. */
void list_ahead_ended(struct loader *l, uint64_t dir, int code);
