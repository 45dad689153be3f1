#include "master/metadata/mounts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/snapshot_mount.h"
#include "master/metadata/own_options.h"
#include "ufs/driver.h"

void mounts_init(struct mounts *m, const struct storage_env *env,
		 const uint8_t *key)
{
	*m = (struct mounts){ .env = *env, .key = key };
	map_init(&m->by_id);
}

void mounts_end(struct mounts *m)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&m->by_id, &at)))
		storage_put(slot->value);
	map_close(&m->by_id);
}

static void mounts_close_storage(struct mounts *m, uint32_t id)
{
	struct storage *s = map_remove(&m->by_id, id);

	if (s)
		storage_put(s);
}

void mounts_forget(struct mounts *m, const struct namespace *ns, uint32_t id)
{
	struct mount_view snapshot = { 0 };

	mounts_close_storage(m, id);
	while (mounts_next_dependent(ns, id, &snapshot))
		mounts_close_storage(m, snapshot.id);
}

/* The value in clear: the caller's. */
static int clear_value(const struct mounts *m, const char *key,
		       const struct mount_option *o, char **out,
		       struct err *err)
{
	struct keyring ring;
	char *value;
	int rv;

	if (o->sealed.len == 0) {
		*out = mem_strn(o->value.ptr, o->value.len);
		return 0;
	}
	if (o->sealed.len < SECRET_OVERHEAD)
		return err_set(err, -EBADMSG,
			       "option %s: invalid encrypted value", key);
	if (!keyring_current(&ring, m->credential, m->key))
		return err_set(
			err, -EACCES,
			"option %s is encrypted, but there is no cluster key",
			key);
	value = mem_alloc(o->sealed.len - SECRET_OVERHEAD + 1);
	rv = keyring_open(&ring, OPTION_SEAL_PURPOSE, key, o->sealed.ptr,
			  o->sealed.len, value);
	keyring_wipe(&ring);
	if (rv) {
		free(value);
		return err_set(
			err, -EBADMSG,
			"option %s is encrypted with another cluster key", key);
	}
	*out = value;
	return 0;
}

static void wipe(struct ufs_option *options, size_t n)
{
	size_t i;
	char *value;

	for (i = 0; i < n; i++) {
		value = (char *)(uintptr_t)options[i].value;
		if (value)
			secret_wipe(value, strlen(value));
		free(value);
		free((char *)(uintptr_t)options[i].key);
	}
	free(options);
}

/* Decrypted options for a driver. */
struct clear_options {
	struct ufs_option *at;
	unsigned n;
};

/* Takes ownership of `key` and `value`. */
static void clear_append(struct clear_options *to, const char *key,
			 const char *value)
{
	to->at = mem_resize(to->at, to->n + 1, sizeof(*to->at));
	to->at[to->n++] = (struct ufs_option){ key, value };
}

static int clear_add(const struct mounts *m, struct clear_options *to,
		     const char *prefix, const struct mount_option *o,
		     struct err *err)
{
	char *key, *value = NULL;
	int rv;

	if (own_option(&o->key))
		return 0;
	key = mem_printf("%s%.*s", prefix, (int)o->key.len, o->key.ptr);
	rv = clear_value(m, key + strlen(prefix), o, &value, err);
	clear_append(to, key, value);
	return rv;
}

/* Adds the options for a manifest that no mount has. */
static int clear_share(const struct mounts *m, schema_mount_option_array given,
		       struct clear_options *to, struct err *err)
{
	const schema_str dir = snapshot_manifest_uri(given);
	const schema_str key = { SNAPSHOT_STORAGE, strlen(SNAPSHOT_STORAGE) };
	char *uri = mem_strn(dir.ptr, dir.len);
	bool shares = false;
	int rv = 0;

