/*
 * Opens the storage of each mount on this worker.
 *
 * The first use of a mount requests all mounts and their options from the
 * master, and opens them.  They are requested again when the master reports a
 * change, and when a storage rejects the credentials.
 *
 * Failures: an error of the master, or in opening a storage, goes to the
 * waiters.
 */

#include "worker/common/mounts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/snapshot_mount.h"
#include "security/keyring.h"
#include "store/cache/sharing.h"
#include "worker/common/storage_watch.h"

#define LOG_MODULE "worker"
#include "runtime/report/log_job.h"

/* A mount that refuses is not asked about more often. */
#define RECHECK_MS 5000

static uint64_t digest(uint64_t d, const void *bytes, size_t len)
{
	const uint8_t *at = bytes;
	size_t i;

	for (i = 0; i < len; i++)
		d = (d ^ at[i]) * UINT64_C(0x100000001b3);
	return (d ^ len) * UINT64_C(0x100000001b3);
}

/* Sealed values differ each time they are sealed: a mount that is given the
 * same keys again is opened again, which does no harm. */
static uint64_t digest_mount(const struct mount_info *m)
{
	uint64_t d =
		digest(UINT64_C(0xcbf29ce484222325), m->uri.ptr, m->uri.len);
	const struct mount_option *o;

	d = digest(d, m->root_record.ptr, m->root_record.len);
	d = digest(d, &m->root_is_fixed, sizeof(m->root_is_fixed));
	for (o = m->options.at; o < m->options.at + m->options.n; o++) {
		d = digest(d, o->key.ptr, o->key.len);
		d = digest(d, o->value.ptr, o->value.len);
		d = digest(d, o->sealed.ptr, o->sealed.len);
	}
	return d;
}

static void free_options(struct ufs_option *options, unsigned n)
{
	char *value;
	unsigned i;

	for (i = 0; i < n; i++) {
		value = (char *)(uintptr_t)options[i].value;
		secret_wipe(value, strlen(value));
		free(value);
		free((char *)(uintptr_t)options[i].key);
	}
	free(options);
}

/* The value in clear, the caller's. */
static int unseal(struct open_mounts *mounts, const struct mount_option *o,
		  const char *key, char **out, struct err *err)
{
	struct keyring ring;
	int rv;

	if (o->sealed.len < SECRET_OVERHEAD ||
	    !keyring_current(&ring, mounts->cluster->o.identity->credential,
			     mounts->o.key))
		return err_set(err, -EACCES,
			       "cannot decrypt mount option %s: the worker has "
			       "no cluster key, or the value is truncated",
			       key);
	*out = mem_alloc(o->sealed.len - SECRET_OVERHEAD + 1);
	rv = keyring_open(&ring, OPTION_SEAL_PURPOSE, key, o->sealed.ptr,
			  o->sealed.len, *out);
	keyring_wipe(&ring);
	if (!rv)
		return 0;
	free(*out);
	return err_set(err, rv,
		       "mount option %s was encrypted with another cluster key",
		       key);
}

static int clear_options(struct open_mounts *mounts, const struct mount_info *m,
			 struct ufs_option *options, unsigned *n,
			 struct err *err)
{
	const struct mount_option *o;
	char *key, *value = NULL;
	int rv;

	for (*n = 0; *n < m->options.n; ++*n) {
		o = &m->options.at[*n];
		key = mem_strn(o->key.ptr, o->key.len);
		rv = 0;
		if (o->sealed.len)
			rv = unseal(mounts, o, key, &value, err);
		else
			value = mem_strn(o->value.ptr, o->value.len);
		if (rv) {
			free(key);
			return rv;
		}
		options[*n] = (struct ufs_option){ key, value };
	}
	return 0;
}

