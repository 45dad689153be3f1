/* Brings a job's cluster in line with its storage, before and after the job. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/jobs.h"
#include "cli/persist_wait.h"
#include "cli/progress.h"
#include "cli/run/keeper.h"
#include "cli/text.h"
#include "runtime/secret.h"

#define POLL_MS 20

enum { RECOVER_RETRY_MS = 200, RECOVER_RETRIES = 300, KEPT_NAME_MAX = 200 };

static int keeper_on_mounts(void *paths, const void *reply)
{
	const struct mounts_reply *r = reply;

	for (size_t i = 0; i < r->mounts.n; i++)
		run_words_add(paths, "%.*s", (int)r->mounts.at[i].path.len,
			      r->mounts.at[i].path.ptr);
	return 0;
}

/* Returns a file with the options, so that no command line shows them. */
static int keeper_write_options(struct keeper *k)
{
	const struct run_words *lines = &k->settings.ufs_options;
	const int fd = memfd_create("options", MFD_CLOEXEC);
	/* `fs updateMount --replace` keeps these three. */
	bool ok = fd >= 0 &&
		  dprintf(fd, "uid=%u\ngid=%u\numask=0\n", (unsigned)geteuid(),
			  (unsigned)getegid()) > 0;

	for (unsigned i = 0; ok && i < lines->n; i++)
		ok = dprintf(fd, "%s\n", lines->at[i]) > 0;
	return ok ? fd : err_set(&k->cli.err, -errno, "options of --ufs: %m");
}

int keeper_mount(struct keeper *k)
{
	const bool writable = k->o->writable || k->plan->interrupted_ms;
	struct run_words mounts = { 0 }, argv = { 0 };
	int rv = cli_call(&k->cli, client_mounts(), keeper_on_mounts, &mounts);
	const int fd = rv ? rv : keeper_write_options(k);

	for (unsigned i = 0; i < mounts.n; i++)
		k->is_warm |= strcmp(mounts.at[i], "/") == 0;
	run_words_close(&mounts);
	if (fd < 0)
		return fd;
	run_words_add(&argv, "acached");
	run_words_add(&argv, "fs");
	run_words_add(&argv, k->is_warm ? "updateMount" : "mount");
	run_words_add(&argv, k->is_warm ? "--replace" : "--keep");
	run_words_add(&argv, writable ? "--writable" : "--readonly");
	run_words_add(&argv, "--state=%s", k->plan->state_dir);
	run_words_add(&argv, "--option-file=/proc/self/fd/3");
	run_words_add(&argv, "/");
	if (!k->is_warm)
		run_words_add(&argv, "%s", k->o->ufs);
	rv = keeper_run_command(k, &argv, fd);
	run_words_close(&argv);
	close(fd);
	return rv;
}

static int keeper_revalidate_mount(struct keeper *k, const char *path)
{
	struct cli *cli = &k->cli;
	uint64_t id;
	struct jobs_seen seen = { .ids = &id, .n = 1 };
	struct progress progress;
	int rv = jobs_submit(cli, client_revalidate(path), &id);

	progress_init(&progress, cli);
	while (!rv && !(rv = jobs_look(cli, &seen)) && seen.running) {
		progress_print(&progress,
			       "acached run: %llu cached files compared with "
			       "the storage",
			       (unsigned long long)seen.files);
		cli_wait(cli, POLL_MS);
		rv = keeper_check_wanted(k);
	}
	if (!rv && strcmp(jobs_state(&seen), "done") != 0)
		return err_set(&cli->err, -EIO,
			       "cannot compare the cache with the storage: %s",
			       seen.error);
	if (!rv && seen.error[0])
		cli_warn(cli, "some cached files may be out of date: %s",
			 TEXT_PATH(seen.error));
	return rv;
}

/* An earlier command may have added mounts. */
int keeper_revalidate(struct keeper *k)
{
	struct run_words mounts = { 0 };
	int rv = cli_call(&k->cli, client_mounts(), keeper_on_mounts, &mounts);

	for (unsigned i = 0; !rv && i < mounts.n; i++)
		rv = keeper_revalidate_mount(k, mounts.at[i]);
	run_words_close(&mounts);
	return rv;
}

struct entry_facts {
	uint64_t id, length;
};

static int keeper_on_stat(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;

	*(struct entry_facts *)arg =
		(struct entry_facts){ r->attr.id, r->attr.length };
	return 0;
}

