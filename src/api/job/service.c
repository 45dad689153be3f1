/*
 * Starts a job's gateway, and decides which requests it admits.
 *
 * The gateway acts with the user's credentials, so the client's socket must
 * belong to the same account.  That account may also run a browser or fetch
 * URLs from a data set.  So a mere URL never gets the credentials: an unsigned
 * request stays unsigned, and a presigned one must have a valid signature.
 */
#include "api/job/service.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "api/job/job.h"
#include "api/request/users.h"
#include "http/peer_account.h"
#include "runtime/memory/job_page.h"

#define LOG_MODULE "api"
#include "runtime/report/log_job.h"
#include "runtime/system/io.h"

struct job_gateway {
	struct api *api;
	struct job_shared *shared;
	struct job_bucket *buckets;
	struct s3_signer *signer;
};

bool job_is_among(const char *name, const char *words)
{
	const size_t len = strlen(name);

	for (const char *end; (end = strchr(words, ' ')); words = end + 1)
		if ((size_t)(end - words) == len &&
		    strncasecmp(words, name, len) == 0)
			return true;
	return false;
}

bool job_is_signature_argument(const char *name)
{
	return job_is_among(name, "X-Amz-Algorithm X-Amz-Credential X-Amz-Date "
				  "X-Amz-Expires X-Amz-SignedHeaders "
				  "X-Amz-Signature X-Amz-Security-Token "
				  "X-Amz-Content-Sha256 AWSAccessKeyId ");
}

bool job_has_arguments(const struct job_request *j)
{
	for (const struct http_pair *p = j->s3.base.head.arguments; p->name;
	     p++)
		if (strcmp(p->name, "x-id") != 0 &&
		    !job_is_signature_argument(p->name))
			return true;
	return false;
}

/* ---- the storage's headers ---- */

bool job_next_header(schema_bytes *headers, struct http_pair *out)
{
	const char *at = headers->ptr;
	const size_t len = headers->len;
	const size_t value = len ? strnlen(at, len) + 1 : 0;
	const size_t end =
		value < len ? value + strnlen(at + value, len - value) : len;

	if (end == len)
		return false;
	*out = (struct http_pair){ at, at + value };
	*headers = (schema_bytes){ at + end + 1, len - end - 1 };
	return true;
}

const char *job_find_header(schema_bytes headers, const char *name)
{
	for (struct http_pair p; job_next_header(&headers, &p);)
		if (strcasecmp(p.name, name) == 0)
			return p.value;
	return "";
}

/* The HTTP server omits headers with empty values. */
void job_repeat_header(struct job_request *j, const struct http_pair *p)
{
	api_response_header(&j->s3.base, p->name, "%s",
			    p->value[0] ? p->value : " ");
}

/* ---- admitting a request ---- */

/* `acached run` shows this line to the user (cli/run/keeper/log_watch.c). */
static void job_warn_once(atomic_bool *is_logged, const char *why)
{
	if (!atomic_exchange(is_logged, true))
		log_job_warn("an S3 client cannot use the gateway",
			     "unsupported S3 client", "error=\"%s\"", why);
}

void job_s3_on_tls(void)
{
	static atomic_bool is_logged;

	job_warn_once(&is_logged,
		      "it speaks TLS, but AWS_ENDPOINT_URL_S3 is plain HTTP; "
		      "if it is the AWS CLI with its CRT client, run `aws "
		      "configure set s3.preferred_transfer_client classic`");
}

static int job_check_client(struct job_request *j, struct http_exchange *ex)
{
	const char *host = api_request_header(&j->s3.base, "Host");
	uid_t uid;
	const int rv = http_peer_account(ex, &uid);
	char name[16];

	if (rv == -EACCES || (!rv && uid != geteuid()))
		return s3_refuse(&j->s3, S3_AccessDenied,
				 "this gateway serves only the account that "
				 "has started `acached run --s3`");
	if (rv)
		return s3_refuse(&j->s3, S3_AccessDenied,
				 "cannot find the client's account with "
				 "sock_diag(7): %s; load the kernel module "
				 "tcp_diag, or omit --s3",
				 err_text(rv));
	snprintf(name, sizeof(name), "%s", host ? host : "");
	name[strcspn(name, ":")] = '\0';
	if (!job_is_among(name, "127.0.0.1 localhost ") ||
	    api_request_header(&j->s3.base, "Origin"))
		return s3_refuse(&j->s3, S3_AccessDenied,
				 "this gateway serves no web pages or other "
				 "host names; send path-style requests to "
				 "$AWS_ENDPOINT_URL_S3");
	return 0;
}

/* The response cannot name the setting, since clients match its wording. */
static void job_note_old_signature(const struct api_request *req)
{
	static atomic_bool is_logged;
	const char *value = api_request_header(req, "Authorization");

	if ((value && strncmp(value, "AWS ", strlen("AWS ")) == 0) ||
	    api_request_argument(req, "AWSAccessKeyId"))
		job_warn_once(
			&is_logged,
			"it uses Signature Version 2; set signature_version = "
			"s3v4 in its profile or Config");
}

