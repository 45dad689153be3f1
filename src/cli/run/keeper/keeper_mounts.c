/*
 * Gives a cluster the mounts of this job, and removes all else that earlier
 * jobs have added to it.  Runs before the workers start, so nothing is
 * persisted meanwhile.
 */
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/snapshot_mount.h"
#include "cli/run/keeper/keeper.h"
#include "cli/run/run_s3.h"
#include "cli/text.h"
#include "codec/text.h"
#include "launch/run_hints.h"
#include "ufs/driver.h"

/* The mount options of `acached run`, which the user's override. */
static const struct {
	const char *key, *value;
} default_options[] = {
	{ "umask", "0" }, /* `fs updateMount --replace` would keep it. */
	{ LINKS_OPTION, "true" },
	{ WRITERS_OPTION, "one" },
};

/* A job survives a restart of its storage or proxy. */
#define RETRY_OPTION ".retry-time"
#define RETRY_TIME   "2m"

struct known_mount {
	uint32_t id;
	char *path, *uri; /* A snapshot of --ufs has its manifest's URI. */
	char commit[128]; /* of hf:// */
	uint64_t identity;
	bool writable, names_server, is_snapshot;
};

struct mount_table {
	struct known_mount *at; /* the oldest first */
	size_t n;
};

/* ---- the cluster's mounts ---- */

static void known_mount_init(struct known_mount *m,
			     const struct mount_info *info)
{
	struct run_words lines = { 0 };
	char *manifest;

	*m = (struct known_mount){
		.id = info->id,
		.path = mem_strn(info->path.ptr, info->path.len),
		.uri = mem_strn(info->uri.ptr, info->uri.len),
	};
	for (size_t i = 0; i < info->options.n; i++) {
		const struct mount_option *o = &info->options.at[i];

		run_words_add(&lines, "%.*s=%.*s", (int)o->key.len, o->key.ptr,
			      (int)o->value.len, o->value.ptr);
		m->writable |=
			strcmp(lines.at[i], WRITABLE_OPTION "=true") == 0;
		sscanf(lines.at[i], HUB_COMMIT_OPTION "=%127s", m->commit);
	}
	manifest = settings_option(&lines, SNAPSHOT_MANIFEST);
	m->is_snapshot = manifest && *manifest != '/';
	if (m->is_snapshot) {
		free(m->uri);
		m->uri = mem_str(manifest);
	}
	free(manifest);
	m->identity = settings_identity(m->uri, &lines);
	m->names_server = settings_names_server(m->uri, &lines);
	run_words_close(&lines);
}

static int keeper_on_mounts(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct mount_table *t = arg;

	t->at = mem_array(r->mounts.n + 1, sizeof(*t->at));
	for (t->n = 0; t->n < r->mounts.n; t->n++)
		known_mount_init(&t->at[t->n], &r->mounts.at[t->n]);
	return 0;
}

/* Call mount_table_close() even after an error. */
static int mount_table_load(struct mount_table *t, struct keeper *k)
{
	*t = (struct mount_table){ 0 };
	return cli_call(&k->cli, client_mounts(), keeper_on_mounts, t);
}

static void mount_table_close(struct mount_table *t)
{
	for (size_t i = 0; i < t->n; i++) {
		free(t->at[i].path);
		free(t->at[i].uri);
	}
	free(t->at);
}

/* The identity that the last job has recorded for its storage there, or 0. */
static uint64_t keeper_previous_identity(const struct keeper *k,
					 const struct known_mount *m)
{
	const struct slot_use *use = &k->plan->previous;

	for (unsigned i = 0; i < use->n; i++)
		if (use->storages[i].path == settings_hash(m->path) &&
		    use->storages[i].uri == settings_hash(m->uri))
			return use->storages[i].identity;
	return 0;
}

/* ---- mounting ---- */

/* Returns the storage's name of RETRY_OPTION, or NULL if it has none. */
static const char *keeper_retry_option(const char *uri)
{
	const struct ufs_ops *driver = ufs_driver_for(uri);

	for (size_t i = 0; driver && driver->options[i]; i++)
		if (strstr(driver->options[i], RETRY_OPTION))
			return driver->options[i];
	return NULL;
}

