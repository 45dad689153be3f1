/*
 * The S3 gateway of `acached run --s3`: a caching proxy for the job's buckets.
 *
 * service.c admits a request.  cached.c answers a plain GetObject from the
 * cache.  forward.c sends all else to the storage, including each read that the
 * cache cannot answer for any reason.  coherence.c keeps the two in agreement.
 */
#pragma once

#include <string.h>

#include "api/s3/s3.h"
#include "launch/job_s3.h"
#include "ufs/s3/s3_relay.h"

/* A storage of --ufs.  The cache has its keys there, and not in JOB_S3_ROOT. */
struct job_view {
	const char *bucket, *prefix, *path;
	bool writable;
};

/* All loops share it. */
struct job_shared {
	char *words; /* holds the strings */
	const char *interval;
	struct job_view *views;
	size_t n_views;
	struct job_s3_report *report;
	_Atomic uint64_t *sightings; /* see coherence.c */
};

/* Each loop has its own. */
struct job_bucket {
	struct job_bucket *next;
	char *name;
	struct s3_relay *relay;
	bool is_mounted;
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
		const struct attr *attr;
		uint64_t offset, len, sighting;
	} read;
	struct job_persist *persist;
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

/* ---- service.c ---- */

/* `words` has a space after each word.  Case is ignored. */
bool job_is_among(const char *name, const char *words);
/* Whether a query parameter belongs to the signature of a presigned URL. */
bool job_is_signature_argument(const char *name);

/* ---- cached.c and forward.c: both send the response ---- */

void job_read_or_forward(struct job_request *j);
void job_forward(struct job_request *j);

/* ---- coherence.c ---- */

/* Returns the storage of --ufs that has the request's key, or NULL. */
const struct job_view *job_view_of(const struct job_request *j);
/* Returns the path of a key in that view, which may be NULL.  The result is
 * valid as long as the request, or NULL if the key cannot be a path. */
char *job_path_of(struct job_request *j, const struct job_view *view,
		  const char *key);

/* Persists the changes from mountpoints to `keys`, which are as below, and to
 * all that the request reads. */
void job_persist(struct job_request *j, const char *keys, size_t len,
		 api_request_fn done);
/* Updates the cache from the storage.  `keys` has a NUL after each key.  Fails
 * if the cache may still have an old version. */
void job_refresh(struct job_request *j, const char *keys, size_t len,
		 api_request_fn done);

_Atomic uint64_t *job_sightings_new(void);
/* Notes an ETag that the storage has shown to the job; "" for a missing key. */
void job_sighting_add(void *request, const char *key, const char *etag);
/* Returns the sighting of the request's key if it has another ETag, or 0. */
uint64_t job_sighting_against(struct job_request *j, schema_bytes etag);
void job_sighting_remove(struct job_request *j, uint64_t sighting);