static bool is_directory(const struct mount_info *m)
{
	static const char scheme[] = "file:";
	const schema_str key = { SNAPSHOT_STORAGE, strlen(SNAPSHOT_STORAGE) };
	schema_str uri = m->uri;

	for (size_t i = 0; i < m->options.n; i++)
		if (schema_str_same(&m->options.at[i].key, &key))
			uri = m->options.at[i].value;
	return uri.len >= strlen(scheme) &&
	       memcmp(uri.ptr, scheme, strlen(scheme)) == 0;
}

static struct workpool *pool_for(struct open_mounts *mounts,
				 const struct mount_info *m)
{
	struct workpool *pool = NULL;

	if (mounts->o.mount_pool && is_directory(m))
		pool = mounts->o.mount_pool(mounts->o.owner, m->id);
	return pool ? pool : mounts->o.pool;
}

static int open_ufs(struct open_mounts *mounts, const struct mount_info *m,
		    struct open_mount *out, struct err *err)
{
	const struct ufs_spread_options how = { mounts->o.fetch_loops,
						mounts->o.open_ufs };
	char *root_record =
		mem_strn(m->root_record.len ? m->root_record.ptr : "",
			 m->root_record.len);
	struct ufs_env env = {
		.loop = mounts->loop,
		.pool = pool_for(mounts, m),
		.own = mounts->o.own,
		.throttling = &out->throttling,
		.billing = &mount_traffic(mounts, m->id)->billing,
		.root_record = root_record,
		.root_is_fixed = m->root_is_fixed,
	};
	struct ufs_option *options = mem_array(m->options.n, sizeof(*options));
	char *uri = mem_strn(m->uri.ptr, m->uri.len);
	unsigned n = 0;
	int rv;

	rv = clear_options(mounts, m, options, &n, err);
	env.options = options;
	env.n_options = n;
	if (!rv)
		rv = ufs_spread_open(&out->spread, &env, uri, &how, err);
	if (!rv && store_pool(mounts->env->store) >= 0)
		ufs_identity_init(&out->identity, uri, options, n);
	free_options(options, n);
	free(root_record);
	free(uri);
	return rv;
}

static void mount_free(struct open_mount *m)
{
	ufs_spread_close(m->spread);
	ufs_identity_close(&m->identity);
	free(m);
}

static void mount_retire(struct open_mount *m)
{
	m->gone = true;
	if (m->users == 0)
		mount_free(m);
}

/* These change without opening the storage anew. */
static void mount_set_options(struct open_mount *m,
			      const struct mount_info *info)
{
	m->no_preload = info->no_preload;
	m->background_requests = info->background_requests;
}

/* Opens a mount as the master has it now, unless it is that already.  Who uses
 * the one before goes on with it.  `refusals` gets, by its id, the sentence why
 * it cannot be opened. */
static void mount_learn(struct open_mounts *mounts,
			const struct mount_info *info, struct map *refusals)
{
	struct open_mount *old = map_get(&mounts->by_id, info->id), *m;
	uint64_t d = digest_mount(info);
	struct err err = { 0 };

	if (old)
		mount_set_options(old, info);
	if (old && old->digest == d)
		return;
	m = mem_alloc(sizeof(*m));
	if (open_ufs(mounts, info, m, &err)) {
		free(m);
		log_job_warn("cannot use the storage",
			     "cannot open the storage of a mount",
			     "path=%.*s error=\"%s\"", (int)info->path.len,
			     info->path.ptr, err.msg);
		map_put(refusals, info->id, mem_str(err.msg));
		return;
	}
	m->id = info->id;
	m->ufs = ufs_spread_primary(m->spread);
	m->digest = d;
	mount_set_options(m, info);
	m->local = m->ufs->ops == &ufs_local ||
		   (m->ufs->ops == &ufs_snapshot && is_directory(info));
	map_put(&mounts->by_id, m->id, m);
	if (old)
		mount_retire(old);
}

