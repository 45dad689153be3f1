/*
 * The WebHDFS operations that report which hosts cache, or will cache, the
 * blocks of a file.
 *
 * Locations are fetched from the master a page at a time, and serialized
 * immediately.  If the file's version disappears meanwhile, the file is looked
 * up again.
 *
 * Schedulers compare these host names with those of their executors as strings.
 * YARN identifies a host by name and Spark standalone by IP address, so each
 * worker is listed under both.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api/webhdfs/locality.h"
#include "api/webhdfs/operations.h"

#define BLOCKS_MAX 16384 /* per response */
#define SEARCHES   3
#define RACK       "/default-rack"

struct locations_op {
	bool old_form; /* LocatedBlocks, not BlockLocations */
	int64_t offset, length;
	unsigned searches;

	uint64_t id, file_length;
	uint32_t next, end; /* the range of blocks still to fetch */
	struct text blocks; /* comma-separated JSON objects */
};

static struct locations_op *locations_op_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct locations_op));
}

/* ---- a block ---- */

/* A worker under one of its names (host name or IP address). */
struct hdfs_replica {
	const struct block_host *of;
	schema_str name;
};

struct hdfs_block {
	uint32_t index;
	uint64_t offset, length;
	struct hdfs_replica replicas[2 * BLOCK_HOSTS_EACH];
	unsigned n;
};

/* Workers on the same host count as one replica. */
static void add_replica(struct hdfs_block *b, const struct block_host *h,
			schema_str name)
{
	if (name.len == 0 || b->n == ARRAY_SIZE(b->replicas))
		return;
	for (unsigned i = 0; i < b->n; i++)
		if (b->replicas[i].name.len == name.len &&
		    memcmp(b->replicas[i].name.ptr, name.ptr, name.len) == 0)
			return;
	b->replicas[b->n++] = (struct hdfs_replica){ h, name };
}

static schema_str address_of(const struct hdfs_replica *r)
{
	return r->of->ip.len ? r->of->ip : r->of->host;
}

static json_t *string_of(schema_str s)
{
	return json_stringn(s.ptr, s.len);
}

static json_t *endpoint_of(const struct hdfs_replica *r, const char *prefix)
{
	const schema_str at = address_of(r);

	return json_sprintf("%s%.*s:%" PRIu32, prefix, (int)at.len, at.ptr,
			    r->of->port);
}

static json_t *storage_types(const struct hdfs_block *b)
{
	json_t *types = json_array();

	for (unsigned i = 0; i < b->n; i++)
		json_array_append_new(types, json_string("DISK"));
	return types;
}

static json_t *block_location(const struct hdfs_block *b)
{
	json_t *hosts = json_array(), *names = json_array(),
	       *paths = json_array();

	for (const struct hdfs_replica *r = b->replicas; r < b->replicas + b->n;
	     r++) {
		json_array_append_new(hosts, string_of(r->name));
		json_array_append_new(names, endpoint_of(r, ""));
		json_array_append_new(paths, endpoint_of(r, RACK "/"));
	}
	return json_pack("{s:[], s:b, s:o, s:I, s:o, s:I, s:o, s:o}",
			 "cachedHosts", "corrupt", false, "hosts", hosts,
			 "length", (json_int_t)b->length, "names", names,
			 "offset", (json_int_t)b->offset, "storageTypes",
			 storage_types(b), "topologyPaths", paths);
}

static json_t *data_node(const struct hdfs_replica *r)
{
	return json_pack("{s:s, s:o, s:i, s:o, s:i, s:o, s:s, s:o, s:i}",
			 "adminState", "NORMAL", "hostName", string_of(r->name),
			 "infoPort", 0, "ipAddr", string_of(address_of(r)),
			 "ipcPort", 0, "name", endpoint_of(r, ""),
			 "networkLocation", RACK, "storageID",
			 json_sprintf("worker-%" PRIu32, r->of->worker),
			 "xferPort", (int)r->of->port);
}

/* The Hadoop client requires a block token; "AAAAAA" is the empty one. */
static json_t *located_block(const struct hdfs_block *b, uint64_t file)
{
	json_t *nodes = json_array();

	for (unsigned i = 0; i < b->n; i++)
		json_array_append_new(nodes, data_node(&b->replicas[i]));
	return json_pack(
		"{s:{s:I, s:s, s:I, s:I}, s:{s:s}, s:[], s:b, s:o, "
		"s:I, s:o}",
		"block", "blockId", (json_int_t)b->index, "blockPoolId",
		"acached", "generationStamp", (json_int_t)(file & INT64_MAX),
		"numBytes", (json_int_t)b->length, "blockToken", "urlString",
		"AAAAAA", "cachedLocations", "isCorrupt", false, "locations",
		nodes, "startOffset", (json_int_t)b->offset, "storageTypes",
		storage_types(b));
}

