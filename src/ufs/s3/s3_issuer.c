#include "ufs/s3/s3_issuer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "codec/s3_sign.h"
#include "codec/text.h"
#include "runtime/config/textfile.h"
#include "runtime/loop/loop.h"
#include "ufs/http/http_client.h"
#include "ufs/s3/s3_process.h"

#define LOG_MODULE "s3"
#include "runtime/report/log.h"

enum {
	CONNECT_TIMEOUT_MS = 2000,
	STALL_S = 5,
	MAX_ANSWER = 64 << 10,
	MAX_TOKEN = 16 << 10,
	MAX_HEADERS = 4,
	PROCESS_POLL_MS = 20,
};

#define FORM  "application/x-www-form-urlencoded"
#define ROLES "/latest/meta-data/iam/security-credentials/"

struct s3_issuer {
	struct loop *loop;
	enum s3_issuer_kind kind;
	char *url, *token_file, *token, *role_arn, *session_name;
	char *region, *external_id, *duration;
	struct s3_keys keys;      /* to ask for a role with */
	struct s3_issuer *source; /* of those; NULL: they do not change */
	struct s3_signer *signer; /* of a role */
	s3_issued_fn issued;
	void *owner;

	struct login_process *process; /* if it is set, `http` is not */
	uint64_t process_seen;
	struct timer poll;

	struct http_client *http;
	struct http_req req;
	struct timer fail; /* what failed before anything was sent */
	struct err err;
	char *session; /* of a machine's metadata */
	struct text where, answer, body, fields[MAX_HEADERS];
	const char *headers[MAX_HEADERS + 1];
	unsigned step;
	bool sent; /* `req` is under way */
	bool closing;
};

static char *copy(const char *s)
{
	return s ? mem_str(s) : NULL;
}

static void on_source(void *owner, int code, struct s3_keys *keys,
		      const struct err *err);

struct s3_issuer *s3_issuer_new(const struct s3_issuer_config *c,
				s3_issued_fn issued, void *owner)
{
	struct s3_issuer *i = mem_alloc(sizeof(*i));
	struct s3_issuer_config source;

	i->loop = c->loop;
	i->kind = c->kind;
	i->url = copy(c->url);
	i->token_file = copy(c->token_file);
	i->token = copy(c->token);
	i->role_arn = copy(c->role_arn);
	i->session_name = copy(c->session_name);
	i->region = copy(c->region);
	i->external_id = copy(c->external_id);
	i->duration = copy(c->duration);
	s3_keys_copy(&i->keys, &c->keys);
	if (c->kind == S3_ROLE)
		i->signer = s3_signer_new();
	if (c->source) {
		source = *c->source;
		source.loop = c->loop;
		source.proxies = c->proxies;
		i->source = s3_issuer_new(&source, on_source, i);
	}
	i->issued = issued;
	i->owner = owner;
	list_init(&i->fail.link);
	list_init(&i->poll.link);
	if (c->kind == S3_PROCESS) {
		i->process = s3_process_open(c->command);
		return i;
	}
	i->http = http_client_new(&(struct http_config){
		.loop = c->loop,
		.ca_file = c->ca_file,
		.proxies = c->proxies,
		.max_in_flight = 1,
		.connect_timeout_ms = CONNECT_TIMEOUT_MS,
		.stall_s = STALL_S,
	});
	return i;
}

static void wipe_text(struct text *t)
{
	if (t->at)
		explicit_bzero(t->at, t->size);
	text_clear(t);
}

/* What one question leaves behind. */
static void forget(struct s3_issuer *i)
{
	unsigned k;

	s3_keys_wipe(&i->session);
	wipe_text(&i->answer);
	wipe_text(&i->body);
	for (k = 0; k < MAX_HEADERS; k++)
		wipe_text(&i->fields[k]);
}