static int job_parse_signature(struct job_request *j)
{
	struct api_request *req = &j->s3.base;
	enum s3_error error;

	j->is_signed = api_request_header(req, "Authorization") != NULL;
	for (const struct http_pair *p = req->head.arguments; p->name; p++)
		j->is_signed |= job_is_signature_argument(p->name);
	j->s3.payload = api_request_header(req, "x-amz-content-sha256");
	if (!j->is_signed)
		return 0;
	error = s3_signature_parse(&j->s3.auth, &req->head, time(NULL),
				   &req->err);
	j->s3.payload = j->s3.auth.payload;
	if (!error)
		return 0;
	job_note_old_signature(req);
	return s3_refuse(&j->s3, error, "%s", req->err.msg);
}

/* The name may become a part of the server's host name. */
static bool job_is_bucket_name(const char *name)
{
	for (const char *c = name; *c; c++)
		if (!isalnum((unsigned char)*c) &&
		    (c == name || !strchr(".-_", *c)))
			return false;
	return name[0] != '\0';
}

static int job_find_bucket(struct job_gateway *g, struct job_request *j)
{
	const char *name = j->s3.at.bucket;
	const struct ufs_env env = { .loop = g->api->loop,
				     .options = g->shared->options,
				     .n_options = g->shared->n_driver_options };
	struct s3_relay *relay;
	struct job_bucket *b;
	struct err err;

	if (j->s3.base.head.path[1] && !job_is_bucket_name(name))
		return s3_refuse(&j->s3, S3_InvalidBucketName,
				 "\"%s\" is not a valid bucket name", name);
	for (j->bucket = g->buckets; j->bucket; j->bucket = j->bucket->next)
		if (strcmp(j->bucket->name, name) == 0)
			return 0;
	if (s3_relay_open(&relay, &env, name, &err))
		return s3_refuse(&j->s3, S3_InvalidRequest, "%s", err.msg);
	b = mem_alloc(sizeof(*b));
	b->next = g->buckets;
	b->name = mem_str(name);
	b->relay = relay;
	ufs_identity_init(&b->identity,
			  api_request_printf(&j->s3.base, "s3://%s", name),
			  env.options, env.n_options);
	list_init(&b->mounting);
	j->bucket = g->buckets = b;
	return 0;
}

/* Each process may have other temporary keys for the same identity, so their
 * signatures cannot be verified. */
static int job_check_signature(struct job_request *j, const struct s3_keys *own)
{
	struct s3_request *s = &j->s3;

	if (own && strcmp(own->access_key, s->auth.access_key) == 0)
		return s3_signature_verify(&s->auth, &s->base.head, j->signer,
					   own->secret_key)
			       ? 0
			       : s3_refuse(s, S3_SignatureDoesNotMatch,
					   "the signature does not match the "
					   "request; check the secret key");
	if (s->auth.presigned)
		return s3_refuse(s, S3_AccessDenied,
				 "`acached run` has other keys than this URL; "
				 "presign it for the storage's own endpoint");
	if (j->shared->any_key || s3_header(s, "x-amz-security-token"))
		return 0;
	j->shared->report->counts[JOB_S3_OTHER_KEYS]++;
	return s3_refuse(s, S3_AccessDenied,
			 "the request is signed with another access key than "
			 "`acached run` has, so it may be meant for another "
			 "storage; give this client its own endpoint, or add "
			 "--s3-any-key to send it to the job's storage with "
			 "the job's key");
}

static void job_on_keys(struct s3_keys_wait *w, int code, const struct err *err)
{
	static const struct user reader = { .name = "job",
					    .rights = USER_READ };
	struct job_request *j = container_of(w, struct job_request, keys_wait);
	const struct s3_keys *own =
		code ? NULL
		     : s3_credentials_keys(
			       s3_relay_credentials(j->bucket->relay));

	j->s3.base.user = &reader;
	if (!j->is_signed && (code || own || job_view_of(j))) {
		job_forward(j); /* The cache has been filled with keys. */
	} else if (code) {
		s3_fail(&j->s3,
			code == -EAGAIN ? S3_ServiceUnavailable
					: S3_AccessDenied,
			"`acached run` has no credentials: %s", err->msg);
	} else if (j->is_signed && job_check_signature(j, own)) {
		s3_fail_code(&j->s3, -EBADMSG);
	} else {
		if (own)
			s3_keys_copy(&j->keys, own);
		job_read_or_forward(j);
	}
}

static void job_request_close(struct api_request *req)
{
	s3_keys_close(&job_of(req)->keys);
}

