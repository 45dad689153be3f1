/*
 * Traces write-back, to show that a change of master/persist keeps its
 * behaviour.  If PERSIST_TRACE names a folder, each process writes a file
 * there.  It has one line for each `carry_out` request and each journal record,
 * with the simulated time and a hash of the encoded message.
 *
 * A program links this file with PERSIST_TRACE_WRAP (tests/local.mk).
 */

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "master/journal/journal_state.h"
#include "rpc/client_private.h"
#include "rpc/method.h"

typeof(rpc_call) __real_rpc_call, __wrap_rpc_call;
typeof(journal_submit) __real_journal_submit, __wrap_journal_submit;

/* Returns NULL if there is no trace. */
static FILE *trace_file()
{
	static FILE *file;
	const char *dir = getenv("PERSIST_TRACE");

	if (dir && !file) {
		char *path = mem_printf("%s/XXXXXX", dir);

		if (!(file = fdopen(mkstemp(path), "w")))
			abort();
		free(path);
	}
	return file;
}

/* Ends the line, and frees the message. */
static void trace_message(msgpack_sbuffer *encoded)
{
	fprintf(trace_file(), " %016" PRIx64 "\n",
		(uint64_t)XXH3_64bits(encoded->data, encoded->size));
	msgpack_sbuffer_destroy(encoded);
}

void __wrap_rpc_call(struct rpc_client *c, const struct rpc_method *method,
		     struct rpc_pending *p, const void *request,
		     rpc_done_fn done)
{
	if (!strncmp(method->name, "carry_out", strlen("carry_out")) &&
	    trace_file()) {
		const struct carry_out_request *req = request;
		msgpack_sbuffer encoded = { 0 };
		msgpack_packer packer;

		msgpack_packer_init(&packer, &encoded, msgpack_sbuffer_write);
		method->encode_request(req, &packer);
		fprintf(trace_file(),
			"%" PRIu64 " request to=%s operation=%" PRIu64
			" kind=%" PRIu32,
			loop_now_ms(c->loop), c->address, req->step, req->kind);
		trace_message(&encoded);
	}
	__real_rpc_call(c, method, p, request, done);
}

void __wrap_journal_submit(struct journal *j, struct journal_record *record,
			   struct journal_req *req,
			   void (*done)(struct journal_req *req,
					const struct namespace_result *res))
{
	if (trace_file()) {
		msgpack_sbuffer encoded = { 0 };
		msgpack_packer packer;

		msgpack_packer_init(&packer, &encoded, msgpack_sbuffer_write);
		journal_record_encode(record, &packer);
		fprintf(trace_file(), "%" PRIu64 " record type=%u",
			loop_now_ms(j->o.loop), (unsigned)record->type);
		trace_message(&encoded);
	}
	__real_journal_submit(j, record, req, done);
}
