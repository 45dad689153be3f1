/*
 * The S3 gateway of `acached run --s3`: a caching proxy for the job's buckets.
 *
 * service.c admits a request.  cached.c answers a plain GetObject from the
 * cache, and first_read.c gets an object that is new to the cache.  forward.c
 * sends all else to the storage, including each read that the cache cannot
 * answer for any reason.  coherence.c keeps the two in agreement.  ahead.c
 * fetches the objects that follow in the program's own listings.
 */
#pragma once

#include <string.h>

#include "api/s3/s3.h"
#include "launch/job_s3.h"
#include "ufs/identity.h"
#include "ufs/s3/s3_relay.h"

/* A storage of --ufs.  The cache has its keys there, and not in JOB_S3_ROOT. */
struct job_view {
	const char *bucket, *prefix, *path;
	bool writable;
	bool has_options; /* which only the workers' reads follow */
};

/* All loops share it. */
struct job_shared {
	char *words; /* holds the strings */
	uint64_t max_age_ms;
	bool any_key, immutable;      /* --s3-any-key, --s3-immutable */
	_Atomic uint64_t first_bytes; /* in the buffers of first_body.c */
	struct ufs_option *options;   /* of every bucket */
	unsigned n_options;
	unsigned n_driver_options; /* They come first. */
	struct job_view *views;
	size_t n_views;
	struct job_s3_report *report;
	struct job_known *known;
	struct job_ahead *ahead;
	struct job_pool *pool; /* NULL unless the job shares its files */
};

/* Each loop has its own. */
struct job_bucket {
	struct job_bucket *next;
	char *name;
	struct s3_relay *relay;
	struct ufs_identity identity;
	enum job_mount { JOB_UNMOUNTED, JOB_MOUNTED, JOB_MOUNT_PAYS } mount;
	/* The ends of the pauses of first_read.c: for all, and for HEADs. */
	uint64_t claims_from_ms, head_claims_from_ms;
	struct list mounting; /* requests; the first one makes the calls */
};

struct job_request {
	struct s3_request s3; /* for `at`, `auth` and the error responses */
	struct job_shared *shared;
	struct job_bucket *bucket;
	struct s3_signer *signer;
	bool is_signed;
	struct s3_keys keys; /* ours; zero unless the request may use them */
	struct s3_keys_wait keys_wait;

	struct {
		struct list link;
		uint64_t asked_ms, epoch; /* of the call to the leader */
		schema_bytes headers;
		uint64_t offset, len, length;
	} read;
	struct {
		uint64_t id; /* 0 unless it reads an object of a listing */
		uint64_t connection;
		uint64_t uncounted; /* bytes, until the response is sent */
	} listed;
	struct job_guess *guess; /* NULL if a client has sent the request */
	struct job_first *first;
	struct job_pool_check *pool_check;
	struct job_persist *persist;
	struct job_outdate *outdate;
	uint64_t forwarded_ms;
	bool may_have_written; /* The storage has not refused the change. */
	struct job_forward *forward;
};

static inline struct job_request *job_of(struct api_request *req)
{
	return container_of(req, struct job_request, s3.base);
}

static inline bool job_has_method(const struct job_request *j, const char *name)
{
	return strcmp(j->s3.base.head.method, name) == 0;
}

/* Without --s3-immutable, the storage answers each HeadObject. */
static inline bool job_must_ask_storage(const struct job_request *j)
{
	return job_has_method(j, "HEAD") && !j->shared->immutable;
}

/* Whether the client itself agrees to pay in a Requester Pays bucket. */
static inline bool job_accepts_charges(const struct job_request *j)
{
	const char *payer = api_request_header(&j->s3.base, S3_REQUEST_PAYER);

	return payer && strcmp(payer, "requester") == 0;
}

/* Comparable between the loops. */
static inline uint64_t job_clock_ms(const struct job_request *j)
{
	return loop_clock_us(j->s3.base.api->loop) / 1000;
}

/* ---- service.c ---- */

/* `words` has a space after each word.  Case is ignored. */
bool job_is_among(const char *name, const char *words);
/* Whether a query parameter belongs to the signature of a presigned URL. */
bool job_is_signature_argument(const char *name);
/* Whether the query has parameters that change the operation. */
bool job_has_arguments(const struct job_request *j);