static int add_text(const char *bytes, size_t len, void *text)
{
	text_addn(text, bytes, len);
	return 0;
}

static void add_block(struct locations_op *l, const struct hdfs_block *b)
{
	json_t *json =
		l->old_form ? located_block(b, l->id) : block_location(b);

	if (json && l->blocks.len > 0)
		text_add(&l->blocks, ",");
	json_dump_callback(json, add_text, &l->blocks, JSON_COMPACT);
	json_decref(json);
}

/* ---- the request ---- */

static void respond(struct api_request *req)
{
	const struct locations_op *l = locations_op_of(req);
	const char *blocks = l->blocks.len ? l->blocks.at : "";
	char *body;

	if (l->old_form)
		body = mem_printf("{\"LocatedBlocks\":{\"fileLength\":%" PRIu64
				  ",\"isLastBlockComplete\":true,"
				  "\"isUnderConstruction\":false,"
				  "\"lastLocatedBlock\":null,"
				  "\"locatedBlocks\":[%s]}}",
				  l->file_length, blocks);
	else
		body = mem_printf(
			"{\"BlockLocations\":{\"BlockLocation\":[%s]}}",
			blocks);
	api_respond(req, 200, webhdfs_json_type(req), body, strlen(body));
}

static void search(struct api_request *req);
static void fetch_next_page(struct api_request *req);

static uint32_t page_len(const struct locations_op *l)
{
	return l->end - l->next < BLOCK_HOSTS_BLOCKS ? l->end - l->next
						     : BLOCK_HOSTS_BLOCKS;
}

static void on_page(struct api_request *req, int code, const void *reply)
{
	const uint64_t size = webhdfs_of(req)->gateway->block_size;
	const struct block_hosts_reply *page = reply;
	struct locations_op *l = locations_op_of(req);
	const uint32_t end = l->next + page_len(l);
	size_t at = 0;

	if (code == -ESTALE && l->searches < SEARCHES) {
		search(req);
		return;
	}
	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	for (; l->next < end; l->next++) {
		struct hdfs_block b = { .index = l->next,
					.offset = l->next * size };
		const struct block_host *h = page->hosts.at;

		b.length = l->file_length - b.offset < size
				   ? l->file_length - b.offset
				   : size;
		for (; at < page->hosts.n && h[at].block == b.index; at++) {
			add_replica(&b, &h[at], h[at].host);
			add_replica(&b, &h[at], h[at].ip);
		}
		add_block(l, &b);
	}
	fetch_next_page(req);
}

static void fetch_next_page(struct api_request *req)
{
	const struct locations_op *l = locations_op_of(req);

	if (l->next < l->end)
		api_request_run(req,
				client_block_hosts(l->id, l->next, page_len(l)),
				on_page);
	else
		respond(req);
}

/* As in HDFS, a length of 0 still selects the block at the offset. */
static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	const uint64_t size = webhdfs_of(req)->gateway->block_size;
	struct locations_op *l = locations_op_of(req);
	const uint64_t first = (uint64_t)l->offset;
	uint64_t last = first + (uint64_t)(l->length ? l->length - 1 : 0);

	if (!webhdfs_is_file(req, code, found))
		return;
	l->id = found->attr.id;
	l->file_length = found->attr.length;
	l->next = l->end = 0;
	text_clear(&l->blocks);
	if (first < l->file_length) {
		if (last >= l->file_length)
			last = l->file_length - 1;
		l->next = (uint32_t)(first / size);
		l->end = (uint32_t)(last / size) + 1;
	}
	if (l->end - l->next > BLOCKS_MAX)
		webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
			      "%s: the range has more than %d blocks; request "
			      "smaller ranges with offset and length",
			      req->path, BLOCKS_MAX);
	else
		fetch_next_page(req);
}

static void search(struct api_request *req)
{
	const struct files_query s = { .path = req->path, .access = R_OK };

	locations_op_of(req)->searches++;
	files_find(req, &s, on_found);
}

static void drop_text(void *text)
{
	text_close(text);
}

static void locate(struct api_request *req, bool old_form)
{
	struct locations_op *l = locations_op_of(req);

	l->old_form = old_form;
	l->length = INT64_MAX;
	api_request_defer(req, drop_text, &l->blocks);
	if (webhdfs_number(req, "offset", 0, INT64_MAX, &l->offset) &&
	    webhdfs_number(req, "length", 0, INT64_MAX, &l->length))
		search(req);
}

void webhdfs_get_block_locations(struct api_request *req)
{
	locate(req, true);
}

void webhdfs_getfileblocklocations(struct api_request *req)
{
	locate(req, false);
}
