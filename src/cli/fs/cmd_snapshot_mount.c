/*
 * `fs snapshot mount` checks a manifest, finds its storage, and requests a
 * mount in the form of base/snapshot_mount.h.
 */

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/option.h"
#include "base/path.h"
#include "base/snapshot_mount.h"
#include "cli/fs/mount_options.h"
#include "cli/fs/snapshot_audience.h"
#include "cli/fs/snapshot_check.h"
#include "cli/fs/snapshot_source.h"
#include "cli/text.h"

struct snapshot_mount {
	struct cli *cli;
	char *path, *manifest_path;
	char *from_mount;
	const char *from_uri;
	struct mount_options options;
	bool has_storage_options;

	struct snapshot_check check;
	char *live; /* the same directory in a live mount, or NULL */
	struct audience audience;
};

static void set_option(struct snapshot_mount *m, const char *key,
		       const void *value, size_t len)
{
	char *text = len ? mem_strn(value, len) : NULL;

	mount_options_set(&m->options, key, text);
	free(text);
}

/* ---- the manifest ---- */

static int check_manifest(struct snapshot_mount *m)
{
	const struct snapshot_check *c = &m->check;
	const int rv =
		snapshot_check_open(&m->check, m->cli, m->manifest_path,
				    cli_flag_value(m->cli, 'd'), "--digest");

	if (rv)
		return rv;
	set_option(m, SNAPSHOT_MANIFEST, c->path, strlen(c->path));
	set_option(m, SNAPSHOT_MANIFEST_MOUNT, c->mount, strlen(c->mount));
	set_option(m, SNAPSHOT_MANIFEST_SIZE, c->size, strlen(c->size));
	set_option(m, SNAPSHOT_MANIFEST_VERSION, c->version,
		   strlen(c->version));
	return 0;
}

/* ---- the storage ---- */

static int set_storage(struct snapshot_mount *m, schema_str storage)
{
	const char *uri = m->check.manifest.info->uri;
	const char *prefix = path_inside(storage.ptr, storage.len, uri);

	if (!prefix)
		return err_set(&m->cli->err, -EINVAL,
			       "the snapshot is of %s, which is not in %.*s: "
			       "check the manifest and --from",
			       uri, (int)storage.len, storage.ptr);
	set_option(m, SNAPSHOT_STORAGE, storage.ptr, storage.len);
	set_option(m, SNAPSHOT_PREFIX, prefix,
		   path_trimmed(prefix, strlen(prefix)));
	return 0;
}

/* In the folder of a job's --scratch, a snapshot takes scratch files too. */
static void inherit_scratch(struct snapshot_mount *m,
			    const struct mounts_reply *r)
{
	const struct mount_info *around = NULL;
	const struct mount_option *scratch;

	for (size_t i = 0; i < r->mounts.n; i++) {
		const struct mount_info *at = &r->mounts.at[i];
		const char *below =
			path_inside(at->path.ptr, at->path.len, m->path);

		if (below && *below &&
		    (!around || at->path.len > around->path.len))
			around = at;
	}
	scratch = around ? mount_options_find(around->options, SCRATCH_OPTION)
			 : NULL;
	if (scratch)
		set_option(m, SCRATCH_OPTION, scratch->value.ptr,
			   scratch->value.len);
}

static int on_mounts(void *arg, const void *reply)
{
	struct snapshot_mount *m = arg;
	const char *uri = m->check.manifest.info->uri;
	const struct mount_info *source = NULL;
	const int rv = snapshot_source_choose(reply, uri, m->from_mount,
					      &source, &m->cli->err);

	if (rv == -ENOTUNIQ || (rv && m->from_mount))
		return rv;
	inherit_scratch(m, reply);
	if (source) {
		m->audience = (struct audience){ source->uid, source->gid,
						 source->umask };
		m->live = mem_printf(
			"%.*s/%s",
			source->path.len > 1 ? (int)source->path.len : 0,
			source->path.ptr,
			path_inside(source->uri.ptr, source->uri.len, uri));
	}
	if (m->from_uri)
		return set_storage(m, text_str(m->from_uri));
	if (source && !m->has_storage_options)
		set_option(m, SNAPSHOT_SOURCE, source->path.ptr,
			   source->path.len);
	if (source)
		return set_storage(m, source->uri);
	if (m->has_storage_options && snapshot_bucket_of(uri).len)
		return set_storage(m, snapshot_bucket_of(uri));
	return err_set(&m->cli->err, rv,
		       "the snapshot is of %s, which no mount contains: mount "
		       "that storage first, or confirm its URI with --from and "
		       "give any --option that it needs",
		       uri);
}

