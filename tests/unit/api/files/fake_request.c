/* Implements api/request/request.h for unit tests, without an HTTP server. */
#include "lib/test.h"

#include "fake_request.h"

#include <stdlib.h>

void fake_request_init(struct fake_request *f, struct api *api,
		       const struct user *user)
{
	*f = (struct fake_request){
		.base = { .api = api, .user = user, .head.method = "GET" }
	};
	api->active_requests++;
}

void fake_request_close(struct fake_request *f)
{
	assert_int_equal(f->base.holds, 0);
	while (f->n_owned)
		free(f->owned[--f->n_owned]);
	free(f->owned);
	f->base.api->active_requests--;
}

void *api_request_own(struct api_request *req, void *memory)
{
	struct fake_request *f = container_of(req, struct fake_request, base);

	f->owned = mem_resize(f->owned, f->n_owned + 1, sizeof(*f->owned));
	return f->owned[f->n_owned++] = memory;
}

void api_request_hold(struct api_request *req)
{
	req->holds++;
}

void api_request_release(struct api_request *req)
{
	assert_true(req->holds-- > 0);
}

bool api_request_is_abandoned(const struct api_request *req)
{
	return req->over;
}

void api_respond_stream(struct api_request *req, unsigned status, const char *,
			uint64_t len, struct api_body_source *source)
{
	assert_int_equal(req->status, 0);
	req->status = status;
	req->source = source;
	container_of(req, struct fake_request, base)->length = len;
	if (req->over && source)
		source->ended(source);
}

void api_respond_file(struct api_request *, unsigned, const char *, int,
		      uint64_t, uint64_t, struct api_body_source *)
{
	fail_msg("unexpected sendfile: the tests provide no grants");
}

void api_response_filled(struct api_request *req, ssize_t n)
{
	assert_true(req->filling);
	req->filling = false;
	container_of(req, struct fake_request, base)->given = n;
	if (req->over)
		req->source->ended(req->source);
}
