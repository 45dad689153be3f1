/* Implements mount_pin.h. */
#include "master/serve/mount_pin.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "base/path.h"
#include "master/serve/serve.h"

static bool equals(schema_str a, const char *text)
{
	const schema_str b = str_of(text);

	return schema_str_same(&a, &b);
}

bool mount_pin_follows(const struct mount_request *req)
{
	for (size_t i = 0; i < req->options.n; i++)
		if (equals(req->options.at[i].key, HUB_FOLLOW_OPTION))
			return true;
	return false;
}

int mount_pin_keep(struct mount_pin *pin, const struct namespace *ns,
		   const struct mount_view *mounted,
		   const struct mount_request *req, struct err *err)
{
	const size_t len = path_trimmed(req->uri.ptr, req->uri.len);
	bool names_it = false, names_other = false;
	struct mount_pin old = { 0 };
	struct mount_option o;

	if (!hub_has_uri(req->uri.ptr, len) ||
	    path_trimmed(mounted->uri.ptr, mounted->uri.len) != len ||
	    memcmp(mounted->uri.ptr, req->uri.ptr, len) != 0)
		return 0;
	for (uint32_t i = 0; i < mounted->n_options; i++) {
		namespace_mount_option(ns, mounted->id, i, &o);
		if (equals(o.key, HUB_COMMIT_OPTION))
			snprintf(old.commit, sizeof(old.commit), "%.*s",
				 (int)o.value.len, o.value.ptr);
		if (equals(o.key, HUB_MTIME_OPTION))
			snprintf(old.mtime, sizeof(old.mtime), "%.*s",
				 (int)o.value.len, o.value.ptr);
	}
	for (size_t i = 0; i < req->options.n; i++) {
		if (!equals(req->options.at[i].key, HUB_COMMIT_OPTION))
			continue;
		names_it = equals(req->options.at[i].value, old.commit);
		names_other |= !names_it;
	}
	if (mount_pin_follows(req) && !names_it) {
		memcpy(pin->previous, old.commit, sizeof(old.commit));
		return 0;
	}
	if (names_other)
		return err_set(
			err, -EINVAL,
			"the mount is fixed to commit %s; to change that, "
			"unmount it first",
			old.commit);
	memcpy(pin->commit, old.commit, sizeof(old.commit));
	memcpy(pin->mtime, old.mtime, sizeof(old.mtime));
	return 0;
}

bool mount_pin_moves(const struct mount_pin *pin)
{
	return pin->previous[0] && strcmp(pin->previous, pin->commit) != 0;
}

bool mount_pin_is_missing(const struct mount_pin *pin,
			  const struct mount_request *req)
{
	return !pin->mtime[0] && hub_has_uri(req->uri.ptr, req->uri.len);
}

void mount_pin_take(struct mount_pin *pin, const struct found *root)
{
	snprintf(pin->commit, sizeof(pin->commit), "%.*s",
		 (int)root->version.len, (const char *)root->version.ptr);
	snprintf(pin->mtime, sizeof(pin->mtime), "%" PRIu64,
		 root->mtime_ns / 1000000000);
}

schema_mount_option_array mount_pin_options(struct mount_pin *pin,
					    const struct mount_request *req)
{
	const bool known = pin->mtime[0];
	struct mount_option *to;
	size_t n = 0;

	if (!hub_has_uri(req->uri.ptr, req->uri.len))
		return req->options;
	to = pin->options =
		mem_resize(pin->options, req->options.n + 2, sizeof(*to));
	for (size_t i = 0; i < req->options.n; i++) {
		const struct mount_option *o = &req->options.at[i];

		if (!equals(o->key, HUB_MTIME_OPTION) &&
		    !equals(o->key, HUB_FOLLOW_OPTION) &&
		    !(known && equals(o->key, HUB_COMMIT_OPTION)))
			to[n++] = *o;
	}
	if (known) {
		to[n++] =
			(struct mount_option){ .key = str_of(HUB_COMMIT_OPTION),
					       .value = str_of(pin->commit) };
		to[n++] =
			(struct mount_option){ .key = str_of(HUB_MTIME_OPTION),
					       .value = str_of(pin->mtime) };
	}
	return (schema_mount_option_array){ to, n };
}
