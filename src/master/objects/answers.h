/*
 * The storage's last answer about each object that a job has read through its
 * S3 gateway, by path.
 *
 * This is bounded soft state of the leader: a lost answer costs one HEAD.  It
 * takes no memory before its first use.  A leader that stops leaves the answers
 * in a file, and the next one takes them as not compared.
 */
#pragma once

#include "runtime/memory/record_cache.h"
#include "wire/messages.h"

struct kept_answer {
	uint64_t path; /* answer_hash() */
	uint64_t id;   /* of the file that had this version; 0: none so far */
	uint64_t length, modified_s;
	uint64_t asked_us; /* when it was last confirmed; 0: not in this term */
	uint16_t version_len;
	uint16_t headers_len; /* 0: the cache cannot serve this key */
	/* A listing has confirmed it, and it was not used since. */
	bool listed     : 1;
	bool needs_time : 1, has_time : 1; /* for answer_server_time() */
	char bytes[]; /* the version, and then the headers */
};

struct answers {
	const char *file; /* or NULL */
	size_t memory;

	/* private */
	bool is_open;
	struct record_cache records;
};

void answers_close(struct answers *all);

uint64_t answer_hash(schema_bytes bytes);
bool answer_has_version(const struct kept_answer *a, schema_bytes version);
/* A known server time (base/server_time.h) must equal `modified_s`. */
void answer_set_server_time(struct kept_answer *a, uint64_t time);
uint64_t answer_server_time(const struct kept_answer *a);
schema_bytes answer_headers(const struct kept_answer *a);
/* Whether they begin with OBJECT_RANGE_MARK.  Such an answer is not saved. */
bool headers_are_of_range(schema_bytes headers);

/* Returns NULL, or an answer that is valid until the next answers_put(). */
struct kept_answer *answers_find(struct answers *all, uint64_t path);
void answers_put(struct answers *all, const struct kept_answer *head,
		 const void *version, const void *headers);
void answers_drop(struct answers *all, struct kept_answer *a);
