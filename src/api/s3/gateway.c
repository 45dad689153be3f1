/*
 * Authenticates S3 requests and dispatches them to their operations.
 *
 * The steps are: take the bucket and key from the host and path; parse the
 * signature, look up its user, and verify it; check that the user has the right
 * that the operation needs; check that the bucket exists; run the operation.
 *
 * An unauthenticated client gets no information, not even whether an operation
 * is supported.
 */
#include "api/s3/gateway.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "api/request/attempts.h"
#include "api/request/users.h"
#include "api/s3/expiry.h"
#include "api/s3/routes.h"
#include "base/crc32c.h"
#include "runtime/secrets/secret.h"

/* ---- helpers for operations ---- */

void *s3_state(struct s3_request *s, size_t size)
{
	s->state = api_request_own(&s->base, mem_alloc(size));
	return s->state;
}

const char *s3_header(const struct s3_request *s, const char *name)
{
	const char *value = api_request_header(&s->base, name);
	const struct http_pair *p;

	if (value || strncasecmp(name, "x-amz-", 6) != 0)
		return value;
	for (p = s->base.head.arguments; p->name; p++)
		if (strcasecmp(p->name, name) == 0)
			return p->value;
	return NULL;
}

static struct s3_signer *signer_of(struct s3_request *s)
{
	const char *key = s->auth.access_key;
	struct s3_signer **signer =
		&s->gateway->signers[crc32c(0, key, strlen(key)) %
				     ARRAY_SIZE(s->gateway->signers)];

	if (!*signer)
		*signer = s3_signer_new();
	return *signer;
}

bool s3_chunk_is_signed(struct s3_request *s, const unsigned char *sha256,
			const char *signature)
{
	return s3_signature_verify_chunk(&s->auth, signer_of(s),
					 s->base.user->secret, false, sha256,
					 signature);
}

bool s3_trailer_is_signed(struct s3_request *s, const unsigned char *sha256,
			  const char *signature)
{
	return s3_signature_verify_chunk(&s->auth, signer_of(s),
					 s->base.user->secret, true, sha256,
					 signature);
}

/* ---- dispatching a request ---- */

static void on_located(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);

	req->path = s->at.path;
	if (code)
		s3_fail_code(s, code);
	else
		s->operation->serve(s);
}

static void dispatch_request(struct s3_request *s)
{
	const struct s3_operation *o = s->operation;
	const char *version = api_request_argument(&s->base, "versionId");
	struct api_request *req = &s->base;

	if (!o)
		s3_fail(s, S3_NotImplemented,
			"acached does not support %s on %s with %s; "
			"doc/reference/s3-gateway.md lists the supported S3 "
			"operations",
			req->head.method,
			s->at.key[0]      ? "an object"
			: s->at.bucket[0] ? "a bucket"
					  : "the service",
			s3_route_arguments(s));
	else if (!(req->user->rights & (o->changes ? USER_WRITE : USER_READ)))
		s3_fail(s, S3_AccessDenied,
			"user %s does not have the \"%s\" right; grant it with "
			"`acached admin user`",
			req->user->name, o->changes ? "write" : "read");
	else if (version && strcmp(version, "null") != 0)
		s3_fail(s, S3_NoSuchVersion,
			"object versioning is not supported; omit versionId");
	else if (o->target == S3_SERVICE)
		o->serve(s);
	else
		s3_locate(s, s->at.bucket, s->at.key, &s->at, on_located);
}

static void gateway_refuse_keys(struct s3_request *s, enum s3_error error,
				const char *why)
{
	const int rv = attempts_check_source(&s->base);

	if (attempts_note_failure(&s->base, s->auth.access_key) || rv)
		s3_fail_code(s, ERR_THROTTLED);
	else
		s3_fail(s, error, "%s", why);
}

