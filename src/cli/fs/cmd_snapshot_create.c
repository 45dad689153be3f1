/*
 * Implements `fs snapshot create`.
 *
 * It checks both paths, persists the source, lists its storage into the sorter,
 * and writes the manifest to an unlinked local file.  Only then does it change
 * the cluster: the copier gives the manifest its name when it is complete.
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/option.h"
#include "base/path.h"
#include "base/pinned_version.h"
#include "base/snapshot_mount.h"
#include "cli/copy/copy.h"
#include "cli/deferred_wait.h"
#include "cli/fs/storage_walk.h"
#include "cli/persist_wait.h"
#include "cli/text.h"
#include "manifest/sorter.h"
#include "runtime/system/io.h"

enum {
	NAMED_MAX = 20,   /* warnings of one kind */
	SETTLE_MS = 2100, /* see ufs_stat.unsettled */
	STALL_MS = 120000,
};

struct creation {
	struct cli *cli;
	char *source, *manifest;  /* in the namespace */
	char *uri, *manifest_uri; /* NULL outside all mounts */
	const char *itself; /* the manifest's path below the source, or NULL */
	uint64_t ino;       /* of the source */

	struct progress progress;
	struct storage_walk walk;
	struct manifest_sorter *sorter;
	const char *temporary_dir;
	int fd;
	struct manifest_info info;

	uint64_t skipped;  /* names that the live mount does not show either */
	uint64_t left_out; /* names that it does show */
	uint64_t hidden_links;
	bool has_acls;
	bool private; /* some directory cannot be listed by everybody */
	enum {
		UNSTORED_FILES_ONLY,
		UNSTORED_ALSO_LINKS, /* or directories */
		UNSTORED_TOO_MANY,   /* for the leader to name them */
	} unstored;
};

/* Returns `path` relative to `top`, or NULL if it lies elsewhere. */
static const char *path_below(const char *path, const char *top)
{
	return path_inside(top, strlen(top), path);
}

/* Returns false if `path` is the root. */
static bool path_cut_name(char *path)
{
	char *slash = strrchr(path, '/');

	if (!path[1])
		return false;
	slash[slash == path] = '\0';
	return true;
}

static void create_warn(struct creation *c, uint64_t *count, const char *verb,
			const char *path, const char *reason)
{
	progress_clear(&c->progress);
	if (++*count <= NAMED_MAX)
		cli_warn(c->cli, "%s %s: %s", verb, TEXT_PATH(path), reason);
}

static void create_skip(void *arg, const char *path, const char *reason)
{
	struct creation *c = arg;

	create_warn(c, &c->skipped, "skipped", path, reason);
}

static void create_leave_out(struct creation *c, const char *path,
			     const char *reason)
{
	create_warn(c, &c->left_out, "cannot include", path, reason);
}

static int create_check_complete(struct creation *c)
{
	if (!c->left_out || cli_flag(c->cli, 'p'))
		return 0;
	return err_set(
		&c->cli->err, -EBUSY,
		"the snapshot would lack parts of %s: resolve the warnings, "
		"or use --partial to accept that",
		c->source);
}

/* ---- the two paths ---- */

static int create_on_stat(void *attr, const void *reply)
{
	*(struct attr *)attr = ((const struct stat_reply *)reply)->attr;
	return 0;
}

/* Only the numbers in *attr are valid. */
static int create_stat(struct creation *c, const char *path, struct attr *attr)
{
	const int rv =
		cli_call(c->cli, client_stat(path, true), create_on_stat, attr);

	if (rv && !strstr(c->cli->err.msg, path))
		err_wrap(&c->cli->err, rv, "%s", path);
	return rv;
}

/* Returns the URI of a path, or NULL.  *rest points into `path`. */
static char *create_locate(const schema_mount_info_array *mounts,
			   const char *path, uint32_t *id, const char **rest)
{
	const struct mount_info *best = NULL;
	const char *below;
	size_t len;

	for (size_t i = 0; i < mounts->n; i++) {
		below = path_inside(mounts->at[i].path.ptr,
				    mounts->at[i].path.len, path);
		if (below &&
		    (!best || mounts->at[i].path.len > best->path.len)) {
			best = &mounts->at[i];
			*rest = below;
		}
	}
	if (!best)
		return NULL;
	*id = best->id;
	len = path_trimmed(best->uri.ptr, best->uri.len);
	if (len && best->uri.ptr[len - 1] == ':') /* file:/// */
		return mem_printf("%.*s///%s", (int)len, best->uri.ptr, *rest);
	return mem_printf("%.*s%s%s", (int)len, best->uri.ptr,
			  **rest ? "/" : "", *rest);
}

