/*
 * Runs the operations of the load generator (load.c) against etcd.  Like etcd's
 * own clients it uses gRPC, so no JSON gateway is involved.  libcurl provides
 * HTTP/2, with one connection per client.
 *
 * A file is a key with attributes as its value.  A rename is a transaction that
 * deletes one key and puts another.
 */

#include <curl/curl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "load.h"

enum { REQUEST_MAX = 1024, FRAME = 5 };

/* Field numbers in etcd's messages (rpc.proto). */
enum { PUT_KEY = 1, PUT_VALUE = 2 };
enum { RANGE_KEY = 1, RANGE_END = 2, RANGE_LIMIT = 3 };
enum { DELETE_KEY = 1, DELETED = 2 };
enum { TXN_SUCCESS = 2, OP_PUT = 2, OP_DELETE = 3 };

/* A value of about the size of an inode's attributes. */
static const char attributes[48] = "mode uid gid length mtime";

/* A protobuf message under construction. */
struct bytes {
	size_t n;
	char at[REQUEST_MAX];
};

struct one {
	CURL *curl;
	struct bytes request;
	enum load_what what;
	/* libcurl 7.88 restarts HTTP/2 on an established connection if "prior
	 * knowledge" is set again, so only the first request sets it. */
	bool connected;
	bool ok;    /* the gRPC status is 0 */
	bool found; /* the reply contains the requested name */
	char last;  /* the last byte of the reply */
	char name[64];
	char error[200];
};

static CURLM *multi;
static struct curl_slist *fields;
static struct one *all;
static unsigned n_all;
static char *endpoint;

/* ---- messages ---- */

static void add_number(struct bytes *b, uint64_t n)
{
	for (; n > 127; n >>= 7)
		b->at[b->n++] = (char)(n | 128);
	b->at[b->n++] = (char)n;
}

static void add_bytes(struct bytes *b, unsigned field, const char *bytes,
		      size_t n)
{
	add_number(b, field << 3 | 2);
	add_number(b, n);
	memcpy(b->at + b->n, bytes, n);
	b->n += n;
}

static void add_text(struct bytes *b, unsigned field, const char *text)
{
	add_bytes(b, field, text, strlen(text));
}

static void add_put(struct bytes *b, const char *key)
{
	add_text(b, PUT_KEY, key);
	add_bytes(b, PUT_VALUE, attributes, sizeof(attributes));
}

/* Adds the range of keys that start with `path` and a slash. */
static void add_directory(struct bytes *b, const char *path)
{
	char name[80];
	int n = snprintf(name, sizeof(name), "%s/", path);

	add_text(b, RANGE_KEY, name);
	name[n - 1]++;
	add_text(b, RANGE_END, name);
	add_number(b, RANGE_LIMIT << 3);
	add_number(b, LOAD_PAGE);
}

static void add_rename(struct bytes *b, const char *from, const char *to)
{
	struct bytes inner = { 0 }, op = { 0 };

	add_text(&inner, DELETE_KEY, from);
	add_bytes(&op, OP_DELETE, inner.at, inner.n);
	add_bytes(b, TXN_SUCCESS, op.at, op.n);
	inner.n = op.n = 0;
	add_put(&inner, to);
	add_bytes(&op, OP_PUT, inner.at, inner.n);
	add_bytes(b, TXN_SUCCESS, op.at, op.n);
}

/* Encodes the request and returns the name of its gRPC method. */
static const char *write_request(struct bytes *b,
				 const struct load_operation *o)
{
	switch (o->what) {
	case LOAD_STAT:
		add_text(b, RANGE_KEY, o->path);
		return "Range";
	case LOAD_LIST:
		add_directory(b, o->path);
		return "Range";
	case LOAD_RENAME:
		add_rename(b, o->path, o->to);
		return "Txn";
	case LOAD_DELETE:
		add_text(b, DELETE_KEY, o->path);
		return "DeleteRange";
	default:
		add_put(b, o->path);
		return "Put";
	}
}

/* ---- calls ---- */

static size_t on_field(char *text, size_t size, size_t n, void *owner)
{
	struct one *one = owner;

	if (n >= 14 && !strncmp(text, "grpc-status: 0", 14))
		one->ok = true;
	if (n > 14 && !strncmp(text, "grpc-message: ", 14))
		snprintf(one->error, sizeof(one->error), "%.*s", (int)n - 14,
			 text + 14);
	return size * n;
}

