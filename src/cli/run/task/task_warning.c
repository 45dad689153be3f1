/* Implements task_warning.h. */
#include "cli/run/task/task_warning.h"

#include "launch/warning.h"

enum { POLL_MS = 500 };

void task_warning_start(struct task_warning *t, const char *state_dir)
{
	t->shared = warning_open(state_dir);
	if (t->shared)
		warning_join(t->shared);
	if (t->shared && t->received)
		t->failure = warning_begin(t->shared);
}

void task_warning_on_signal(struct task_warning *t, int number)
{
	if (!warning_is_signal(number))
		return;
	t->received = true;
	if (t->shared)
		t->failure = warning_begin(t->shared);
}

void task_warning_check(struct task_warning *t, struct cli *cli)
{
	sigset_t pending;

	if (!t->shared)
		return;
	sigpending(&pending);
	if (sigismember(&pending, SIGUSR1) || sigismember(&pending, SIGUSR2))
		warning_begin(t->shared);
	if (t->failure)
		cli_warn(cli,
			 "cannot record the warning signal in the cache "
			 "directory: %s; saves may return before they are "
			 "stored, so run `acached fs persist FOLDER` after "
			 "saving",
			 err_text(t->failure));
	t->failure = 0;
	if (warning_take_event(t->shared, WARNING_BEGUN))
		cli_warn(cli,
			 "the job has got a warning signal, so for %d minutes "
			 "close, rename, link and symlink return when their "
			 "change is stored, or after %d s if the storage is "
			 "down",
			 WARNING_MINUTES, WARNING_PATIENCE_S);
	if (warning_take_event(t->shared, WARNING_GAVE_UP))
		cli_warn(cli,
			 "the storage has not taken a change, which is left to "
			 "write-back; if the job is killed now, only this "
			 "run's cache has it");
}

int task_warning_poll_ms(const struct task_warning *t)
{
	return t->shared && t->received ? POLL_MS : -1;
}