static int create_check_mount(struct creation *c, const struct mount_info *m)
{
	const schema_str key = text_str(SNAPSHOT_MANIFEST);
	const schema_str manifest = text_str(c->manifest);
	char *path = mem_strn(m->path.ptr, m->path.len);
	int rv = 0;

	if (m->id != c->walk.mount && path_below(path, c->source))
		create_leave_out(
			c, path,
			"it is another mount, and needs its own snapshot");
	/* Early releases accepted such mounts. */
	if (m->id == c->walk.mount &&
	    option_uri_has_secret(m->uri.ptr, m->uri.len))
		rv = err_set(&c->cli->err, -EINVAL,
			     "the URI of %s " OPTION_URI_HAS_SECRET, path);
	for (size_t i = 0; i < m->options.n; i++)
		if (schema_str_same(&m->options.at[i].key, &key) &&
		    schema_str_same(&m->options.at[i].value, &manifest))
			rv = err_set(&c->cli->err, -EBUSY,
				     "%s is mounted at %s: choose another "
				     "name, or unmount it",
				     c->manifest, path);
	free(path);
	return rv;
}

static int create_on_mounts(void *arg, const void *reply)
{
	const schema_mount_info_array *all =
		&((const struct mounts_reply *)reply)->mounts;
	struct creation *c = arg;
	const char *rest;
	uint32_t id;
	int rv = 0;

	c->uri = create_locate(all, c->source, &c->walk.mount, &c->walk.root);
	c->manifest_uri = create_locate(all, c->manifest, &id, &rest);
	if (!c->uri)
		return err_set(&c->cli->err, -ENODEV,
			       "%s is outside all mounts: give a directory in "
			       "one mount",
			       c->source);
	if (uri_is_snapshot(c->uri, strlen(c->uri)))
		return err_set(
			&c->cli->err, -EINVAL,
			"%s is in a snapshot already: use or copy its manifest",
			c->source);
	if (!c->manifest_uri)
		return err_set(&c->cli->err, -ENODEV,
			       "%s is outside all mounts, where it cannot be "
			       "persisted: mount a storage for manifests with "
			       "`acached fs mount --writable`",
			       c->manifest);
	c->itself = path_below(c->manifest_uri, c->uri);
	for (size_t i = 0; i < all->n && !rv; i++)
		rv = create_check_mount(c, &all->at[i]);
	return rv;
}

static int create_check_source(struct creation *c)
{
	struct attr a = { 0 };
	char *above;
	int rv = create_stat(c, c->source, &a);

	if (!rv && !S_ISDIR(a.mode))
		return err_set(&c->cli->err, -ENOTDIR,
			       "%s is not a directory: give the directory of "
			       "the data set first, and then the manifest",
			       c->source);
	c->ino = a.ino ? a.ino : a.id;
	above = mem_str(c->source);
	while (!rv && path_cut_name(above)) {
		rv = cli_call(c->cli, client_stat(above, false), create_on_stat,
			      &a);
		/* An extended attribute may be an ACL. */
		c->private |=
			(a.mode & 011) != 011 || a.flags & ATTR_HAS_XATTRS;
	}
	free(above);
	return rv;
}

static int create_check_manifest(struct creation *c)
{
	struct err *err = &c->cli->err;
	struct attr a = { 0 };
	char *parent;
	int rv = create_stat(c, c->manifest, &a);

	if (!rv && S_ISDIR(a.mode))
		return err_set(err, -EISDIR,
			       "%s is a directory: add a name for the manifest",
			       c->manifest);
	if (!rv && !cli_flag(c->cli, 'f'))
		return err_set(err, -EEXIST,
			       "%s already exists: choose another name, or use "
			       "--force to replace it",
			       c->manifest);
	if (rv && rv != -ENOENT)
		return rv;
	parent = mem_str(c->manifest);
	path_cut_name(parent);
	rv = create_stat(c, parent, &a);
	if (rv == -ENOENT)
		err_set(err, rv,
			"%s does not exist: create it with `acached fs mkdir`",
			parent);
	else if (!rv && !(a.flags & ATTR_WRITABLE))
		rv = err_set(err, -EROFS,
			     "%s is on a read-only mount: put the manifest on "
			     "a writable one",
			     c->manifest);
	free(parent);
	return rv;
}

/* ---- entries ---- */

/* The root shows when it was mounted, and the manifest itself changes the times
 * of the directories above it. */
