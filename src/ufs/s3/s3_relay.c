/* Implements s3_relay.h. */
#include "ufs/s3/s3_relay.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/url.h"
#include "ufs/s3/s3_call.h"

#define SERVICE_BUCKET "no.bucket"

/* The driver's adaptive limit does not fit: a program may leave many responses
 * unread while it waits for another one. */
enum { IN_FLIGHT_MAX = 4096 };
enum { REDIRECTS_MAX = 10 };

struct s3_relay {
	struct s3 *s3;
	struct http_client *client;
	bool is_service;
};

int s3_relay_open(struct s3_relay **out, const struct ufs_env *env,
		  const char *bucket, struct err *err)
{
	char *uri = mem_printf("s3://%s", *bucket ? bucket : SERVICE_BUCKET);
	struct ufs *ufs = NULL;
	const int rv = ufs_open(&ufs, env, uri, err);
	struct http_config config;
	struct s3_relay *r;

	free(uri);
	if (rv)
		return rv;
	*out = r = mem_alloc(sizeof(*r));
	r->s3 = container_of(ufs, struct s3, ufs);
	r->is_service = !*bucket;
	if (r->is_service)
		s3_config_use_path_style(&r->s3->config);
	config = r->s3->config.http;
	config.max_in_flight = IN_FLIGHT_MAX;
	config.min_in_flight = config.first_in_flight = 0;
	r->client = http_client_new(&config);
	return 0;
}

struct s3_credentials *s3_relay_credentials(const struct s3_relay *r)
{
	return r->s3->credentials;
}

bool s3_relay_pays(const struct s3_relay *r)
{
	return r->s3->config.requester_pays;
}

void s3_relay_request_close(struct s3_relay_request *q)
{
	for (char **line = q->lines; line && *line; line++)
		s3_keys_wipe(line);
	free(q->lines);
	text_close(&q->url);
	q->lines = NULL;
	q->url = (struct text){ 0 };
}

/* For curl, "name;" is an empty header, and "name:" omits one of its own. */
static void relay_set_lines(struct s3_relay_request *q,
			    const struct s3_header *h, size_t n)
{
	char **line = q->lines = mem_array(n + 4, sizeof(char *));
	bool has_type = false;

	for (size_t i = 0; i < n; i++) {
		has_type |= strcmp(h[i].name, "content-type") == 0;
		*line++ = mem_printf("%s%s%s", h[i].name,
				     h[i].value[0] ? ": " : ";", h[i].value);
	}
	if (q->user_agent) /* It is not signed, since proxies change it. */
		*line++ = mem_printf("User-Agent: %s", q->user_agent);
	if (!has_type)
		*line++ = mem_str("Content-Type:");
	*line++ = mem_str(q->expects ? "Expect: 100-continue" : "Expect:");
	*line = NULL;
	q->http.headers = (const char *const *)q->lines;
}

static bool relay_has_header(const struct s3_relay_request *q,
			     const char *prefix)
{
	for (size_t i = 0; i < q->n_headers; i++)
		if (strncmp(q->headers[i].name, prefix, strlen(prefix)) == 0)
			return true;
	return false;
}

/* Writes the headers that options add, and returns their number. */
static size_t relay_option_headers(const struct s3_config *c,
				   const struct s3_relay_request *q,
				   struct s3_header *out)
{
	size_t n = 0;

	if (c->requester_pays && q->keys &&
	    !relay_has_header(q, S3_REQUEST_PAYER))
		out[n++] = (struct s3_header){ S3_REQUEST_PAYER, "requester" };
	if (c->acl && q->creates && !relay_has_header(q, "x-amz-acl") &&
	    !relay_has_header(q, "x-amz-grant-") &&
	    !strcasestr(q->query, "x-amz-acl="))
		out[n++] = (struct s3_header){ "x-amz-acl", c->acl };
	return n;
}

static void relay_sign(struct s3_relay *r, struct s3_relay_request *q,
		       const char *path)
{
	struct s3_header h[S3_SIGNED_MAX + 1];
	struct text signature = { 0 };
	char date[S3_DATE_LEN + 1];
	size_t n = q->n_headers;

	assert(n <= S3_RELAY_HEADERS_MAX && (q->payload || !q->keys));
	memcpy(h, q->headers, n * sizeof(*h));
	n += relay_option_headers(&r->s3->config, q, h + n);
	h[n++] = (struct s3_header){ "host", r->s3->config.host };
	if (q->payload)
		h[n++] = (struct s3_header){ "x-amz-content-sha256",
					     q->payload };
	if (q->keys && q->keys->session_token)
		h[n++] = (struct s3_header){ "x-amz-security-token",
					     q->keys->session_token };
	if (q->keys) {
		const struct s3_scope scope = {
			.access_key = q->keys->access_key,
			.secret_key = q->keys->secret_key,
			.region = r->s3->config.region,
		};

		s3_date(date, time(NULL));
		h[n++] = (struct s3_header){ "x-amz-date", date };
		s3_sign(r->s3->signer, &scope,
			&(struct s3_signed_head){ q->http.method, path,
						  q->query, h, n, q->payload,
						  date },
			&signature);
		h[n++] = (struct s3_header){ "Authorization", signature.at };
	}
	relay_set_lines(q, h, n);
	text_close(&signature);
}

