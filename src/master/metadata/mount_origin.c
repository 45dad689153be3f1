/* Implements mount_origin.h. */

#include "master/metadata/mount_origin.h"

#include <errno.h>

#include "base/snapshot_mount.h"
#include "master/metadata/own_options.h"

enum { PATH_BYTES = 4096 };

static bool is_snapshot(const struct mount_view *v)
{
	return uri_is_snapshot(v->uri.ptr, v->uri.len);
}

static bool has_key(const struct mount_option *o, const char *key)
{
	return schema_str_same(&o->key, &(schema_str){ key, strlen(key) });
}

static schema_str given_value(schema_mount_option_array options,
			      const char *key)
{
	for (size_t i = 0; i < options.n; i++)
		if (has_key(&options.at[i], key))
			return options.at[i].value;
	return (schema_str){ "", 0 };
}

static schema_str snapshot_value(const struct namespace *ns,
				 const struct mount_view *v, const char *key)
{
	struct mount_option o;

	for (uint32_t i = 0; is_snapshot(v) && i < v->n_options; i++) {
		namespace_mount_option(ns, v->id, i, &o);
		if (has_key(&o, key))
			return o.value;
	}
	return (schema_str){ "", 0 };
}

bool mounts_find(const struct namespace *ns, schema_str path,
		 struct mount_view *out)
{
	struct inode_view at;
	size_t rest;

	return path.len &&
	       !namespace_find(ns, path.ptr, path.len, &at, &rest) &&
	       at.is_mount_point && !namespace_mount(ns, at.mount, out);
}

static struct mount_view snapshot_refers_to(const struct namespace *ns,
					    const struct mount_view *v,
					    const char *key)
{
	struct mount_view other = { 0 };

	mounts_find(ns, snapshot_value(ns, v, key), &other);
	return other;
}

struct mount_view snapshot_source(const struct namespace *ns,
				  const struct mount_view *v)
{
	return snapshot_refers_to(ns, v, SNAPSHOT_SOURCE);
}

bool mounts_origin(const struct namespace *ns, uint32_t id,
		   struct mount_origin *out)
{
	struct mount_view v;
	uint32_t source;

	if (namespace_mount(ns, id, &v))
		return false;
	source = snapshot_source(ns, &v).id;
	*out = (struct mount_origin){
		.uri = is_snapshot(&v)
			       ? snapshot_value(ns, &v, SNAPSHOT_STORAGE)
			       : v.uri,
		.prefix = snapshot_value(ns, &v, SNAPSHOT_PREFIX),
		.options_of = source ? source : id,
		.snapshot = is_snapshot(&v),
	};
	return true;
}

schema_str snapshot_manifest_uri(schema_mount_option_array options)
{
	const schema_str dir = given_value(options, SNAPSHOT_MANIFEST_MOUNT);

	return dir.len && *dir.ptr != '/' ? dir : (schema_str){ "", 0 };
}

int snapshot_mounts_find(const struct namespace *ns,
			 schema_mount_option_array options,
			 struct snapshot_mounts *out, struct err *err)
{
	const schema_str source = given_value(options, SNAPSHOT_SOURCE);
	const schema_str storage = given_value(options, SNAPSHOT_STORAGE);

	*out = (struct snapshot_mounts){ 0 };
	if (snapshot_manifest_uri(options).len && !source.len)
		return 0;
	if (!mounts_find(ns, given_value(options, SNAPSHOT_MANIFEST_MOUNT),
			 &out->manifest) ||
	    is_snapshot(&out->manifest))
		return err_set(err, -EINVAL,
			       "a snapshot's manifest must be in a mounted "
			       "storage that is not a snapshot: copy it there, "
			       "and use `acached fs snapshot mount`");
	if (!source.len)
		return 0;
	if (!mounts_find(ns, source, &out->source) ||
	    !schema_str_same(&out->source.uri, &storage))
		return err_set(err, -EINVAL,
			       "%.*s is not a mount of the snapshot's storage: "
			       "run `acached fs snapshot mount` again",
			       (int)source.len, source.ptr);
	for (size_t i = 0; i < options.n; i++) {
		const schema_str *key = &options.at[i].key;

		if (!own_option(key) &&
		    !option_is_of_snapshot(key->ptr, key->len))
			return err_set(err, -EINVAL,
				       "the snapshot uses the storage options "
				       "of %.*s: set %.*s there, or give all "
				       "of them to `acached fs snapshot mount`",
				       (int)source.len, source.ptr,
				       (int)key->len, key->ptr);
	}
	return 0;
}

bool mounts_next_dependent(const struct namespace *ns, uint32_t id,
			   struct mount_view *snapshot)
{
	while (id && !namespace_next_mount(ns, snapshot->id, snapshot))
		if (snapshot_source(ns, snapshot).id == id ||
		    snapshot_refers_to(ns, snapshot, SNAPSHOT_MANIFEST_MOUNT)
				    .id == id)
			return true;
	return false;
}

int mounts_check_unused(const struct namespace *ns, schema_str path,
			struct err *err)
{
	struct mount_view v, snapshot = { 0 };
	char at[PATH_BYTES + 1];

	if (!mounts_find(ns, path, &v) ||
	    !mounts_next_dependent(ns, v.id, &snapshot))
		return 0;
	if (namespace_path(ns, snapshot.root, at, sizeof(at)) < 0)
		at[0] = '\0';
	return err_set(err, -EBUSY,
		       "unmount %.*s: the snapshot at %s reads its %s through "
		       "this mount; unmount the snapshot first",
		       (int)path.len, path.ptr, at,
		       snapshot_source(ns, &snapshot).id == v.id ? "files"
								 : "manifest");
}
