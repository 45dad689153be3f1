/* Encodes and decodes the parts of a list of paths (path_list.h). */
#include "wire/path_list.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#define LONG_LENGTH  0x80
#define LENGTH_BYTES ((size_t)2) /* at most */

static void put_length(uint8_t *part, size_t *at, size_t len)
{
	if (len >= LONG_LENGTH)
		part[(*at)++] = (uint8_t)(LONG_LENGTH | len >> 8);
	part[(*at)++] = (uint8_t)len;
}

bool path_list_put(struct path_list_cursor *c, uint8_t *part, schema_bytes path)
{
	const char *text = path.ptr;
	size_t shared = 0, rest;

	assert(path.len >= 1 && path.len <= PATH_LIST_PATH_BYTES);
	while (shared < c->len && shared < path.len &&
	       c->path[shared] == text[shared])
		shared++;
	rest = path.len - shared;
	if (c->at + 2 * LENGTH_BYTES + rest > PATH_LIST_PART_BYTES)
		return false;
	put_length(part, &c->at, shared);
	put_length(part, &c->at, rest);
	memcpy(part + c->at, text + shared, rest);
	memcpy(c->path + shared, text + shared, rest);
	c->at += rest;
	c->len = path.len;
	return true;
}

static bool get_length(schema_bytes part, size_t *at, size_t *len)
{
	const uint8_t *bytes = part.ptr;

	if (*at >= part.len)
		return false;
	*len = bytes[(*at)++];
	if (*len < LONG_LENGTH)
		return true;
	if (*at >= part.len)
		return false;
	*len = (*len - LONG_LENGTH) << 8 | bytes[(*at)++];
	return true;
}

int path_list_next(struct path_list_cursor *c, schema_bytes part)
{
	size_t shared, rest;

	if (c->at == part.len)
		return 0;
	if (!get_length(part, &c->at, &shared) ||
	    !get_length(part, &c->at, &rest) || shared > c->len ||
	    rest > part.len - c->at || shared + rest == 0 ||
	    shared + rest > PATH_LIST_PATH_BYTES)
		return -EINVAL;
	memcpy(c->path + shared, (const char *)part.ptr + c->at, rest);
	c->at += rest;
	c->len = shared + rest;
	return 1;
}

int path_list_count(schema_bytes part)
{
	struct path_list_cursor c = { 0 };
	int n = 0, rv;

	if (!part.len || part.len > PATH_LIST_PART_BYTES)
		return -EINVAL;
	while ((rv = path_list_next(&c, part)) == 1)
		n++;
	return rv ? rv : n;
}