/* `headers` has a NUL after each name and value.  Removes the first pair. */
bool job_next_header(schema_bytes *headers, struct http_pair *out);
/* Returns the value, or "". */
const char *job_find_header(schema_bytes headers, const char *name);
/* Adds one of the storage's headers to the response. */
void job_repeat_header(struct job_request *j, const struct http_pair *p);

/* ---- reply_cache.c ---- */

struct job_known *job_known_new(void);
/* Keeps the reply about the request's path. */
void job_known_put(struct job_request *j,
		   const struct find_object_reply *reply);
/* The response to this forwarded request has shown the same version. */
void job_known_confirm(struct job_request *j, const char *path,
		       const struct find_object_reply *reply);
void job_known_drop(struct job_request *j, const char *path);
/* `out` gets the current age, and is valid as long as the request. */
bool job_known_get(struct job_request *j, const char *path,
		   struct find_object_reply *out);

/* ---- mounting.c ---- */

/* Mounts the request's bucket if necessary, and calls job_cached_find(). */
void job_mount_and_find(struct job_request *j);

/* ---- cached.c ---- */

/* These four send the response. */
void job_read_or_forward(struct job_request *j);
void job_cached_find(struct job_request *j);
/* Asks the leader about the object. */
void job_cached_ask(struct job_request *j);
/* The object's headers must be valid as long as the request. */
void job_cached_send(struct job_request *j,
		     const struct find_object_reply *object, bool only_cached);

/* The `find_object` call for the request, without a range or a wish. */
struct find_object_request job_cached_question(struct job_request *j);
/* Sets the headers and the range in j->read.  Returns false if only the storage
 * can answer the request. */
bool job_cached_select(struct job_request *j, schema_bytes headers,
		       uint64_t length);
/* Counts the response to j->read, and adds its headers. */
void job_cached_begin(struct api_request *req);

/* ---- pool_check.c ---- */

typedef void (*job_pool_fn)(struct job_request *j, bool is_cached);

/* Returns NULL if the job shares no files. */
struct job_pool *job_pool_open(const char *state_dir);
/* Guesses whether another job has cached the object.  `done` may be called at
 * once.  Other jobs wait for the bytes from `from` up to `to`, until the caller
 * releases them, which it may do repeatedly.  It holds the request until then.
 */
void job_pool_check(struct job_request *j, uint64_t from, uint64_t to,
		    job_pool_fn done);
void job_pool_release(struct job_request *j);

/* ---- first_read.c ---- */

/* Sets the bytes that the request may claim, and its wish. */
void job_first_wish(struct job_request *j, struct find_object_request *find);
/* Asks the storage under this claim, and sends the response. */
void job_first_read(struct job_request *j, uint64_t claim);

/* ---- ahead.c ---- */

/* A GetObject that no client has sent.  It gets no response. */
struct job_guess {
	struct job_request job;
	struct ahead_fetch *fetch;
	bool may_claim; /* The object is short. */
	int code;       /* of `find_object`; -EIO if the storage has failed */
	/* The file, if a worker has yet to fetch its bytes or to keep them. */
	uint64_t worker_file;
};

struct job_ahead *job_ahead_new(void);
/* Remembers the objects of a listing that the storage has sent to a client. */
void job_ahead_note_listing(struct job_request *j,
			    const struct keys_listing *page);
/* A client's plain GetObject may use the cache. */
void job_ahead_note_request(struct job_request *j);
/* These ignore all other requests. */
void job_ahead_note_miss(struct job_request *j);
void job_ahead_note_sent(struct api_request *req);

/* ---- forward.c: it sends the response ---- */

void job_forward(struct job_request *j);

/* ---- coherence.c ---- */

/* Returns the storage of --ufs that has the request's key, or NULL. */
const struct job_view *job_view_of(const struct job_request *j);
/* Returns the path of a key in that view, which may be NULL.  The result is
 * valid as long as the request, or NULL if the key cannot be a path. */
char *job_path_of(struct job_request *j, const struct job_view *view,
		  const char *key);

/* Persists the changes from mountpoints to `keys`, which has a NUL after each
 * key, and to all that the request reads. */
void job_persist(struct job_request *j, const char *keys, size_t len,
		 api_request_fn done);

/* Notes a key that the request has written, or that its response shows with
 * this ETag ("" if it may be missing) and time (0 or less if there is none). */
void job_note_key(struct job_request *j, const char *key, const char *etag,
		  int64_t modified_s);
/* Reports the keys that were noted since the last call.  Fails if the cluster
 * may still serve an older version of one. */
void job_outdate(struct job_request *j, api_request_fn done);
