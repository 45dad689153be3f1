/*
 * Another host has committed the file meanwhile: lays what a writer has done
 * since its own last commit over the present version, in a draft of its own.
 *
 * What was only appended comes behind that version's end.  All else keeps its
 * offsets, so writers of different ranges of one file lose nothing.  The
 * writer's own draft is not changed.  On the client's loop.
 */
#pragma once

#include "client/draft.h"

struct merge;

/* 0: `onto` is sealed, and its `s.version` is what to commit it on; unless it
 * is `hollow`, as that version could not be read.  -ESTALE: the file was
 * removed.  ERR_CHANGED: its storage has replaced it.  Else a failure, with
 * `err`. */
typedef void (*merge_done_fn)(void *owner, int code, const struct draft *onto,
			      const struct err *err);

/* `from` is sealed, and stays as it is until `done`, which comes once and not
 * before this returns. */
struct merge *merge_start(struct draft *from, merge_done_fn done, void *owner);
/* After `done`, or inside it.  `undecided`: a commit of it may be on its way.
 */
void merge_free(struct merge *m, bool undecided);
