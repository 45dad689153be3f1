/* Persists the writes that an interrupted run has left in its cluster. */
#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/kept_name.h"
#include "base/map.h"
#include "base/mem.h"
#include "cli/persist_wait.h"
#include "cli/run/keeper/keeper.h"
#include "cli/text.h"
#include "launch/run_hints.h"
#include "launch/supervisor.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/clock.h"
#include "wire/leftovers.h"
#include "wire/persist_errors.h"

enum { RECOVER_RETRY_MS = 200, RECOVER_RETRIES = 300 };

/* How long a job waits for leftovers that are denied. */
#define DENIED_MS 1000

#define COMPARE_STEP_MS 20

#define RESTORE_ADVICE                                                    \
	"; to restore one, move it to the same path without " KEPT_PREFIX \
	"ID and .kept"

static int keeper_on_trouble(void *is_denied, const void *reply)
{
	const struct persist_reply *r = reply;

	*(bool *)is_denied =
		r->trouble && !persist_error_is_transient(r->trouble);
	return 0;
}

static int keeper_on_done(void *done, const void *reply)
{
	*(bool *)done = ((const struct reset_reply *)reply)->done;
	return 0;
}

static bool keeper_may_retry(const struct keeper *k, int rv, uint64_t begin_ms)
{
	return rv != -ESTALE &&
	       persist_error_is_transient((uint32_t)err_errno(rv)) &&
	       (!k->o->persist_ms ||
		clock_now_ms() - begin_ms < k->o->persist_ms);
}

static void keeper_name_partial_dir(void *cli, const char *dir)
{
	cli_warn(cli,
		 "%s may stay partial, because some of the interrupted run's "
		 "changes to it are set aside; check it before you resume from "
		 "it",
		 TEXT_PATH(dir));
}

int keeper_compare_leftovers(struct keeper *k)
{
	const uint64_t begin_ms = clock_now_ms();
	bool done = false;
	int rv = 0;

	while (!rv && !done) {
		rv = cli_call(&k->cli, client_reset(RESET_COMPARE_LEFTOVERS),
			      keeper_on_done, &done);
		if (rv && !keeper_may_retry(k, rv, begin_ms))
			break;
		cli_wait(&k->cli, rv ? RECOVER_RETRY_MS : COMPARE_STEP_MS);
		rv = keeper_check_wanted(k);
	}
	if (rv != -ESTALE)
		return rv;
	cli_warn(&k->cli, "%s%s", TEXT_PATH(k->cli.err.msg),
		 strstr(k->cli.err.msg, KEPT_PREFIX) ? RESTORE_ADVICE : "");
	run_partial_dirs_each(k->plan->state_dir, keeper_name_partial_dir,
			      &k->cli);
	rv = keeper_stop_role(k, KEEPER_MASTER);
	return rv ? rv : keeper_start_role(k, KEEPER_MASTER);
}

/* Only an error that may clear by itself gets all of --persist-timeout. */
static int keeper_await_leftovers(struct keeper *k, const char *path)
{
	const int rv = persist_wait_unless_stalled(&k->cli, path, 0, DENIED_MS);
	const struct err why = k->cli.err;
	bool is_denied = false;

	if (rv != -ETIMEDOUT)
		return rv;
	if (!cli_call(&k->cli, client_persist(cli_at(path), true, 0),
		      keeper_on_trouble, &is_denied) &&
	    !is_denied)
		return keeper_await_stored(k, path, k->o->persist_ms);
	k->cli.err = why;
	return rv;
}

static int keeper_persist_all(struct keeper *k, const char *path)
{
	const int rv = keeper_await_leftovers(k, path);

	return rv && rv != ERR_REFUSED ? rv
				       : keeper_persist(k, path, DENIED_MS);
}

/* Creates a directory to keep the file in.  The caller frees *kept. */
static int keeper_make_kept_path(struct keeper *k, const char *path,
				 char **kept)
{
	const char *name = strrchr(path, '/') + 1;
	struct client_create create = { .mode = S_IFDIR | 0755,
					.uid = geteuid(),
					.gid = getegid() };
	uint32_t id;
	char *dir;
	int rv;

	secret_random(&id, sizeof(id));
	dir = mem_printf("%.*s" KEPT_PREFIX "%08x", (int)(name - path), path,
			 id);
	*kept = mem_printf("%s/%.*s" KEPT_SUFFIX, dir,
			   kept_name_len(name, strlen(name)), name);
	create.at = cli_at(dir);
	rv = cli_call(&k->cli, client_create(&create), NULL, NULL);
	free(dir);
	return rv;
}

