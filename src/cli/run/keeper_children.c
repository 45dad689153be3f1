/* Starts and stops the keeper's children, and passes their messages on. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/keeper.h"
#include "launch/process.h"
#include "launch/signals.h"
#include "launch/spawn.h"
#include "runtime/timeout.h"

#define WARNING        "warning: "
#define RELAY_MS       1000
#define DRAFTS_MS      timeout_scaled(500)
#define DRAFTS_STEP_MS 20

static const char *const role_names[] = { "master", "worker", "fuse" };

int keeper_check_wanted(struct keeper *k)
{
	return tasks_remain(&k->tasks) ? 0
				       : err_set(&k->cli.err, -ECANCELED,
						 "the start was interrupted");
}

int keeper_open_log(struct keeper *k, const char *name)
{
	char *dir = mem_printf("%s/log", k->plan->state_dir);
	char *file = mem_printf("%s/%s.log", dir, name);
	char *last = mem_printf("%s.1", file);
	int fd = process_make_dir(dir, 0700, &k->cli.err);

	if (fd == 0) {
		rename(file, last);
		fd = open(file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC,
			  0600);
		if (fd < 0)
			fd = err_set(&k->cli.err, -errno, "%s: %m", file);
	}
	free(last);
	free(file);
	free(dir);
	return fd;
}

/* Lines for the user begin with "acached...: ", unlike those of the log.  Shows
 * the new warnings among them, and keeps the last error in k->cli.err. */
static void child_relay(struct keeper *k, struct keeper_child *c)
{
	char *line = NULL, *text;
	size_t size = 0;

	while (c->log && getline(&line, &size, c->log) > 0) {
		text = strstr(line, ": ");
		if (strncmp(line, "acached", strlen("acached")) != 0 || !text)
			continue;
		text += strlen(": ");
		text[strcspn(text, "\n")] = '\0';
		if (strncmp(text, WARNING, strlen(WARNING)) == 0)
			cli_warn(&k->cli, "%s", text + strlen(WARNING));
		else
			err_set(&k->cli.err, -EIO, "%s", text);
	}
	if (c->log)
		clearerr(c->log);
	free(line);
}

/* Returns 1 when the child has printed something, and 0 when it has exited. */
static int child_start(struct keeper *k, struct keeper_child *c,
		       const char *name, const struct run_words *argv, int fd)
{
	struct spawn how = { .program = "/proc/self/exe",
			     .argv = argv->at,
			     .fds = { fd },
			     .n_fds = 1,
			     .err_fd = keeper_open_log(k, name) };
	char text[512];
	int out[2], rv = 0;
	pid_t pid;

	if (how.err_fd < 0)
		return how.err_fd;
	if (pipe2(out, O_CLOEXEC) < 0)
		return err_set(&k->cli.err, -errno, "pipe: %m");
	snprintf(text, sizeof(text), "/proc/self/fd/%d", how.err_fd);
	c->log = fopen(text, "re");
	how.out_fd = out[1];
	pid = spawn(&how);
	close(how.out_fd);
	close(how.err_fd);
	k->cli.err = (struct err){ 0 };
	if (pid < 0)
		rv = err_wrap(&k->cli.err, pid, "cannot start the %s", name);
	else
		c->pid = pid;
	while (!rv && !tasks_poll(&k->tasks, out[0], RELAY_MS)) {
		child_relay(k, c);
		rv = keeper_check_wanted(k);
	}
	if (!rv)
		rv = read(out[0], text, sizeof(text)) > 0;
	close(out[0]);
	child_relay(k, c);
	return rv;
}

static int child_wait(struct keeper *k, struct keeper_child *c,
		      const char *name)
{
	const int status = spawn_wait(c->pid);

	child_relay(k, c);
	if (c->log)
		fclose(c->log);
	*c = (struct keeper_child){ 0 };
	if (!k->cli.err.code)
		err_set(&k->cli.err, -EIO,
			"the %s process has ended unexpectedly; see "
			"%s/log/%s.log",
			name, k->plan->state_dir, name);
	return status ? k->cli.err.code : 0;
}

int keeper_start_role(struct keeper *k, enum keeper_role role)
{
	struct run_words argv = { 0 };
	int rv;

	run_words_add(&argv, "acached");
	run_words_add(&argv, "--role=%s", role_names[role]);
	run_words_add(&argv, "--owned");
	run_words_add(&argv, "--state=%s", k->plan->state_dir);
	for (char *const *set = k->plan->sets; *set; set++)
		run_words_add(&argv, "--set=%s", *set);
	for (char *const *set = k->settings.sets.at; *set; set++)
		run_words_add(&argv, "--set=%s", *set);
	if (role == KEEPER_FUSE) {
		run_words_add(&argv, "-o%s", k->o->mount_options);
		run_words_add(&argv, "%s", k->o->mountpoint);
	}
	rv = child_start(k, &k->roles[role], role_names[role], &argv, -1);
	run_words_close(&argv);
	if (rv)
		return rv < 0 ? rv : 0;
	child_wait(k, &k->roles[role], role_names[role]);
	return -EIO;
}

static int keeper_on_metrics(void *drafts, const void *reply)
{
	static const char name[] = "\nacached_drafts ";
	const struct metrics_reply *r = reply;
	char *text = mem_strn(r->text.ptr, r->text.len);
	const char *at = strstr(text, name);

	*(uint64_t *)drafts = at ? strtoull(at + strlen(name), NULL, 10) : 0;
	free(text);
	return 0;
}

/* The next master would not know their versions, and have them deleted. */
void keeper_await_drafts(struct keeper *k)
{
	char *address = mem_printf("unix:%s/worker/sock", k->plan->state_dir);
	uint64_t drafts, last = 0;

	for (unsigned ms = 0; ms < DRAFTS_MS; ms += DRAFTS_STEP_MS) {
		if (cli_call_at(&k->cli, address, DRAFTS_MS, client_metrics(),
				keeper_on_metrics, &drafts) ||
		    !drafts)
			break;
		if (drafts < last)
			ms = 0;
		last = drafts;
		cli_wait(&k->cli, DRAFTS_STEP_MS);
	}
	free(address);
}

int keeper_stop_role(struct keeper *k, enum keeper_role role)
{
	struct keeper_child *c = &k->roles[role];
	const bool has_served = k->tasks.last.type != TASK_TEXT;
	int rv;

	if (!c->pid)
		return 0;
	if (has_served)
		summary_collect(&k->summary, k->plan->state_dir,
				role_names[role]);
	k->cli.err = (struct err){ 0 };
	kill(c->pid, SIGNAL_STOP);
	rv = child_wait(k, c, role_names[role]);
	return has_served ? rv : 0;
}

int keeper_run_command(struct keeper *k, const struct run_words *argv, int fd)
{
	struct keeper_child c = { 0 };
	const int rv = child_start(k, &c, "fs", argv, fd);

	if (!c.pid)
		return rv;
	if (rv < 0)
		kill(c.pid, SIGKILL);
	return child_wait(k, &c, "fs");
}
