/*
 * Gives the hf:// mounts of a run the commits that a new node would get.
 *
 * A mount of an earlier run moves to its branch's commit before the workers
 * start.  Its names are compared when they are used, and files with an
 * unchanged content keep their cached data.  The driver saves its listings, so
 * that comparison asks the Hub nothing if the commit is the same.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "cli/run/keeper/keeper.h"
#include "cli/text.h"
#include "show/cluster.h"
#include "ufs/hub/hub_saved.h"

#define LISTING_DIR "%s/hub-listings"

struct hub_commits {
	const struct run_options *o;
	char of[RUN_STORAGES_MAX][64]; /* empty for other storages */
};

bool keeper_is_hub(const struct keeper *k, unsigned storage)
{
	const char *uri = k->o->storages[storage].ufs;

	return hub_has_uri(uri, strlen(uri));
}

static bool has_commit_option(const struct keeper *k, unsigned storage)
{
	return settings_has_option(&k->settings.ufs_options[storage],
				   HUB_COMMIT_OPTION);
}

bool keeper_write_hub_options(struct keeper *k, unsigned storage, int fd)
{
	char *dir = mem_printf(LISTING_DIR, k->plan->state_dir);
	const bool ok =
		(mkdir(dir, 0700) == 0 || errno == EEXIST) &&
		dprintf(fd, HUB_LISTING_DIR_OPTION "=\"%s\"\n", dir) > 0;

	free(dir);
	return ok && (!has_commit_option(k, storage) ||
		      dprintf(fd, HUB_FOLLOW_OPTION "=true\n") > 0);
}

static int commits_on_mounts(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct hub_commits *c = arg;

	for (size_t m = 0; m < r->mounts.n; m++) {
		const struct mount_option *commit = mount_options_find(
			r->mounts.at[m].options, HUB_COMMIT_OPTION);

		for (unsigned i = 0; commit && i < c->o->n_storages; i++) {
			const schema_str path =
				text_str(c->o->storages[i].path);

			if (schema_str_same(&path, &r->mounts.at[m].path))
				snprintf(c->of[i], sizeof(c->of[i]), "%s",
					 TEXT_SHOWN(commit->value));
		}
	}
	return 0;
}

static bool names_commit(const char *uri, const char *commit)
{
	const char *at = strchr(uri, '@');

	return at && strcspn(at + 1, "/") == strlen(commit) &&
	       strncmp(at + 1, commit, strlen(commit)) == 0;
}

/* The call has no timeout, or the mount could move while the job runs. */
static int keeper_follow_branch(struct keeper *k, const struct run_storage *s,
				const char *known, const char *listing_dir)
{
	const struct mount_option follow = { .key = text_str(HUB_FOLLOW_OPTION),
					     .value = text_str("true") };
	const schema_str commit = text_str(HUB_COMMIT_OPTION);
	const struct client_mount_update update = { .path = s->path,
						    .options = { &follow, 1 },
						    .unset = { &commit, 1 },
						    .unchecked = true };
	const int rv =
		cli_call(&k->cli, client_update_mount(&update), NULL, NULL);

	if (rv != -EIO && rv != -EAGAIN)
		return rv;
	/* An earlier run may have chosen the commit with hf.commit. */
	if (!hub_saved_was_resolved(listing_dir, known, s->ufs))
		return err_set(&k->cli.err, rv,
			       "%s; the cached commit may not be that of this "
			       "revision: try again later, or add "
			       "--option " HUB_COMMIT_OPTION "=%s",
			       k->cli.err.msg, known);
	cli_warn(&k->cli,
		 "using the last known commit %s, which may be outdated: %s",
		 known, TEXT_PATH(k->cli.err.msg));
	return 0;
}

static bool commits_have(void *arg, const char *commit)
{
	const struct hub_commits *c = arg;

	for (unsigned i = 0; i < c->o->n_storages; i++)
		if (strcmp(c->of[i], commit) == 0)
			return true;
	return false;
}

int keeper_choose_commits(struct keeper *k)
{
	const struct run_storage *s = k->o->storages;
	char *dir = mem_printf(LISTING_DIR, k->plan->state_dir);
	struct hub_commits c = { .o = k->o };
	int rv = cli_call(&k->cli, client_mounts(), commits_on_mounts, &c);

	for (unsigned i = 0; !rv && i < k->o->n_storages; i++) {
		const bool follows = !has_commit_option(k, i) &&
				     !names_commit(s[i].ufs, c.of[i]);

		if (!c.of[i][0])
			continue;
		if (k->is_warm[i] && follows)
			rv = keeper_follow_branch(k, &s[i], c.of[i], dir);
		if (!rv)
			rv = cli_call(&k->cli, client_mounts(),
				      commits_on_mounts, &c);
		if (!rv && follows)
			hub_saved_note_resolved(dir, c.of[i], s[i].ufs);
		if (!rv && !k->o->quiet)
			fprintf(k->cli.errors, "acached: %s is at commit %s\n",
				TEXT_PATH(s[i].ufs), c.of[i]);
	}
	if (!rv)
		hub_saved_prune(dir, commits_have, &c);
	free(dir);
	return rv;
}
