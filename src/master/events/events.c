#include "master/events/events.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/events/s3_event.h"
#include "master/state/state.h"
#include "runtime/metrics.h"
#include "runtime/secret.h"
#include "runtime/textfile.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

enum {
	BODY_MAX = 256 << 10,
	KEY_MIN = 16,
	KEY_FILE_MAX = 4096,
	LOOK_MS = 10000 /* as long as the leader may take */
};

/* One request. */
struct posted {
	struct events *e;
	struct http_exchange *ex; /* NULL: the client has gone */
	char *body;
	size_t len;
	bool asking; /* `pending` is under way */
	struct rpc_pending pending;
};

static void answer(struct http_exchange *ex, unsigned status, const char *what)
{
	char *text = mem_printf("%s\n", what);

	http_answer(ex, status, "text/plain; charset=utf-8", text,
		    strlen(text));
}

static void posted_free(struct posted *p)
{
	if (p->ex || p->asking)
		return;
	free(p->body);
	free(p);
}

/* ---- the leader ---- */

static void forget_leader(struct events *e)
{
	if (e->leader)
		rpc_client_close(e->leader);
	free(e->address);
	e->leader = NULL;
	e->address = NULL;
}

/* NULL: nobody leads. */
static struct rpc_client *find_leader(struct events *e)
{
	const struct master *m = e->stopped ? NULL : e->master;
	const char *address = !m ? NULL : m->term ? m->addresses[0] : m->leader;

	if (!address)
		return NULL;
	if (e->address && strcmp(e->address, address) == 0)
		return e->leader;
	forget_leader(e);
	e->address = mem_str(address);
	e->leader = rpc_client_new(m->o.loop, address, &m->identity);
	return e->leader;
}

static void on_looked(struct rpc_pending *pending, int code,
		      const void *reply ATTR_UNUSED)
{
	struct posted *p = container_of(pending, struct posted, pending);

	p->asking = false;
	if (p->ex && code)
		answer(p->ex, 503, pending->err.msg);
	else if (p->ex)
		answer(p->ex, 200, "ok");
	posted_free(p);
}

static void hand_on(struct posted *p, const struct event *event)
{
	const struct look_at_request req = {
		.bucket = { event->bucket, strlen(event->bucket) },
		.keys = { event->keys, event->n },
		.removed = event->removed,
	};
	struct rpc_client *leader = find_leader(p->e);

	if (!leader) {
		answer(p->ex, 503, "no master leads");
		return;
	}
	metric_add(METRIC_events, 1);
	p->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(p->e->master->o.loop) + LOOK_MS,
		.fd = -1,
	};
	p->asking = true;
	rpc_call(leader, RPC_MASTER_METHOD(look_at), &p->pending, &req,
		 on_looked);
}

/* ---- the request ---- */

static void on_body(struct posted *p)
{
	struct event *event = mem_alloc(sizeof(*event));
	struct err err;

	if (event_read(event, p->body, p->len, &err)) {
		log_warn("event refused", "error=\"%s\"", err.msg);
		answer(p->ex, 400, err.msg);
	} else {
		hand_on(p, event);
		event_close(event);
	}
	free(event);
}

static size_t on_piece(void *owner, struct http_exchange *ex, const char *data,
		       size_t len)
{
	struct posted *p = owner;

	if (!len) {
		on_body(p);
	} else if (len > BODY_MAX - p->len) {
		answer(ex, 413, "an event is 256 KiB at most");
	} else {
		p->body = mem_resize(p->body, p->len + len, 1);
		memcpy(p->body + p->len, data, len);
		p->len += len;
	}
	return len;
}

static void on_over(void *owner, struct http_exchange *ex ATTR_UNUSED,
		    bool complete ATTR_UNUSED)
{
	struct posted *p = owner;

	p->ex = NULL;
	posted_free(p);
}

static bool knows_key(const struct events *e, const struct http_exchange *ex)
{
	static const char bearer[] = "Bearer ";
	const char *field = http_header(ex, "Authorization");
	const char *key = http_argument(ex, "key");

	if (field && strncmp(field, bearer, strlen(bearer)) == 0)
		key = field + strlen(bearer);
	return key && strlen(key) == strlen(e->key) &&
	       secret_equal(key, e->key, strlen(key));
}

static void serve_events(void *owner, struct http_exchange *ex)
{
	static const struct http_stream stream = { .take = on_piece,
						   .over = on_over };
	const char *length = http_header(ex, "Content-Length");
	struct events *e = owner;
	struct posted *p;

	if (!knows_key(e, ex)) {
		answer(ex, 403, "not the key of master.events-key-file");
	} else if (strcmp(http_request(ex)->method, "POST") != 0) {
		http_field(ex, "Allow", "POST");
		answer(ex, 405, "events are posted");
	} else if (length && strtoull(length, NULL, 10) > BODY_MAX) {
		answer(ex, 413, "an event is 256 KiB at most");
	} else {
		p = mem_alloc(sizeof(*p));
		p->e = e;
		p->ex = ex;
		http_stream(ex, &stream, p);
		http_more(ex);
	}
}

/* ---- life ---- */

int events_open(struct events *e, const char *key_file,
		struct http_route *route, struct err *err)
{
	struct textfile f;
	char *line;
	int rv;

	*e = (struct events){ 0 };
	*route = (struct http_route){ 0 };
	if (!key_file || !*key_file)
		return 0;
	rv = textfile_open(&f, key_file, KEY_FILE_MAX, err);
	if (rv)
		return err_wrap(err, rv, "master.events-key-file");
	line = textfile_line(&f);
	e->key = mem_str(line ? textfile_trim(line) : "");
	textfile_close(&f);
	if (strlen(e->key) < KEY_MIN)
		return err_set(err, -EINVAL,
			       "master.events-key-file: %s has a word of fewer "
			       "than %d characters",
			       key_file, KEY_MIN);
	*route = (struct http_route){ "POST /events", serve_events, e };
	return 0;
}

void events_stop(struct events *e)
{
	e->stopped = true;
	forget_leader(e);
}

void events_close(struct events *e)
{
	if (e->key)
		secret_wipe(e->key, strlen(e->key));
	free(e->key);
}