static void job_serve(void *state, struct http_exchange *ex)
{
	static const struct api_request_kind kind = {
		.service = &job_s3_service,
		.size = sizeof(struct job_request),
		.close = job_request_close,
		.sent = job_ahead_note_sent,
	};
	struct job_gateway *g = state;
	struct job_request *j = api_request_begin(g->api, ex, &kind);
	const char *path = j->s3.base.head.path + 1;
	const size_t len = strcspn(path, "/");
	struct s3_credentials *credentials;

	/* The HTTP server must add none of its own. */
	api_response_header(&j->s3.base, "Cache-Control", "%s", "");
	api_response_header(&j->s3.base, "X-Content-Type-Options", "%s", "");
	j->shared = g->shared;
	j->signer = g->signer;
	j->listed.connection = http_connection_id(ex);
	j->s3.at.bucket = api_request_own(&j->s3.base, mem_strn(path, len));
	j->s3.at.key = path + len + (path[len] == '/');
	if (job_check_client(j, ex) || job_parse_signature(j) ||
	    job_find_bucket(g, j) || !j->bucket) {
		s3_fail_code(&j->s3, -EBADMSG);
		return;
	}
	credentials = s3_relay_credentials(j->bucket->relay);
	j->keys_wait.done = job_on_keys;
	if (s3_credentials_ready(credentials))
		job_on_keys(&j->keys_wait, 0, &j->s3.base.err);
	else
		s3_credentials_wait(credentials, &j->keys_wait);
}

/* ---- starting ---- */

static const char *job_next_word(char **rest)
{
	char *word = strsep(rest, " ");

	if (word)
		word[text_decode(word, strlen(word), false)] = '\0';
	return word ? word : "/";
}

static void job_read_option(struct job_shared *s, char **rest)
{
	const char *key = job_next_word(rest);
	const bool is_own = job_is_among(key, JOB_S3_PRELOAD_OPTION
					 " " JOB_S3_REQUESTS_OPTION " ");
	const unsigned at = is_own ? s->n_options : s->n_driver_options++;
	struct ufs_option *o;

	o = s->options = mem_resize(s->options, s->n_options + 1, sizeof(*o));
	memmove(o + at + 1, o + at, (s->n_options++ - at) * sizeof(*o));
	o[at] = (struct ufs_option){ key, job_next_word(rest) };
}

static void job_read_variable(struct job_shared *s)
{
	char *rest = s->words = mem_str(getenv(JOB_S3_VARIABLE));
	const char *age = job_next_word(&rest);

	s->immutable = strcmp(age, "immutable") == 0;
	s->max_age_ms = s->immutable ? UINT64_MAX : strtoull(age, NULL, 10);
	s->any_key = strcmp(job_next_word(&rest), "any") == 0;
	while (rest) {
		const char *mode = job_next_word(&rest);
		struct job_view *v;

		if (strcmp(mode, "option") == 0) {
			job_read_option(s, &rest);
			continue;
		}
		s->views = mem_resize(s->views, s->n_views + 1, sizeof(*v));
		v = &s->views[s->n_views++];
		v->writable = strncmp(mode, "rw", 2) == 0;
		v->has_options = strchr(mode, '+') != NULL;
		v->bucket = job_next_word(&rest);
		v->prefix = job_next_word(&rest) + 1;
		v->path = job_next_word(&rest);
	}
}

static int job_write_port(const struct role_env *env, const struct http *server,
			  struct err *err)
{
	const uint64_t port =
		strtoul(strrchr(http_address(server), ':') + 1, NULL, 10);
	char *path = mem_printf("%s/" JOB_S3_PORT_FILE, env->dir);
	const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	const int rv = fd < 0 ? -errno : io_write(fd, &port, sizeof(port));

	if (rv)
		err_set(err, rv, "%s: %s", path, err_text(rv));
	if (fd >= 0)
		close(fd);
	free(path);
	return rv;
}

static void *job_share(void *first, struct api *api)
{
	struct job_gateway *g = mem_alloc(sizeof(*g));

	g->api = api;
	g->shared = first ? ((struct job_gateway *)first)->shared
			  : mem_alloc(sizeof(*g->shared));
	g->signer = s3_signer_new();
	return g;
}

static void *job_open(struct api *api, const struct http *server,
		      struct err *err)
{
	struct job_s3_report *report = job_page_at(JOB_PAGE_S3);
	struct job_gateway *g;

	if (job_write_port(api->env, server, err))
		return NULL;
	report->filling = 0;
	g = job_share(NULL, api);
	g->shared->report = report;
	g->shared->known = job_known_new();
	g->shared->ahead = job_ahead_new();
	g->shared->pool = job_pool_open(api->env->state_dir);
	job_read_variable(g->shared);
	return g;
}

const struct api_service job_s3_service = {
	.name = "s3",
	.route = "GET, HEAD, PUT, POST, DELETE /",
	.open = job_open,
	.share = job_share,
	.serve = job_serve,
};