static int choose_audience(struct snapshot_mount *m)
{
	const struct mount_options *o = &m->options;
	struct audience *a = &m->audience;
	const uint32_t live_umask = a->umask;
	char added[16];
	int rv = 0;

	if (o->given & CLIENT_UMASK) {
		a->umask = o->umask;
	} else {
		if (m->check.root.uid != UINT32_MAX)
			audience_narrow(a, m->check.root.mode,
					m->check.root.uid, m->check.root.gid);
		else if (m->check.root.mode & 0777)
			audience_narrow(a, m->check.root.mode, a->uid, a->gid);
		if (m->live)
			rv = audience_narrow_by_path(a, m->cli, m->live,
						     m->path);
		/* As on the live path, one directory keeps other users out. */
		snprintf(added, sizeof(added), "%03o", a->umask & ~live_umask);
		if (a->umask != live_umask)
			mount_options_set(&m->options, SNAPSHOT_ROOT_UMASK,
					  added);
	}
	if (o->given & CLIENT_UID)
		a->uid = o->uid;
	if (o->given & CLIENT_GID)
		a->gid = o->gid;
	return rv;
}

/* ---- the mount ---- */

static int on_mounted(void *arg, const void *reply)
{
	const struct mount_reply *r = reply;
	const struct snapshot_mount *m = arg;
	const struct manifest_info *info = m->check.manifest.info;
	const struct mount_option *source = mount_options_find(
		(schema_mount_option_array){ m->options.at, m->options.n },
		SNAPSHOT_SOURCE);
	const struct audience *a = &m->audience;
	FILE *out = m->cli->out;
	char files[64];

	if (m->cli->json)
		return cli_print_json(
			m->cli,
			json_pack("{s:o, s:o, s:o, s:o, s:s, s:I, s:b, s:b}",
				  "path", TEXT_JSON(text_str(m->path)),
				  "manifest",
				  TEXT_JSON(text_str(m->manifest_path)),
				  "storage", TEXT_JSON(text_str(info->uri)),
				  "source",
				  source ? TEXT_JSON(source->value)
					 : json_null(),
				  "digest", info->digest, "id",
				  (json_int_t)r->id, "updated", r->updated,
				  "checked", m->check.is_whole));
	text_files(files, sizeof(files), info->files, info->bytes);
	fprintf(out, "Mounted %s at %s: %s\nStorage: %s%s%s\nDigest: %s\n",
		TEXT_PATH(m->manifest_path), TEXT_PATH(m->path), files,
		TEXT_PATH(info->uri), source ? ", with the options of " : "",
		source ? TEXT_SHOWN(source->value) : "", info->digest);
	if (a->umask & 055)
		fprintf(out,
			"Access is limited by uid=%u, gid=%u and umask=%03o.\n",
			a->uid, a->gid, a->umask);
	if (!m->check.is_whole)
		fputs("Each part of this large manifest is checked when it is "
		      "first used.\n",
		      out);
	return 0;
}

static int request_mount(struct snapshot_mount *m)
{
	char *uri = mem_printf(SNAPSHOT_SCHEME "%s",
			       m->check.manifest.info->digest);
	const struct client_mount what = {
		.path = m->path,
		.uri = uri,
		.uid = m->audience.uid,
		.gid = m->audience.gid,
		.umask = m->audience.umask,
		.options = { m->options.at, m->options.n },
	};
	const int rv = cli_call(m->cli, client_mount(&what), on_mounted, m);

	free(uri);
	if (rv == -EBUSY)
		return cli_fail(m->cli, "%s; unmount it first",
				m->cli->err.msg);
	return rv ? cli_failed(m->cli) : CLI_DONE;
}

static int take_arguments(struct snapshot_mount *m, char **argv)
{
	struct cli *cli = m->cli;
	const char *from = cli_flag_value(cli, 'm');
	int rv = cli_path(cli, argv[0], &m->path);

	if (!rv)
		rv = cli_path(cli, argv[1], &m->manifest_path);
	if (from && option_uri_has_secret(from, strlen(from)))
		return cli_misuse(cli, "the URI " OPTION_URI_HAS_SECRET);
	if (from && strstr(from, "://"))
		m->from_uri = from;
	else if (from && !rv)
		rv = cli_path(cli, from, &m->from_mount);
	if (!rv)
		rv = cli_connect(cli) ? cli_failed(cli)
				      : mount_options_take(cli, &m->options);
	for (size_t i = 0; !rv && i < m->options.n; i++) {
		const struct mount_option *o = &m->options.at[i];

		if (option_is_of_snapshot(o->key.ptr, o->key.len))
			rv = cli_misuse(
				cli, "omit the option %s: the command sets it",
				o->key.ptr);
		m->has_storage_options |= option_is_for_storage(o);
	}
	return rv;
}

int cmd_snapshot_mount(struct cli *cli, int, char **argv)
{
	struct snapshot_mount m = { .cli = cli,
				    .audience = { geteuid(), getegid(), 0 } };
	int rv = take_arguments(&m, argv);

	if (!rv && (check_manifest(&m) ||
		    cli_call(cli, client_mounts(), on_mounts, &m) ||
		    choose_audience(&m)))
		rv = cli_failed_at(cli, m.manifest_path);
	if (!rv)
		rv = request_mount(&m);
	snapshot_check_close(&m.check);
	mount_options_free(&m.options);
	free(m.live);
	free(m.from_mount);
	free(m.manifest_path);
	free(m.path);
	return rv;
}