static bool create_keeps_dir_time(const struct creation *c, const char *path)
{
	const size_t len = strlen(path);

	return c->walk.what == SCAN_SHOWN && len &&
	       !(c->itself && strncmp(c->itself, path, len) == 0 &&
		 c->itself[len] == '/');
}

static int create_add(struct creation *c, const char *path,
		      const struct scanned *e)
{
	char *version = mem_strn(e->version.ptr, e->version.len);
	char *target = mem_strn(e->target.ptr, e->target.len);
	const size_t live = version_live_len(version, e->version.len);
	struct manifest_entry entry = { .path = path,
					.size = e->length,
					.mtime_ns = e->mtime_ns,
					.mode = e->mode,
					.uid = e->uid,
					.gid = e->gid,
					.target = target };
	int rv;

	if (S_ISREG(e->mode)) {
		entry.etag = version;
		entry.etag_len = (uint32_t)live;
		entry.version_id =
			live < e->version.len ? version + live + 1 : NULL;
	}
	if (S_ISDIR(e->mode) && !create_keeps_dir_time(c, path))
		entry.mtime_ns = 0;
	if (manifest_link_leaves(&entry))
		create_warn(c, &c->hidden_links, "a mounted snapshot hides",
			    path, "this link could lead out of it");
	c->has_acls |= (e->flags & SCANNED_ACL) != 0;
	c->private |= S_ISDIR(e->mode) && (e->mode & 055) != 055;
	rv = e->flags & SCANNED_MARKER
		     ? manifest_sorter_add_marker(c->sorter, &entry,
						  &c->cli->err)
		     : manifest_sorter_add(c->sorter, &entry, &c->cli->err);
	free(version);
	free(target);
	return rv;
}

static int create_visit(void *arg, const char *path, const struct scanned *e)
{
	struct creation *c = arg;

	if (e->flags & SCANNED_INVALID)
		create_skip(c, path, "this key cannot be shown as a file");
	else if (e->flags & SCANNED_LEAVING)
		create_leave_out(c, path, "a rename or removal is in progress");
	else if (!(e->flags & SCANNED_HIDDEN) &&
		 !(c->itself && strcmp(path, c->itself) == 0))
		return create_add(c, path, e);
	return STORAGE_WALK_PRUNE;
}

/* ---- persisting ---- */

#define NOT_STORED "it is not persisted; `acached fs persist` shows why"

static int create_on_unstored(void *arg, const void *reply)
{
	const struct unstored_reply *r = reply;
	struct creation *c = arg;
	char *path;

	if (r->more)
		c->unstored = UNSTORED_TOO_MANY;
	for (size_t i = 0; i < r->paths.n && i < r->reasons.n; i++) {
		/* The walk will find all others. */
		if (r->more && r->reasons.at[i] != UNSTORED_STAYED)
			continue;
		path = mem_strn(r->paths.at[i].ptr, r->paths.at[i].len);
		if (r->reasons.at[i] == UNSTORED_KIND)
			c->unstored = UNSTORED_ALSO_LINKS;
		else if (r->reasons.at[i] == UNSTORED_UNCOMMITTED)
			create_leave_out(c, path,
					 "its writer has not closed it");
		else if (r->reasons.at[i] != UNSTORED_CONFLICT &&
			 r->reasons.at[i] != UNSTORED_NOT_REMOVED)
			create_leave_out(c, path, NOT_STORED);
		free(path);
	}
	return 0;
}

/* Adds the links and directories that only the namespace can hold. */
static int create_visit_unpersisted(void *arg, const char *path,
				    const struct scanned *e)
{
	struct creation *c = arg;

	if (!S_ISREG(e->mode))
		return create_add(c, path, e);
	if (c->unstored == UNSTORED_TOO_MANY)
		create_leave_out(c, path, NOT_STORED);
	return 0;
}

static int create_persist(struct creation *c)
{
	struct storage_walk known = c->walk;
	unsigned failed = 0;
	int rv = deferred_wait(c->cli, c->source, 0, &failed);

	c->left_out += failed;
	if (!rv)
		rv = persist_wait_unless_stalled(c->cli, c->source, 0,
						 STALL_MS);
	if (!rv || rv == ERR_REFUSED)
		rv = cli_call(c->cli, client_unstored(c->ino),
			      create_on_unstored, c);
	if (rv || c->unstored == UNSTORED_FILES_ONLY)
		return rv;
	known.visit = create_visit_unpersisted;
	return storage_walk_unpersisted(&known, c->source);
}

/* ---- the manifest ---- */

