/* Brings the storages in line with a job's cluster. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/persist_wait.h"
#include "cli/run/keeper/keeper.h"
#include "cli/text.h"
#include "launch/run_hints.h"
#include "launch/supervisor.h"
#include "launch/warning.h"
#include "runtime/report/log_job.h"
#include "runtime/system/clock.h"
#include "wire/leftovers.h"

enum {
	HELD_NAMES_MAX = 100,
	HURRY_CALL_MS = 2000,
	HURRY_PAUSE_MS = 1000,
	HURRY_RETRY_MS = 30000, /* Each call repeats the refused uploads. */
};

static int keeper_on_stat(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;

	*(struct entry_facts *)arg =
		(struct entry_facts){ r->attr.id, r->attr.length };
	return 0;
}

int keeper_stat(struct keeper *k, const char *path, struct entry_facts *out)
{
	return cli_call(&k->cli, client_stat(path, false), keeper_on_stat, out);
}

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

int keeper_list_unstored(struct keeper *k, const char *path,
			 struct unstored_list *l)
{
	struct entry_facts root = { 0 };
	const int rv = keeper_stat(k, path, &root);

	return rv ? rv
		  : cli_call(&k->cli, client_unstored(root.id),
			     keeper_on_unstored, l);
}

/* Entries that the storage cannot hold may crowd others out of the list.
 * Directories go last: with LINKS_OPTION, one that held only a pipe or a socket
 * is stored once it is empty. */
static int keeper_drop_unstorable(struct keeper *k, const char *path,
				  uint64_t stall_ms)
{
	int rv = 0;

	for (bool dropped = true; !rv && dropped;) {
		struct unstored_list l = { .reason = UNSTORED_KIND };
		bool only_dirs = true;

		dropped = false;
		rv = keeper_list_unstored(k, path, &l);
		for (unsigned i = 0; i < l.paths.n; i++)
			only_dirs &= S_ISDIR(l.modes[i]);
		for (unsigned i = l.paths.n; i-- > 0;) {
			struct client_operation op = client_remove(
				cli_at(l.paths.at[i]),
				S_ISDIR(l.modes[i]) ? REMOVE_DIRECTORY
						    : REMOVE_FILE);

			if (S_ISDIR(l.modes[i]) && !only_dirs)
				continue;
			op.request.remove.cache_only = true;
			dropped |= !cli_call(&k->cli, op, NULL, NULL);
			k->has_lost_links |= S_ISLNK(l.modes[i]);
		}
		run_words_close(&l.paths);
		if (dropped && !only_dirs)
			rv = persist_wait_unless_stalled(&k->cli, path, 0,
							 stall_ms);
	}
	return rv;
}

static int keeper_check_stored(struct keeper *k, const char *path, int waited,
			       struct unstored *left)
{
	const int rv = persist_report_unstored(&k->cli, path, left);

	if (!rv &&
	    (waited || left->stranded || left->uncommitted || left->waiting))
		return err_set(&k->cli.err, ERR_REFUSED, "see the warnings");
	return rv;
}

static int keeper_on_stuck(void *is_stuck, const void *reply)
{
	*(bool *)is_stuck = ((const struct reset_reply *)reply)->done;
	return 0;
}

static bool keeper_gives_up(struct cli *cli)
{
	bool is_stuck = false;

	return keeper_hurries(container_of(cli, struct keeper, cli)) &&
	       !cli_call(cli, client_reset(RESET_CHECK_STUCK), keeper_on_stuck,
			 &is_stuck) &&
	       is_stuck;
}

int keeper_await_stored(struct keeper *k, const char *path, uint64_t stall_ms)
{
	if (k->o->is_mount && keeper_check_servers(k))
		return -EIO;
	return persist_wait_unless(&k->cli, path, stall_ms, keeper_gives_up);
}

/* Neither a dead storage nor an endless writer may keep a service from being
 * stopped.  The first late round has the last changes of the warning period. */
static int keeper_on_hurried(void *keeper, const void *reply)
{
	static const struct task_message uploading = { .type = TASK_UPLOADING };
	const struct persist_reply *r = reply;
	const uint64_t sum = r->done ? 0 : r->entries + r->bytes + r->moved;
	const uint64_t now_ms = clock_now_ms();
	struct keeper *k = keeper;
	struct keeper_hurry *h = &k->hurry;

	if (sum != h->sum || r->uploading)
		h->progress_ms = now_ms;
	h->sum = sum;
	h->since = r->done ? 0 : r->since;
	if (!r->done && h->late_rounds <= 1 &&
	    (!k->o->persist_ms || now_ms < h->progress_ms + k->o->persist_ms))
		tasks_tell(&k->tasks, &uploading);
	return 0;
}

