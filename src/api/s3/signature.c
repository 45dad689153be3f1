/*
 * Parses and verifies the AWS Signature Version 4 of S3 requests.
 *
 * The canonical query is rebuilt from the decoded parameters, which are the
 * ones that operations use.  Two requests with different meanings therefore
 * have different signatures, however they are encoded.
 */
#include "api/s3/signature.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <string.h>
#include <strings.h>

#include "api/s3/conditions.h"
#include "codec/text.h"
#include "runtime/system/iso_time.h"

#define ALGORITHM      "AWS4-HMAC-SHA256"
#define CONTENT_SHA256 "x-amz-content-sha256"

enum {
	DAY_LEN = 8,
	SKEW_S = 15 * 60,
	EXPIRES_MAX_S = 7 * 24 * 3600,
};

struct span {
	const char *at; /* NULL if missing */
	size_t len;
};

/* The unparsed components of a signature. */
struct signature_parts {
	struct span credential, names, signature;
	const char *date;
};

#define refused(err, error, ...) (err_set(err, -EACCES, __VA_ARGS__), error)

static const char *value_of(const struct http_pair *p, const char *name)
{
	for (; p->name; p++)
		if (strcasecmp(p->name, name) == 0)
			return p->value;
	return NULL;
}

static struct span span_of(const char *s)
{
	return (struct span){ s, s ? strlen(s) : 0 };
}

/* Returns the text before the next `end`, and advances `s` past that `end`. */
static struct span span_cut(struct span *s, char end)
{
	const char *at = memchr(s->at, end, s->len);
	const struct span first = { s->at, at ? (size_t)(at - s->at) : s->len };

	s->at += first.len + !!at;
	s->len -= first.len + !!at;
	return first;
}

static bool span_is(struct span s, const char *word)
{
	return strncasecmp(s.at, word, s.len) == 0 && strlen(word) == s.len;
}

static bool span_copy(struct span s, char *to, size_t size)
{
	if (s.len >= size)
		return false;
	memcpy(to, s.at, s.len);
	to[s.len] = '\0';
	return true;
}

/* ---- parsing ---- */

static void split_authorization(const char *s, struct signature_parts *p)
{
	struct span value, name;

	for (s += strspn(s, ", "); *s; s += strspn(s, ", ")) {
		value = (struct span){ s, strcspn(s, ", ") };
		s += value.len;
		name = span_cut(&value, '=');
		if (span_is(name, "Credential"))
			p->credential = value;
		else if (span_is(name, "SignedHeaders"))
			p->names = value;
		else if (span_is(name, "Signature"))
			p->signature = value;
	}
}

static enum s3_error find_parts(struct s3_request_signature *c,
				const struct http_head *h,
				struct signature_parts *p, struct err *err)
{
	const char *field = value_of(h->fields, "Authorization");
	const char *algorithm = value_of(h->arguments, "X-Amz-Algorithm");

	if (field && algorithm)
		return refused(err, S3_InvalidArgument,
			       "the request is signed both in its query and in "
			       "the Authorization header; use only one");
	if (field && strncmp(field, ALGORITHM " ", sizeof(ALGORITHM)) == 0) {
		split_authorization(field + sizeof(ALGORITHM), p);
		p->date = value_of(h->fields, "x-amz-date");
		return S3_NO_ERROR;
	}
	if (algorithm && strcmp(algorithm, ALGORITHM) == 0) {
		c->presigned = true;
		p->credential =
			span_of(value_of(h->arguments, "X-Amz-Credential"));
		p->names =
			span_of(value_of(h->arguments, "X-Amz-SignedHeaders"));
		p->signature =
			span_of(value_of(h->arguments, "X-Amz-Signature"));
		p->date = value_of(h->arguments, "X-Amz-Date");
		return S3_NO_ERROR;
	}
	/* Use S3's exact wording: some clients switch to version 4 on seeing
	 * it. */
	if (field || algorithm || value_of(h->arguments, "AWSAccessKeyId"))
		return refused(
			err, S3_InvalidRequest,
			"The authorization mechanism you have provided "
			"is not supported. Please use " ALGORITHM
			". In boto3, use Config(signature_version=\"s3v4\").");
	return refused(err, S3_AccessDenied,
		       "the request is not signed; configure the client with "
		       "the keys that `acached admin user add NAME` prints");
}

/* KEY/DAY/REGION/s3/aws4_request */
static bool read_credential(struct s3_request_signature *c, struct span s,
			    struct span *day)
{
	if (!span_copy(span_cut(&s, '/'), c->access_key, sizeof(c->access_key)))
		return false;
	*day = span_cut(&s, '/');
	return day->len == DAY_LEN &&
	       span_copy(span_cut(&s, '/'), c->region, sizeof(c->region)) &&
	       span_is(s, "s3/aws4_request");
}