/* Returns a file with the options, so that no command line shows them. */
static int keeper_write_options(struct keeper *k, const char *uri,
				const struct run_words *lines)
{
	const char *retry = keeper_retry_option(uri);
	const int fd = memfd_create("options", MFD_CLOEXEC);
	bool ok =
		fd >= 0 && dprintf(fd, "uid=%u\ngid=%u\n", (unsigned)geteuid(),
				   (unsigned)getegid()) > 0;

	for (size_t i = 0; ok && i < ARRAY_SIZE(default_options); i++)
		if (!settings_has_option(lines, default_options[i].key))
			ok = dprintf(fd, "%s=%s\n", default_options[i].key,
				     default_options[i].value) > 0;
	if (ok && retry && !settings_has_option(lines, retry))
		ok = dprintf(fd, "%s=" RETRY_TIME "\n", retry) > 0;
	for (unsigned i = 0; ok && i < lines->n; i++)
		ok = dprintf(fd, "%s\n", lines->at[i]) > 0;
	return ok ? fd : err_set(&k->cli.err, -errno, "options of --ufs: %m");
}

enum mount_action { MOUNT_ADD, MOUNT_UPDATE, MOUNT_UPDATE_WRITABLE };

/* The driver's errors name mount options, but most jobs use variables. */
static void keeper_name_variables(struct err *err, const char *uri)
{
	const struct err cause = *err;

	if (strncmp(uri, "s3://", strlen("s3://")) == 0 &&
	    (strstr(cause.msg, "s3.endpoint") ||
	     strstr(cause.msg, "aws.secretKey")))
		err_set(err, cause.code,
			"%s; instead of --option, you can use "
			"AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and "
			"AWS_SECRET_ACCESS_KEY",
			cause.msg);
}

static int keeper_mount_at(struct keeper *k, unsigned storage, const char *path,
			   enum mount_action action)
{
	const struct run_storage *s = &k->o->storages[storage];
	const int fd = keeper_write_options(k, s->ufs,
					    &k->settings.ufs_options[storage]);
	struct run_words argv = { 0 };
	int rv;

	if (fd < 0)
		return fd;
	if (keeper_is_hub(k, storage) &&
	    !keeper_write_hub_options(k, storage, fd)) {
		rv = err_set(&k->cli.err, -errno, "options of --ufs: %m");
		close(fd);
		return rv;
	}
	run_words_add(&argv, "acached");
	run_words_add(&argv, "fs");
	run_words_add(&argv, action == MOUNT_ADD ? "mount" : "updateMount");
	run_words_add(&argv, action == MOUNT_ADD ? "--keep" : "--replace");
	run_words_add(&argv, s->writable || action == MOUNT_UPDATE_WRITABLE
				     ? "--writable"
				     : "--readonly");
	if (s->scratch && action != MOUNT_UPDATE_WRITABLE)
		run_words_add(&argv, "--option=" SCRATCH_OPTION "=true");
	if (action != MOUNT_ADD && keeper_is_hub(k, storage))
		run_words_add(&argv, "--no-check");
	run_words_add(&argv, "--state=%s", k->plan->state_dir);
	run_words_add(&argv, "--option-file=/proc/self/fd/3");
	/* A bare path could also be below a mountpoint of this host. */
	run_words_add(&argv, "acached:%s", path);
	if (action == MOUNT_ADD) {
		char *uri =
			settings_uri(s->ufs, &k->settings.ufs_options[storage]);

		run_words_add(&argv, "%s", uri);
		free(uri);
	}
	rv = keeper_run_command(k, &argv, fd);
	if (rv)
		keeper_name_variables(&k->cli.err, s->ufs);
	run_words_close(&argv);
	close(fd);
	return rv;
}

int keeper_mount_read_only(struct keeper *k, const char *uri,
			   const char *data_uri, const char *path,
			   const struct run_words *lines, const char *flag)
{
	const int fd = keeper_write_options(k, data_uri, lines);
	struct run_words argv = { 0 };
	int rv;

	if (fd < 0)
		return fd;
	run_words_add(&argv, "acached");
	run_words_add(&argv, "fs");
	run_words_add(&argv, "mount");
	run_words_add(&argv, "--readonly");
	if (flag)
		run_words_add(&argv, "%s", flag);
	run_words_add(&argv, "--state=%s", k->plan->state_dir);
	run_words_add(&argv, "--option-file=/proc/self/fd/3");
	run_words_add(&argv, "acached:%s", path);
	run_words_add(&argv, "%s", uri);
	rv = keeper_run_command(k, &argv, fd);
	run_words_close(&argv);
	close(fd);
	return rv;
}