static int create_temporary_failed(struct creation *c, int code,
				   struct err *err)
{
	return err_set(err, code,
		       "cannot write a temporary file in %s: %s; set TMPDIR to "
		       "another directory",
		       c->temporary_dir, err_text(code));
}

static int create_write(void *arg, const void *bytes, size_t len,
			struct err *err)
{
	struct creation *c = arg;
	const int rv = io_write(c->fd, bytes, len);

	return rv ? create_temporary_failed(c, rv, err) : 0;
}

static int create_on_sorting(void *arg, unsigned percent)
{
	struct creation *c = arg;

	cli_wait(c->cli, 0); /* for the clock and the connections */
	progress_print(&c->progress, "writing the manifest: %u%%", percent);
	return 0;
}

static int create_open_sorter(struct creation *c)
{
	const char *dir = getenv("TMPDIR");
	char *name;
	int rv;

	c->temporary_dir = dir && *dir ? dir : "/var/tmp";
	c->sorter = manifest_sorter_new(&(struct manifest_sorter_options){
		.directory = c->temporary_dir,
		.arg = c,
		.write = create_write,
		.skipped = create_skip,
		.progress = create_on_sorting,
	});
	name = mem_printf("%s/acached-manifest-XXXXXX", c->temporary_dir);
	c->fd = mkostemp(name, O_CLOEXEC);
	rv = c->fd < 0 || unlink(name) < 0 ? -errno : 0;
	free(name);
	return rv ? create_temporary_failed(c, rv, &c->cli->err) : 0;
}

static int create_list(struct creation *c)
{
	struct storage_walk *w = &c->walk;
	int rv = storage_walk_self(w, "");

	if (!rv)
		rv = storage_walk(w);
	if (rv || !w->skipped)
		return rv;
	/* In a recursive listing, such a name may stand for a whole tree. */
	*(w->recursive ? &c->left_out : &c->skipped) += w->skipped;
	cli_warn(c->cli,
		 "%" PRIu64 " of the storage's names cannot be shown as files: "
		 "%ssee the leader's log",
		 w->skipped,
		 w->recursive ? "run `acached fs ls -R`, and " : "");
	return 0;
}

/* After this, every further change of a listed file changes its version. */
static void create_let_settle(struct creation *c)
{
	const uint64_t age_ms =
		loop_now_ms(c->cli->loop) - c->walk.unsettled_ms;

	if (c->walk.unsettled_ms && age_ms < SETTLE_MS)
		cli_wait(c->cli, SETTLE_MS - age_ms);
}

static int create_sort(struct creation *c)
{
	const int rv = manifest_sorter_finish(c->sorter, c->uri, &c->info,
					      &c->cli->err);

	progress_clear(&c->progress);
	manifest_sorter_free(c->sorter);
	c->sorter = NULL;
	if (!rv)
		create_let_settle(c);
	return rv;
}

/* Returns CLI_FAILED if the copier has reported the failure. */
static int create_copy(struct creation *c)
{
	struct copy copy = { .cli = c->cli,
			     .replace = cli_flag(c->cli, 'f'),
			     .type = WRITE_ASYNC_THROUGH,
			     .parallel = 1 };
	char from[32];
	int rv;

	if (fchmod(c->fd, c->private ? 0600 : 0644) < 0)
		return create_temporary_failed(c, -errno, &c->cli->err);
	umask(0); /* The data decides who may read its manifest. */
	snprintf(from, sizeof(from), "/proc/self/fd/%d", c->fd);
	rv = copy_add(&copy, &(struct copy_place){ &copy_local, from },
		      &(struct copy_place){ &copy_cluster, c->manifest });
	if (!rv) {
		copy_run(&copy);
		rv = copy.roots[0]->incomplete ? CLI_FAILED : 0;
	}
	copy_close(&copy);
	return rv;
}

static int create_persist_manifest(struct creation *c)
{
	const int rv =
		persist_wait_unless_stalled(c->cli, c->manifest, 0, STALL_MS);

	if (rv != ERR_REFUSED)
		return rv;
	return err_wrap(&c->cli->err, rv, "%s is only in the cache",
			c->manifest);
}

/* ---- the result ---- */

static const char *create_old_bytes(const struct creation *c)
{
	if (c->walk.versioning == SCAN_VERSIONING_OFF ||
	    (c->info.files && !c->info.versioned))
		return "not_kept";
	if (c->walk.versioning != SCAN_VERSIONING_ON)
		return "unknown";
	return c->info.versioned < c->info.files ? "partly_kept" : "kept";
}