static void mount_answer(struct open_mounts *mounts, struct mount_wait *wait,
			 int code, const struct err *err, const char *refusal)
{
	struct open_mount *m = map_get(&mounts->by_id, wait->id);
	struct err none = { 0 };

	if (m) {
		m->users++;
		wait->done(wait, m, 0, NULL);
		return;
	}
	if (!code) {
		code = refusal ? err_set(&none, -ENODEV, "%s", refusal)
			       : err_set(&none, -ENODEV,
					 "mount %u no longer exists, or this "
					 "worker cannot open it",
					 wait->id);
		err = &none;
	}
	wait->done(wait, NULL, code, err);
}

/* Closes the storages that were unmounted, and with them their credentials. */
static void mounts_keep(struct open_mounts *mounts,
			const struct mounts_reply *r)
{
	struct map mounted = { 0 };
	struct map_slot *slot;

	for (size_t i = 0; i < r->mounts.n; i++)
		map_put(&mounted, r->mounts.at[i].id, mounts);
	for (size_t at = 0; (slot = map_next(&mounts->by_id, &at));) {
		if (map_get(&mounted, slot->key))
			continue;
		mount_retire(map_remove(&mounts->by_id, slot->key));
		at = 0;
	}
	read_limits_set(&mounts->limits, r->limits);
	storage_watches_keep(mounts, &mounted);
	map_close(&mounted);
}

static void mounts_ask(struct open_mounts *mounts);

static void on_mounts(struct cluster_call *call, int code, const void *reply)
{
	struct open_mounts *mounts =
		container_of(call, struct open_mounts, call);
	const struct mounts_reply *r = reply;
	struct list waiting, *link;
	struct map refusals = { 0 };
	struct mount_wait *wait;
	struct map_slot *slot;
	size_t i;

	for (i = 0; !code && i < r->mounts.n; i++)
		mount_learn(mounts, &r->mounts.at[i], &refusals);
	if (!code)
		mounts_keep(mounts, r);
	mounts->asking = false;
	code = env_master_error(call, code);
	if (code) /* with the next heartbeat */
		mounts->changes = 0;
	list_take(&waiting, &mounts->waiting);
	while ((link = list_pop_front(&waiting))) {
		wait = list_entry(link, struct mount_wait, link);
		mount_answer(mounts, wait, code, &call->err,
			     map_get(&refusals, wait->id));
	}
	for (i = 0; (slot = map_next(&refusals, &i));)
		free(slot->value);
	map_close(&refusals);
	if (mounts->changed && !code && !mounts->env->stopping)
		mounts_ask(mounts);
}

static void mounts_ask(struct open_mounts *mounts)
{
	const struct mounts_request req = { .keys = true };

	if (mounts->asking)
		return;
	mounts->asking = true;
	mounts->calls++;
	mounts->changed = false;
	cluster_send(mounts->cluster, &mounts->call,
		     &(struct cluster_call_options){ 0 },
		     RPC_MASTER_METHOD(mounts), &req, on_mounts);
}

static void mount_await(struct open_mounts *mounts, struct mount_wait *wait)
{
	list_push_back(&mounts->waiting, &wait->link);
	mounts_ask(mounts);
}

void open_mounts_note_changes(struct open_mounts *mounts, uint64_t changes)
{
	if (mounts->changes == changes)
		return;
	mounts->changes = changes;
	if (mounts->by_id.used == 0 && !mounts->asking)
		return;
	mounts->changed = true;
	mounts_ask(mounts);
}

void mount_get(struct open_mounts *mounts, struct mount_wait *wait, uint32_t id)
{
	wait->id = id;
	if (map_get(&mounts->by_id, id))
		mount_answer(mounts, wait, 0, NULL, NULL);
	else
		mount_await(mounts, wait);
}

void mount_get_current(struct open_mounts *mounts, struct mount_wait *wait,
		       uint32_t id)
{
	wait->id = id;
	mount_await(mounts, wait);
}

bool mount_refresh(struct open_mounts *mounts, struct mount_wait *wait,
		   struct open_mount *refused)
{
	const uint64_t now_ms = loop_now_ms(mounts->loop);
	/* For this mount, and the answer is still to come. */
	const bool asking =
		mounts->asking && refused->checked_call == mounts->calls;

