/*
 * The masters, as they hear what is cached here.
 *
 * The one that leads hears it by heartbeats (control.c), the others by calls
 * `holds`: so whichever leads next knows it, and is told the difference.
 */
#pragma once

#include "rpc/client.h"
#include "worker/heartbeat/block_report.h"

struct heartbeat;

struct listener {
	struct list link;
	uint64_t master; /* its id; 0: not known */
	struct news news;

	/* Of one that does not lead; one that did not may still be asked. */
	struct rpc_pending call;
	bool asked;       /* by `call`, which is not answered yet */
	bool away;        /* it did not answer the last call, or had none */
	uint64_t next_ms; /* when it is told again, if nothing changes */
	struct heartbeat *hb;
};

struct listeners {
	struct list all;
	struct listener *leader; /* with which we are registered last */
};

void listeners_init(struct listeners *l);
void listeners_close(struct listeners *l);

/* We are registered with this master. */
void listeners_lead(struct heartbeat *hb, uint64_t master, uint64_t heard);
/* For each of them. */
void listeners_add(struct listeners *l, uint64_t file, enum store_change what);
/* Tells those that do not lead, if it is time. */
void listeners_tell(struct heartbeat *hb);