struct unstored_list {
	enum unstored_reason reason;
	struct run_words paths;
	uint32_t modes[UNSTORED_MAX];
};

static int keeper_on_unstored(void *arg, const void *reply)
{
	const struct unstored_reply *r = reply;
	struct unstored_list *l = arg;

	for (size_t i = 0; i < r->paths.n && i < r->reasons.n &&
			   i < r->modes.n && i < UNSTORED_MAX;
	     i++)
		if (r->reasons.at[i] == l->reason) {
			l->modes[l->paths.n] = r->modes.at[i];
			run_words_add(&l->paths, "%.*s",
				      (int)r->paths.at[i].len,
				      (const char *)r->paths.at[i].ptr);
		}
	return 0;
}

/* Lists the first entries that have l->reason. */
static int keeper_list_unstored(struct keeper *k, struct unstored_list *l)
{
	struct entry_facts root = { 0 };
	const int rv = cli_call(&k->cli, client_stat("/", false),
				keeper_on_stat, &root);

	return rv ? rv
		  : cli_call(&k->cli, client_unstored(root.id),
			     keeper_on_unstored, l);
}

/* An entry that the storage cannot hold would hide its name there from all
 * later runs. */
static int keeper_drop_unstorable(struct keeper *k)
{
	int rv = 0;

	for (bool dropped = true; !rv && dropped;) {
		struct unstored_list l = { .reason = UNSTORED_KIND };

		dropped = false;
		rv = keeper_list_unstored(k, &l);
		for (unsigned i = l.paths.n; i-- > 0;) {
			struct client_operation op = client_remove(
				cli_at(l.paths.at[i]),
				S_ISDIR(l.modes[i]) ? REMOVE_DIRECTORY
						    : REMOVE_FILE);

			op.request.remove.cache_only = true;
			dropped |= !cli_call(&k->cli, op, NULL, NULL);
			k->has_lost_links |= S_ISLNK(l.modes[i]);
		}
		run_words_close(&l.paths);
	}
	return rv;
}

static int keeper_check_stored(struct keeper *k, int waited,
			       struct unstored *left)
{
	const int rv = persist_report_unstored(&k->cli, "/", left);

	if (!rv &&
	    (waited || left->stranded || left->uncommitted || left->waiting))
		return err_set(&k->cli.err, ERR_REFUSED, "see the warnings");
	return rv;
}

int keeper_persist(struct keeper *k)
{
	struct cli *cli = &k->cli;
	struct unstored left = { 0 };
	int rv = persist_wait_unless_stalled(cli, "/", 0, k->o->persist_ms);

	if (!rv || rv == ERR_REFUSED)
		rv = keeper_check_stored(k, rv, &left);
	if (!rv && left.entries)
		rv = keeper_drop_unstorable(k);
	if (!rv && left.unlisted)
		rv = keeper_check_stored(k, 0, &left);
	return rv ? err_wrap(&cli->err, rv, "some writes are not persisted")
		  : 0;
}

int keeper_excuse_losses(struct keeper *k)
{
	struct unstored_list l = { .reason = UNSTORED_CONFLICT };
	const int rv = keeper_list_unstored(k, &l);

	k->old_conflicts = l.paths;
	k->has_lost_links = false;
	return rv;
}

static bool keeper_is_old_conflict(const struct keeper *k, const char *path)
{
	for (unsigned i = 0; i < k->old_conflicts.n; i++)
		if (strcmp(k->old_conflicts.at[i], path) == 0)
			return true;
	return false;
}

int keeper_check_losses(struct keeper *k)
{
	struct unstored_list l = { .reason = UNSTORED_CONFLICT };
	int rv = keeper_list_unstored(k, &l);

	for (unsigned i = 0; !rv && i < l.paths.n; i++)
		if (!keeper_is_old_conflict(k, l.paths.at[i]))
			rv = err_set(&k->cli.err, -ESTALE,
				     "a file is not persisted under its own "
				     "name, but as %s",
				     l.paths.at[i]);
	run_words_close(&l.paths);
	if (!rv && k->has_lost_links)
		rv = err_set(&k->cli.err, -EOPNOTSUPP,
			     "all files are persisted, but the storage cannot "
			     "hold the symbolic links; make the command remove "
			     "them, or write files in their place");
	return rv;
}