	clear_append(to, mem_str(SNAPSHOT_MANIFEST_STORAGE), uri);
	for (size_t i = 0; i < given.n; i++) {
		const struct mount_option *o = &given.at[i];
		char *data;

		if (!schema_str_same(&o->key, &key))
			continue;
		data = mem_strn(o->value.ptr, o->value.len);
		shares = ufs_driver_for(data) == ufs_driver_for(uri);
		free(data);
	}
	for (size_t i = 0; shares && i < given.n && !rv; i++)
		rv = clear_add(m, to, SNAPSHOT_MANIFEST_OPTIONS, &given.at[i],
			       err);
	return rv;
}

/* Adds the options of the mounts that a snapshot refers to. */
static int clear_inherit(const struct mounts *m, const struct namespace *ns,
			 schema_mount_option_array given,
			 struct clear_options *to, struct err *err)
{
	struct snapshot_mounts from;
	struct mount_option o;
	int rv = snapshot_mounts_find(ns, given, &from, err);

	if (rv)
		return rv;
	if (!from.manifest.id)
		return clear_share(m, given, to, err);
	clear_append(to, mem_str(SNAPSHOT_MANIFEST_STORAGE),
		     mem_strn(from.manifest.uri.ptr, from.manifest.uri.len));
	for (uint32_t i = 0; i < from.manifest.n_options && !rv; i++) {
		namespace_mount_option(ns, from.manifest.id, i, &o);
		rv = clear_add(m, to, SNAPSHOT_MANIFEST_OPTIONS, &o, err);
	}
	for (uint32_t i = 0; i < from.source.n_options && !rv; i++) {
		namespace_mount_option(ns, from.source.id, i, &o);
		rv = clear_add(m, to, "", &o, err);
	}
	return rv;
}

int mounts_open(struct mounts *m, const struct namespace *ns,
		const schema_str *uri, const struct mount_option *options,
		size_t n, const struct storage_look *look, struct storage **out,
		struct err *err)
{
	const schema_mount_option_array given = { options, n };
	struct clear_options clear = { 0 };
	char *uri_text;
	int rv = 0;

	if (uri_is_snapshot(uri->ptr, uri->len))
		rv = clear_inherit(m, ns, given, &clear, err);
	for (size_t i = 0; i < n && !rv; i++)
		rv = clear_add(m, &clear, "", &options[i], err);
	if (!rv) {
		uri_text = mem_strn(uri->ptr, uri->len);
		*out = storage_new(&m->env, uri_text, clear.at, clear.n, look,
				   mount_modes_of(&given));
		free(uri_text);
		if (options_store_links(&given))
			storage_show_links(*out);
	}
	wipe(clear.at, clear.n);
	return rv;
}

static int mounts_add(struct mounts *m, const struct namespace *ns, uint32_t id,
		      struct storage **out, struct err *err)
{
	struct mount_option *options;
	struct storage_look look;
	struct mount_view v;
	uint32_t i;
	int rv;

	rv = namespace_mount(ns, id, &v);
	if (rv)
		return err_set(err, rv, "the mount no longer exists");
	options = mem_array(v.n_options ? v.n_options : 1, sizeof(*options));
	for (i = 0; i < v.n_options; i++)
		namespace_mount_option(ns, id, i, &options[i]);
	look = (struct storage_look){ v.uid, v.gid, v.umask };
	rv = mounts_open(m, ns, &v.uri, options, v.n_options, &look, out, err);
	free(options);
	if (rv)
		return rv;
	storage_bulk(*out)->limit = own_options_of(ns, id).background_requests;
	if (own_options_of(ns, id).writable)
		storage_set_writable(*out);
	storage_expect_root(*out, own_options_root(ns, id),
			    storage_is_writable(*out));
	map_put(&m->by_id, id, *out);
	return 0;
}

int mounts_storage(struct mounts *m, const struct namespace *ns, uint32_t id,
		   struct storage **out, struct err *err)
{
	*out = map_get(&m->by_id, id);
	return *out ? 0 : mounts_add(m, ns, id, out, err);
}

const struct storage_bulk *mounts_bulk(struct mounts *m,
				       const struct namespace *ns, uint32_t id)
{
	struct storage *s;

	return !id || mounts_storage(m, ns, id, &s, NULL) ? NULL
							  : storage_bulk(s);
}
