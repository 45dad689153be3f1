/*
 * Helpers for testing drafts (the bytes of files being written) through the
 * calls of the simulated workers in worker_fixture.h.
 */
#pragma once

#include "worker_fixture.h"

#include "worker/state.h"

#define WRITE_BYTES (512 * KIB) /* bytes of one draft_write */

/* One-element lists of worker ids, for struct staged. */
extern const uint32_t first_worker[1], second_worker[1];

/* A call in flight.  `numbers` receives the first `size` bytes of its reply. */
struct draft_test_call {
	struct rpc_pending pending;
	int calls, code;
	uint64_t numbers[2];
	size_t size;
};

void on_draft_reply(struct rpc_pending *p, int code, const void *reply);

/* Runs a draft_write call, and returns its result. */
int write_call(unsigned node, const struct draft_write_request *req);
/* Starts writing one edit: the bytes that file `id` has in this range. */
void write_part_begin(struct draft_test_call *a, unsigned node,
		      struct draft_write_request req, uint64_t id,
		      uint64_t offset, size_t len);
/* Like write_part_begin(), but waits for the result and returns it. */
int write_part(unsigned node, struct draft_write_request req, uint64_t id,
	       uint64_t offset, size_t len);
/* Writes file `id` as draft `id`, which the master then reports as unpersisted.
 * The file is also put into the storage, whose reads are counted. */
void write_unpersisted(unsigned node, uint64_t id, uint64_t size,
		       bool backwards);
/* Reports that the draft's writer has it open, or has closed it. */
void report_draft_use(unsigned node, uint64_t draft, bool open);
/* Closes and drops the draft of file `id`, as if it had been persisted. */
void persist(unsigned node, uint64_t id);
/* Reads a draft and asserts that it has the bytes of file `id`.  Returns the
 * number of bytes read, or an error. */
ssize_t read_draft(unsigned node, uint64_t draft, uint64_t mark, uint64_t id,
		   uint64_t offset, size_t len);
void node_restart(unsigned node);