static int keeper_on_root(void *mode, const void *reply)
{
	*(uint32_t *)mode = ((const struct set_attr_reply *)reply)->attr.mode;
	return 0;
}

/* A mount's root has attributes of its own, but must pass on the group of a
 * set-group-ID directory. */
static int keeper_inherit_group(struct keeper *k, const struct run_storage *s)
{
	struct client_set_attr set = { .at = { 1, s->path },
				       .given = GIVEN_GID };
	struct stat st;
	int rv;

	if (!s->writable || s->is_file || ufs_driver_for(s->ufs) != &ufs_local)
		return 0;
	if (stat(s->ufs + strlen("file://"), &st) < 0)
		return err_set(&k->cli.err, -errno, "%s: %m", s->ufs);
	if (!(st.st_mode & S_ISGID))
		return 0;
	set.gid = st.st_gid;
	rv = cli_call(&k->cli, client_set_attr(&set), keeper_on_root,
		      &set.mode);
	set.given = GIVEN_MODE;
	set.mode |= S_ISGID;
	return rv ? rv : cli_call(&k->cli, client_set_attr(&set), NULL, NULL);
}

int keeper_mount_directory(struct keeper *k, unsigned storage)
{
	return keeper_mount_at(k, storage, k->o->storages[storage].path,
			       MOUNT_ADD);
}

/* The check of a mount finds out that a remote storage is a file, so no
 * directory costs a further request.  Only the command's message tells that. */
static int keeper_mount_storage(struct keeper *k, unsigned storage)
{
	int rv;

	k->is_snapshot[storage] |= keeper_expects_manifest(k, storage);
	if (k->is_snapshot[storage])
		return 0;
	rv = keeper_mount_at(k, storage, k->o->storages[storage].path,
			     k->is_warm[storage] ? MOUNT_UPDATE : MOUNT_ADD);
	k->is_snapshot[storage] =
		rv == -EIO && strstr(k->cli.err.msg, "not a directory");
	return k->is_snapshot[storage] ? 0 : rv;
}

int keeper_mount(struct keeper *k)
{
	int rv = 0;

	for (unsigned i = 0; !rv && i < k->o->n_storages; i++)
		rv = keeper_mount_storage(k, i);
	for (unsigned i = 0; !rv && i < k->o->n_storages; i++)
		rv = keeper_inherit_group(k, &k->o->storages[i]);
	return rv ? rv : keeper_choose_commits(k);
}

static int keeper_on_probe(void *has_names, const void *reply)
{
	*(bool *)has_names = ((const struct probe_reply *)reply)->has_names;
	return 0;
}

static int keeper_on_list(void *has_names, const void *reply)
{
	*(bool *)has_names = ((const struct list_reply *)reply)->entries.n > 0;
	return 0;
}

/* The probe sees only the first key, which may be the directory's marker. */
static bool keeper_is_empty(struct keeper *k, const struct known_mount *m)
{
	const struct client_list first = { .path = m->path, .limit = 1 };
	bool has_names = true;

	return !cli_call(&k->cli, client_probe(m->id), keeper_on_probe,
			 &has_names) &&
	       !has_names &&
	       !cli_call(&k->cli, client_list(&first), keeper_on_list,
			 &has_names) &&
	       !has_names;
}

int keeper_warn_if_empty(struct keeper *k)
{
	struct mount_table t;
	const int rv = mount_table_load(&t, k);

	for (size_t i = 0; i < t.n; i++)
		if (!t.at[i].writable && !t.at[i].commit[0] &&
		    !run_s3_keeps_mount(k, t.at[i].path, t.at[i].uri) &&
		    keeper_is_empty(k, &t.at[i]))
			cli_warn(&k->cli,
				 "%s is empty, and this job can only read it; "
				 "check the URI",
				 TEXT_PATH(t.at[i].uri));
		else if (t.at[i].writable &&
			 fnmatch("*.manifest", t.at[i].uri, 0) == 0 &&
			 keeper_is_empty(k, &t.at[i]))
			cli_warn(&k->cli,
				 "there is no manifest at %s, so this job gets "
				 "an empty directory; check the URI",
				 TEXT_PATH(t.at[i].uri));
	mount_table_close(&t);
	return rv;
}

