/*
 * Routes one WebHDFS operation to the right HDFS server, and handles
 * authentication, redirects, failover and retries.
 *
 * Normally the active name node replies.  For file data and checksums it
 * redirects to a data node.  A small read takes a shortcut: it goes directly to
 * a data node that is known from an earlier redirect.
 *
 * Failures, and the reaction to each:
 *
 *	standby name node	try the next one; back off after each round
 *	observer name node	the same, because its replies may be stale
 *	authentication fails	try the next name node, unless all have failed
 *	redirect to a data node	take a detour: get a redirect to a random
 *	  that has just failed	  data node
 *	no response		back off, then try the next name or data node
 *	timeout			also move all other calls off that node
 *	401 Negotiate		resend with a Kerberos ticket
 *	invalid token		resend if a newer token is available
 *	failed shortcut		resend through the name node
 *	malformed response	back off and retry
 */
#include "ufs/hdfs/hdfs_call.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "codec/url.h"
#include "ufs/http/http_op.h"

#define COOKIE "hadoop.auth="

enum {
	/* A data node fetches blocks that it lacks from other data nodes.  Up
	 * to this size that is cheaper than a round trip to the name node. */
	SHORTCUT_BYTES = 256 << 10,
	PROBE_EVERY_MS = 10000,
	MAX_DETOURS = 3,
};

static struct hdfs_call *call_of(struct http_call *http)
{
	return container_of(http, struct hdfs_call, http);
}

static const char *call_name_node(const struct hdfs_call *c)
{
	return c->session->config.name_nodes[c->name_node];
}

/* Cookies and tickets go only to the name node.  An HttpFS gateway redirects to
 * itself, so it counts as the name node even after a redirect. */
static bool call_is_at_name_node(const struct hdfs_call *c)
{
	return url_same_origin(c->url.at, call_name_node(c));
}

static bool call_sends_bytes(const struct hdfs_call *c)
{
	return c->request.verb == HDFS_CREATE || c->request.verb == HDFS_APPEND;
}

static bool call_is_for_data_node(const struct hdfs_call *c)
{
	return c->request.verb == HDFS_OPEN ||
	       c->request.verb == HDFS_CHECKSUM || call_sends_bytes(c);
}

/* Limits ordinary failures.  Only waiting for a failover may take minutes. */
static void call_count_failure(struct hdfs_call *c)
{
	if (!http_call_is_patient(&c->http) &&
	    ++c->failures >= c->session->max_failures)
		c->http.max_attempts = 1;
}

static void call_back_off(struct hdfs_call *c)
{
	if (http_call_is_excused(&c->http))
		c->failures = 0;
	else if (c->error != HDFS_STANDBY)
		call_count_failure(c);
	c->standbys = 0;
	http_call_retry(&c->http);
}

/* Makes the next request go to a different node than the last one. */
static void call_leave_node(struct hdfs_call *c)
{
	const char *host = strstr(c->url.at, "://") + 3;
	struct hdfs_session *s = c->session;

	text_clear(&c->avoided);
	c->detours = 0;
	if (!call_is_at_name_node(c)) {
		hdfs_session_forget_data_node(s, c->url.at);
		text_encode(&c->avoided, host, strcspn(host, ":/"), false);
	} else if (s->active == c->name_node) {
		s->active = (s->active + 1) % s->config.n_name_nodes;
	}
}

/* Marks the current name node as unusable.  Returns whether another is left. */
static bool call_has_other_name_node(struct hdfs_call *c)
{
	c->unusable |= 1U << c->name_node;
	return c->unusable != (1U << c->session->config.n_name_nodes) - 1;
}

/* Skips a name node that we cannot authenticate with.  A standby with a bad
 * keytab or clock must not keep calls from reaching the active name node. */
static void call_skip_name_node(struct hdfs_call *c)
{
	const unsigned before = c->unusable;

	if (!call_has_other_name_node(c)) {
		http_call_end(&c->http, c->http.err.code);
		return;
	}
	call_leave_node(c);
	c->standbys = 0;
	if (c->unusable == before)
		call_back_off(c);
	else
		http_call_resend(&c->http);
}

/* ---- the request ---- */

