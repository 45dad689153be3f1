/* Verifies the CRC32C checksums that a worker sends with the data of a read. */

#include "client/read/checksums.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/mem.h"

#define LOG_MODULE "client"
#include "runtime/report/log.h"

static void on_checked(struct cluster_call *call, int, const void *)
{
	free(call);
}

/* Sends the same read again, so that the worker verifies its cached data.  This
 * is a separate call, because the reader's retry may go to another replica. */
static void request_verification(const struct cluster_call *bad)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = bad->worker,
		.once = true,
	};
	const struct read_request req = {
		.id = bad->how.file,
		.offset = bad->how.offset,
		.len = (uint32_t)bad->pending.data_got,
		.if_present = true,
	};
	struct cluster_call *call = mem_alloc(sizeof(*call));

	log_warn("checksum mismatch in data from a worker, retrying the read",
		 "worker=%" PRIu32 " file=%" PRIu64 " offset=%" PRIu64,
		 how.worker, req.id, req.offset);
	cluster_send(bad->cluster, call, &how, RPC_WORKER_METHOD(read), &req,
		     on_checked);
}

bool checksums_match(const struct cluster_call *call,
		     const schema_u32_array *sums)
{
	const char *at = call->pending.data;
	size_t i, len, left = call->pending.data_got;

	for (i = 0; i < sums->n; i++, at += len, left -= len) {
		len = left < READ_SUM_BYTES ? left : READ_SUM_BYTES;
		if (crc32c(0, at, len) != sums->at[i])
			break;
	}
	if (!sums->n || (i == sums->n && !left))
		return true;
	request_verification(call);
	return false;
}