static void on_user(struct api_request *req, int code, const struct user *user)
{
	struct s3_request *s = s3_of(req);

	if (!code)
		code = attempts_check(req, s->auth.access_key, user->secret);
	if (code == -ENOENT) {
		gateway_refuse_keys(
			s, S3_InvalidAccessKeyId,
			"no user has this access key; create a user with "
			"`acached admin user add NAME`");
	} else if (code) {
		s3_fail_code(s, code);
	} else if (!s3_signature_verify(&s->auth, &req->head, signer_of(s),
					user->secret)) {
		gateway_refuse_keys(
			s, S3_SignatureDoesNotMatch,
			"the signature does not match the request; check the "
			"secret key, and that no proxy changes the path or a "
			"signed header such as Host");
	} else if (attempts_check(req, s->auth.access_key, user->secret)) {
		s3_fail_code(s, ERR_THROTTLED);
	} else {
		attempts_note_success(req, s->auth.access_key);
		req->user = user;
		s->payload = s->auth.payload;
		dispatch_request(s);
	}
}

/* Returns the length of BUCKET in "BUCKET.DOMAIN:PORT", or 0 for other
 * hosts. */
static size_t bucket_in_host(const char *host, const char *domain)
{
	const size_t len = strcspn(host, ":"), tail = strlen(domain) + 1;

	if (len <= tail || host[len - tail] != '.' ||
	    strncasecmp(host + len - tail + 1, domain, tail - 1) != 0)
		return 0;
	return len - tail;
}

static void request_split(struct s3_request *s)
{
	const char *domain = s->gateway->domain, *path = s->base.head.path + 1;
	const char *bucket =
		domain[0] ? api_request_header(&s->base, "Host") : NULL;
	size_t len = bucket ? bucket_in_host(bucket, domain) : 0;

	s->at.key = path;
	if (!len) {
		bucket = path;
		len = strcspn(path, "/");
		s->at.key += len + (path[len] == '/');
	}
	s->at.bucket = api_request_own(&s->base, mem_strn(bucket, len));
}

static void request_close(struct api_request *req)
{
	struct s3_request *s = s3_of(req);

	if (s->close)
		s->close(s);
}

static void gateway_serve(void *state, struct http_exchange *ex)
{
	static const struct api_request_kind kind = {
		.service = &s3_service,
		.size = sizeof(struct s3_request),
		.close = request_close,
	};
	struct s3_gateway *f = state;
	struct s3_request *s = api_request_begin(f->api, ex, &kind);
	uint64_t id = f->requests++;
	struct api_request *req = &s->base;
	enum s3_error error;
	size_t i;

	s->gateway = f;
	for (i = sizeof(s->request_id) - 1; i--; id >>= 4)
		s->request_id[i] = "0123456789ABCDEF"[id & 15];
	api_response_header(req, "x-amz-request-id", "%s", s->request_id);
	request_split(s);
	s->operation = s3_route(s);
	if (s->operation) {
		req->operation = s->operation->name;
		req->changes = s->operation->changes;
	}
	error = s3_signature_parse(&s->auth, &req->head, time(NULL), &req->err);
	if (s->auth.access_key[0])
		req->claimed = s->auth.access_key;
	if (error)
		s3_fail(s, error, "%s", req->err.msg);
	else
		users_find(req, USERS_BY_KEY, s->auth.access_key, on_user);
}

static void *gateway_share(void *, struct api *api)
{
	struct s3_gateway *gateway = mem_alloc(sizeof(*gateway));

	secret_random(&gateway->requests, sizeof(gateway->requests));
	gateway->api = api;
	gateway->domain = api->env->config->api_s3_domain;
	return gateway;
}

static void *gateway_open(struct api *api, const struct http *, struct err *)
{
	s3_expiry_start(api);
	return gateway_share(NULL, api);
}

const struct api_service s3_service = {
	.name = "s3",
	.route = "GET, HEAD, PUT, POST, DELETE /",
	.open = gateway_open,
	.share = gateway_share,
	.serve = gateway_serve,
};