static void call_write_url(struct hdfs_call *c, const char *server)
{
	static const char *const operations[] = {
		[HDFS_STATUS] = "GETFILESTATUS",
		[HDFS_LIST] = "LISTSTATUS",
		[HDFS_CHECKSUM] = "GETFILECHECKSUM",
		[HDFS_OWNER] = "GETFILESTATUS",
		[HDFS_ACL] = "GETACLSTATUS",
		[HDFS_OPEN] = "OPEN",
		[HDFS_CREATE] = "CREATE",
		[HDFS_APPEND] = "APPEND",
		[HDFS_MKDIRS] = "MKDIRS",
		[HDFS_RENAME] = "RENAME",
		[HDFS_DELETE] = "DELETE",
		[HDFS_SETTIMES] = "SETTIMES",
		[HDFS_SETPERMISSION] = "SETPERMISSION",
		[HDFS_SETOWNER] = "SETOWNER",
		[HDFS_SETACL] = "SETACL",
		[HDFS_REMOVEACL] = "REMOVEACL",
	};
	const struct hdfs_request *q = &c->request;

	c->batch = q->verb == HDFS_LIST && !c->session->no_batches;
	/* The root has no blocks, so its redirect is to a random data node. */
	text_addf(&c->url, "%s" HDFS_API "%s?op=%s%s", server,
		  c->route == HDFS_DETOUR ? "/" : c->path.at,
		  operations[q->verb], c->batch ? "_BATCH" : "");
	if (q->verb == HDFS_OPEN)
		text_addf(&c->url, "&offset=%" PRIu64 "&length=%zu", q->offset,
			  q->len);
	if (q->step)
		text_add(&c->url, q->step->query.at);
	if (c->batch && q->after) {
		/* Hadoop decodes a query twice if a key has an uppercase
		 * letter. */
		text_add(&c->url, "&startafter=");
		text_encode(&c->url, q->after, strlen(q->after), false);
	}
}

/* Builds the URL.  Returns whether the request needs a cookie or a ticket. */
static bool call_route(struct hdfs_call *c)
{
	struct hdfs_session *s = c->session;
	const struct hdfs_data_node *known =
		c->may_shortcut ? hdfs_session_shortcut(s) : NULL;

	text_clear(&c->url);
	if (c->http.redirects) {
		c->route = HDFS_REDIRECTED;
		text_add(&c->url, c->http.req.url);
		return s->kerberos && call_is_at_name_node(c);
	}
	c->name_node = s->active;
	if (known) {
		c->route = HDFS_SHORTCUT;
		call_write_url(c, known->origin.at);
		text_add(&c->url, known->query.at);
		return false;
	}
	if (s->config.n_name_nodes > 1 &&
	    loop_now_ms(s->ufs.env.loop) >= s->probed_until_ms[c->name_node]) {
		c->route = HDFS_PROBE;
		text_addf(&c->url, "%s/isActive?", call_name_node(c));
		return hdfs_session_identify(s, &c->url, false);
	}
	c->route = c->needs_detour ? HDFS_DETOUR : HDFS_TO_NAME_NODE;
	c->needs_detour = false;
	call_write_url(c, call_name_node(c));
	if (c->avoided.len)
		text_addf(&c->url, "&excludedatanodes=%s", c->avoided.at);
	return hdfs_session_identify(s, &c->url, call_is_for_data_node(c));
}

static void call_make(struct http_call *http)
{
	struct hdfs_call *c = call_of(http);
	const bool needs_auth = call_route(c);
	const struct text *cookie = &c->session->cookies[c->name_node];

	http->req.url = c->url.at;
	c->error = HDFS_NO_ERROR;
	c->knew_kerberos = c->session->kerberos;
	c->may_shortcut = c->challenged = c->sent_ticket = false;
	/* A request without a ticket may get the challenge for one. */
	http->req.expected_status =
		needs_auth && (c->needs_ticket || !cookie->len) ? 0 : 401;
	text_clear(&c->body);
	if (c->request.step && c->route != HDFS_PROBE)
		http_step_make(c->request.step, http);
	/* Send the body only to the data node, after the redirect. */
	if (call_sends_bytes(c) && c->route != HDFS_REDIRECTED)
		http->req.upload = NULL;
	if (needs_auth && (c->needs_ticket || !cookie->len)) {
		c->ticket.url = call_name_node(c);
		hdfs_spnego_request(c->session->spnego, &c->ticket);
		return;
	}
	if (needs_auth)
		http_call_add(http, "Cookie", cookie->at);
	http_call_send(http);
}

