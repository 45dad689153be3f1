/* Implements storages.h. */
#include "cli/run/storages.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/option.h"
#include "base/path.h"
#include "launch/fuse_mount.h"
#include "launch/job_s3.h"

#define FILE_SCHEME "file://"

static bool matches(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

/* ---- paths ---- */

static bool is_within(const char *path, const char *dir)
{
	const size_t n = strlen(dir);

	return strncmp(path, dir, n) == 0 &&
	       (n == 1 || !path[n] || path[n] == '/');
}

static bool overlaps(const char *a, const char *b)
{
	return is_within(a, b) || is_within(b, a);
}

/* Like realpath(), but the last names may be missing. */
static char *resolve_missing(const char *path)
{
	char *all = mem_printf("%s/%s", *path == '/' ? "/" : ".", path);
	char *known = mem_str(all), *real, *slash, *out = NULL;
	struct stat st;

	while (lstat(known, &st) < 0 && (slash = strrchr(known, '/')))
		*slash = '\0';
	real = realpath(known, NULL);
	if (real)
		out = mem_printf("%s%s", real[1] ? real : "",
				 all + strlen(known));
	free(real);
	free(known);
	free(all);
	return out;
}

bool storages_may_cover(const struct run_options *o, const char *path)
{
	char *real = resolve_missing(path);
	bool may = !real;

	for (unsigned i = 0; !may && i < o->n_storages; i++)
		may = is_within(real, o->storages[i].mountpoint);
	free(real);
	return may;
}

/* Another job's mountpoint may be there, which lstat() would wait for. */
static int storage_resolve_mountpoint(struct run_storage *s, struct err *err)
{
	struct fuse_mount m = { .fd = -1 };
	const int rv = fuse_mount_resolve(&m, s->mountpoint, err);
	char *point = rv ? resolve_missing(s->mountpoint) : mem_str(m.point);

	fuse_mount_close(&m);
	if (!point)
		return rv;
	point[path_trimmed(point, strlen(point))] = '\0';
	s->mountpoint = point;
	return 0;
}

/* ---- URIs ---- */

/* The address of a repository's page on the Hub is no list of its files. */
static int storage_check_hub_page(const char *uri, struct err *err)
{
	const char *name, *tree, *revision = "";
	int len;

	if (!matches("?(http?(s)://)?(www.)@(huggingface.co|hf.co)/?*", uri) ||
	    strstr(uri, "/resolve/"))
		return 0;
	name = strstr(uri, ".co/") + strlen(".co/");
	len = (int)path_trimmed(name, strcspn(name, "?#"));
	tree = strstr(name, "/tree/");
	if (!tree)
		tree = strstr(name, "/blob/");
	if (tree) {
		len = (int)(tree - name);
		revision = tree + strlen("/tree/");
	}
	return err_set(err, -EINVAL,
		       "--ufs %s is a web page; to mount the repository, give "
		       "--ufs hf://%.*s%s%.*s",
		       uri, len, name, tree ? "@" : "",
		       (int)strcspn(revision, "/?#"), revision);
}

static int storage_refuse_wildcard(const char *uri, struct err *err)
{
	const char *slash = memrchr(uri, '/', strcspn(uri, "*"));

	return err_set(err, -EINVAL,
		       "--ufs %s: a storage is a whole directory, so * is not "
		       "expanded; give --ufs %.*s, and choose the files in the "
		       "command",
		       uri, slash ? (int)(slash - uri) : 1, slash ? uri : ".");
}

/* Scripts that join paths produce "s3://b//p/". */
static char *storage_single_slashes(const char *uri)
{
	char *copy = mem_str(uri);
	char *to = strstr(copy, "://") + strlen("://");

	for (const char *from = to; *from; from++)
		if (from[0] != '/' || from[1] != '/')
			*to++ = *from;
	*to = '\0';
	return copy;
}

/* Secrets that can be recognized are refused.  But a token may also stand in
 * place of a user's name, or in a query.  Azure has the container before @. */
char *storage_shown_uri(const char *uri)
{
	const char *root = strstr(uri, "://"), *at;
	size_t len;

	if (!root || matches(FILE_SCHEME "*", uri))
		return mem_str(uri);
	root += strlen("://");
	len = strcspn(root, "?");
	at = matches("@(abfs|wasb)*", uri)
		     ? NULL
		     : memrchr(root, '@', strcspn(root, "/?"));
	at = at ? at + 1 : root;
	return mem_printf("%.*s%.*s%s", (int)(root - uri), uri,
			  (int)(root + len - at), at, root[len] ? "?..." : "");
}

static int storage_resolve_ufs(struct run_storage *s, struct err *err)
{
	const char *path = s->ufs;
	char real[PATH_MAX];
	struct stat st;

	if (option_uri_has_secret(s->ufs, strlen(s->ufs)))
		return err_set(err, -EINVAL, "--ufs " OPTION_URI_HAS_SECRET);
	if (matches(FILE_SCHEME "*", path))
		path += strlen(FILE_SCHEME);
	if (path == s->ufs && strstr(path, "://")) {
		if (strchr(path, '*'))
			return storage_refuse_wildcard(s->ufs, err);
		if (!matches("@(http|webdav)*", path))
			s->ufs = storage_single_slashes(path);
		return storage_check_hub_page(s->ufs, err);
	}
	if (!realpath(path, real)) {
		err_set(err, -errno, "--ufs %s: %m", s->ufs);
		if (strchr(path, '*'))
			return storage_refuse_wildcard(s->ufs, err);
		return storage_check_hub_page(path, err) ? -EINVAL : err->code;
	}
	s->ufs = mem_printf(FILE_SCHEME "%s", real);
	s->is_file = stat(real, &st) == 0 && S_ISREG(st.st_mode);
	return 0;
}

/* ---- all storages ---- */

static int storage_check_mount_words(struct run_storage *s, struct err *err)
{
	const bool is_read_only =
		matches("*,@(ro|dataset),*", s->mount_options);
	struct fuse_mount m = { .fd = -1 };
	int rv;

	if (s->scratch && is_read_only)
		return err_set(err, -EINVAL,
			       "%s: --scratch already keeps the storage "
			       "read-only, but needs a writable mountpoint; "
			       "omit --read-only, -o ro and -o dataset",
			       s->ufs);
	m.words = mem_str("");
	if (s->scratch) /* No other write type makes sense. */
		run_storage_add_words(s, "writable,write_type=must_cache");
	else if (!is_read_only && !s->is_file &&
		 !matches("@(http|hf:|webdav)*", s->ufs))
		run_storage_add_words(s, "writable");
	rv = fuse_mount_options(&m, s->mount_options, err);
	s->writable = !s->scratch && fuse_mount_is_writable(&m);
	fuse_mount_close(&m);
	return rv;
}

static int storage_check_apart(const struct run_storage *s, const char *uri,
			       struct err *err)
{
	if (matches(FILE_SCHEME "*", uri) &&
	    overlaps(s->mountpoint, uri + strlen(FILE_SCHEME)))
		return err_set(err, -EINVAL,
			       "the mountpoint %s and the storage %s overlap; "
			       "choose a mountpoint outside the storage",
			       s->mountpoint, uri + strlen(FILE_SCHEME));
	return 0;
}

int storages_check_apart(const struct run_options *o, const char *uri,
			 struct err *err)
{
	char *real = matches(FILE_SCHEME "*", uri)
			     ? resolve_missing(uri + strlen(FILE_SCHEME))
			     : NULL;
	char *resolved =
		real ? mem_printf(FILE_SCHEME "%s", real) : mem_str(uri);
	int rv = 0;

	for (unsigned i = 0; !rv && i < o->n_storages; i++)
		rv = storage_check_apart(&o->storages[i], resolved, err);
	free(resolved);
	free(real);
	return rv;
}

static int storage_check_overlap(const struct run_storage *s,
				 const struct run_storage *other,
				 struct err *err)
{
	if (storage_check_apart(s, other->ufs, err))
		return -EINVAL;
	if (s != other && overlaps(s->mountpoint, other->mountpoint))
		return err_set(err, -EINVAL,
			       "the mountpoints %s and %s overlap; give each "
			       "storage its own directory",
			       s->mountpoint, other->mountpoint);
	return 0;
}

static bool storages_have_path(const struct run_options *o, const char *path)
{
	for (unsigned i = 0; i < o->n_storages; i++)
		if (o->storages[i].path &&
		    strcmp(o->storages[i].path, path) == 0)
			return true;
	return o->s3 && strcmp(path, JOB_S3_ROOT) == 0;
}

static char *storage_choose_path(const struct run_options *o,
				 const struct run_storage *s)
{
	const char *name = strrchr(s->mountpoint, '/');
	char *path = mem_str(o->n_storages > 1 || o->s3 ? name : "/");

	for (unsigned i = 2; storages_have_path(o, path); i++) {
		free(path);
		path = mem_printf("%s-%u", name, i);
	}
	return path;
}

int storages_resolve(struct run_options *o, struct err *err)
{
	struct run_storage *const end = o->storages + o->n_storages;
	struct run_storage *s;
	int rv = 0;

	for (s = o->storages; !rv && s < end; s++) {
		rv = storage_resolve_mountpoint(s, err);
		if (!rv)
			rv = storage_resolve_ufs(s, err);
		if (!rv)
			rv = storage_check_mount_words(s, err);
		s->shown_ufs = storage_shown_uri(s->ufs);
		o->writable |= s->writable;
		o->scratch |= s->scratch;
	}
	for (s = o->storages; !rv && s < end; s++) {
		for (unsigned i = 0; !rv && i < o->n_storages; i++)
			rv = storage_check_overlap(s, &o->storages[i], err);
		s->path = storage_choose_path(o, s);
	}
	return rv;
}