/* Reads the date from x-amz-date or, failing that, from the Date header. */
static bool read_date(struct s3_request_signature *c, const struct http_head *h,
		      const char *date, int64_t *seconds)
{
	if (!date && !c->presigned) {
		date = value_of(h->fields, "Date");
		if (date && s3_http_date_read(date, seconds)) {
			s3_date(c->date, (time_t)*seconds);
			return true;
		}
	}
	if (!date || !iso_time_parse_basic(date, seconds))
		return false;
	memcpy(c->date, date, sizeof(c->date));
	return true;
}

static enum s3_error check_time(const struct s3_request_signature *c,
				const struct http_head *h, int64_t signed_at,
				int64_t now, struct err *err)
{
	const char *expires = value_of(h->arguments, "X-Amz-Expires");
	char server_time[S3_DATE_LEN + 1];
	uint64_t lifetime;

	if (signed_at > now + SKEW_S ||
	    (!c->presigned && signed_at < now - SKEW_S)) {
		s3_date(server_time, (time_t)now);
		return refused(
			err,
			c->presigned ? S3_AccessDenied
				     : S3_RequestTimeTooSkewed,
			"the request was signed at %s, but the server's time "
			"is %s; synchronize the clocks to within 15 minutes",
			c->date, server_time);
	}
	if (!c->presigned)
		return S3_NO_ERROR;
	if (!expires || !s3_number(expires, &lifetime) ||
	    lifetime > EXPIRES_MAX_S)
		return refused(err, S3_AuthorizationQueryParametersError,
			       "X-Amz-Expires must be a number of seconds, at "
			       "most %d (one week)",
			       EXPIRES_MAX_S);
	if (!lifetime || now > signed_at + (int64_t)lifetime)
		return refused(
			err, S3_AccessDenied,
			"Request has expired: the URL was signed at %s and was "
			"valid for %s seconds; generate a new one",
			c->date, expires);
	return S3_NO_ERROR;
}

static bool is_signed(const struct s3_request_signature *c, const char *name)
{
	struct span names = { c->names, c->names_len };

	while (names.len)
		if (span_is(span_cut(&names, ';'), name))
			return true;
	return false;
}

/* A repeated header has the same signature as one comma-joined header, but
 * operations read only its first value.  Only these headers are read in full,
 * so only they may repeat. */
static bool may_repeat(const char *name)
{
	return strncasecmp(name, "x-amz-meta-", 11) == 0 ||
	       strcasecmp(name, "x-amz-object-attributes") == 0;
}

static enum s3_error check_field(const struct s3_request_signature *c,
				 const struct http_pair *p, struct err *err)
{
	if (strncasecmp(p->name, "x-amz-", 6) != 0)
		return S3_NO_ERROR;
	if (strcasecmp(p->name, CONTENT_SHA256) != 0 && !is_signed(c, p->name))
		return refused(
			err, S3_AccessDenied,
			"the header %s is not signed; sign it or remove it",
			p->name);
	if (!may_repeat(p->name) && value_of(p + 1, p->name))
		return refused(err, S3_InvalidArgument,
			       "the header %s appears twice; remove one",
			       p->name);
	return S3_NO_ERROR;
}

/* Every header that can influence an operation must be signed. */
static enum s3_error check_coverage(const struct s3_request_signature *c,
				    const struct http_head *h, struct err *err)
{
	struct span names = { c->names, c->names_len };
	const struct http_pair *p;
	enum s3_error error = S3_NO_ERROR;
	size_t n = 0, arguments = 0;

	for (; names.len; n++)
		span_cut(&names, ';');
	for (p = h->arguments; p->name; p++)
		arguments++;
	if (n > S3_SIGNED_MAX || arguments > S3_SIGNED_MAX)
		return refused(err, S3_InvalidRequest,
			       "signed headers and query parameters are each "
			       "limited to %d per request",
			       S3_SIGNED_MAX);
	if (!is_signed(c, "host"))
		return refused(err, S3_AccessDenied,
			       "the Host header is not signed; add it to "
			       "SignedHeaders");
	for (p = h->fields; p->name && !error; p++)
		error = check_field(c, p, err);
	return error;
}

static enum s3_error read_payload(struct s3_request_signature *c,
				  const struct http_head *h, struct err *err)
{
	const char *length;

	c->payload = value_of(c->presigned ? h->arguments : h->fields,
			      CONTENT_SHA256);
	if (!c->payload && is_signed(c, CONTENT_SHA256))
		c->payload = value_of(h->fields, CONTENT_SHA256);
	if (c->payload)
		return S3_NO_ERROR;
	c->payload = c->presigned ? S3_UNSIGNED_PAYLOAD : S3_EMPTY_SHA256;
	length = value_of(h->fields, "Content-Length");
	/* curl sends no payload hash; allow that for requests without a
	 * body. */
	if (!c->presigned && ((length && strcmp(length, "0") != 0) ||
			      value_of(h->fields, "Transfer-Encoding")))
		return refused(err, S3_InvalidRequest,
			       "a request with a body needs the header "
			       "x-amz-content-sha256, set to the body's "
			       "SHA-256 or to " S3_UNSIGNED_PAYLOAD);
	return S3_NO_ERROR;
}