	if (map_get(&mounts->by_id, refused->id) != refused) {
		mount_get(mounts, wait, refused->id);
		return true;
	}
	if (!asking && now_ms < refused->checked_ms + RECHECK_MS)
		return false;
	refused->checked_ms = now_ms;
	wait->id = refused->id;
	mount_await(mounts, wait);
	refused->checked_call = mounts->calls;
	return true;
}

void mount_put(struct open_mount *m)
{
	if (--m->users == 0 && m->gone)
		mount_free(m);
}

void open_mounts_forget(struct open_mounts *mounts)
{
	mounts_keep(mounts, &(struct mounts_reply){ 0 });
}

void open_mounts_count_requests(struct open_mounts *mounts)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&mounts->traffic, &at))) {
		struct mount_traffic *t = slot->value;

		for (int kind = 0; kind < BILLED_KINDS; kind++) {
			const uint64_t n = billing_take(&t->billing, kind);

			if (n)
				mount_counts_add(&mounts->env->mount_counts,
						 (uint32_t)slot->key,
						 MOUNT_REQUESTS + kind, n);
		}
	}
}

schema_throttled_mount_array open_mounts_throttled(
	const struct open_mounts *mounts,
	struct throttled_mount out[STORAGE_FAULTS_MAX])
{
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	while (n < STORAGE_FAULTS_MAX &&
	       (slot = map_next(&mounts->by_id, &at))) {
		const struct open_mount *m = slot->value;
		const uint64_t ms = ufs_throttling_ms(
			&m->throttling, loop_now_ms(mounts->loop));

		if (ms)
			out[n++] = (struct throttled_mount){ m->id, ms };
	}
	return (schema_throttled_mount_array){ out, n };
}

struct pool_key mount_pool_key(const struct open_mount *m, const char *path,
			       const struct ufs_version *version, uint64_t size)
{
	const struct ufs_version v =
		ufs_identity_version(&m->identity, version);
	struct pool_key key = { 0 };
	char *name;

	if (!v.len)
		return key;
	name = mem_printf("%s%s", m->identity.root, path);
	key = pool_key_make(name, v.bytes, v.len, size);
	free(name);
	return key;
}

bool mount_is_snapshot(const struct open_mounts *mounts, uint32_t id)
{
	const struct open_mount *m = map_get(&mounts->by_id, id);

	return m && m->ufs->ops == &ufs_snapshot;
}

bool mount_may_be_directory(const struct open_mounts *mounts, uint32_t id)
{
	const struct open_mount *m = map_get(&mounts->by_id, id);

	return !m || m->ufs->ops == &ufs_local;
}

bool mount_path_is_missing(int code)
{
	return code == -ENOENT || code == -ENOTDIR || code == -ENAMETOOLONG ||
	       code == -EILSEQ;
}

struct mount_traffic *mount_traffic(struct open_mounts *mounts, uint32_t id)
{
	struct mount_traffic *path = map_get(&mounts->traffic, id);

	if (!path) {
		path = mem_alloc(sizeof(*path));
		map_put(&mounts->traffic, id, path);
	}
	return path;
}

void open_mounts_init(struct open_mounts *mounts, struct worker_env *env,
		      const struct open_mounts_options *o)
{
	mounts->env = env;
	mounts->loop = env->loop;
	mounts->cluster = env->cluster;
	mounts->o = *o;
	mounts->limits =
		(struct read_limits){ .loop = env->loop,
				      .workers = &env->cluster->set.live,
				      .self = &env->id };
	list_init(&mounts->waiting);
}

void open_mounts_close(struct open_mounts *mounts)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&mounts->by_id, &at)))
		mount_free(slot->value);
	map_close(&mounts->by_id);
	read_limits_close(&mounts->limits);
	storage_watches_close(mounts);
	for (at = 0; (slot = map_next(&mounts->traffic, &at));)
		free(slot->value);
	map_close(&mounts->traffic);
}