void keeper_name_mounts(struct keeper *k, struct collector *c)
{
	const struct slot_use *use = &k->settings.use;
	struct mount_table t;

	for (unsigned i = 0; i < use->n; i++)
		if (!use->storages[i].writable)
			return;
	mount_table_load(&t, k);
	for (unsigned i = 0; i < use->n; i++)
		for (size_t m = 0; m < t.n; m++)
			if (use->storages[i].path ==
			    settings_hash(t.at[m].path))
				collector_add_mount(c, t.at[m].id,
						    use->storages[i].identity);
	mount_table_close(&t);
}

/* ---- what earlier jobs have left ---- */

static int keeper_on_jobs(void *arg, const void *reply)
{
	const schema_str running = text_str("running");
	const struct jobs_reply *r = reply;
	uint64_t *ids = mem_array(r->jobs.n + 1, sizeof(*ids));

	*(uint64_t **)arg = ids;
	for (size_t i = 0; i < r->jobs.n; i++)
		if (schema_str_same(&r->jobs.at[i].state, &running))
			*ids++ = r->jobs.at[i].id;
	return 0;
}

/* A load or a copy would go on when the workers start. */
static int keeper_cancel_jobs(struct keeper *k)
{
	uint64_t *ids = NULL;
	int rv = cli_call(&k->cli, client_jobs(0), keeper_on_jobs, &ids);

	for (const uint64_t *id = ids; !rv && id && *id; id++) {
		rv = cli_call(&k->cli, client_cancel_job(*id), NULL, NULL);
		if (rv == -ENOENT || rv == -EALREADY)
			rv = 0;
	}
	free(ids);
	return rv;
}

/* Returns whether this job takes the mount and its cache, and notes that. */
static bool keeper_keep_mount(struct keeper *k, const struct known_mount *m)
{
	const uint64_t identity = keeper_previous_identity(k, m);

	for (unsigned i = 0; i < k->o->n_storages; i++)
		if (k->settings.use.storages[i].identity == identity &&
		    strcmp(k->o->storages[i].path, m->path) == 0) {
			k->is_warm[i] = !ufs_local_may_be_image(m->uri);
			k->is_snapshot[i] = k->is_warm[i] && m->is_snapshot;
			return k->is_warm[i];
		}
	return run_s3_keeps_mount(k, m->path, m->uri) &&
	       (!m->names_server ||
		m->identity ==
			settings_identity(m->uri, &k->settings.s3_options));
}

/* A mount can depend on an older one, but hardly on a newer one. */
static int keeper_unmount_others(struct keeper *k, const struct mount_table *t)
{
	int rv = 0;

	for (size_t i = t->n; !rv && i-- > 0;) {
		if (keeper_keep_mount(k, &t->at[i]))
			continue;
		rv = cli_call(&k->cli, client_unmount_by_force(t->at[i].path),
			      NULL, NULL);
		if (!rv) /* Directories may have existed only for it. */
			rv = cli_call(&k->cli, client_reset(RESET_ENTRIES),
				      NULL, NULL);
	}
	return rv;
}

static int keeper_on_scratch(void *out, const void *reply)
{
	const struct reset_reply *r = reply;

	if (out)
		*(struct scratch_summary *)out =
			(struct scratch_summary){ r->done, r->files, r->bytes };
	return 0;
}

int keeper_drop_scratch(struct keeper *k, struct scratch_summary *out)
{
	return cli_call(&k->cli, client_reset(RESET_SCRATCH), keeper_on_scratch,
			out);
}

/* The first reset fails unless all is persisted, so no unmount loses data. */
int keeper_reset(struct keeper *k)
{
	struct mount_table t = { 0 };
	int rv = keeper_cancel_jobs(k);

	if (!rv)
		rv = keeper_drop_scratch(k, NULL);
	if (!rv)
		rv = cli_call(&k->cli, client_upgrade(true), NULL, NULL);
	if (!rv)
		rv = cli_call(&k->cli, client_reset(RESET_ENTRIES), NULL, NULL);
	if (!rv)
		rv = mount_table_load(&t, k);
	if (!rv)
		rv = keeper_unmount_others(k, &t);
	mount_table_close(&t);
	return rv;
}