/* Under its own name, the file could pass for a whole checkpoint.  It is kept,
 * because it may have synced bytes.  A rename would move the stored object. */
static int keeper_settle_open_file(struct keeper *k, const char *path)
{
	struct entry_facts file = { 0 };
	struct cli *cli = &k->cli;
	int rv = keeper_stat(k, path, &file);
	char *kept = NULL;

	if (!rv && file.length)
		rv = keeper_make_kept_path(k, path, &kept);
	if (!rv && kept)
		rv = cli_call(cli,
			      client_link(cli_at(path), cli_at(kept),
					  WRITE_ASYNC_THROUGH),
			      NULL, NULL);
	if (!rv && kept)
		rv = keeper_await_leftovers(k, kept);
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

static int keeper_settle_open_files(struct keeper *k, const char *path)
{
	int rv = 0;

	for (bool found = true; !rv && found;) {
		struct unstored_list l = { .reason = UNSTORED_UNCOMMITTED };

		rv = keeper_check_wanted(k);
		if (!rv)
			rv = keeper_list_unstored(k, path, &l);
		for (unsigned i = 0; !rv && i < l.paths.n; i++)
			rv = keeper_settle_open_file(k, l.paths.at[i]);
		found = l.paths.n > 0;
		run_words_close(&l.paths);
	}
	return rv;
}

struct recovery {
	struct cli *cli;
	const char *path;
	uint64_t lost, listed;
};

/* Names the directory of each file that a recovery keeps, once. */
static void keeper_name_dirs_of_kept(struct cli *cli,
				     const struct recover_reply *r)
{
	struct map named = { 0 };

	for (size_t i = 0; i < r->paths.n && i < r->kinds.n; i++) {
		char *path = mem_strn(r->paths.at[i].ptr, r->paths.at[i].len);
		const char *dir = dirname(path);

		if (r->kinds.at[i] == RECOVERED_KEPT &&
		    !map_put(&named, settings_hash(dir), cli))
			keeper_name_partial_dir(cli, dir);
		free(path);
	}
	map_close(&named);
}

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
				 ? "is kept as " KEPT_PATTERN
			 : r->kinds.at[i] == RECOVERED_LOST ||
					 r->kinds.at[i] == RECOVERED_DROPPED
				 ? "is lost, because no cache has it any more"
				 : "is undone");
	keeper_name_dirs_of_kept(plan->cli, r);
	return 0;
}

static int keeper_recover(struct recovery *plan, bool confirm)
{
	for (unsigned i = 0;; i++) {
		const int rv = cli_call(
			plan->cli,
			client_recover(plan->path, confirm, plan->lost),
			confirm ? NULL : keeper_on_recovery, plan);

		if (rv != -EBUSY || i == RECOVER_RETRIES)
			return rv;
		cli_wait(plan->cli, RECOVER_RETRY_MS);
	}
}

/* A refused rename or removal leaves nothing to persist. */
static int keeper_persist_below(struct keeper *k, const char *path)
{
	struct recovery plan = { .cli = &k->cli, .path = path };
	struct err why;
	int rv, absent;

	rv = keeper_settle_open_files(k, path);
	if (!rv)
		rv = keeper_persist_all(k, path);
	why = k->cli.err;
	/* A node may have left, or its replica may be damaged.  An absent one
	 * may be whole. */
	if (rv && keeper_check_wanted(k))
		return -ECANCELED;
	if (rv && (absent = keeper_check_replicas(k)))
		return absent;
	if (rv && !keeper_recover(&plan, false) &&
	    (plan.listed ? !keeper_recover(&plan, true) : rv == ERR_REFUSED)) {
		rv = keeper_persist_all(k, path);
		why = k->cli.err;
	}
	k->cli.err = why;
	keeper_name_unpersisted(k, path, rv);
	return rv;
}

/* All mounts are being persisted, so one that fails must not cut the others
 * short. */
int keeper_persist_leftovers(struct keeper *k)
{
	struct err why = { 0 };

	for (unsigned i = 0; i < k->adopted.n && why.code != -ECANCELED; i++) {
		const int rv = keeper_persist_below(k, k->adopted.at[i]);

		if (rv)
			err_set(&why, rv, "%s", k->cli.err.msg);
	}
	k->cli.err = why;
	return why.code;
}

bool keeper_has_no_leftovers(struct keeper *k)
{
	bool done = false;

	return !cli_call(&k->cli, client_reset(RESET_CHECK_PERSISTED),
			 keeper_on_done, &done) &&
	       done;
}