static void destroy(struct s3_issuer *i)
{
	unsigned k;

	forget(i);
	loop_timer_stop(&i->fail);
	loop_timer_stop(&i->poll);
	if (i->process)
		login_process_close(i->process);
	else
		http_client_free(i->http);
	text_close(&i->where);
	text_close(&i->answer);
	text_close(&i->body);
	for (k = 0; k < MAX_HEADERS; k++)
		text_close(&i->fields[k]);
	s3_keys_wipe(&i->token);
	s3_keys_close(&i->keys);
	if (i->signer)
		s3_signer_free(i->signer);
	free(i->region);
	free(i->external_id);
	free(i->duration);
	free(i->url);
	free(i->token_file);
	free(i->role_arn);
	free(i->session_name);
	free(i);
}

void s3_issuer_free(struct s3_issuer *i)
{
	i->closing = true;
	if (i->source)
		s3_issuer_free(i->source);
	i->source = NULL;
	if (i->sent)
		http_cancel(&i->req); /* on_done() does the rest */
	else
		destroy(i);
}

static void tell(struct s3_issuer *i, int code, struct s3_keys *keys)
{
	forget(i);
	if (code)
		err_wrap(&i->err, code, "cannot get credentials from %s",
			 i->url);
	i->issued(i->owner, code, keys, &i->err);
}

static void on_fail(struct timer *t)
{
	struct s3_issuer *i = container_of(t, struct s3_issuer, fail);

	tell(i, i->err.code, NULL);
}

static void fail_later(struct s3_issuer *i)
{
	loop_timer_start(i->loop, &i->fail, 0, on_fail);
}

/* The token that lies in a file, its first line: wipe it. */
static char *read_token(struct s3_issuer *i)
{
	struct textfile f;
	char *line, *token = NULL;

	if (textfile_open(&f, i->token_file, MAX_TOKEN, &i->err)) {
		i->err.code = -EAGAIN; /* somebody may be about to write it */
		return NULL;
	}
	line = textfile_line(&f);
	if (line)
		line = textfile_trim(line);
	if (line && textfile_has_comment(line))
		log_warn("a secret may include a comment",
			 "file=%s line=1 why=\"" TEXTFILE_COMMENT "\"",
			 i->token_file);
	if (line && line[0])
		token = mem_str(line);
	else
		err_set(&i->err, -EAGAIN, "%s: the token file is empty",
			i->token_file);
	textfile_close(&f);
	return token;
}

static bool on_body(struct http_req *req, const void *data, size_t len)
{
	struct s3_issuer *i = container_of(req, struct s3_issuer, req);

	if (i->answer.len + len > MAX_ANSWER)
		return false;
	text_addn(&i->answer, data, len);
	return true;
}

static void add_header(struct s3_issuer *i, const char *name, const char *value)
{
	unsigned n = 0;

	while (i->headers[n])
		n++;
	text_clear(&i->fields[n]);
	text_addf(&i->fields[n], "%s: %s", name, value);
	i->headers[n] = i->fields[n].at;
}

static void on_done(struct http_req *req, int rv);

static void begin(struct s3_issuer *i, const char *method, const char *path)
{
	text_clear(&i->where);
	text_addf(&i->where, "%s%s", i->url, path);
	text_clear(&i->answer);
	memset(i->headers, 0, sizeof(i->headers));
	i->req.method = method;
	i->req.direct = i->kind == S3_CONTAINER || i->kind == S3_INSTANCE;
	i->req.url = i->where.at;
	i->req.headers = i->headers;
	i->req.body = NULL;
	i->req.body_len = 0;
	i->req.on_body = on_body;
	i->req.done = on_done;
}

static void submit(struct s3_issuer *i)
{
	i->sent = true;
	http_submit(i->http, &i->req);
}

/* Nothing if there is no value. */
static void add_param(struct text *t, const char *name, const char *value)
{
	if (!value)
		return;
	text_addf(t, "&%s=", name);
	text_encode(t, value, strlen(value), false);
}

static void begin_role(struct s3_issuer *i, const char *action)
{
	text_clear(&i->body);
	text_addf(&i->body, "Action=%s&Version=2011-06-15", action);
	add_param(&i->body, "RoleArn", i->role_arn);
	add_param(&i->body, "RoleSessionName",
		  i->session_name ? i->session_name : "acached");
}

