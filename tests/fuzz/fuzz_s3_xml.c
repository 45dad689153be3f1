/* Whatever a server answers, in whatever pieces: what comes out is whole, and
 * names of it are names. */

#include <assert.h>
#include <string.h>

#include "fuzz/fuzz.h"
#include "ufs/http/keys.h"
#include "ufs/s3/s3_xml.h"

/* All that is shown of a page is a name.  Changes the listing. */
static void check_names(const struct keys_listing *l)
{
	struct keys_page page = { .module = "s3", .bucket = "b", .prefix = "" };
	struct ufs_req req = { .path = "" };
	struct keys_cursor place;
	struct err err;
	size_t i;

	if (!keys_page_take(&page, l, &req, &err)) {
		for (i = 0; i < req.n_entries; i++)
			assert(req.entries[i].name[0] &&
			       !strchr(req.entries[i].name, '/'));
		keys_cursor_read(&place, req.token);
		assert(place.pages == l->truncated);
	}
	keys_page_close(&page);
	ufs_req_close(&req);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct keys_listing *l;
	struct s3_xml *x = s3_xml_new();
	size_t i, first = size ? data[0] % size : 0;

	if (!s3_xml_feed(x, data, first) &&
	    !s3_xml_feed(x, data + first, size - first) &&
	    s3_xml_finish(x) == S3_ROOT_LISTING) {
		l = s3_xml_listing(x);
		for (i = 0; i < l->n_objects; i++)
			assert(l->objects[i].key && l->objects[i].etag);
		for (i = 0; i < l->n_prefixes; i++)
			assert(strlen(l->prefixes[i]) <= size);
		for (i = 0; i < l->n_nuls; i++)
			assert(strstr(l->nuls[i], "%00"));
		assert(!l->truncated || l->next);
		check_names(l);
	}
	s3_xml_reset(x);
	assert(s3_xml_listing(x)->n_objects == 0);
	s3_xml_free(x);
	return 0;
}