static void call_on_ticket(struct hdfs_spnego_wait *w, const char *field,
			   const struct err *err)
{
	struct hdfs_call *c = container_of(w, struct hdfs_call, ticket);

	if (field) {
		c->sent_ticket = true;
		http_call_add(&c->http, "Authorization", field);
		http_call_send(&c->http);
		return;
	}
	c->http.err = *err;
	if (err->code == -EIO)
		call_back_off(c);
	else if (err->code == -EACCES)
		call_skip_name_node(c);
	else
		http_call_end(&c->http, err->code);
}

/* ---- successful responses ---- */

static void call_on_field(struct http_req *r, const char *name,
			  const char *value)
{
	struct hdfs_call *c = container_of(r, struct hdfs_call, http.req);
	struct text *cookie = &c->session->cookies[c->name_node];

	if (strcasecmp(name, "WWW-Authenticate") == 0) {
		c->challenged |= strncasecmp(value, "Negotiate", 9) == 0;
	} else if (strcasecmp(name, "Set-Cookie") == 0 && c->sent_ticket &&
		   strncmp(value, COOKIE, strlen(COOKIE)) == 0) {
		text_clear(cookie);
		text_addn(cookie, value, strcspn(value, ";\r"));
	}
}

static bool call_on_data(struct http_call *http, const void *data, size_t len)
{
	struct hdfs_call *c = call_of(http);
	const struct hdfs_request *q = &c->request;
	const size_t room = q->buf ? q->len : HTTP_DOCUMENT_MAX;

	if (c->route == HDFS_PROBE)
		return true;
	if (http->received + len > room) {
		err_set(&http->err, -EIO,
			"the server sent more data than was requested");
		return false;
	}
	if (q->buf)
		memcpy((char *)q->buf + http->received, data, len);
	else
		text_addn(&c->body, data, len);
	return true;
}

static bool call_parse(struct hdfs_call *c)
{
	json_decref(c->document);
	c->document = json_loadb(c->body.at, c->body.len, 0, NULL);
	if (call_sends_bytes(c))
		return c->route == HDFS_REDIRECTED;
	if (c->request.step)
		return !c->body.len || json_object_get(c->document, "boolean");
	if (c->request.verb == HDFS_ACL)
		return json_object_get(c->document, "AclStatus");
	if (c->request.verb == HDFS_STATUS || c->request.verb == HDFS_OWNER)
		return hdfs_status_parse(
			json_object_get(c->document, "FileStatus"), &c->stat);
	if (c->request.verb == HDFS_LIST)
		c->page = hdfs_page_of(c->document, &c->more);
	else
		c->checksum = hdfs_checksum_of(c->document);
	return c->page || c->checksum;
}

/* The name node is active, or does not support the probe, as with old versions
 * and HttpFS gateways. */
static void call_probed(struct hdfs_call *c)
{
	struct hdfs_session *s = c->session;

	if (c->knew_kerberos == s->kerberos)
		s->probed_until_ms[c->name_node] =
			loop_now_ms(s->ufs.env.loop) + PROBE_EVERY_MS;
	http_call_next(&c->http);
}

static void call_whole(struct http_call *http)
{
	struct hdfs_call *c = call_of(http);
	const struct hdfs_request *q = &c->request;

	if (c->route == HDFS_PROBE) {
		call_probed(c);
		return;
	}
	if (c->route != HDFS_DETOUR &&
	    (q->buf ? http->received == q->len : call_parse(c))) {
		http_call_end(http, 0);
		return;
	}
	if (q->buf)
		err_set(&http->err, -EIO, "the response body ended early");
	else
		err_set(&http->err, -EIO,
			"the response from %s is not a valid WebHDFS response",
			call_name_node(c));
	call_back_off(c);
}

/* A name node redirects to host names, but honours excludedatanodes only for IP
 * addresses.  It may therefore keep choosing the nearest data node for ten
 * minutes after that node has died. */
static bool call_needs_detour(struct hdfs_call *c, const char *to)
{
	const char *host = strstr(to, "://") + 3;

	c->needs_detour = c->avoided.len &&
			  strcspn(host, ":/") == c->avoided.len &&
			  strncmp(host, c->avoided.at, c->avoided.len) == 0 &&
			  c->detours++ < MAX_DETOURS;
	return c->needs_detour;
}

