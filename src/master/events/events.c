/* Authenticates and reads S3 event notifications over HTTP, and forwards them
 * to the leader as `look_at` calls (events.h). */
#include "master/events/events.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/events/s3_event.h"
#include "master/state/state.h"
#include "runtime/config/textfile.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/secret.h"
#include "runtime/secrets/throttle.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	BODY_MAX = 256 << 10,
	KEY_MIN = 16,
	KEY_FILE_MAX = 4096,
	CALL_TIMEOUT_MS = 10000 /* timeout of the call to the leader */
};

/* One request. */
struct event_request {
	struct events *e;
	struct http_exchange *ex; /* NULL once the exchange has ended */
	char *body;
	size_t len;
	bool forwarding; /* The master's loop is using the rest. */
	struct task task;
	struct s3_event *event;
	struct rpc_pending pending;
	struct err result;
};

static void answer(struct http_exchange *ex, unsigned status, const char *what)
{
	char *text = mem_printf("%s\n", what);

	http_answer(ex, status, "text/plain; charset=utf-8", text,
		    strlen(text));
}

static void event_request_free(struct event_request *p)
{
	if (p->ex || p->forwarding)
		return;
	free(p->event);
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

/* Returns NULL if there is no leader. */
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

/* Runs on the loop of the HTTP listener. */
static void on_result(struct task *t)
{
	struct event_request *p = container_of(t, struct event_request, task);

	p->forwarding = false;
	s3_event_close(p->event);
	if (p->ex && p->result.code)
		answer(p->ex, 503, p->result.msg);
	else if (p->ex)
		answer(p->ex, 200, "ok");
	event_request_free(p);
}

static void on_forwarded(struct rpc_pending *pending, int code, const void *)
{
	struct event_request *p =
		container_of(pending, struct event_request, pending);

	p->result = pending->err;
	p->result.code = code;
	loop_post(p->e->http->loop, &p->task, on_result);
}

static void forward_event(struct task *t)
{
	struct event_request *p = container_of(t, struct event_request, task);
	const struct s3_event *event = p->event;
	const struct look_at_request req = {
		.bucket = { event->bucket, strlen(event->bucket) },
		.keys = { event->keys, event->n },
		.removed = event->removed,
	};
	struct rpc_client *leader = find_leader(p->e);

	if (!leader) {
		err_set(&p->result, ERR_NOT_LEADER, "there is no leader");
		loop_post(p->e->http->loop, t, on_result);
		return;
	}
	metric_add(METRIC_events, 1);
	p->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(p->e->loop) +
			       timeout_scaled(CALL_TIMEOUT_MS),
		.fd = -1,
	};
	rpc_call(leader, RPC_MASTER_METHOD(look_at), &p->pending, &req,
		 on_forwarded);
}

/* ---- the request ---- */

static void on_body(struct event_request *p)
{
	struct err err;

	p->event = mem_alloc(sizeof(*p->event));
	if (s3_event_parse(p->event, p->body, p->len, &err)) {
		log_warn("event rejected", "error=\"%s\"", err.msg);
		answer(p->ex, 400, err.msg);
		return;
	}
	/* SubscribeURL is not fetched, since the sender could name any host. */
	if (p->event->token)
		log_warn("an SNS subscription awaits confirmation",
			 "fix=\"aws sns confirm-subscription --topic-arn %s "
			 "--token %s\"",
			 p->event->topic, p->event->token);
	if (!p->event->n) {
		s3_event_close(p->event);
		answer(p->ex, 200, "ok");
		return;
	}
	p->forwarding = true;
	loop_post(p->e->loop, &p->task, forward_event);
}

static size_t on_piece(void *owner, struct http_exchange *ex, const char *data,
		       size_t len)
{
	struct event_request *p = owner;

	if (!len) {
		on_body(p);
	} else if (len > BODY_MAX - p->len) {
		answer(ex, 413, "the event is larger than 256 KiB");
	} else {
		p->body = mem_resize(p->body, p->len + len, 1);
		memcpy(p->body + p->len, data, len);
		p->len += len;
	}
	return len;
}

static void on_over(void *owner, struct http_exchange *, bool)
{
	struct event_request *p = owner;

	p->ex = NULL;
	event_request_free(p);
}

static bool has_valid_key(const struct events *e,
			  const struct http_exchange *ex)
{
	static const char bearer[] = "Bearer ";
	const char *field = http_header(ex, "Authorization");
	const char *key = http_argument(ex, "key");

	if (field && strncmp(field, bearer, strlen(bearer)) == 0)
		key = field + strlen(bearer);
	return key && strlen(key) == strlen(e->key) &&
	       secret_equal(key, e->key, strlen(key));
}

/* Answers the request and returns false unless it has the right key. */
static bool events_authenticate(struct events *e, struct http_exchange *ex)
{
	struct throttle_attempt a = { http_client_host(ex), "", 0 };

	if (throttle_secret_is_strong(e->key) && has_valid_key(e, ex))
		return true;
	a.now_ms = loop_now_ms(e->http->loop);
	if (throttle_wait_ms(e->throttle, &a)) {
		http_field(ex, "Retry-After", "1");
		answer(ex, 429,
		       "too many wrong keys have come from this address; "
		       "correct the key, and try again");
		return false;
	}
	if (has_valid_key(e, ex))
		return true;
	if (throttle_note_failure(e->throttle, &a))
		log_warn("throttling wrong secrets", "from=%s service=events",
			 a.address);
	answer(ex, 403,
	       "the key is missing or does not match "
	       "master.events-key-file");
	return false;
}

static void serve_events(void *owner, struct http_exchange *ex)
{
	static const struct http_stream stream = { .take = on_piece,
						   .over = on_over };
	const char *length = http_header(ex, "Content-Length");
	struct events *e = owner;
	struct event_request *p;

	if (!events_authenticate(e, ex))
		return;
	if (strcmp(http_request(ex)->method, "POST") != 0) {
		http_field(ex, "Allow", "POST");
		answer(ex, 405, "send events with POST");
	} else if (length && strtoull(length, NULL, 10) > BODY_MAX) {
		answer(ex, 413, "the event is larger than 256 KiB");
	} else {
		p = mem_alloc(sizeof(*p));
		p->e = e;
		p->ex = ex;
		http_stream(ex, &stream, p);
		http_more(ex);
	}
}

/* ---- lifecycle ---- */

int events_open(struct events *e, struct loop *loop, const char *key_file,
		struct http_admin *http, struct err *err)
{
	struct textfile f;
	uint64_t seed;
	char *line;
	int rv;

	*e = (struct events){ .loop = loop, .http = http };
	if (!key_file || !*key_file)
		return 0;
	rv = textfile_open(&f, key_file, KEY_FILE_MAX, err);
	if (rv)
		return err_wrap(err, rv, "master.events-key-file");
	line = textfile_line(&f);
	e->key = mem_str(line ? textfile_trim(line) : "");
	textfile_close(&f);
	if (textfile_has_comment(e->key))
		log_warn("a secret may include a comment",
			 "file=%s line=1 why=\"" TEXTFILE_COMMENT "\"",
			 key_file);
	if (strlen(e->key) < KEY_MIN)
		return err_set(
			err, -EINVAL,
			"master.events-key-file: the key in %s is shorter "
			"than %d characters",
			key_file, KEY_MIN);
	secret_random(&seed, sizeof(seed));
	e->throttle = throttle_new(seed);
	http->more = (struct http_route){ "POST /events", serve_events, e };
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
	throttle_free(e->throttle);
}
