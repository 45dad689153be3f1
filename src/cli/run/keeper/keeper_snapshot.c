/*
 * Mounts the snapshot of a --ufs that names a manifest.
 *
 * The workers must be running, since the manifest is checked through a
 * temporary mount of its directory.  That mount is gone before any mountpoint
 * starts.  The leader then reads the manifest by its URI, so the snapshot can
 * take the storage's path, even if that is the root.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/local_options.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/snapshot_mount.h"
#include "cli/fs/snapshot_check.h"
#include "cli/run/keeper/keeper.h"
#include "cli/run/storages.h"
#include "cli/text.h"
#include "ufs/driver.h"

#define TEMPORARY_PATH "/.acached-manifest"
/* Only the user gives it; the mount has the digest in its URI. */
#define DIGEST_OPTION SNAPSHOT_OPTIONS "digest"
/* A manifest has its own entries for links and directories. */
#define NO_STORED_LINKS LINKS_OPTION "=false"

struct job_snapshot {
	struct keeper *k;
	const struct run_storage *storage;
	const struct run_words *options;
	char *manifest_uri, *dir_uri, *temporary;
	char *digest, *confirmed_uri; /* from the options, or NULL */
	struct snapshot_check check;
	char *uri, *data_uri;
	enum { PATH_FREE, PATH_SAME, PATH_OTHER } path_state;
};

bool keeper_expects_manifest(const struct keeper *k, unsigned storage)
{
	return k->o->storages[storage].is_file ||
	       settings_has_option(&k->settings.ufs_options[storage],
				   SNAPSHOT_OPTIONS "@(digest|storage)");
}

static bool is_local(const char *uri)
{
	return ufs_driver_for(uri) == &ufs_local;
}

/* Copies the user's options, except those whose key matches `pattern`. */
static void job_snapshot_options(const struct job_snapshot *s,
				 const char *pattern, struct run_words *to)
{
	run_words_add(to, NO_STORED_LINKS);
	for (unsigned i = 0; i < s->options->n; i++) {
		const struct run_words line = { s->options->at + i, 1 };

		if (!settings_has_option(&line, pattern))
			run_words_add(to, "%s", *line.at);
	}
}

/* ---- the manifest ---- */

/* The directory of a local manifest may contain the cache or the mountpoint. */
static void job_snapshot_name_file(const struct job_snapshot *s,
				   const char *prefix, struct run_words *to)
{
	if (is_local(s->manifest_uri))
		run_words_add(to, "%s" LOCAL_ONLY_OPTION "=\"%s\"", prefix,
			      s->manifest_uri + strlen(s->dir_uri));
}

/* The options are for the data, whose URI only the manifest may tell. */
static bool job_snapshot_shares_options(const struct job_snapshot *s)
{
	return s->confirmed_uri ? ufs_driver_for(s->confirmed_uri) ==
					  ufs_driver_for(s->manifest_uri)
				: !is_local(s->manifest_uri);
}

/* The temporary path means nothing to the user. */
static const char *job_snapshot_cause(const struct job_snapshot *s,
				      const char *message)
{
	const char *path = strstr(message, s->temporary);
	const char *rest = path ? path + strlen(s->temporary) : message;

	return rest + strspn(rest, ": ");
}

/* Returns -ENOENT or -EISDIR if the URI is not a file. */
static int job_snapshot_check(struct job_snapshot *s)
{
	struct cli *cli = &s->k->cli;
	struct run_words lines = { 0 };
	struct err why;
	int rv, unmounted;

	job_snapshot_options(s,
			     job_snapshot_shares_options(s)
				     ? "@(snapshot.*|acached.*|uid|gid|umask)"
				     : "*",
			     &lines);
	job_snapshot_name_file(s, "", &lines);
	rv = keeper_mount_read_only(s->k, s->dir_uri, s->dir_uri,
				    TEMPORARY_PATH, &lines, "--no-check");
	run_words_close(&lines);
	if (rv)
		return rv;
	rv = snapshot_check_open(&s->check, cli, s->temporary, s->digest,
				 "--option " DIGEST_OPTION "=DIGEST");
	why = cli->err;
	unmounted = cli_call(cli, client_unmount(TEMPORARY_PATH), NULL, NULL);
	if (!rv)
		return unmounted;
	return err_set(&cli->err, rv, "%s", job_snapshot_cause(s, why.msg));
}

