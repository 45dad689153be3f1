/*
 * Sends requests to the Hub, and explains its refusals.
 *
 * A 429 holds all requests of this process with the same endpoint and token,
 * for as long as the Hub asks.  That uses up no attempts.  Downloads from other
 * hosts go on.  Only the endpoint's origin gets the token.
 *
 * The Hub refuses an expired token even for a public repository, so a request
 * that gets 401 is repeated without the token.  The refusal may be a passing
 * fault, so requests leave the token out for only a few minutes.
 */
#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/backoff.h"
#include "base/hub_options.h"
#include "base/mem.h"
#include "codec/url.h"
#include "runtime/secrets/validity.h"
#include "ufs/hub/hub.h"
#include "ufs/ufs_attempts.h"

#define LOG_MODULE "hf"
#include "runtime/report/log_job.h"

enum {
	MAX_WAIT_S = 300,
	ROUNDING_MS = 1000,   /* The Hub gives whole seconds. */
	FIRST_WAIT_MS = 2000, /* if the Hub names no time */
	LAST_WAIT_MS = 60000,
	HOLD_STEP_MS = 1000,
	TOKEN_RETRY_S = 180,
};

#define TOKEN_FIX     "run `hf auth login` or set HF_TOKEN, and mount again"
#define TOKEN_EXPIRED "the token has expired or was revoked; " TOKEN_FIX

void hub_hash(char out[HUB_HASH_SIZE], const char *text)
{
	uint8_t hash[SHA256_DIGEST_LENGTH];

	if (!SHA256((const uint8_t *)text, strlen(text), hash))
		abort();
	for (size_t i = 0; i < HUB_HASH_SIZE / 2; i++)
		snprintf(out + 2 * i, 3, "%02x", hash[i]);
}

static void on_wake(struct task *t)
{
	struct hub_op *op = container_of(t, struct hub_op, user.task);
	const hub_step_fn resume = op->resume;

	op->resume = NULL;
	http_call_note_progress(&op->http.call);
	if (op->cancelled)
		http_op_answer(&op->http, err_set(&op->http.call.err,
						  -ECANCELED, "cancelled"));
	else
		resume(op);
}

static bool hub_tries_token_first(const struct hub_mount *h)
{
	return h->authorization &&
	       (!h->token_refused ||
		llabs(time(NULL) - h->refused_at_s) >= TOKEN_RETRY_S);
}

struct hub_op *hub_op_new(struct ufs *u, const struct http_op_ops *ops,
			  struct ufs_req *req, ufs_done_fn done)
{
	struct hub_op *op = mem_alloc(sizeof(*op));

	op->hub = container_of(u, struct hub_mount, ufs);
	op->revision = op->hub->revision;
	op->user.loop = u->env.loop;
	op->user.wake = on_wake;
	op->user.alone = op->is_check =
		req->attempts && req->attempts != UFS_ATTEMPTS_USUAL;
	op->with_token = hub_tries_token_first(op->hub);
	list_init(&op->hold.link);
	list_init(&op->tree.link);
	http_op_init(&op->http, &op->hub->http, ops, req, done);
	return op;
}

void hub_op_free(struct http_op *http)
{
	struct hub_op *op = hub_op_of(&http->call);

	hub_cache_release(&op->user, !op->cancelled);
	text_close(&op->key);
	text_close(&op->cached);
	text_close(&op->next_url);
	free(op->list.dir);
	free(op);
}

void hub_op_wake(struct hub_op *op)
{
	list_remove(&op->tree.link);
	loop_post(op->user.loop, &op->user.task, on_wake);
}

static void hub_op_answer(struct hub_op *op)
{
	http_op_answer(&op->http, op->result);
}

void hub_op_answer_soon(struct hub_op *op, ssize_t result)
{
	op->result = result;
	op->resume = hub_op_answer;
	hub_tree_release(op);
	hub_op_wake(op);
}

void hub_cancel(struct ufs *u, struct ufs_req *req)
{
	struct http_op *http = req->state;
	struct hub_op *op;

	if (!http)
		return;
	op = hub_op_of(&http->call);
	op->cancelled = true;
	loop_timer_stop(&op->hold);
	if (!list_empty(&op->tree.link))
		hub_op_wake(op);
	else if (op->resume)
		hub_cache_interrupt(&op->user);
	else
		http_op_cancel(u, req);
}

/* ---- the request ---- */

void hub_op_set_url(struct hub_op *op, const char *url)
{
	text_clear(&op->http.url);
	text_add(&op->http.url, url);
	text_clear(&op->key);
	text_add(&op->key, op->hub->account);
	if (op->hub->listing_dir) /* The pages of other mounts are not saved. */
		text_add(&op->key, op->hub->listing_dir);
	text_add(&op->key, url);
}

void hub_op_build_url(struct hub_op *op, const char *base, const char *call,
		      const char *path)
{
	const char *const parts[] = { call, op->revision.commit,
				      op->hub->uri.folder, path };
	struct text url = { 0 };

	text_add(&url, base);
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		text_add(&url, parts[i][0] ? "/" : "");
		text_encode(&url, parts[i], strlen(parts[i]), true);
	}
	hub_op_set_url(op, url.at);
	text_close(&url);
}