/* Returns true if the response is a redirect and has been handled. */
static bool call_follow(struct hdfs_call *c)
{
	const char *to = c->http.req.location, *query;

	if (!to || c->route == HDFS_PROBE || !call_is_for_data_node(c))
		return false;
	query = hdfs_data_node_query(to);
	if (!query && c->route == HDFS_DETOUR)
		return false;
	if (query && call_needs_detour(c, to)) {
		http_call_next(&c->http);
		return true;
	}
	if (query && url_is_https(to) == url_is_https(c->url.at))
		hdfs_session_redirected(c->session, to, !c->request.step);
	if (query) {
		/* A name node normalises the Unicode in its redirect, which may
		 * then name another file. */
		text_addf(&c->body, "%.*s" HDFS_API "%s%s",
			  (int)(url_path(to) - to), to, c->path.at, query);
		c->http.req.location = c->body.at;
	}
	return http_call_follow(&c->http);
}

/* ---- failures ---- */

/* Restarts the other calls to an unresponsive node.  Otherwise the queued calls
 * would each wait for their own timeout, a few at a time. */
static void call_restart_others(const struct hdfs_call *c)
{
	const struct list *calls = &c->session->calls;
	struct hdfs_call *other;
	struct list *l;

	for (l = calls->next; l != calls; l = l->next) {
		other = list_entry(l, struct hdfs_call, link);
		if (other->may_restart &&
		    url_same_origin(other->url.at, c->url.at)) {
			hdfs_call_cancel(other);
			other->restarting = true;
		}
	}
}

static const char *call_advice(const struct hdfs_call *c, int rv)
{
	if (rv == -EPROTO && url_is_https(c->url.at))
		return "set hdfs.ca-file to the cluster's CA certificate, in "
		       "PEM format";
	if (!call_is_at_name_node(c))
		return "workers must be able to reach every data node";
	if (rv == -EHOSTUNREACH)
		return "if the host is a name service, set hdfs.conf-dir";
	if (rv == -ECONNRESET)
		return "check that this is not Hadoop's RPC port, and use "
		       "swebhdfs:// if the port uses TLS";
	return "check dfs.namenode.http-address, hdfs.conf-dir or "
	       "hdfs.endpoint";
}

static int call_explain(struct http_call *http, int rv)
{
	struct hdfs_call *c = call_of(http);
	const bool name_node = call_is_at_name_node(c);

	c->standbys = 0;
	call_leave_node(c);
	if (!name_node)
		call_count_failure(c);
	if (name_node && !http->req.retry && call_has_other_name_node(c)) {
		http->req.retry = true;
		call_count_failure(c);
	}
	if (rv == -ETIMEDOUT || rv == -EHOSTUNREACH) {
		c->may_restart = false;
		if (!name_node || c->session->config.n_name_nodes > 1)
			call_restart_others(c);
	}
	return err_set(&http->err, -EIO, "%s node %.*s: %s; %s",
		       name_node ? "name" : "data",
		       (int)(url_path(c->url.at) - c->url.at), c->url.at,
		       http->req.error, call_advice(c, rv));
}

/* Switches to other credentials.  Returns false if there are none. */
static bool call_switch_credentials(struct hdfs_call *c)
{
	struct hdfs_session *s = c->session;

	if (!c->token_replaced && hdfs_session_replace_token(s, c->url.at)) {
		c->token_replaced = true;
		return true;
	}
	if (c->error != HDFS_UNAUTHENTICATED || !c->challenged ||
	    c->sent_ticket || c->needs_ticket || !call_is_at_name_node(c))
		return false;
	text_clear(&s->cookies[c->name_node]);
	/* Probe again: a name node may reveal its state only with a ticket. */
	if (!s->kerberos)
		memset(s->probed_until_ms, 0, sizeof(s->probed_until_ms));
	s->kerberos = c->needs_ticket = true;
	return true;
}

/* Returns true if a modified request should be sent without backoff. */
static bool call_adapts(struct hdfs_call *c)
{
	struct hdfs_session *s = c->session;

	if (c->error == HDFS_STANDBY && call_is_at_name_node(c)) {
		if (http_call_is_excused(&c->http) ||
		    ++c->standbys >= s->config.n_name_nodes)
			return false;
		call_leave_node(c);
		return true;
	}
	if (c->route == HDFS_PROBE)
		return s->kerberos && call_switch_credentials(c);
	if ((c->error == HDFS_BAD_TOKEN || c->error == HDFS_UNAUTHENTICATED) &&
	    call_switch_credentials(c))
		return true;
	if (c->error == HDFS_UNSUPPORTED && c->batch && !c->request.after) {
		s->no_batches = true;
		return true;
	}
	/* The data node that was to be avoided may have the only replica. */
	if (c->route == HDFS_DETOUR ||
	    (c->route == HDFS_TO_NAME_NODE && c->avoided.len)) {
		text_clear(&c->avoided);
		return true;
	}
	return c->route == HDFS_SHORTCUT && c->error != HDFS_TRANSIENT;
}

