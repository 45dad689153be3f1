/*
 * `fs snapshot mount` checks a manifest, finds its storage, and requests a
 * mount in the form of base/snapshot_mount.h.
 *
 * The manifest is untrusted.  Its URI selects a directory in a storage that an
 * administrator has named, and never a host.  Its modes decide who may read the
 * files, so it needs --digest if another user could have written it.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/option.h"
#include "base/path.h"
#include "base/snapshot_mount.h"
#include "cli/fs/manifest_file.h"
#include "cli/fs/mount_options.h"
#include "cli/fs/snapshot_audience.h"
#include "cli/fs/snapshot_source.h"
#include "cli/text.h"

/* Larger manifests take too long; their blocks are checked at first use. */
enum { CHECKED_ENTRIES_MAX = 500000 };

struct snapshot_mount {
	struct cli *cli;
	char *path, *manifest_path;
	char *from_mount;
	const char *from_uri;
	struct mount_options options;
	bool has_storage_options;

	struct manifest_file manifest;
	uint64_t trusted_id; /* its id if only we and root can write it, or 0 */
	struct manifest_entry root; /* only its numbers are valid */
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

static int on_manifest_found(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct snapshot_mount *m = arg;
	char size[24];

	if (!S_ISDIR(r->attr.mode) && r->attr.persistence != PERSISTED)
		return err_set(&m->cli->err, -EINPROGRESS,
			       "%s is not in a storage yet: run `acached fs "
			       "persist` on it",
			       m->manifest_path);
	if ((r->attr.uid == 0 || r->attr.uid == geteuid()) &&
	    !(r->attr.mode & (S_IWGRP | S_IWOTH)))
		m->trusted_id = r->attr.id;
	snprintf(size, sizeof(size), "%" PRIu64, r->attr.length);
	set_option(m, SNAPSHOT_MANIFEST, r->path.ptr, r->path.len);
	set_option(m, SNAPSHOT_MANIFEST_MOUNT, r->mount_path.ptr,
		   r->mount_path.len);
	set_option(m, SNAPSHOT_MANIFEST_SIZE, size, strlen(size));
	set_option(m, SNAPSHOT_MANIFEST_VERSION, r->attr.version.ptr,
		   r->attr.version.len);
	return 0;
}

static bool is_checked_whole(const struct manifest_info *info)
{
	return info->files + info->directories + info->links <=
	       CHECKED_ENTRIES_MAX;
}

static int check_manifest(struct snapshot_mount *m)
{
	struct cli *cli = m->cli;
	const char *digest = cli_flag_value(cli, 'd');
	const struct manifest_info *info;
	const struct manifest_entry *e;
	int rv = cli_call(cli, client_stat(m->manifest_path, true),
			  on_manifest_found, m);

	if (!rv)
		rv = manifest_file_open(&m->manifest, cli, m->manifest_path);
	if (rv)
		return rv;
	info = m->manifest.info;
	if (!digest && m->manifest.content.id != m->trusted_id)
		return err_set(&cli->err, -EPERM,
			       "another user owns it or can write it, and its "
			       "modes could expose private files: give "
			       "--digest with the digest that `acached fs "
			       "snapshot create` printed");
	if (digest && strcasecmp(digest, info->digest) != 0)
		return err_set(&cli->err, -EBADMSG,
			       "its digest is %s, not %s: check that it is the "
			       "right manifest",
			       info->digest, digest);
	if (option_uri_has_secret(info->uri, strlen(info->uri)))
		return err_set(&cli->err, -EBADMSG,
			       "its URI contains a password or token: create "
			       "the snapshot again");
	rv = manifest_file_next(&m->manifest, &e);
	if (!rv && e)
		m->root = *e;
	while (!rv && e && is_checked_whole(info))
		rv = manifest_file_next(&m->manifest, &e);
	return rv;
}

/* ---- the storage ---- */

static int set_storage(struct snapshot_mount *m, schema_str storage)
{
	const char *uri = m->manifest.info->uri;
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

/* Returns "SCHEME://BUCKET" if the options alone decide the host of that URI.
 * Otherwise the result is empty. */
static schema_str bucket_of(const char *uri)
{
	static const char *const schemes[] = { "s3://", "s3a://", "gs://",
					       "gcs://" };

	for (size_t i = 0; i < ARRAY_SIZE(schemes); i++) {
		size_t len = strlen(schemes[i]);

		if (strncmp(uri, schemes[i], len) != 0)
			continue;
		len += strspn(uri + len,
			      "abcdefghijklmnopqrstuvwxyz0123456789.-_");
		if (!uri[len] || uri[len] == '/')
			return (schema_str){ uri, len };
	}
	return text_str("");
}

static int on_mounts(void *arg, const void *reply)
{
	struct snapshot_mount *m = arg;
	const char *uri = m->manifest.info->uri;
	const struct mount_info *source = NULL;
	const int rv = snapshot_source_choose(reply, uri, m->from_mount,
					      &source, &m->cli->err);

	if (rv == -ENOTUNIQ || (rv && m->from_mount))
		return rv;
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
	if (m->has_storage_options && bucket_of(uri).len)
		return set_storage(m, bucket_of(uri));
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
		if (m->root.uid != UINT32_MAX)
			audience_narrow(a, m->root.mode, m->root.uid,
					m->root.gid);
		else if (m->root.mode & 0777)
			audience_narrow(a, m->root.mode, a->uid, a->gid);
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
	const struct manifest_info *info = m->manifest.info;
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
				  "checked", is_checked_whole(info)));
	text_files(files, sizeof(files), info->files, info->bytes);
	fprintf(out, "Mounted %s at %s: %s\nStorage: %s%s%s\nDigest: %s\n",
		TEXT_PATH(m->manifest_path), TEXT_PATH(m->path), files,
		TEXT_PATH(info->uri), source ? ", with the options of " : "",
		source ? TEXT_SHOWN(source->value) : "", info->digest);
	if (a->umask & 055)
		fprintf(out,
			"Access is limited by uid=%u, gid=%u and umask=%03o.\n",
			a->uid, a->gid, a->umask);
	if (!is_checked_whole(info))
		fputs("Each part of this large manifest is checked when it is "
		      "first used.\n",
		      out);
	return 0;
}

static int request_mount(struct snapshot_mount *m)
{
	char *uri = mem_printf(SNAPSHOT_SCHEME "%s", m->manifest.info->digest);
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

int cmd_snapshot_mount(struct cli *cli, int argc ATTR_UNUSED, char **argv)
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
	manifest_file_close(&m.manifest);
	mount_options_free(&m.options);
	free(m.live);
	free(m.from_mount);
	free(m.manifest_path);
	free(m.path);
	return rv;
}