static char *keeper_incomplete_path(const char *path)
{
	const char *name = strrchr(path, '/') + 1;
	int len = (int)strnlen(name, KEPT_NAME_MAX);
	uint32_t id;

	secret_random(&id, sizeof(id));
	while (len && (unsigned char)name[len] >> 6 == 2) /* within UTF-8 */
		len--;
	return mem_printf("%.*s.%.*s.incomplete-%08x", (int)(name - path), path,
			  len, name, id);
}

/* Under its own name, the file could pass for a whole checkpoint.  It is kept,
 * because it may have synced bytes.  A rename would move the stored object. */
static int keeper_settle_open_file(struct keeper *k, const char *path)
{
	struct entry_facts file = { 0 };
	struct cli *cli = &k->cli;
	int rv = cli_call(cli, client_stat(path, false), keeper_on_stat, &file);
	char *kept = NULL;

	if (!rv && file.length) {
		kept = keeper_incomplete_path(path);
		rv = cli_call(cli,
			      client_link(cli_at(path), cli_at(kept),
					  WRITE_ASYNC_THROUGH),
			      NULL, NULL);
	}
	if (!rv && kept)
		rv = persist_wait_unless_stalled(cli, kept, 0,
						 k->o->persist_ms);
	if (!rv || rv == ERR_REFUSED)
		rv = cli_call(cli, client_remove_cached(cli_at(path)), NULL,
			      NULL);
	if (!rv)
		cli_warn(cli,
			 "an interrupted run had not closed %s, which is %s%s",
			 TEXT_PATH(path), kept ? "kept as " : "dropped",
			 TEXT_PATH(kept ? kept : ""));
	free(kept);
	return rv;
}

static int keeper_settle_open_files(struct keeper *k)
{
	int rv = 0;

	for (bool found = true; !rv && found;) {
		struct unstored_list l = { .reason = UNSTORED_UNCOMMITTED };

		rv = keeper_check_wanted(k);
		if (!rv)
			rv = keeper_list_unstored(k, &l);
		for (unsigned i = 0; !rv && i < l.paths.n; i++)
			rv = keeper_settle_open_file(k, l.paths.at[i]);
		found = l.paths.n > 0;
		run_words_close(&l.paths);
	}
	return rv;
}

struct recovery {
	struct cli *cli;
	uint64_t lost, listed;
};

static int keeper_on_recovery(void *arg, const void *reply)
{
	const struct recover_reply *r = reply;
	struct recovery *plan = arg;

	plan->lost = r->counts.n ? r->counts.at[RECOVERED_LOST] : 0;
	plan->listed = r->paths.n;
	for (size_t i = 0; i < r->paths.n && i < r->kinds.n; i++)
		cli_warn(plan->cli, "%s: the change of an interrupted run %s",
			 TEXT_SHOWN(r->paths.at[i]),
			 r->kinds.at[i] == RECOVERED_KEPT
				 ? "is kept as .NAME.recovered-ID"
			 : r->kinds.at[i] == RECOVERED_LOST
				 ? "is lost, because no cache has it any more"
				 : "is undone");
	return 0;
}

static int keeper_recover(struct recovery *plan, bool confirm)
{
	for (unsigned i = 0;; i++) {
		const int rv = cli_call(
			plan->cli, client_recover("/", confirm, plan->lost),
			confirm ? NULL : keeper_on_recovery, plan);

		if (rv != -EBUSY || i == RECOVER_RETRIES)
			return rv;
		cli_wait(plan->cli, RECOVER_RETRY_MS);
	}
}

/* The workers refuse to destroy newer objects meanwhile (launch/run_hints.h).
 * A refused rename or removal leaves nothing to persist. */
int keeper_persist_leftovers(struct keeper *k)
{
	struct recovery plan = { .cli = &k->cli };
	struct err why;
	int rv;

	if (!k->plan->interrupted_ms)
		return 0;
	rv = keeper_settle_open_files(k);
	if (!rv)
		rv = keeper_persist(k);
	why = k->cli.err;
	if (rv && !keeper_recover(&plan, false) &&
	    (plan.listed ? !keeper_recover(&plan, true) : rv == ERR_REFUSED)) {
		rv = keeper_persist(k);
		why = k->cli.err;
	}
	if (!rv)
		return 0;
	return err_set(&k->cli.err, rv,
		       "an earlier run was interrupted, and %s; fix the cause, "
		       "or remove %s to discard them",
		       why.msg, k->plan->state_dir);
}