static void create_print_text(const struct creation *c)
{
	const char *old = create_old_bytes(c);
	FILE *out = c->cli->out;
	char files[64];

	text_files(files, sizeof(files), c->info.files, c->info.bytes);
	fprintf(out, "Created %s: %s in %s\nDigest: %s\n",
		TEXT_PATH(c->manifest), files, TEXT_PATH(c->uri),
		c->info.digest);
	if (c->skipped || c->left_out)
		fprintf(out,
			"Names skipped: %" PRIu64 "; left out: %" PRIu64 "\n",
			c->skipped, c->left_out);
	if (c->private)
		fputs("Only you can read the manifest, because it names files "
		      "in private directories.\n",
		      out);
	fputs("A listing is not one instant: changes during this command may "
	      "be included in part.\n",
	      out);
	if (strcmp(old, "kept") == 0) {
		fputs("The storage keeps old bytes, until a lifecycle rule or "
		      "a user deletes their versions.\n",
		      out);
		return;
	}
	fprintf(out, "The storage %s not keep old bytes",
		strcmp(old, "unknown") == 0 ? "may" : "does");
	if (strcmp(old, "partly_kept") == 0)
		fprintf(out, " for %" PRIu64 " of the files",
			c->info.files - c->info.versioned);
	fputs(": a file that is changed or deleted gives an error, never other "
	      "bytes.\n",
	      out);
}

static void create_print(const struct creation *c)
{
	if (c->walk.note[0])
		cli_warn(c->cli, "%s", c->walk.note);
	if (c->has_acls)
		cli_warn(c->cli, "a snapshot has no ACLs, so the users and "
				 "groups that they name may lose access");
	if (!c->info.files)
		cli_warn(c->cli, "%s has no files", TEXT_PATH(c->source));
	if (!c->cli->json) {
		create_print_text(c);
		return;
	}
	cli_warn(c->cli, "a listing is not one instant: changes during this "
			 "command may be included in part");
	cli_print_json(c->cli,
		       json_pack("{s:o, s:o, s:s, s:o, s:o, s:o, s:o, s:o, "
				 "s:s, s:o, s:o}",
				 "manifest",
				 text_json(c->manifest, strlen(c->manifest)),
				 "uri", text_json(c->uri, strlen(c->uri)),
				 "digest", c->info.digest, "files",
				 text_json_number(c->info.files), "directories",
				 text_json_number(c->info.directories), "links",
				 text_json_number(c->info.links), "bytes",
				 text_json_number(c->info.bytes),
				 "versioned_files",
				 text_json_number(c->info.versioned),
				 "old_bytes", create_old_bytes(c), "skipped",
				 text_json_number(c->skipped), "left_out",
				 text_json_number(c->left_out)));
}

static int create_check_mounts(struct creation *c)
{
	return cli_call(c->cli, client_mounts(), create_on_mounts, c);
}

static int create_run(struct creation *c)
{
	static int (*const steps[])(struct creation *c) = {
		create_check_source,   create_check_mounts,
		create_check_manifest, create_check_complete,
		create_open_sorter,    create_persist,
		create_check_complete, create_list,
		create_check_complete, create_sort,
		create_check_manifest, /* The listing may have taken hours. */
		create_copy,           create_persist_manifest,
	};
	int rv = storage_walk_check_right(c->cli);

	if (!cli_flag(c->cli, 't'))
		c->walk.what = SCAN_SHOWN;
	if (!rv)
		progress_init(&c->progress, c->cli);
	for (size_t i = 0; i < ARRAY_SIZE(steps) && !rv; i++)
		rv = steps[i](c);
	progress_clear(&c->progress);
	if (!rv)
		create_print(c);
	return rv < 0 ? cli_failed(c->cli) : rv;
}

int cmd_snapshot_create(struct cli *cli, int, char **argv)
{
	struct creation c = {
		.cli = cli,
		.fd = -1,
		.walk = { .cli = cli,
			  .progress = &c.progress,
			  .what = SCAN_PINNED,
			  .visit = create_visit,
			  .arg = &c },
	};
	int rv = cli_path(cli, argv[0], &c.source);

	if (!rv)
		rv = cli_path(cli, argv[1], &c.manifest);
	if (!rv)
		rv = create_run(&c);
	if (c.sorter)
		manifest_sorter_free(c.sorter);
	if (c.fd >= 0)
		close(c.fd);
	free(c.source);
	free(c.manifest);
	free(c.uri);
	free(c.manifest_uri);
	return rv;
}
