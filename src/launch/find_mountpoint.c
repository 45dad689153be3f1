/* Implements find_mountpoint.h. */
#include "launch/find_mountpoint.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "runtime/network/address.h"

#define FIRST_LOGIN_UID 1000

static bool find_share_address(const char *some, const char *others)
{
	bool shared = strcmp(some, others) == 0;
	char *one, *other;

	while (!shared && (one = address_list_next(&some))) {
		for (const char *rest = others;
		     (other = address_list_next(&rest)); free(other))
			shared |= strcmp(one, other) == 0;
		free(one);
	}
	return shared;
}

static bool find_is_better(const struct mountpoint *a,
			   const struct mountpoint *b)
{
	if (a->read_only != b->read_only)
		return b->read_only;
	return strlen(a->path) < strlen(b->path);
}

/* `path` may be NULL, for any.  *rival is a candidate of another cluster. */
static const struct mountpoint *find_best(const struct mountpoints *table,
					  const char *masters, const char *path,
					  const struct mountpoint **rival)
{
	const struct mountpoint *m, *best = NULL;

	for (size_t at = 0; (m = mountpoints_next(table, &at));) {
		if ((path && !mountpoint_shows(m, path)) ||
		    (masters && !find_share_address(masters, m->masters)) ||
		    (m->owner >= FIRST_LOGIN_UID && m->owner != geteuid()))
			continue;
		if (best && !masters &&
		    !find_share_address(best->masters, m->masters))
			*rival = m;
		else if (!best || find_is_better(m, best))
			best = m;
	}
	return best;
}

static const struct mountpoint *find_choose(const struct find_target *t,
					    const char *masters,
					    const struct mountpoint **rival)
{
	const struct mountpoint *m;

	*rival = NULL;
	if (t->at)
		return !masters || find_share_address(masters, t->at->masters)
			       ? t->at
			       : NULL;
	m = find_best(t->table, masters, t->path, rival);
	return m ? m : find_best(t->table, masters, NULL, rival);
}

const struct mountpoint *find_mountpoint(const struct find_target *t,
					 const char *masters)
{
	const struct mountpoint *rival, *m = find_choose(t, masters, &rival);

	return rival ? NULL : m;
}

/* Whether nothing names a cluster, or its state directory is out of reach. */
static bool find_lacks_cluster(const struct find_hints *hints,
			       const struct found_cluster *found, int code)
{
	return !found->masters && (code == -ENOENT || code == -EACCES) &&
	       !(hints->config_file && access(hints->config_file, R_OK) < 0);
}

int find_program_login(const struct find_hints *hints,
		       const struct find_target *t, struct found_cluster *out,
		       struct login **login, const struct mountpoint **via,
		       struct err *err)
{
	int rv = find_login(hints, out, login, err);
	struct find_hints by_mountpoint = *hints;
	const struct mountpoint *m, *rival;
	bool unnamed;

	*via = NULL;
	if (hints->state_dir ||
	    !(out->lacks_secret || find_lacks_cluster(hints, out, rv)))
		return rv;
	/* An unreadable token leaves the masters empty. */
	unnamed = !out->masters || !out->masters[0];
	m = find_choose(t, unnamed ? NULL : out->masters, &rival);
	if (rival)
		return err_set(err, -ENOENT,
			       "the mountpoints %s and %s belong to different "
			       "clusters: give a path below one of them",
			       m->point, rival->point);
	if (m && unnamed) {
		by_mountpoint.masters = m->masters;
		found_cluster_close(out);
		rv = find_login(&by_mountpoint, out, login, err);
		out->by_mountpoint = true;
	}
	if (out->lacks_secret)
		*via = m;
	return rv;
}