enum hub_cache_result hub_op_look_up(struct hub_op *op, hub_step_fn again)
{
	const enum hub_cache_result result =
		hub_cache_get(&op->user, op->key.at, &op->cached);

	if (result == HUB_CACHE_WAIT)
		op->resume = again;
	return result;
}

bool hub_op_parse_page(const struct hub_op *op, const char *folder,
		       bool recursive, struct text *page)
{
	const char *top = op->hub->uri.folder;
	char *path = mem_printf("%s%s%s", top, top[0] && folder[0] ? "/" : "",
				folder);
	const bool ok =
		hub_page_parse(page, op->http.document.at, path, recursive);

	free(path);
	return ok && (!op->next_url.len ||
		      strcmp(op->next_url.at, op->http.url.at) != 0);
}

static bool hub_op_is_at_endpoint(const struct hub_op *op)
{
	return url_same_origin(op->http.call.req.url, op->hub->api_url);
}

static bool hub_op_may_send_token(const struct hub_op *op)
{
	return op->hub->authorization && !op->http.call.foreign &&
	       hub_op_is_at_endpoint(op);
}

/* A URL with a query may be signed, and then only for GET. */
bool hub_op_is_at_hub(const struct hub_op *op)
{
	const char *url = op->http.call.req.url;
	char call[sizeof("/resolve//") + HUB_COMMIT_LEN];

	snprintf(call, sizeof(call), "/resolve/%s/", op->revision.commit);
	return hub_op_is_at_endpoint(op) ||
	       (strstr(url, call) && !strchr(url, '?'));
}

/* Keeps the Hub's own words, unless they quote the token. */
static void hub_op_keep_message(struct hub_op *op, const char *message)
{
	const char *authorization = op->hub->authorization;

	if (authorization && strstr(message, authorization + strlen("Bearer ")))
		return;
	snprintf(op->error_message, sizeof(op->error_message), ": %s", message);
	for (char *at = op->error_message; *at; at++)
		if (*at < ' ' || *at > '~' || *at == '"')
			*at = '?';
}

static void hub_note_token(struct hub_mount *h, bool refused)
{
	if (refused)
		h->refused_at_s = time(NULL);
	if (h->token_refused == refused)
		return;
	h->token_refused = refused;
	validity_set(h, refused ? h->refused_at_s : 0, NOTICE_TOKEN,
		     "the token of %.100s (to renew it, " TOKEN_FIX ")",
		     h->name);
	if (refused)
		log_job_warn("reading without a token",
			     "the Hub refuses the token",
			     "error=\"%s: " TOKEN_EXPIRED "\"", h->name);
}

static void on_field(struct http_req *r, const char *name, const char *value)
{
	struct hub_op *op = container_of(r, struct hub_op, http.call.req);

	/* The refusal was a passing fault of the Hub. */
	if (op->hub->token_refused && op->with_token &&
	    hub_op_may_send_token(op) && r->answer.status >= 200 &&
	    r->answer.status <= 302)
		hub_note_token(op->hub, false);
	if (strcasecmp(name, "Link") == 0)
		hub_link_parse(&op->next_url, value, op->http.url.at);
	else if (strcasecmp(name, "RateLimit") == 0 && op->reset_s < 0)
		op->reset_s = hub_rate_limit_parse(value);
	else if (strcasecmp(name, "X-Error-Code") == 0)
		snprintf(op->error_code, sizeof(op->error_code), "%s", value);
	else if (strcasecmp(name, "X-Error-Message") == 0)
		hub_op_keep_message(op, value);
	else if (strcasecmp(name, "X-Repo-Commit") == 0)
		op->other_commit |= strcmp(value, op->revision.commit) != 0;
}

static uint64_t hub_now_ms(const struct hub_mount *h)
{
	return loop_clock_us(h->http.loop) / 1000;
}

/* Returns how much longer the rate limit lasts. */
static uint64_t hub_hold_ms(const struct hub_mount *h)
{
	const uint64_t now_ms = hub_now_ms(h);
	struct text value = { 0 };
	uint64_t until_ms = 0;

	if (hub_cache_get(NULL, h->account, &value) == HUB_CACHE_HIT)
		memcpy(&until_ms, value.at, sizeof(until_ms));
	text_close(&value);
	return until_ms > now_ms ? until_ms - now_ms : 0;
}

static void on_hold_over(struct timer *t)
{
	struct hub_op *op = container_of(t, struct hub_op, hold);

	http_client_note_hold(op->hub->http.client);
	http_call_note_progress(&op->http.call);
	hub_op_send(op);
}

static void hub_op_hold(struct hub_op *op, uint64_t ms)
{
	const int code = op->is_check ? -EAGAIN : -EIO;

	if (!op->is_check && op->held_ms < HUB_MAX_HELD_MS) {
		http_client_note_hold(op->hub->http.client);
		ms = ms < HOLD_STEP_MS ? ms : HOLD_STEP_MS;
		op->held_ms += ms;
		loop_timer_start(op->user.loop, &op->hold, ms, on_hold_over);
		return;
	}
	err_set(&op->http.call.err, code,
		"the Hub's rate limit (429) lasts another %" PRIu64 " s%s",
		(ms + 999) / 1000,
		op->with_token ? ""
			       : "; a mount with HF_TOKEN has a higher limit");
	hub_op_answer_soon(op, code);
}