static void ask_web_identity(struct s3_issuer *i)
{
	char *token = read_token(i);

	if (!token) {
		fail_later(i);
		return;
	}
	begin_role(i, "AssumeRoleWithWebIdentity");
	add_param(&i->body, "WebIdentityToken", token);
	s3_keys_wipe(&token);
	begin(i, "POST", "/");
	add_header(i, "Content-Type", FORM);
	i->req.body = i->body.at;
	i->req.body_len = i->body.len;
	submit(i);
}

/* As HTTP sends it: without the port that is the usual one. */
static char *host_of(const char *url)
{
	const bool tls = strncmp(url, "https", 5) == 0;
	const char *host = strstr(url, "://") + 3, *port;
	size_t len = strcspn(host, "/");

	port = tls ? ":443" : ":80";
	if (len > strlen(port) &&
	    strncmp(host + len - strlen(port), port, strlen(port)) == 0)
		len -= strlen(port);
	return mem_strn(host, len);
}

static void sign_role(struct s3_issuer *i, const struct s3_keys *keys)
{
	char *host = host_of(i->url), payload[S3_SHA256_HEX + 1];
	char date[S3_DATE_LEN + 1];
	const char *path = strchr(strstr(i->url, "://") + 3, '/');
	char *full = mem_printf("%s/", path ? path : "");
	struct s3_header headers[] = {
		{ "Host", host },
		{ "Content-Type", FORM },
		{ "X-Amz-Date", date },
		{ "X-Amz-Security-Token", keys->session_token },
	};
	const struct s3_scope scope = { keys->access_key, keys->secret_key,
					i->region, "sts" };
	struct text value = { 0 };

	s3_date(date, time(NULL));
	s3_payload(i->signer, i->body.at, i->body.len, payload);
	s3_sign(i->signer, &scope,
		&(struct s3_signed_head){
			.method = "POST",
			.path = full,
			.query = "",
			.headers = headers,
			.n_headers = keys->session_token ? 4 : 3,
			.payload = payload,
			.date = date,
		},
		&value);
	add_header(i, "X-Amz-Date", date);
	if (keys->session_token)
		add_header(i, "X-Amz-Security-Token", keys->session_token);
	add_header(i, "Authorization", value.at);
	text_close(&value);
	free(full);
	free(host);
}

static void ask_role(struct s3_issuer *i, const struct s3_keys *keys)
{
	begin_role(i, "AssumeRole");
	add_param(&i->body, "ExternalId", i->external_id);
	add_param(&i->body, "DurationSeconds", i->duration);
	begin(i, "POST", "/");
	add_header(i, "Content-Type", FORM);
	sign_role(i, keys);
	i->req.body = i->body.at;
	i->req.body_len = i->body.len;
	submit(i);
}

/* The keys that a role is asked for with. */
static void on_source(void *owner, int code, struct s3_keys *keys,
		      const struct err *err)
{
	struct s3_issuer *i = owner;

	if (code) {
		i->err = *err;
		tell(i, code, NULL);
		return;
	}
	ask_role(i, keys);
	s3_keys_close(keys);
}

static void ask_container(struct s3_issuer *i)
{
	char *token = NULL;

	if (i->token_file) {
		token = read_token(i);
		if (!token) {
			fail_later(i);
			return;
		}
	} else if (i->token) {
		token = mem_str(i->token);
	}
	begin(i, "GET", "");
	if (token)
		add_header(i, "Authorization", token);
	s3_keys_wipe(&token);
	submit(i);
}

/* A session, the name of the role, its keys. */
static void ask_instance(struct s3_issuer *i)
{
	struct text path = { 0 };

	if (i->step == 0) {
		begin(i, "PUT", "/latest/api/token");
		add_header(i, "X-aws-ec2-metadata-token-ttl-seconds", "21600");
	} else {
		text_add(&path, ROLES);
		if (i->step == 2)
			text_encode(&path, i->answer.at,
				    strcspn(i->answer.at, "\r\n"), false);
		begin(i, "GET", path.at);
		add_header(i, "X-aws-ec2-metadata-token", i->session);
		text_close(&path);
	}
	submit(i);
}

