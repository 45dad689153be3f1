/*
 * The way of a request to its operation.
 *
 * When all goes well: bucket and key are taken from its host and path, its
 * signature is read, its user found and the signature verified; the user has
 * the right that the operation wants, the bucket is there, and the operation
 * serves.
 *
 * Who is not known learns nothing, not even whether an operation exists.
 */
#include "api/s3/face.h"

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <sys/random.h>

#include "api/s3/expiry.h"
#include "api/s3/routes.h"
#include "api/visit/users.h"
#include "base/crc32c.h"

/* ---- for operations ---- */

void *s3_state(struct s3_visit *s, size_t size)
{
	s->state = visit_own(&s->v, mem_alloc(size));
	return s->state;
}

const char *s3_header(const struct s3_visit *s, const char *name)
{
	const char *value = visit_header(&s->v, name);
	const struct http_pair *p;

	if (value || strncasecmp(name, "x-amz-", 6) != 0)
		return value;
	for (p = s->v.head.arguments; p->name; p++)
		if (strcasecmp(p->name, name) == 0)
			return p->value;
	return NULL;
}

static struct s3_signer *signer_of(struct s3_visit *s)
{
	const char *key = s->claim.access_key;
	struct s3_signer **signer =
		&s->face->signers[crc32c(0, key, strlen(key)) %
				  ARRAY_SIZE(s->face->signers)];

	if (!*signer)
		*signer = s3_signer_new();
	return *signer;
}

bool s3_chunk_is_signed(struct s3_visit *s, const unsigned char *sha256,
			const char *signature)
{
	return s3_claim_goes_on(&s->claim, signer_of(s), s->v.user->secret,
				false, sha256, signature);
}

bool s3_trailer_is_signed(struct s3_visit *s, const unsigned char *sha256,
			  const char *signature)
{
	return s3_claim_goes_on(&s->claim, signer_of(s), s->v.user->secret,
				true, sha256, signature);
}

/* ---- a request ---- */

static void on_located(struct visit *v, int code)
{
	struct s3_visit *s = s3_of(v);

	v->path = s->at.path;
	if (code)
		s3_fail_code(s, code);
	else
		s->operation->serve(s);
}

static void request_admitted(struct s3_visit *s)
{
	const struct s3_operation *o = s->operation;
	const char *version = visit_argument(&s->v, "versionId");
	struct visit *v = &s->v;

	if (!o)
		s3_fail(s, S3_NotImplemented,
			"acached has no operation of S3 for %s on %s with %s; "
			"its doc/s3-gateway.md lists those that it has",
			v->head.method,
			s->at.key[0]      ? "an object"
			: s->at.bucket[0] ? "a bucket"
					  : "the service",
			s3_route_arguments(s));
	else if (!(v->user->rights & (o->changes ? USER_WRITE : USER_READ)))
		s3_fail(s, S3_AccessDenied,
			"the user %s lacks the right to %s; `acached admin "
			"user` gives it",
			v->user->name, o->changes ? "write" : "read");
	else if (version && strcmp(version, "null") != 0)
		s3_fail(s, S3_NoSuchVersion,
			"buckets keep no versions: leave versionId out");
	else if (o->target == S3_SERVICE)
		o->serve(s);
	else
		s3_locate(s, s->at.bucket, s->at.key, &s->at, on_located);
}

static void on_user(struct visit *v, int code, const struct user *user)
{
	struct s3_visit *s = s3_of(v);

	if (code == -ENOENT) {
		s3_fail(s, S3_InvalidAccessKeyId,
			"no user has this access key; `acached admin user add "
			"NAME` makes one");
	} else if (code) {
		s3_fail_code(s, code);
	} else if (!s3_claim_holds(&s->claim, &v->head, signer_of(s),
				   user->secret)) {
		s3_fail(s, S3_SignatureDoesNotMatch,
			"the signature is not that of this request: check the "
			"secret key, and that no proxy changes the path or a "
			"signed field such as Host");
	} else {
		v->user = user;
		s->payload = s->claim.payload;
		request_admitted(s);
	}
}

/* The length of the bucket in "BUCKET.DOMAIN:PORT"; 0: the host is another. */
static size_t bucket_in_host(const char *host, const char *domain)
{
	const size_t len = strcspn(host, ":"), tail = strlen(domain) + 1;

	if (len <= tail || host[len - tail] != '.' ||
	    strncasecmp(host + len - tail + 1, domain, tail - 1) != 0)
		return 0;
	return len - tail;
}

static void request_split(struct s3_visit *s)
{
	const char *domain = s->face->domain, *path = s->v.head.path + 1;
	const char *bucket = domain[0] ? visit_header(&s->v, "Host") : NULL;
	size_t len = bucket ? bucket_in_host(bucket, domain) : 0;

	s->at.key = path;
	if (!len) {
		bucket = path;
		len = strcspn(path, "/");
		s->at.key += len + (path[len] == '/');
	}
	s->at.bucket = visit_own(&s->v, mem_strn(bucket, len));
}

static void request_close(struct visit *v)
{
	struct s3_visit *s = s3_of(v);

	if (s->close)
		s->close(s);
}

static void face_serve(void *state, struct http_exchange *ex)
{
	static const struct visit_kind kind = { &face_s3,
						sizeof(struct s3_visit),
						request_close };
	struct s3_face *f = state;
	struct s3_visit *s = visit_begin(f->api, ex, &kind);
	uint64_t id = f->requests++;
	struct visit *v = &s->v;
	enum s3_error error;
	size_t i;

	s->face = f;
	for (i = sizeof(s->request_id) - 1; i--; id >>= 4)
		s->request_id[i] = "0123456789ABCDEF"[id & 15];
	visit_field(v, "x-amz-request-id", "%s", s->request_id);
	request_split(s);
	s->operation = s3_route(s);
	if (s->operation) {
		v->operation = s->operation->name;
		v->changes = s->operation->changes;
	}
	error = s3_claim_read(&s->claim, &v->head, time(NULL), &v->err);
	if (s->claim.access_key[0])
		v->claimed = s->claim.access_key;
	if (error)
		s3_fail(s, error, "%s", v->err.msg);
	else
		users_find(v, USERS_BY_KEY, s->claim.access_key, on_user);
}

static void *face_open(struct api *api, const char *address ATTR_UNUSED,
		       struct err *err)
{
	static struct s3_face face;

	if (getrandom(&face.requests, sizeof(face.requests), 0) < 0) {
		err_set(err, -errno, "getrandom: %m");
		return NULL;
	}
	face.api = api;
	face.domain = api->env->config->api_s3_domain;
	s3_expiry_start(api);
	return &face;
}

const struct face face_s3 = {
	.name = "s3",
	.route = "GET, HEAD, PUT, POST, DELETE /",
	.open = face_open,
	.serve = face_serve,
};
