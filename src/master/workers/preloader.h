/*
 * Preloads trees and large files that programs read at random.
 *
 * Workers report first reads (wire/preload.h), core/policy/preload.h decides,
 * and the load dispatcher sends the work to the workers.  This is soft state of
 * the leader: a preload is no job, and the next leader starts from new reads.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "core/policy/preload.h"
#include "master/metadata/loader.h"
#include "master/workers/load_dispatcher.h"

struct preloader {
	/* private */
	struct loop *loop;
	struct loader *loader;
	struct workers *workers;
	struct load_dispatcher *dispatcher;
	struct preload_policy policy;
	unsigned n_preloads;
	unsigned n_working; /* Those that do not wait for further reads. */
	/* Time at which the reports so far are within their budget. */
	uint64_t reports_until_ms;
	struct list ready;
	struct timer turn;
	bool stopped;
};

/* `p` must be zeroed. */
void preloader_init(struct preloader *p, struct loader *loader,
		    struct workers *workers,
		    struct load_dispatcher *dispatcher);
/* Ends all preloads.  Once it is idle, there is nothing left to free. */
void preloader_stop(struct preloader *p);
bool preloader_idle(const struct preloader *p);

/* Takes the call `first_reads`, and returns the reply's `pause_ms`. */
uint32_t preloader_note_reads(struct preloader *p,
			      schema_read_report_array reads);
/* The cached data at and below `id` is being freed.  Ends the preloads that
 * would bring it back, and forgets their reads. */
void preloader_note_freed(struct preloader *p, uint64_t id);