/* ---- the data ---- */

/* Whether --ufs has already led to the host of the data, or the options do. */
static bool job_snapshot_knows_host(const struct job_snapshot *s)
{
	const char *manifest = s->manifest_uri, *data = s->data_uri;
	const char *host = strstr(manifest, "://") + strlen("://");

	if (is_local(manifest))
		return is_local(data) || snapshot_bucket_of(data).len;
	if (snapshot_bucket_of(manifest).len && snapshot_bucket_of(data).len)
		return ufs_driver_for(manifest) == ufs_driver_for(data);
	return path_inside(manifest, (size_t)(strchrnul(host, '/') - manifest),
			   data);
}

static int job_snapshot_find_data(struct job_snapshot *s)
{
	const char *given = s->confirmed_uri;
	struct err *err = &s->k->cli.err;

	s->uri = mem_printf(SNAPSHOT_SCHEME "%s",
			    s->check.manifest.info->digest);
	s->data_uri = settings_uri(s->check.manifest.info->uri, s->options);
	if (given ? !path_inside(given, strlen(given), s->data_uri)
		  : !job_snapshot_knows_host(s))
		return err_set(err, -EINVAL,
			       "the snapshot is of %s, which is %s%s; if you "
			       "trust that storage with your credentials, give "
			       "its URI with --option " SNAPSHOT_STORAGE "=URI",
			       s->data_uri,
			       given ? "not in " : "in another storage",
			       given ? given : "");
	return storages_check_apart(s->k->o, s->data_uri, err);
}

/* ---- the mount ---- */

static int job_snapshot_on_mounts(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct job_snapshot *s = arg;
	const schema_str path = text_str(s->storage->path);
	const schema_str uri = text_str(s->uri ? s->uri : "");

	for (size_t i = 0; i < r->mounts.n; i++)
		if (schema_str_same(&r->mounts.at[i].path, &path))
			s->path_state =
				schema_str_same(&r->mounts.at[i].uri, &uri)
					? PATH_SAME
					: PATH_OTHER;
	return 0;
}

/* An earlier run's mount keeps its cache only if it has the same digest. */
static int job_snapshot_free_path(struct job_snapshot *s)
{
	struct cli *cli = &s->k->cli;
	const int rv =
		cli_call(cli, client_mounts(), job_snapshot_on_mounts, s);

	if (rv || s->path_state == PATH_FREE ||
	    (s->path_state == PATH_SAME &&
	     !ufs_local_may_be_image(s->data_uri)))
		return rv;
	return cli_call(cli, client_unmount(s->storage->path), NULL, NULL);
}

static int job_snapshot_mount(struct job_snapshot *s)
{
	const char *const own[][2] = {
		{ SNAPSHOT_STORAGE, s->data_uri },
		{ SNAPSHOT_MANIFEST, s->manifest_uri },
		{ SNAPSHOT_MANIFEST_MOUNT, s->dir_uri },
		{ SNAPSHOT_MANIFEST_SIZE, s->check.size },
		{ SNAPSHOT_MANIFEST_VERSION, s->check.version },
	};
	struct run_words lines = { 0 };
	int rv;

	job_snapshot_options(s, SNAPSHOT_OPTIONS "@(digest|storage)", &lines);
	if (settings_has_option(&lines, SNAPSHOT_OPTIONS "*")) {
		run_words_close(&lines);
		return err_set(&s->k->cli.err, -EINVAL,
			       "of the options for snapshots, give "
			       "only " DIGEST_OPTION " and " SNAPSHOT_STORAGE);
	}
	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		run_words_add(&lines, "%s=\"%s\"", own[i][0], own[i][1]);
	job_snapshot_name_file(s, SNAPSHOT_MANIFEST_OPTIONS, &lines);
	if (s->storage->scratch)
		run_words_add(&lines, SCRATCH_OPTION "=true");
	rv = keeper_mount_read_only(s->k, s->uri, s->data_uri, s->storage->path,
				    &lines, NULL);
	run_words_close(&lines);
	return rv;
}

