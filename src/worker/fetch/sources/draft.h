/*
 * Reads a range of an unpersisted file from its draft (../draft_reader.h).  A
 * draft on this worker is a source of its own, because it is tried before any
 * peer.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/sources/source.h"

struct file;

extern const struct source source_local_draft, source_remote_draft;

/* Records that no worker has the draft any more.  Sets `err`, and returns its
 * code. */
int draft_source_note_loss(struct file *f, struct err *err);