static size_t on_body(char *bytes, size_t size, size_t n, void *owner)
{
	struct one *one = owner;

	if (n && memmem(bytes, n, one->name, strlen(one->name)))
		one->found = true;
	if (n)
		one->last = bytes[n - 1];
	return size * n;
}

static void open_one(struct one *one)
{
	one->curl = curl_easy_init();
	curl_easy_setopt(one->curl, CURLOPT_PRIVATE, one);
	curl_easy_setopt(one->curl, CURLOPT_HTTPHEADER, fields);
	curl_easy_setopt(one->curl, CURLOPT_ERRORBUFFER, one->error);
	curl_easy_setopt(one->curl, CURLOPT_HEADERFUNCTION, on_field);
	curl_easy_setopt(one->curl, CURLOPT_HEADERDATA, one);
	curl_easy_setopt(one->curl, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(one->curl, CURLOPT_WRITEDATA, one);
	curl_easy_setopt(one->curl, CURLOPT_NOPROXY, "*");
}

static void open_clients(const char *addresses, const char *key,
			 unsigned clients)
{
	(void)key;
	curl_global_init(CURL_GLOBAL_DEFAULT);
	endpoint = strndup(addresses, strcspn(addresses, ","));
	fields = curl_slist_append(NULL, "content-type: application/grpc");
	fields = curl_slist_append(fields, "te: trailers");
	multi = curl_multi_init();
	curl_multi_setopt(multi, CURLMOPT_PIPELINING, CURLPIPE_NOTHING);
	curl_multi_setopt(multi, CURLMOPT_MAXCONNECTS, (long)clients);
	all = calloc(clients, sizeof(*all));
	if (!all || !multi || !endpoint)
		abort();
	for (n_all = 0; n_all < clients; n_all++)
		open_one(&all[n_all]);
}

static void begin(unsigned client, const struct load_operation *o)
{
	struct one *one = &all[client];
	struct bytes *b = &one->request;
	const char *call;
	char url[200];
	uint32_t n;

	/* The gRPC frame header: 0 for "not compressed", then the length. */
	b->n = FRAME;
	call = write_request(b, o);
	n = htobe32((uint32_t)(b->n - FRAME));
	b->at[0] = 0;
	memcpy(b->at + 1, &n, sizeof(n));
	snprintf(url, sizeof(url), "http://%s/etcdserverpb.KV/%s", endpoint,
		 call);
	snprintf(one->name, sizeof(one->name), "%s", o->path);
	one->what = o->what;
	one->ok = one->found = false;
	one->error[0] = one->last = 0;
	curl_easy_setopt(one->curl, CURLOPT_HTTP_VERSION,
			 one->connected ? CURL_HTTP_VERSION_2_0
					: CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE);
	one->connected = true;
	curl_easy_setopt(one->curl, CURLOPT_URL, url);
	curl_easy_setopt(one->curl, CURLOPT_POSTFIELDSIZE, (long)b->n);
	curl_easy_setopt(one->curl, CURLOPT_POSTFIELDS, b->at);
	curl_multi_add_handle(multi, one->curl);
}

/* Returns why the operation failed, or NULL. */
static const char *error_of(const struct one *one, CURLcode code)
{
	if (code || !one->ok)
		return one->error[0] ? one->error : curl_easy_strerror(code);
	if (one->what == LOAD_STAT && !one->found)
		return "there is no such key";
	/* The reply ends with the number of deleted keys, in one byte. */
	if (one->what == LOAD_DELETE && one->last != 1)
		return "there was no such key";
	return NULL;
}

static void poll_clients(void)
{
	struct one *one;
	CURLMsg *m;
	int n;

	curl_multi_poll(multi, NULL, 0, 1000, NULL);
	curl_multi_perform(multi, &n);
	while ((m = curl_multi_info_read(multi, &n))) {
		const CURLcode code = m->data.result;
		CURL *curl = m->easy_handle;

		curl_easy_getinfo(curl, CURLINFO_PRIVATE, &one);
		curl_multi_remove_handle(multi, curl);
		load_done((unsigned)(one - all), error_of(one, code));
	}
}

static void close_clients(void)
{
	for (unsigned i = 0; i < n_all; i++)
		curl_easy_cleanup(all[i].curl);
	curl_multi_cleanup(multi);
	curl_slist_free_all(fields);
	free(endpoint);
	free(all);
}

const struct load_system load_etcd = {
	.name = "etcd",
	.open = open_clients,
	.begin = begin,
	.poll = poll_clients,
	.close = close_clients,
};
