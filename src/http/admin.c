/*
 * Serves /metrics, /healthz, /livez and /readyz on a thread of its own.
 *
 * A request for the role's state sends a query to the role's loop, and waits
 * for the result.  If that loop is busy, a probe gets the last known state.  A
 * query that stays unanswered shows that the loop is stuck.
 */
#include "http/admin.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"

enum {
	STUCK_MS = 20000,
	/* The kubelet waits one second for an answer by default. */
	PATIENCE_MS = 300,
};

enum admin_page { PAGE_HEALTHZ, PAGE_LIVEZ, PAGE_READYZ };
enum role_loop_state { LOOP_NOT_YET, LOOP_RUNS, LOOP_ENDED };

struct admin_request {
	struct list link;
	struct http_exchange *ex;
	enum admin_page page;
};

struct role_status {
	enum http_state state;
	struct err why;
	struct err health; /* code 0: healthy */
};

struct admin_server {
	struct http_admin *admin; /* NULL once it is stopped */
	struct loop *role_loop, *loop;
	pthread_t thread;
	uint64_t stuck_ms;
	struct task end, stop;

	/* These two travel between the loops. */
	struct task query;
	struct role_status fresh;

	/* The listener's thread owns the rest. */
	enum role_loop_state role_loop_state;
	struct role_status last;
	bool querying;
	uint64_t queried_ms;
	struct list requests; /* that wait for the query */
	struct timer patience;
};

/* ---- answers ---- */

static void admin_answer_text(struct http_exchange *ex, bool ok, char *text)
{
	http_answer(ex, ok ? 200 : 503, "text/plain; charset=utf-8", text,
		    strlen(text));
}

static uint64_t admin_query_age_ms(const struct admin_server *s)
{
	return s->querying && s->role_loop_state == LOOP_RUNS
		       ? loop_now_ms(s->loop) - s->queried_ms
		       : 0;
}

static void admin_answer(const struct admin_server *s, struct http_exchange *ex,
			 enum admin_page page)
{
	static const char *const names[] = {
		[HTTP_STARTING] = "starting",
		[HTTP_READY] = "ready",
		[HTTP_UNREADY] = "unready",
		[HTTP_DRAINING] = "draining",
	};
	const struct role_status *r = &s->last;

	if (admin_query_age_ms(s) >= s->stuck_ms)
		admin_answer_text(
			ex, false,
			mem_printf(
				"stuck the event loop has not run for %" PRIu64
				" s\n",
				admin_query_age_ms(s) / 1000));
	else if (page == PAGE_HEALTHZ)
		admin_answer_text(ex, !r->health.code,
				  mem_printf("%s\n", r->health.code
							     ? r->health.msg
							     : "ok"));
	else
		admin_answer_text(
			ex, page == PAGE_LIVEZ || r->state == HTTP_READY,
			mem_printf("%s%s%s\n", names[r->state],
				   r->why.msg[0] ? " " : "", r->why.msg));
}

/* /healthz is never answered from an old result, unless `all` is set. */
static void admin_answer_waiting(struct admin_server *s, bool all)
{
	struct admin_request *r;
	struct list *l, *next;

	for (l = s->requests.next; l != &s->requests; l = next) {
		next = l->next;
		r = list_entry(l, struct admin_request, link);
		if (!all && r->page == PAGE_HEALTHZ)
			continue;
		list_remove(l);
		admin_answer(s, r->ex, r->page);
		free(r);
	}
}

/* ---- the query ---- */

static void admin_on_result(struct task *t)
{
	struct admin_server *s = container_of(t, struct admin_server, query);

	s->querying = false;
	if (s->role_loop_state == LOOP_ENDED)
		return;
	s->role_loop_state = LOOP_RUNS;
	s->last = s->fresh;
	loop_timer_stop(&s->patience);
	admin_answer_waiting(s, true);
}

/* Runs on the role's loop. */
static void admin_on_query(struct task *t)
{
	struct admin_server *s = container_of(t, struct admin_server, query);
	const struct http_admin *a = s->admin;
	struct role_status *r = &s->fresh;

	if (!a) {
		free(s);
		return;
	}
	*r = (struct role_status){ .state = HTTP_READY };
	if (a->health)
		r->health.code = a->health(a->owner, &r->health);
	if (a->state) {
		r->state = a->state(a->owner, &r->why);
	} else if (r->health.code) {
		r->state = HTTP_UNREADY;
		r->why = r->health;
	}
	if (r->state != HTTP_UNREADY)
		r->why.msg[0] = '\0';
	loop_post(s->loop, t, admin_on_result);
}

static void admin_query(struct admin_server *s)
{
	if (s->querying)
		return;
	s->querying = true;
	s->queried_ms = loop_now_ms(s->loop);
	loop_post(s->role_loop, &s->query, admin_on_query);
}

