/* Packs several small calls into one frame, and unpacks such a frame. */

#include "rpc/bundle.h"

#include <stdlib.h>

#include "wire/schema.h"

#define ZONE_SIZE 4096

struct out *bundle_make(struct list *frames)
{
	const struct envelope e = { .kind = FRAME_BUNDLE };
	struct out *calls[FRAME_BUNDLE_MAX], *bundle;
	msgpack_packer body;
	schema_bytes header;
	unsigned i, n = 0;

	do
		calls[n++] = list_entry(list_pop_front(frames), struct out,
					write.link);
	while (n < FRAME_BUNDLE_MAX && !list_empty(frames));
	if (n == 1)
		return calls[0];
	bundle = out_new(calls[0]->pool, &e, &body);
	msgpack_pack_array(&body, n);
	for (i = 0; i < n; i++) {
		header.ptr = calls[i]->buf + FRAME_LENGTHS;
		header.len = calls[i]->len - FRAME_LENGTHS;
		schema_put_bytes(&body, &header);
		out_free(calls[i]);
	}
	if (out_finish(bundle, 0))
		abort(); /* Cannot happen: the frames are small. */
	return bundle;
}

int bundle_open(const struct envelope *bundle,
		struct envelope calls[FRAME_BUNDLE_MAX])
{
	msgpack_zone zone;
	struct schema_cursor all = { .zone = &zone }, each;
	schema_bytes header;
	msgpack_object top;
	int n, rv;

	if (!msgpack_zone_init(&zone, ZONE_SIZE))
		abort();
	rv = schema_parse(&all, &top, bundle->body, bundle->body_len);
	if (!rv)
		rv = schema_enter(&all, &each);
	for (n = 0; !rv && each.next != each.end; n++)
		if (n == FRAME_BUNDLE_MAX || schema_get_bytes(&each, &header) ||
		    envelope_get(&calls[n], header.ptr, header.len) ||
		    calls[n].kind != FRAME_CALL)
			rv = ERR_BAD_MESSAGE;
	msgpack_zone_destroy(&zone);
	return rv ? rv : n;
}