void hub_op_send(struct hub_op *op)
{
	const bool at_hub = hub_op_is_at_hub(op);
	const uint64_t hold_ms =
		at_hub || op->n_limited ? hub_hold_ms(op->hub) : 0;
	struct http_call *c = &op->http.call;

	if (hold_ms) {
		hub_op_hold(op, hold_ms);
		return;
	}
	text_clear(&op->next_url);
	op->error_code[0] = op->error_message[0] = '\0';
	op->reset_s = -1;
	c->req.on_field = on_field;
	if (op->with_token && hub_op_is_at_endpoint(op))
		http_call_add(c, "Authorization", op->hub->authorization);
	http_call_add(c, "Accept-Encoding", "identity");
	http_call_send(c);
}

/* ---- error responses ---- */

static void on_rate_limit(struct hub_op *op)
{
	const int64_t retry_s = op->http.call.req.answer.retry_after_s;
	const int64_t asked_s = op->reset_s > retry_s ? op->reset_s : retry_s;
	const uint64_t left_ms = hub_hold_ms(op->hub);
	uint64_t ms = backoff_ms(op->n_limited++, FIRST_WAIT_MS, LAST_WAIT_MS);
	uint64_t until_ms;

	if (asked_s > 0)
		ms = (uint64_t)(asked_s < MAX_WAIT_S ? asked_s : MAX_WAIT_S) *
			     1000 +
		     ROUNDING_MS;
	until_ms = hub_now_ms(op->hub) + ms;
	if (ms > left_ms)
		hub_cache_put(op->hub->account, &until_ms, sizeof(until_ms));
	if (!left_ms)
		log_warn("waiting for the Hub's rate limit",
			 "storage=\"%s\" status=429 wait_s=%" PRIu64,
			 op->hub->name, ms / 1000);
	http_call_resend(&op->http.call);
}

/* Returns whether to send the request again, with or without the token. */
static bool hub_op_switch_token(struct hub_op *op)
{
	if (!hub_op_may_send_token(op))
		return false;
	if (op->with_token)
		hub_note_token(op->hub, true);
	if (op->tried_both)
		return false;
	op->tried_both = true;
	op->with_token = !op->with_token;
	return true;
}

/* A commit never changes, so a known name must not be reported as missing. */
static int hub_op_explain(const struct hub_op *op, int status, struct err *err)
{
	const struct hub_mount *h = op->hub;
	const char *url = op->http.call.req.url;
	const char *login =
		h->authorization
			? "check that the token may read it and has not expired"
			: "set HF_TOKEN or run `hf auth login`, and mount "
			  "again";

	if (status == 401 && h->authorization && !hub_op_is_at_endpoint(op))
		return err_set(
			err, -EACCES,
			"the endpoint redirects to %.*s, which does not get "
			"the token; if you trust that host, make it "
			"HF_ENDPOINT",
			(int)(url_path(url) - url), url);
	if (status == 401 && h->token_refused)
		return err_set(err, -EACCES, TOKEN_EXPIRED);
	if (strcmp(op->error_code, "GatedRepo") == 0)
		return err_set(err, -EACCES,
			       "the repository is gated; request access at %s, "
			       "then %s",
			       h->web_url, login);
	if (strcmp(op->error_code, "RevisionNotFound") == 0)
		return err_set(
			err, h->pinned ? -EIO : -ENOENT,
			"no such revision; mount a branch, tag or commit of "
			"%s, with %%2F for a slash in its name",
			h->web_url);
	if (strcmp(op->error_code, "EntryNotFound") == 0 && op->list.dir)
		return err_set(err, -ENOENT,
			       "no such folder in this commit; check the path");
	if (status == 401 || status == 403 || (status == 404 && !h->pinned) ||
	    strcmp(op->error_code, "RepoNotFound") == 0)
		return err_set(
			err, -EACCES,
			"the repository is private or does not exist; check "
			"its name%s, or %s",
			strcmp(h->uri.kind, "models") == 0
				? " (data sets begin with hf://datasets/)"
				: "",
			login);
	return err_set(err, -EIO, "the Hub has failed the request");
}

void hub_on_error(struct http_call *c)
{
	const int status = c->req.answer.status;
	struct hub_op *op = hub_op_of(c);
	int rv;

	if (http_call_follow(c))
		return;
	if (status == 429) {
		on_rate_limit(op);
		return;
	}
	if (status == 401 && hub_op_switch_token(op)) {
		http_call_resend(c);
		return;
	}
	rv = hub_op_explain(op, status, &c->err);
	err_set(&c->err, rv, "%s (%d%s)", c->err.msg, status,
		op->error_message);
	if (http_status_is_transient(status))
		http_call_retry(c);
	else
		http_call_end(c, rv);
}
