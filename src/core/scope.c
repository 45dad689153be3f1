/* Compares paths with the paths of a scope (scope.h). */
#include "core/scope.h"

#include <assert.h>
#include <string.h>

#include "base/path.h"

/* Skips the names with which both paths begin.  Returns false if they then go
 * on with different names.  Otherwise at least one of them has ended. */
static bool scope_skip_common(schema_bytes a, size_t *in_a, schema_bytes b,
			      size_t *in_b)
{
	const char *x, *y;
	size_t x_len, y_len;

	for (*in_a = *in_b = 0;; *in_a += x_len, *in_b += y_len) {
		x = path_component(a.ptr, a.len, in_a, &x_len);
		y = path_component(b.ptr, b.len, in_b, &y_len);
		if (!x || !y)
			return true;
		if (x_len != y_len || memcmp(x, y, x_len) != 0)
			return false;
	}
}

static size_t scope_count_names(schema_bytes path, size_t at)
{
	size_t n = 0, len;

	for (; path_component(path.ptr, path.len, &at, &len); at += len)
		n++;
	return n;
}

enum scope_place scope_locate(schema_bytes_array scope, schema_bytes path,
			      size_t *depth)
{
	bool is_above = false, is_inside = !scope.n;
	size_t in_root, in_path, n;

	*depth = scope.n ? 0 : SCOPE_DEPTH_ANY;
	for (size_t i = 0; i < scope.n; i++) {
		if (!scope_skip_common(scope.at[i], &in_root, path, &in_path))
			continue;
		if (in_root < scope.at[i].len) {
			is_above = true;
			continue;
		}
		is_inside = true;
		n = scope_count_names(path, in_path);
		if (n > *depth)
			*depth = n;
	}
	if (is_inside)
		return *depth ? SCOPE_BELOW : SCOPE_ROOT;
	return is_above ? SCOPE_ABOVE : SCOPE_OUTSIDE;
}

schema_bytes scope_step(schema_bytes dir, schema_bytes path)
{
	size_t in_dir, in_path, len;

	if (!scope_skip_common(dir, &in_dir, path, &in_path) ||
	    !path_component(path.ptr, path.len, &in_path, &len))
		return (schema_bytes){ "", 0 };
	return (schema_bytes){ path.ptr, in_path + len };
}

struct scope_rights scope_rights_at(schema_bytes_array scope, uint32_t writable,
				    schema_bytes path)
{
	size_t read_only_depth = SIZE_MAX, depth;
	struct scope_rights r = { 0 };
	enum scope_place place;

	assert(scope.n <= 32);
	for (size_t i = 0; i < scope.n; i++) {
		if (writable >> i & 1)
			continue;
		place = scope_locate((schema_bytes_array){ &scope.at[i], 1 },
				     path, &depth);
		r.has_read_only_below |= place == SCOPE_ABOVE;
		if (scope_is_inside(place) && depth < read_only_depth)
			read_only_depth = depth;
	}
	for (size_t i = 0; i < scope.n; i++) {
		if (!(writable >> i & 1))
			continue;
		place = scope_locate((schema_bytes_array){ &scope.at[i], 1 },
				     path, &depth);
		if (scope_is_inside(place) && depth < read_only_depth &&
		    depth >= r.writable_levels)
			r.writable_levels = depth + 1;
	}
	return r;
}

bool scope_equal(schema_bytes_array a, schema_bytes_array b)
{
	for (size_t i = 0; i < a.n && a.n == b.n; i++)
		if (a.at[i].len != b.at[i].len ||
		    memcmp(a.at[i].ptr, b.at[i].ptr, a.at[i].len) != 0)
			return false;
	return a.n == b.n;
}
