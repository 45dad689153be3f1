/*
 * Fuzzes the CSI driver's gRPC server.  An input is what a client sends on one
 * connection.  Afterwards the server must have released everything.
 */

#include "csi/grpc/session.h"
#include "csi/schema/csi.pb-c.h"
#include "fuzz/fuzz.h"
#include "fuzz/seeds.h"
#include "lib/grpc_frames.h"
#include "lib/sim.h"

enum { CHUNK_BYTES = 61 };

static void echo(void *, struct grpc_call *call, const void *request)
{
	grpc_reply(call, request);
}

static void refuse(void *, struct grpc_call *call, const void *request)
{
	const Csi__NodePublishVolumeRequest *r = request;

	grpc_fail(call, GRPC_NOT_FOUND, "%s", r->volume_id);
}

static void on_cancel(void *call)
{
	grpc_reply(call, NULL);
}

static void hold(void *, struct grpc_call *call, const void *)
{
	grpc_on_cancel(call, on_cancel, call);
}

static void on_result(const char *, enum grpc_code code, const char *message)
{
	assert(grpc_code_name(code) && !strchr(message, '\n'));
}

static void on_output(void *)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct grpc_method methods[] = {
		{ "/e", &csi__create_volume_request__descriptor, echo },
		{ "/r", &csi__node_publish_volume_request__descriptor, refuse },
		{ "/h", NULL, hold },
		{ 0 },
	};
	struct loop *loop = sim_new();
	struct grpc_server *server = grpc_server_new(loop, on_result);
	struct grpc_session *s = grpc_session_new(server, on_output, NULL);
	const uint8_t *out;
	ssize_t sent = 0;

	grpc_server_add(server, methods, NULL);
	for (size_t at = 0; at < size && sent == 0; at += CHUNK_BYTES) {
		const size_t left = size - at;

		if (grpc_session_receive(s, data + at,
					 left < CHUNK_BYTES ? left
							    : CHUNK_BYTES))
			break;
		sim_run(loop, 1);
		while ((sent = grpc_session_output(s, &out)) > 0)
			continue;
	}
	grpc_session_free(s);
	sim_run(loop, 1);
	grpc_server_free(server);
	sim_free(loop);
	return 0;
}

void fuzz_seeds(fuzz_seed_fn give)
{
	/* A name, a mount flag and a secret. */
	static const char create[] = "\x0a\x01n\x1a\x05\x12\x03\x12\x01x"
				     "\x2a\x06\x0a\x01k\x12\x01v";
	struct frames f = { 0 };

	frames_add_preface(&f);
	frames_add_headers(&f, 1, "/e", "1S");
	frames_add_headers(&f, 3, "/r", NULL);
	frames_add_message(&f, 3, "\x0a\x03%\n ", 5);
	frames_add_message(&f, 1, create, sizeof(create) - 1);
	give("answers", f.bytes, f.len);

	f.len = 0;
	frames_add_preface(&f);
	frames_add_headers(&f, 1, "/h", "2m");
	frames_add_message(&f, 1, "", 0);
	frames_add_headers(&f, 3, "/h", NULL);
	frames_add_message(&f, 3, "", 0);
	frames_add_headers(&f, 5, "/unknown", NULL);
	frames_add_reset(&f, 3);
	give("cancellations", f.bytes, f.len);
}
