/*
 * Keeps the leader's replies about objects, so that a repeated read needs no
 * call.  A reply is valid under the leases on all names of its path.
 *
 * All loops share the cache under one lock, and get copies.
 */
#include <sys/stat.h>

#include "api/files/files_state.h"
#include "api/job/job.h"
#include "base/crc32c.h"
#include "runtime/memory/job_memory.h"

#define KNOWN_BYTES job_memory_cap(JOB_ANSWERS, 64 << 20)

struct job_known {
	struct mutex lock;
	struct record_cache records;
};

/* The path, the version and the headers follow `names`. */
struct known_record {
	uint64_t length, asked_ms, age_ms;
	uint32_t n_names, version_len, headers_len;
	struct known_lease {
		uint64_t id;
		struct lease_stamp stamp;
	} names[]; /* the object, and then its directories */
};

struct job_known *job_known_new(void)
{
	struct job_known *k = mem_alloc(sizeof(*k));

	mutex_init(&k->lock);
	record_cache_init(&k->records,
			  &(struct region_options){ .memory = KNOWN_BYTES });
	return k;
}

static char *known_path(struct known_record *r)
{
	return (char *)(r->names + r->n_names);
}

static struct known_record *known_find(struct job_known *k, const char *path)
{
	const uint32_t hash = crc32c(0, path, strlen(path));
	struct known_record *r = NULL;

	while ((r = record_cache_find(&k->records, 0, hash, r)) &&
	       strcmp(known_path(r), path) != 0)
		;
	return r;
}

void job_known_put(struct job_request *j, const struct find_object_reply *reply)
{
	const char *path = j->s3.base.path;
	const schema_bytes version = reply->attr.version;
	const size_t len = strlen(path);
	const size_t n = reply->dirs.n;
	const size_t size = sizeof(struct known_record) +
			    n * sizeof(struct known_lease) + len + 1 +
			    version.len + reply->headers.len;
	struct job_known *k = j->shared->known;
	struct attr entry = reply->attr;
	struct known_record *r;
	char *to;

	if (!reply->leased || !n || size > RECORD_BYTES_MAX * 3 / 4) {
		job_known_drop(j, path);
		return;
	}
	mutex_lock(&k->lock);
	r = known_find(k, path);
	if (r)
		record_cache_unlink(&k->records, r, 0);
	r = record_cache_add(&k->records, size, false);
	r->length = reply->attr.length;
	r->asked_ms = j->read.asked_ms;
	r->age_ms = reply->age_ms;
	r->n_names = (uint32_t)n;
	r->version_len = (uint32_t)version.len;
	r->headers_len = (uint32_t)reply->headers.len;
	for (size_t i = 0; i < n; i++) {
		r->names[i].id = entry.id;
		r->names[i].stamp =
			files_stamp(j->s3.base.api->files, j->read.epoch,
				    reply->dirs.at[i], &entry, reply->leased);
		entry = (struct attr){ .id = reply->dirs.at[i],
				       .mode = S_IFDIR };
	}
	to = mempcpy(known_path(r), path, len + 1);
	to = mempcpy(to, version.ptr, version.len);
	memcpy(to, reply->headers.ptr, r->headers_len);
	record_cache_link(&k->records, r, 0, crc32c(0, path, len));
	mutex_unlock(&k->lock);
}

bool job_known_get(struct job_request *j, const char *path,
		   struct find_object_reply *out)
{
	struct api_request *req = &j->s3.base;
	struct job_known *k = j->shared->known;
	struct known_record *r;

	mutex_lock(&k->lock);
	r = known_find(k, path);
	for (size_t i = 0; r && i < r->n_names; i++)
		if (!files_stamp_is_valid(req->api->files, r->names[i].id,
					  r->names[i].stamp))
			r = NULL;
	if (r) {
		const char *bytes = api_request_own(
			req, mem_copy(known_path(r) + strlen(path) + 1,
				      (size_t)r->version_len + r->headers_len));

		*out = (struct find_object_reply){
			.attr = { .id = r->names[0].id,
				  .length = r->length,
				  .version = { bytes, r->version_len } },
			.headers = { bytes + r->version_len, r->headers_len },
			.age_ms = r->age_ms + job_clock_ms(j) - r->asked_ms,
		};
	}
	mutex_unlock(&k->lock);
	return r != NULL;
}

void job_known_confirm(struct job_request *j, const char *path,
		       const struct find_object_reply *reply)
{
	struct job_known *k = j->shared->known;
	struct known_record *r;

	mutex_lock(&k->lock);
	r = known_find(k, path);
	if (r && r->names[0].id == reply->attr.id &&
	    r->asked_ms < j->forwarded_ms) {
		r->asked_ms = j->forwarded_ms;
		r->age_ms = 0;
	}
	mutex_unlock(&k->lock);
}

void job_known_drop(struct job_request *j, const char *path)
{
	struct job_known *k = j->shared->known;
	struct known_record *r;

	mutex_lock(&k->lock);
	r = known_find(k, path);
	if (r)
		record_cache_unlink(&k->records, r, 0);
	mutex_unlock(&k->lock);
}