/* Returns -ENODEV if the file system of a file:// storage is not mounted. */
static int keeper_renew_mount(struct keeper *k, unsigned storage,
			      const struct known_mount *m)
{
	const int rv =
		keeper_mount_at(k, storage, m->path, MOUNT_UPDATE_WRITABLE);
	const struct err why = k->cli.err;

	if (!rv || rv == -ECANCELED || ufs_driver_for(m->uri) != &ufs_local)
		return rv;
	if (cli_call(&k->cli, client_probe(m->id), NULL, NULL) == -ENODEV)
		return -ENODEV;
	k->cli.err = why;
	return rv;
}

/* The workers will have this job's environment.  It must lead a mount to the
 * server that it had, unless the job has that storage and gives its options. */
static int keeper_adopt_mount(struct keeper *k, const struct known_mount *m)
{
	const uint64_t identity = keeper_previous_identity(k, m);
	const struct slot_use *use = &k->settings.use;

	for (unsigned i = 0; i < k->o->n_storages; i++)
		if (use->storages[i].identity == identity)
			return keeper_renew_mount(k, i, m);
	if (identity ? identity == m->identity
		     : m->names_server || use->environment ==
						  k->plan->previous.environment)
		return 0;
	if (!cli_call(&k->cli, client_unmount(m->path), NULL, NULL))
		return 0;
	return err_set(&k->cli.err, -EXDEV,
		       "this job's environment may lead %s to another server",
		       m->uri);
}

/* No job names a mount that the interrupted command has added by itself.  It
 * goes with the storage that contains it, or else waits until no storage has
 * leftovers that stay. */
static void keeper_choose_adopted(struct keeper *k, const struct mount_table *t)
{
	if (keeper_overlap(k) == OVERLAP_ALL) {
		run_words_add(&k->adopted, "/");
		return;
	}
	for (size_t i = 0; i < t->n; i++)
		if (t->at[i].writable &&
		    slot_use_writes_to(&k->settings.use,
				       keeper_previous_identity(k, &t->at[i])))
			run_words_add(&k->adopted, "%s", t->at[i].path);
}

static bool keeper_adopts(const struct keeper *k, const struct known_mount *m)
{
	for (unsigned i = 0; i < k->adopted.n; i++)
		if (path_inside(k->adopted.at[i], strlen(k->adopted.at[i]),
				m->path))
			return true;
	return false;
}

/* Tells the master which mounts it may persist. */
static int keeper_list_adopted(struct keeper *k, const struct mount_table *t)
{
	uint32_t *ids = mem_array(t->n + 1, sizeof(*ids));
	size_t n = 0;
	int rv;

	for (size_t i = 0; i < t->n; i++)
		if (keeper_adopts(k, &t->at[i]))
			ids[n++] = t->at[i].id;
	rv = run_mounts_write(k->plan->state_dir, ids, n);
	free(ids);
	return rv ? err_set(&k->cli.err, rv, "%s: %s", k->plan->state_dir,
			    err_text(rv))
		  : 0;
}

int keeper_adopt_mounts(struct keeper *k)
{
	struct mount_table t = { 0 };
	int rv = keeper_cancel_jobs(k);

	if (!rv)
		rv = mount_table_load(&t, k);
	keeper_choose_adopted(k, &t);
	for (size_t i = t.n; !rv && i-- > 0;)
		if (t.at[i].writable && keeper_adopts(k, &t.at[i]))
			rv = keeper_adopt_mount(k, &t.at[i]);
	if (!rv)
		rv = keeper_list_adopted(k, &t);
	mount_table_close(&t);
	return rv;
}

void keeper_note_other_mounts(struct keeper *k)
{
	struct text uris = { 0 };
	struct mount_table t;

	mount_table_load(&t, k);
	for (size_t i = 0; i < t.n; i++)
		if (t.at[i].writable && !keeper_adopts(k, &t.at[i]))
			text_addf(&uris, "%s%s", uris.len ? " or " : "",
				  TEXT_PATH(t.at[i].uri));
	meeting_note_others(k->meeting, uris.len ? uris.at : "");
	text_close(&uris);
	mount_table_close(&t);
}
