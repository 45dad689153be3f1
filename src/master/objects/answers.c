/*
 * Implements answers.h.
 *
 * The file has each struct kept_answer with its bytes and a CRC32C.  It is
 * removed when it is read, so a crash cannot bring back an answer that a write
 * has dropped.  Reading ends at the first damage, or at another layout.
 */
#include "master/objects/answers.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/server_time.h"
#include "master/metadata/negative.h"

enum { LAYOUT = 1 }; /* the start value of each CRC */

#define HEAD_BYTES offsetof(struct kept_answer, bytes)

uint64_t answer_hash(schema_bytes bytes)
{
	return negative_hash(0, bytes.ptr, bytes.len);
}

bool answer_has_version(const struct kept_answer *a, schema_bytes version)
{
	return a->version_len == version.len &&
	       (!version.len ||
		memcmp(a->bytes, version.ptr, version.len) == 0);
}

void answer_set_server_time(struct kept_answer *a, uint64_t time)
{
	a->needs_time = time != SERVER_TIME_UNUSED;
	a->has_time = server_time_is_known(time);
}

uint64_t answer_server_time(const struct kept_answer *a)
{
	if (a->has_time)
		return a->modified_s;
	return a->needs_time ? SERVER_TIME_UNKNOWN : SERVER_TIME_UNUSED;
}

schema_bytes answer_headers(const struct kept_answer *a)
{
	return (schema_bytes){ a->bytes + a->version_len, a->headers_len };
}

bool headers_are_of_range(schema_bytes headers)
{
	return headers.len >= sizeof(OBJECT_RANGE_MARK) &&
	       memcmp(headers.ptr, OBJECT_RANGE_MARK,
		      sizeof(OBJECT_RANGE_MARK)) == 0;
}

static size_t answer_size(const struct kept_answer *a)
{
	return HEAD_BYTES + a->version_len + a->headers_len;
}

static struct kept_answer *answers_add(struct answers *all,
				       const struct kept_answer *head)
{
	struct kept_answer *a =
		record_cache_add(&all->records, answer_size(head), false);

	record_cache_link(&all->records, a, 0, (uint32_t)head->path);
	return memcpy(a, head, HEAD_BYTES);
}

static bool answers_read_one(struct answers *all, FILE *in)
{
	struct kept_answer head, *a;
	uint32_t crc;

	if (fread(&head, HEAD_BYTES, 1, in) != 1 ||
	    answer_size(&head) > RECORD_BYTES_MAX)
		return false;
	a = answers_add(all, &head);
	if (fread(a->bytes, answer_size(a) - HEAD_BYTES, 1, in) != 1 ||
	    fread(&crc, sizeof(crc), 1, in) != 1 ||
	    crc != crc32c(LAYOUT, a, answer_size(a))) {
		answers_drop(all, a);
		return false;
	}
	a->asked_us = 0;
	a->listed = false;
	return true;
}

static void answers_open(struct answers *all)
{
	FILE *in = all->file ? fopen(all->file, "re") : NULL;

	all->is_open = true;
	record_cache_init(&all->records,
			  &(struct region_options){ .memory = all->memory });
	if (!in)
		return;
	if (unlink(all->file) == 0)
		while (answers_read_one(all, in))
			;
	fclose(in);
}

static void answers_write_one(void *out, const void *record)
{
	const struct kept_answer *a = record;
	const uint32_t crc = crc32c(LAYOUT, a, answer_size(a));

	if (a->headers_len && !headers_are_of_range(answer_headers(a)) &&
	    fwrite(a, answer_size(a), 1, out) == 1)
		fwrite(&crc, sizeof(crc), 1, out);
}

static void answers_save(const struct answers *all)
{
	const int fd =
		open(all->file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	FILE *out = fd < 0 ? NULL : fdopen(fd, "w");

	if (out) {
		record_cache_each(&all->records, answers_write_one, out);
		if (fclose(out)) /* The journal needs the space. */
			unlink(all->file);
	} else if (fd >= 0) {
		close(fd);
	}
}

void answers_close(struct answers *all)
{
	if (!all->is_open)
		return;
	if (all->file)
		answers_save(all);
	record_cache_close(&all->records);
}

struct kept_answer *answers_find(struct answers *all, uint64_t path)
{
	struct kept_answer *a = NULL;

	if (!all->is_open)
		answers_open(all);
	while ((a = record_cache_find(&all->records, 0, (uint32_t)path, a)) &&
	       a->path != path)
		;
	return a;
}

void answers_put(struct answers *all, const struct kept_answer *head,
		 const void *version, const void *headers)
{
	struct kept_answer *a = answers_find(all, head->path);

	if (a && answer_size(a) == answer_size(head)) {
		memcpy(a, head, HEAD_BYTES);
	} else {
		if (a)
			answers_drop(all, a);
		a = answers_add(all, head);
	}
	if (a->headers_len)
		memcpy(mempcpy(a->bytes, version, a->version_len), headers,
		       a->headers_len);
}

void answers_drop(struct answers *all, struct kept_answer *a)
{
	record_cache_unlink(&all->records, a, 0);
}