static void relay_address(struct s3_relay *r, struct s3_relay_request *q)
{
	const struct s3_config *c = &r->s3->config;

	s3_relay_request_close(q);
	text_add(&q->url, c->origin);
	if (r->is_service)
		text_addf(&q->url, "%s/",
			  c->endpoint_path ? c->endpoint_path : "");
	else
		text_addn(&q->url, c->base,
			  strlen(c->base) - (c->base[1] && !q->key[0]));
	text_encode(&q->url, q->key, strlen(q->key), true);
	relay_sign(r, q, q->url.at + strlen(c->origin));
	if (q->query[0])
		text_addf(&q->url, "?%s", q->query);
}

void s3_relay_submit(struct s3_relay *r, struct s3_relay_request *q)
{
	if (!q->redirects)
		relay_address(r, q);
	q->http.url = q->url.at;
	q->http.untimed = q->http.once = q->http.all_fields = true;
	q->http.lists = !q->key[0];
	q->moves = r->s3->moves;
	http_submit(r->client, &q->http);
}

static enum s3_root relay_parse(struct s3_xml *x, const struct text *body)
{
	return body->len && !s3_xml_feed(x, body->at, body->len)
		       ? s3_xml_finish(x)
		       : S3_ROOT_NONE;
}

struct relay_refusal {
	struct s3_answer answer;
	struct s3_error error;
};

/* Returns the result of s3_error_region(), which points into `out`. */
static const char *relay_find_region(struct relay_refusal *out, int status,
				     const char *header,
				     const struct text *body)
{
	struct s3_xml *x = s3_xml_new();

	*out = (struct relay_refusal){ 0 };
	if (relay_parse(x, body) == S3_ROOT_ERROR)
		out->error = *s3_xml_error(x);
	s3_xml_free(x);
	if (header)
		s3_answer_take(&out->answer, "x-amz-bucket-region", header);
	return s3_error_region(status, &out->answer, &out->error);
}

bool s3_relay_learn_region(struct s3_relay *r, const struct s3_relay_request *q,
			   const char *region, const struct text *body)
{
	struct relay_refusal refusal;
	struct s3 *s3 = r->s3;

	if (q->redirects)
		return false;
	region = relay_find_region(&refusal, q->http.answer.status, region,
				   body);
	if (region && !s3->moves && s3_config_is_region(region) &&
	    strcmp(region, s3->config.region) != 0) {
		s3_config_move(&s3->config, region);
		s3->moves++;
	}
	return region && q->moves != s3->moves;
}

/* An SSE-C key is a credential too, and the target would need it. */
bool s3_relay_follow(struct s3_relay *r, struct s3_relay_request *q,
		     const char *region, const struct text *body)
{
	const char *to = q->http.location;
	struct s3_header h[S3_RELAY_HEADERS_MAX];
	struct relay_refusal refusal;
	size_t n = 0;

	if (!to || q->http.answer.status == 304 ||
	    q->redirects == REDIRECTS_MAX || !url_is_web(to) ||
	    (url_is_https(q->url.at) && !url_is_https(to)) ||
	    relay_has_header(q, "x-amz-server-side-encryption-customer-"))
		return false;
	region = relay_find_region(&refusal, q->http.answer.status, region,
				   body);
	if (!s3_error_is_redirect(&r->s3->config, to, region))
		return false;
	for (size_t i = 0; i < q->n_headers; i++)
		if (strcmp(q->headers[i].name, "range") == 0 ||
		    strncmp(q->headers[i].name, "if-", 3) == 0)
			h[n++] = q->headers[i];
	s3_relay_request_close(q);
	text_add(&q->url, to);
	relay_set_lines(q, h, n);
	q->redirects++;
	return true;
}

size_t s3_relay_object_headers(const struct s3_relay *r,
			       struct s3_header out[2])
{
	size_t n = 0;

	if (!r->s3->plain)
		out[n++] =
			(struct s3_header){ "x-amz-checksum-mode", "ENABLED" };
	if (r->s3->packed)
		out[n++] = (struct s3_header){ "accept-encoding", "gzip" };
	return n;
}

bool s3_relay_describe(const struct s3_relay *r,
		       const struct s3_relay_request *q,
		       const struct s3_answer *s3_headers, const char *encoding,
		       struct s3_relay_object *out)
{
	const struct http_answer *a = &q->http.answer;
	const int64_t length = a->status == 206 ? a->range_size : a->length;

	*out = (struct s3_relay_object){
		.length = (uint64_t)length,
		.modified_s = a->mtime_s > 0 ? (uint64_t)a->mtime_s : 0,
		.server_time = s3_header_time(r->s3, s3_headers,
					      q->redirects ? 0 : a->mtime_s),
	};
	if (length < 0 || a->length < 0 || s3_answer_hides_range(a) ||
	    http_version(&out->version, a->etag) || s3_headers->packed ||
	    (r->s3->packed && strstr(encoding, "gzip")))
		return false;
	if (a->length == length)
		s3_digest_take(&out->digest, r->s3->config.verify, s3_headers,
			       &out->version);
	return a->status == 200 ||
	       (a->range_from >= 0 && a->range_to < length &&
		a->range_to - a->range_from + 1 == a->length);
}

void s3_relay_read_listing(const struct text *body,
			   void (*take)(void *owner,
					const struct keys_listing *page),
			   void *owner)
{
	struct s3_xml *x = s3_xml_new();

	if (relay_parse(x, body) == S3_ROOT_LISTING)
		take(owner, s3_xml_listing(x));
	s3_xml_free(x);
}