static void admin_on_patience(struct timer *t)
{
	struct admin_server *s = container_of(t, struct admin_server, patience);

	admin_answer_waiting(s, s->role_loop_state != LOOP_RUNS ||
					admin_query_age_ms(s) >= s->stuck_ms);
	if (!list_empty(&s->requests))
		loop_timer_start(s->loop, t, PATIENCE_MS, admin_on_patience);
}

/* ---- requests ---- */

static void admin_serve(struct admin_server *s, struct http_exchange *ex,
			enum admin_page page)
{
	struct admin_request *r;

	if (s->role_loop_state == LOOP_ENDED) {
		admin_answer(s, ex, page);
		return;
	}
	r = mem_alloc(sizeof(*r));
	r->ex = ex;
	r->page = page;
	list_push_back(&s->requests, &r->link);
	admin_query(s);
	if (list_empty(&s->patience.link))
		loop_timer_start(s->loop, &s->patience, PATIENCE_MS,
				 admin_on_patience);
}

static void serve_healthz(void *server, struct http_exchange *ex)
{
	admin_serve(server, ex, PAGE_HEALTHZ);
}

static void serve_livez(void *server, struct http_exchange *ex)
{
	admin_serve(server, ex, PAGE_LIVEZ);
}

static void serve_readyz(void *server, struct http_exchange *ex)
{
	admin_serve(server, ex, PAGE_READYZ);
}

static void serve_metrics(void *, struct http_exchange *ex)
{
	char *text = metrics_public_text();

	http_answer(ex, 200, HTTP_METRICS_TYPE, text, strlen(text));
}

/* ---- the thread ---- */

static void *admin_thread(void *server)
{
	loop_uv_run(((struct admin_server *)server)->loop);
	return NULL;
}

/* The role reads its signals from a signalfd, so the thread blocks them all. */
static int admin_start_thread(struct admin_server *s, struct err *err)
{
	sigset_t all, before;
	int rv;

	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &before);
	rv = -pthread_create(&s->thread, NULL, admin_thread, s);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (rv)
		return err_set(err, rv, "cannot start a thread: %s",
			       err_text(rv));
	pthread_setname_np(s->thread, "http");
	return 0;
}

static int admin_listen(struct http_admin *a, const char *address,
			struct err *err)
{
	const struct http_route routes[] = {
		{ "/metrics", a->metrics ? a->metrics : serve_metrics,
		  a->metrics_owner },
		{ "/healthz", serve_healthz, a->server },
		{ "/livez", serve_livez, a->server },
		{ "/readyz", serve_readyz, a->server },
		a->more,
		{ NULL, NULL, NULL },
	};
	const struct http_limits limits = { .connections = HTTP_FEW_CONNECTIONS,
					    .tls = a->tls };

	return http_start_with(&limits, &a->http, a->loop, address, routes,
			       err);
}

/* The thread must not be running.  A query that waits on the role's loop frees
 * the server when it runs. */
static void admin_close(struct http_admin *a)
{
	struct admin_server *s = a->server;

	loop_timer_stop(&s->patience);
	if (a->http)
		http_stop(a->http);
	admin_answer_waiting(s, true);
	loop_uv_free(a->loop);
	s->admin = NULL;
	if (!s->querying)
		free(s);
	a->http = NULL;
	a->loop = NULL;
	a->server = NULL;
}

int http_admin_start(struct http_admin *a, struct loop *loop,
		     const char *address, struct err *err)
{
	struct admin_server *s;
	int rv;

	a->http = NULL;
	if (!address || !*address)
		return 0;
	a->server = s = mem_alloc(sizeof(*s));
	s->admin = a;
	s->role_loop = loop;
	s->loop = a->loop = loop_uv_new();
	s->stuck_ms = a->stuck_ms ? a->stuck_ms : timeout_scaled(STUCK_MS);
	err_set(&s->last.health, -EAGAIN, "the process is still starting");
	list_init(&s->requests);
	list_init(&s->patience.link);
	rv = admin_listen(a, address, err);
	if (!rv) {
		admin_query(
			s); /* Its result shows that the role's loop runs. */
		rv = admin_start_thread(s, err);
	}
	if (rv)
		admin_close(a);
	return rv;
}

static void admin_on_loop_ended(struct task *t)
{
	struct admin_server *s = container_of(t, struct admin_server, end);

	s->role_loop_state = LOOP_ENDED;
	s->last = (struct role_status){ .state = HTTP_DRAINING };
	err_set(&s->last.health, -ESHUTDOWN, "the process is shutting down");
	admin_answer_waiting(s, true);
}

void http_admin_loop_ended(struct http_admin *a)
{
	if (a->http)
		loop_post(a->loop, &a->server->end, admin_on_loop_ended);
}

static void admin_on_stop(struct task *t)
{
	loop_uv_stop(container_of(t, struct admin_server, stop)->loop);
}

void http_admin_stop(struct http_admin *a)
{
	if (!a->http)
		return;
	loop_post(a->loop, &a->server->stop, admin_on_stop);
	pthread_join(a->server->thread, NULL);
	admin_close(a);
}
