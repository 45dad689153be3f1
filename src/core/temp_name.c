/* Builds and recognises the temporary names of files that are being written. */
#include "core/temp_name.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

#define COPY_PREFIX ".copying-"

enum { RANDOM_DIGITS = 16 };

/* Length of `path` up to and including its last slash; 0 if it has none. */
static int directory_len(const char *path)
{
	size_t len = strlen(path);

	while (len > 0 && path[len - 1] != '/')
		len--;
	return (int)len;
}

void temp_name_for_upload(char name[TEMP_NAME_UPLOAD_SIZE], uint64_t random)
{
	snprintf(name, TEMP_NAME_UPLOAD_SIZE,
		 TEMP_NAME_UPLOAD_PREFIX "%016" PRIx64, random);
}

char *temp_name_for_copy(const char *path, uint64_t random)
{
	return mem_printf("%.*s" COPY_PREFIX "%016" PRIx64, directory_len(path),
			  path, random);
}

char *temp_name_for_job(const char *path, uint64_t job, uint64_t inode)
{
	return mem_printf("%.*s" COPY_PREFIX "%" PRIx64 "-%" PRIx64,
			  directory_len(path), path, job, inode);
}

static bool has_prefix(const void *name, size_t len, const char *prefix)
{
	return len >= strlen(prefix) && !memcmp(name, prefix, strlen(prefix));
}

bool temp_name_is_reserved(const void *name, size_t len)
{
	return has_prefix(name, len, TEMP_NAME_RESERVED_PREFIX);
}

bool temp_name_is_upload(const void *name, size_t len)
{
	return has_prefix(name, len, TEMP_NAME_UPLOAD_PREFIX);
}

bool temp_name_is_upload_or_copy(const void *name, size_t len)
{
	return temp_name_is_upload(name, len) ||
	       has_prefix(name, len, COPY_PREFIX);
}

static size_t count_hex_digits(const char *at, const char *end)
{
	const char *p = at;

	while (p < end &&
	       ((*p >= '0' && *p <= '9') || (*p >= 'a' && *p <= 'f')))
		p++;
	return (size_t)(p - at);
}

/* Whether the text is a number as PRIx64 prints it. */
static bool is_unpadded_number(const char *at, const char *end)
{
	return at < end && *at != '0' && end - at <= RANDOM_DIGITS &&
	       at + count_hex_digits(at, end) == end;
}

bool temp_name_is_generated(const void *name, size_t len)
{
	const bool is_upload = temp_name_is_upload(name, len);
	const char *at = name, *end = at + len;
	size_t digits;

	if (!temp_name_is_upload_or_copy(name, len))
		return false;
	at += strlen(is_upload ? TEMP_NAME_UPLOAD_PREFIX : COPY_PREFIX);
	digits = count_hex_digits(at, end);
	if (at + digits == end)
		return digits == RANDOM_DIGITS;
	return !is_upload && at[digits] == '-' &&
	       is_unpadded_number(at, at + digits) &&
	       is_unpadded_number(at + digits + 1, end);
}