static bool call_is_throttled(struct http_call *http)
{
	return http->refusal.len && hdfs_error_is_throttling(http->refusal.at);
}

static void call_on_error(struct http_call *http)
{
	const int status = http->req.answer.status;
	struct hdfs_call *c = call_of(http);

	if (call_follow(c))
		return;
	c->error = hdfs_error_parse(
		status, http->refusal.len ? http->refusal.at : "", &http->err);
	/* Our own gateway sends its challenge with a SecurityException. */
	if (c->error == HDFS_DENIED && c->challenged && !c->sent_ticket)
		c->error = HDFS_UNAUTHENTICATED;
	if (c->request.step && http->refusal.len &&
	    hdfs_error_of_write(http->refusal.at, &http->err)) {
		c->error = HDFS_PERMANENT;
		http_call_end(http, http->err.code);
	} else if (call_adapts(c)) {
		http_call_resend(http);
	} else if (c->route == HDFS_PROBE && c->error != HDFS_STANDBY) {
		call_probed(c);
	} else if (c->error == HDFS_UNAUTHENTICATED &&
		   call_is_at_name_node(c)) {
		call_skip_name_node(c);
	} else if (c->error == HDFS_TRANSIENT || c->error == HDFS_STANDBY) {
		call_leave_node(c);
		call_back_off(c);
	} else {
		http_call_end(http, http->err.code);
	}
}

/* ---- start, cancel, close ---- */

static void call_on_done(struct http_call *http, int rv)
{
	struct hdfs_call *c = call_of(http);

	if (c->restarting) {
		c->restarting = false;
		http_call_start(http);
		return;
	}
	list_remove(&c->link);
	c->done(c, rv);
}

/* The request's own path may address the file by its inode. */
static void call_name(struct http_call *http, struct text *out)
{
	struct http_call *owner = call_of(http)->request.owner;

	owner->name(owner, out);
}

void hdfs_call_start(struct hdfs_call *c, struct hdfs_session *s,
		     const struct hdfs_request *q, hdfs_call_fn done)
{
	static const struct http_call_ops ops = {
		.make = call_make,
		.on_error = call_on_error,
		.is_throttled = call_is_throttled,
		.whole = call_whole,
		.explain = call_explain,
	};

	*c = (struct hdfs_call){
		.session = s,
		.request = *q,
		.done = done,
		.ticket.done = call_on_ticket,
		.may_restart = true,
	};
	list_init(&c->ticket.link);
	list_push_back(&s->calls, &c->link);
	text_encode(&c->path, q->path, strlen(q->path), true);
	c->may_shortcut = q->verb == HDFS_OPEN && q->len <= SHORTCUT_BYTES;
	http_call_init(&c->http, &s->storage, &ops);
	c->http.unsized = true;
	c->http.confirms_version = q->verb == HDFS_OPEN;
	c->http.listing = q->verb == HDFS_LIST || q->verb == HDFS_CHECKSUM;
	c->http.max_attempts = q->attempts;
	if (q->step && q->attempts == 1) /* Its owner repeats it. */
		c->http.refusals = &q->step->write->publish.throttled;
	c->http.req.background = q->background;
	c->http.req.awaited = q->awaited;
	c->http.req.on_field = call_on_field;
	c->http.on_data = call_on_data;
	c->http.done = call_on_done;
	c->http.name = q->owner ? call_name : NULL;
	http_call_start(&c->http);
}

void hdfs_call_cancel(struct hdfs_call *c)
{
	c->restarting = c->may_restart = false;
	list_remove(&c->ticket.link);
	http_call_cancel(&c->http);
}

void hdfs_call_close(struct hdfs_call *c)
{
	json_decref(c->document);
	text_close(&c->path);
	text_close(&c->url);
	text_close(&c->body);
	text_close(&c->avoided);
	http_call_close(&c->http);
}
