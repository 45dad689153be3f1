/* Implements survivors.h. */
#include "cli/run/task/survivors.h"

#include <fts.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/statfs.h>

#include "cli/run/processes.h"
#include "cli/text.h"
#include "runtime/system/clock.h"

#define FUSE_MAGIC 0x65735546

/* Another job may have mounted the directory by now. */
static bool survivors_have_written(const struct run_storage *s)
{
	char *top[] = { s->mountpoint, NULL };
	struct statfs fs;
	bool has_names;
	FTS *tree;

	if (strstr(s->mount_options, ",nonempty,") ||
	    statfs(s->mountpoint, &fs) || fs.f_type == FUSE_MAGIC)
		return false;
	tree = fts_open(top, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
	if (!tree)
		return false;
	has_names = fts_read(tree) && fts_children(tree, FTS_NAMEONLY);
	fts_close(tree);
	return has_names;
}

static bool survivors_signal_is_pending()
{
	sigset_t pending;

	sigpending(&pending);
	sigdelset(&pending, SIGCHLD);
	sigdelset(&pending, SIGWINCH);
	return !sigisemptyset(&pending);
}

void survivors_await(const struct run_options *o, struct job_guard *guard,
		     pid_t keeper)
{
	constexpr uint64_t GRACE_MS = 3000;
	constexpr int POLL_MS = 50;
	const uint64_t end_ms = clock_now_ms() + GRACE_MS;
	pid_t pid;

	while (o->writable && guard->has_survivors &&
	       !survivors_signal_is_pending() &&
	       (pid = processes_find_child(guard->start_ticks, keeper))) {
		if (clock_now_ms() >= end_ms) {
			guard->late_survivor = pid;
			return;
		}
		poll(nullptr, 0, POLL_MS);
	}
}

bool survivors_report(struct cli *cli, const struct run_options *o,
		      const struct job_guard *guard, pid_t keeper)
{
	bool is_clean = true;
	pid_t pid;

	if (!guard->has_survivors)
		return true;
	pid = processes_find_child(guard->start_ticks, keeper)
		      ?: guard->late_survivor;
	for (unsigned i = 0; i < o->n_storages; i++) {
		const struct run_storage *s = &o->storages[i];

		if (!s->writable)
			continue;
		if (survivors_have_written(s)) {
			is_clean = false;
			cli_fail(cli,
				 "%s: files were written there after the "
				 "command had ended, and are not in the "
				 "storage; move them away, and make the "
				 "command wait for its background processes",
				 TEXT_PATH(s->mountpoint));
		} else if (pid) {
			cli_warn(cli,
				 "process %d has outlived the command, and "
				 "nothing that it writes to %s will reach the "
				 "storage; make the command wait for its "
				 "background processes",
				 (int)pid, TEXT_PATH(s->mountpoint));
		}
	}
	return is_clean;
}