static void job_snapshot_say(const struct job_snapshot *s)
{
	char *data = storage_shown_uri(s->data_uri);

	fprintf(s->k->cli.errors,
		"acached: %s is a read-only snapshot of %s, with the digest "
		"%s\n",
		TEXT_PATH(s->storage->shown_ufs), TEXT_PATH(data),
		s->check.manifest.info->digest);
	free(data);
}

static void job_snapshot_init(struct job_snapshot *s, struct keeper *k,
			      unsigned storage)
{
	const struct run_words *options = &k->settings.ufs_options[storage];
	char *uri = settings_uri(k->o->storages[storage].ufs, options);
	char *confirmed = settings_option(options, SNAPSHOT_STORAGE);
	const char *name;

	uri[path_trimmed(uri, strlen(uri))] = '\0';
	name = strrchr(uri, '/');
	name = name ? name + 1 : uri;
	*s = (struct job_snapshot){
		.k = k,
		.storage = &k->o->storages[storage],
		.options = options,
		.manifest_uri = uri,
		.dir_uri = mem_strn(uri, (size_t)(name - uri)),
		.temporary = mem_printf(TEMPORARY_PATH "/%s", name),
		.digest = settings_option(options, DIGEST_OPTION),
		.confirmed_uri =
			confirmed ? settings_uri(confirmed, options) : NULL,
	};
	free(confirmed);
}

static void job_snapshot_close(struct job_snapshot *s)
{
	snapshot_check_close(&s->check);
	free(s->data_uri);
	free(s->uri);
	free(s->confirmed_uri);
	free(s->digest);
	free(s->temporary);
	free(s->dir_uri);
	free(s->manifest_uri);
}

static int keeper_mount_snapshot(struct keeper *k, unsigned storage)
{
	struct job_snapshot s;
	int rv;

	job_snapshot_init(&s, k, storage);
	rv = job_snapshot_check(&s);
	/* The URI named a manifest in an earlier run, but no longer does. */
	if ((rv == -ENOENT || rv == -EISDIR) &&
	    !keeper_expects_manifest(k, storage)) {
		k->is_snapshot[storage] = false;
		rv = job_snapshot_free_path(&s);
		job_snapshot_close(&s);
		return rv ? rv : keeper_mount_directory(k, storage);
	}
	if (rv == -EBADMSG && strstr(k->cli.err.msg, "not a snapshot manifest"))
		err_set(&k->cli.err, rv,
			"is not a directory, and not a snapshot's manifest; "
			"mount the directory or prefix that contains it");
	if (!rv)
		rv = job_snapshot_find_data(&s);
	if (!rv)
		rv = job_snapshot_free_path(&s);
	if (!rv)
		rv = job_snapshot_mount(&s);
	if (rv)
		err_wrap(&k->cli.err, rv, "%s", s.storage->shown_ufs);
	else if (!k->o->quiet)
		job_snapshot_say(&s);
	job_snapshot_close(&s);
	return rv;
}

int keeper_mount_snapshots(struct keeper *k)
{
	int rv = 0;

	for (unsigned i = 0; !rv && i < k->o->n_storages; i++)
		if (k->is_snapshot[i])
			rv = keeper_mount_snapshot(k, i);
	return rv;
}