enum s3_error s3_signature_parse(struct s3_request_signature *c,
				 const struct http_head *head, int64_t now,
				 struct err *err)
{
	struct signature_parts p = { 0 };
	enum s3_error error, malformed;
	struct span day;
	int64_t signed_at;

	*c = (struct s3_request_signature){ 0 };
	error = find_parts(c, head, &p, err);
	if (error)
		return error;
	malformed = c->presigned ? S3_AuthorizationQueryParametersError
				 : S3_AuthorizationHeaderMalformed;
	if (!p.credential.at || !p.names.at || !p.signature.at)
		return refused(err, malformed,
			       "a signature needs Credential, SignedHeaders "
			       "and Signature");
	if (!read_credential(c, p.credential, &day))
		return refused(err, malformed,
			       "the Credential must have the form "
			       "ACCESS-KEY/YYYYMMDD/REGION/s3/aws4_request");
	if (!read_date(c, head, p.date, &signed_at))
		return refused(err, c->presigned ? malformed : S3_AccessDenied,
			       "a signature needs X-Amz-Date, such as "
			       "20130524T000000Z");
	if (memcmp(day.at, c->date, DAY_LEN) != 0)
		return refused(err, malformed,
			       "the date in the Credential must match the "
			       "request date %s",
			       c->date);
	/* A signature of the wrong length is left empty, and fails to
	 * verify. */
	if (p.signature.len == S3_SHA256_HEX)
		span_copy(p.signature, c->signature, sizeof(c->signature));
	c->names = p.names.at;
	c->names_len = p.names.len;
	error = check_time(c, head, signed_at, now, err);
	if (!error)
		error = check_coverage(c, head, err);
	return error ? error : read_payload(c, head, err);
}

/* ---- verifying ---- */

static void add_query(struct text *t, const struct s3_request_signature *c,
		      const struct http_pair *p)
{
	for (; p->name; p++) {
		if (c->presigned && strcasecmp(p->name, "X-Amz-Signature") == 0)
			continue;
		if (!p->name[0] && !p->value[0])
			continue;
		text_encode(t, p->name, strlen(p->name), false);
		text_add(t, "=");
		text_encode(t, p->value, strlen(p->value), false);
		text_add(t, "&");
	}
}

/* Appends the name and the joined values of each signed header, each followed
 * by a NUL.  Returns the number of headers, or 0 if they are repeated or
 * unsorted. */
static size_t add_fields(struct text *t, const struct s3_request_signature *c,
			 const struct http_pair *fields)
{
	struct span names = { c->names, c->names_len }, name;
	size_t n, values, at, before = 0;
	const struct http_pair *p;

	for (n = 0; names.len; n++, before = at) {
		name = span_cut(&names, ';');
		at = t->len;
		text_addn(t, name.at, name.len);
		if (n && strcasecmp(t->at + before, t->at + at) >= 0)
			return 0;
		text_addn(t, "", 1);
		for (p = fields, values = 0; p->name; p++) {
			if (!span_is(name, p->name))
				continue;
			if (values++)
				text_add(t, ",");
			text_add(t, p->value);
		}
		text_addn(t, "", 1);
	}
	return n;
}

bool s3_signature_verify(const struct s3_request_signature *c,
			 const struct http_head *head, struct s3_signer *signer,
			 const char *secret)
{
	const struct s3_scope scope = { c->access_key, secret, c->region,
					NULL };
	struct s3_header headers[S3_SIGNED_MAX];
	struct s3_signed_head r = {
		.method = head->method,
		.path = head->raw_path,
		.headers = headers,
		.payload = c->payload,
		.date = c->date,
	};
	char computed[S3_SHA256_HEX + 1];
	struct text t = { 0 };
	const char *at;
	size_t i;

	add_query(&t, c, head->arguments);
	text_addn(&t, "", 1);
	r.n_headers = add_fields(&t, c, head->fields);
	at = r.query = t.at;
	for (i = 0; i < r.n_headers; i++) {
		headers[i].name = at += strlen(at) + 1;
		headers[i].value = at += strlen(at) + 1;
	}
	s3_signature(signer, &scope, &r, computed);
	text_close(&t);
	return r.n_headers > 0 &&
	       CRYPTO_memcmp(computed, c->signature, S3_SHA256_HEX) == 0;
}

bool s3_signature_verify_chunk(struct s3_request_signature *c,
			       struct s3_signer *signer, const char *secret,
			       bool trailer, const unsigned char *sha256,
			       const char *signature)
{
	const struct s3_scope scope = { c->access_key, secret, c->region,
					NULL };
	const struct s3_signed_chunk chunk = { c->date, c->signature, sha256,
					       trailer };
	char computed[S3_SHA256_HEX + 1];

	s3_chunk_signature(signer, &scope, &chunk, computed);
	if (CRYPTO_memcmp(computed, signature, S3_SHA256_HEX) != 0)
		return false;
	memcpy(c->signature, computed, sizeof(computed));
	return true;
}