void keeper_hurry_writes(struct keeper *k)
{
	struct keeper_hurry *h = &k->hurry;
	bool is_terminated;
	int fd, rv;

	if (clock_now_ms() < h->call_ms)
		return;
	fd = run_tasks_open(k->plan->state_dir);
	is_terminated = run_is_terminated(fd);
	if (fd >= 0)
		close(fd);
	if (!is_terminated)
		return;
	if (!h->begin_ms)
		h->begin_ms = clock_now_ms();
	h->late_rounds += !h->since && clock_now_ms() - h->begin_ms >=
					       WARNING_MINUTES * 60000;
	if (k->cli.loop) /* Its clock has stood still. */
		cli_wait(&k->cli, 0);
	rv = cli_call_within(&k->cli, HURRY_CALL_MS,
			     client_persist(cli_at("/"), true, h->since),
			     keeper_on_hurried, k);
	if (rv)
		h->since = 0;
	h->call_ms = clock_now_ms() +
		     (rv == ERR_REFUSED ? HURRY_RETRY_MS : HURRY_PAUSE_MS);
}

int keeper_persist(struct keeper *k, const char *path, uint64_t stall_ms)
{
	struct cli *cli = &k->cli;
	struct unstored left = { 0 };
	int rv = keeper_await_stored(k, path, stall_ms);

	if (!rv || rv == ERR_REFUSED)
		rv = keeper_check_stored(k, path, rv, &left);
	if (!rv && left.entries)
		rv = keeper_drop_unstorable(k, path, stall_ms);
	if (!rv && left.unlisted)
		rv = keeper_check_stored(k, path, 0, &left);
	return rv ? err_wrap(&cli->err, rv, "some writes are not persisted")
		  : 0;
}

static int keeper_on_held(void *cli, const void *reply)
{
	const struct unstored_reply *r = reply;
	const size_t n = MIN(r->paths.n, HELD_NAMES_MAX);
	const uint64_t more = r->more + r->paths.n - n;

	for (size_t i = 0; i < n; i++)
		cli_warn(cli,
			 "%s is not persisted: it is held in the cache until "
			 "the storage accepts it and the changes before it",
			 TEXT_SHOWN(r->paths.at[i]));
	if (more)
		cli_warn(cli, "%" PRIu64 " more files are held in the cache",
			 more);
	return 0;
}

/* With ERR_REFUSED, keeper_persist() has named the refused files. */
void keeper_name_unpersisted(struct keeper *k, const char *path, int code)
{
	const struct err why = k->cli.err;
	struct entry_facts root = { 0 };
	struct unstored left;
	int rv = 0;

	if (code != -ETIMEDOUT && code != ERR_REFUSED)
		return;
	if (code == -ETIMEDOUT)
		rv = persist_report_unstored(&k->cli, path, &left);
	if (!rv && !keeper_stat(k, path, &root)) {
		struct client_operation search = client_unstored(root.id);

		search.request.unstored.only_waiting = true;
		cli_call(&k->cli, search, keeper_on_held, &k->cli);
	}
	k->cli.err = why;
}

void keeper_find_conflict(struct keeper *k, const char *line)
{
	char *notice = log_watch_field(line, LOG_JOB_NOTICE), *path = NULL;

	if (notice && !strcmp(notice, LOG_JOB_NOTICE_CONFLICT) && !*k->conflict)
		path = log_watch_field(line, "path");
	if (path)
		snprintf(k->conflict, sizeof(k->conflict), "%s", path);
	free(path);
	free(notice);
}

static int keeper_check_renames(struct keeper *k)
{
	struct unstored_list l = { .reason = UNSTORED_VANISHED };
	int rv = keeper_list_unstored(k, "/", &l);

	if (!rv && l.paths.n)
		rv = err_set(&k->cli.err, -ESTALE,
			     "%s is not persisted, because another program "
			     "removed the source of its rename",
			     l.paths.at[0]);
	run_words_close(&l.paths);
	return rv;
}

#define CONFLICT_REMEDIES                                                    \
	", because another program wrote the original name; keep one of "    \
	"the two files; next time, give each job its own names, or let the " \
	"last upload win with --option " LAST_WINS_OPTION "=true"

/* A job's rotation may have removed its conflict file unnoticed.  The user of a
 * mount is told to do that, so there only the remaining files count. */
int keeper_check_losses(struct keeper *k)
{
	struct unstored_list l = { .reason = UNSTORED_CONFLICT };
	int rv = keeper_list_unstored(k, "/", &l);

	if (!rv && l.paths.n)
		rv = err_set(&k->cli.err, -ESTALE,
			     "a file is not persisted under its own name, but "
			     "as %s" CONFLICT_REMEDIES,
			     l.paths.at[0]);
	run_words_close(&l.paths);
	if (!rv)
		rv = keeper_check_renames(k);
	if (!rv)
		keeper_relay(k);
	if (!rv && *k->conflict && !k->o->is_mount)
		rv = err_set(&k->cli.err, -ESTALE,
			     "a file was not persisted under its own name, but "
			     "as %s" CONFLICT_REMEDIES,
			     k->conflict);
	if (!rv && k->has_lost_links)
		rv = err_set(&k->cli.err, -EOPNOTSUPP,
			     "all files are persisted, but the storage cannot "
			     "hold the symbolic links; make the command remove "
			     "them, or do not turn off " LINKS_OPTION);
	if (!rv) /* Persisting may have taken long. */
		keeper_poll_health(k);
	return rv;
}
