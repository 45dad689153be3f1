/* Implements copy_mark.h. */
#include "master/jobs/copy_mark.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char mark_name[] = "system.acached.moved-from";

bool copy_mark_is(const struct xattr *x)
{
	return x->name.len == strlen(mark_name) &&
	       memcmp(x->name.ptr, mark_name, x->name.len) == 0;
}

struct xattr copy_mark_for(uint64_t source, char value[COPY_MARK_BYTES])
{
	snprintf(value, COPY_MARK_BYTES, "%016" PRIx64, source);
	return (struct xattr){ { mark_name, strlen(mark_name) },
			       { value, COPY_MARK_BYTES - 1 } };
}

bool copy_mark_matches(const struct namespace *ns, uint64_t copy,
		       uint64_t source)
{
	char value[COPY_MARK_BYTES];
	const struct xattr wanted = copy_mark_for(source, value);
	struct xattr x;

	for (uint32_t place = 0; namespace_next_xattr(ns, copy, &place, &x);)
		if (copy_mark_is(&x))
			return x.value.len == wanted.value.len &&
			       memcmp(x.value.ptr, value, x.value.len) == 0;
	return false;
}