/* Goes on if there is more to ask. */
static bool next_step(struct s3_issuer *i)
{
	if (i->kind != S3_INSTANCE || i->step == 2 || !i->answer.len)
		return false;
	if (i->step == 0)
		i->session =
			mem_strn(i->answer.at, strcspn(i->answer.at, "\r\n"));
	i->step++;
	ask_instance(i);
	return true;
}

/* Whether what was refused with this code may be given later: the security
 * token service says so with a status of 400. */
static bool code_passes(const char *code, size_t len)
{
	static const char *const codes[] = {
		"Throttling",
		"ThrottlingException",
		"ThrottledException",
		"RequestThrottled",
		"RequestThrottledException",
		"TooManyRequestsException",
		"RequestLimitExceeded",
		"SlowDown",
		"PriorRequestNotComplete",
		"RequestTimeout",
		"IDPCommunicationError", /* it cannot reach who made the token
					  */
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(codes); i++)
		if (strlen(codes[i]) == len &&
		    strncmp(codes[i], code, len) == 0)
			return true;
	return false;
}

/* Its answer may quote what it was given, a code may not. */
static int refusal(struct s3_issuer *i, int status)
{
	bool passes = status == 429 || status >= 500;
	const char *at, *code;
	int len;

	at = i->answer.len ? strstr(i->answer.at, "<Code>") : NULL;
	code = at ? at + strlen("<Code>") : "";
	len = (int)strspn(code, "abcdefghijklmnopqrstuvwxyz"
				"ABCDEFGHIJKLMNOPQRSTUVWXYZ");
	passes |= code_passes(code, (size_t)len);
	return err_set(&i->err, passes ? -EAGAIN : -EACCES, "%d%s%.*s", status,
		       len ? " " : "", len, code);
}

static int take_keys(struct s3_issuer *i, struct s3_keys *keys)
{
	int rv = !i->answer.len ? -EBADMSG
		 : i->kind == S3_WEB_IDENTITY || i->kind == S3_ROLE
			 ? s3_keys_from_xml(keys, i->answer.at)
			 : s3_keys_from_json(keys, i->answer.at);

	if (rv)
		return err_set(&i->err, -EACCES,
			       "the response contains no credentials");
	return 0;
}

static void on_done(struct http_req *req, int rv)
{
	struct s3_issuer *i = container_of(req, struct s3_issuer, req);
	int status = req->answer.status;
	struct s3_keys keys = { 0 };
	int code;

	i->sent = false;
	if (i->closing) {
		destroy(i);
		return;
	}
	if (rv)
		code = err_set(&i->err, -EAGAIN, "%s%s", req->error,
			       req->advice);
	else if (status < 200 || status >= 300)
		code = refusal(i, status);
	else if (next_step(i))
		return;
	else
		code = take_keys(i, &keys);
	tell(i, code, &keys);
}

static void on_poll(struct timer *t)
{
	struct s3_issuer *i = container_of(t, struct s3_issuer, poll);
	struct s3_keys keys = { 0 };
	const int code =
		s3_process_poll(i->process, &i->process_seen, &keys, &i->err);

	if (code == -EINPROGRESS)
		loop_timer_start(i->loop, t, PROCESS_POLL_MS, on_poll);
	else
		i->issued(i->owner, code, &keys, &i->err);
}

void s3_issuer_ask(struct s3_issuer *i)
{
	i->step = 0;
	i->err = (struct err){ 0 };
	switch (i->kind) {
	case S3_WEB_IDENTITY:
		ask_web_identity(i);
		break;
	case S3_ROLE:
		if (i->source)
			s3_issuer_ask(i->source);
		else
			ask_role(i, &i->keys);
		break;
	case S3_PROCESS:
		loop_timer_start(i->loop, &i->poll, 0, on_poll);
		break;
	case S3_CONTAINER:
		ask_container(i);
		break;
	case S3_INSTANCE:
		ask_instance(i);
		break;
	}
}
