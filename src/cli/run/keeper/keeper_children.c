/* Starts and stops the keeper's children, and passes their messages on. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/keeper/keeper.h"
#include "cli/run/space/headroom.h"
#include "cli/text.h"
#include "launch/fuse_mount.h"
#include "launch/private_mount.h"
#include "launch/process.h"
#include "launch/signals.h"
#include "launch/spawn.h"
#include "launch/supervisor.h"
#include "runtime/loop/timeout.h"
#include "runtime/memory/job_page.h"
#include "runtime/system/clock.h"

#define WARNING "warning: "
/* keeper_warn_if_empty() replaces this warning of `fs mount`. */
#define EMPTY_WARNING   " is empty: check the prefix"
#define RELAY_MS        1000
#define DRAFTS_MS       timeout_scaled(500)
#define DRAFTS_STEP_MS  20
#define HURRIED_STOP_MS timeout_scaled(1500)
#define STOP_STEP_MS    5

static const char *role_name(unsigned role)
{
	return role == KEEPER_MASTER   ? "master"
	       : role == KEEPER_WORKER ? "worker"
				       : "fuse";
}

/* Further mountpoints log to fuse2.log and so on. */
static void role_log_name(unsigned role, char name[24])
{
	if (role > KEEPER_FUSE)
		snprintf(name, 24, "fuse%u", role - KEEPER_FUSE + 1);
	else
		snprintf(name, 24, "%s", role_name(role));
}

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

/* Before and after the job, the keeper's own calls report these errors. */
static void keeper_relay_log_line(struct keeper *k,
				  const struct keeper_child *c,
				  const char *line)
{
	char *text =
		k->tasks.last.type == TASK_READY || log_watch_is_outcome(line)
			? log_watch_line(&k->log_watch, line)
			: NULL;

	if (text)
		cli_warn(&k->cli, "%s", TEXT_PATH(text));
	free(text);
	if (c == &k->roles[KEEPER_MASTER])
		keeper_find_conflict(k, line);
	for (unsigned i = 0; i < k->o->n_storages; i++)
		if (c == &k->roles[KEEPER_FUSE + i])
			keeper_find_notice(k, i, line);
}

/* Lines for the user begin with "acached...: ", unlike those of the log.  Shows
 * the new warnings among them, and keeps the last error in k->cli.err. */
static void child_relay(struct keeper *k, struct keeper_child *c)
{
	char *line = NULL, *text;
	size_t size = 0;

	while (c->log && getline(&line, &size, c->log) > 0) {
		text = strstr(line, ": ");
		if (strncmp(line, "acached", strlen("acached")) != 0 || !text) {
			keeper_relay_log_line(k, c, line);
			continue;
		}
		text += strlen(": ");
		text[strcspn(text, "\n")] = '\0';
		if (strncmp(text, WARNING, strlen(WARNING)) != 0)
			err_set(&k->cli.err, -EIO, "%s", text);
		else if (!strstr(text, EMPTY_WARNING))
			cli_warn(&k->cli, "%s", text + strlen(WARNING));
	}
	if (c->log)
		clearerr(c->log);
	free(line);
}

void keeper_relay(struct keeper *k)
{
	for (size_t i = 0; i < ARRAY_SIZE(k->roles); i++)
		child_relay(k, &k->roles[i]);
}

enum { HEADROOM_MS = 3000 };

/* A journal waits for space, and other starts may have taken that since this
 * one has made room.  No worker uses the slot's cached files yet. */
static void keeper_keep_headroom(const struct keeper *k, uint64_t *checked_ms)
{
	if (k->roles[KEEPER_WORKER].pid ||
	    clock_now_ms() < *checked_ms + HEADROOM_MS)
		return;
	headroom_for_roles(k->plan->state_dir, true);
	*checked_ms = clock_now_ms();
}

/* Returns 1 when the child has printed something, and 0 when it has exited. */
static int child_start(struct keeper *k, struct keeper_child *c,
		       const char *name, const struct run_words *argv,
		       const char *variable, int fd)
{
	struct spawn how = { .program = "/proc/self/exe",
			     .argv = argv->at,
			     .variable = variable,
			     .fds = { fd },
			     .n_fds = 1,
			     .err_fd = keeper_open_log(k, name) };
	uint64_t checked_ms = clock_now_ms();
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
		if (c == &k->roles[KEEPER_MASTER])
			keeper_keep_headroom(k, &checked_ms);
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

/* Returns the word of -o that limits who may enter the mountpoint.  Whoever
 * enters it uses the storage with this account's rights and credentials. */
static const char *keeper_admission(const struct keeper *k, unsigned storage)
{
	const struct run_storage *s = &k->o->storages[storage];

	if (strstr(s->mount_options, ",allow_other,"))
		return "";
	if (geteuid() == 0)
		return "like_folder";
	if (strstr(s->mount_options, ",mount_group=") ||
	    settings_has_option(&k->settings.ufs_options[storage], "uid"))
		return "";
	return fuse_mount_admits_others() ? "owner_only" : "";
}

int keeper_start_role(struct keeper *k, unsigned role)
{
	struct run_words argv = { 0 };
	char name[24], follow[64];
	int rv;

	job_page_fall_back(k->plan->state_dir);
	run_words_add(&argv, "acached");
	run_words_add(&argv, "--role=%s", role_name(role));
	run_words_add(&argv, "--owned");
	run_words_add(&argv, "--state=%s", k->plan->state_dir);
	for (char *const *set = k->plan->sets; *set; set++)
		run_words_add(&argv, "--set=%s", *set);
	for (char *const *set = k->settings.sets.at; *set; set++)
		run_words_add(&argv, "--set=%s", *set);
	if (*keeper_host_name(k))
		run_words_add(&argv, "--set=host.name=%s", keeper_host_name(k));
	if (role >= KEEPER_FUSE) {
		const struct run_storage *s =
			&k->o->storages[role - KEEPER_FUSE];

		run_words_add(&argv, "-o%s%s", s->mount_options,
			      keeper_admission(k, role - KEEPER_FUSE));
		run_words_add(&argv, "%s", s->mountpoint);
		run_words_add(&argv, "%s", s->path);
	}
	/* So the last mountpoint's namespace has all of them. */
	snprintf(follow, sizeof(follow), PRIVATE_MOUNT_FOLLOW "=%d",
		 role > KEEPER_FUSE ? (int)k->roles[role - 1].pid : 0);
	role_log_name(role, name);
	rv = child_start(k, &k->roles[role], name, &argv,
			 role > KEEPER_FUSE ? follow : k->settings.s3_variable,
			 -1);
	run_words_close(&argv);
	if (rv)
		return rv < 0 ? rv : 0;
	child_wait(k, &k->roles[role], name);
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

static bool keeper_has_served(const struct keeper *k)
{
	return k->tasks.last.type != TASK_TEXT;
}

bool keeper_hurries(struct keeper *k)
{
	if (keeper_has_served(k))
		return meeting_has_lost_node(k->meeting);
	return k->launcher->nodes > 1 && !tasks_remain(&k->tasks);
}

static bool child_runs(const struct keeper_child *c)
{
	siginfo_t info = { 0 };

	return !waitid(P_PID, (id_t)c->pid, &info,
		       WEXITED | WNOHANG | WNOWAIT) &&
	       !info.si_pid;
}

/* A stopping role may wait long for a dead node, and a second signal kills it.
 * That loses nothing, except in a mountpoint that can still commit files. */
static void keeper_hurry_stop(struct keeper *k, unsigned role)
{
	const bool commits = role >= KEEPER_FUSE && keeper_has_served(k);
	const uint64_t due_ms = clock_now_ms() + HURRIED_STOP_MS;

	while (k->launcher->nodes > 1 && child_runs(&k->roles[role])) {
		if (commits ? meeting_has_lost_master(k->meeting)
			    : clock_now_ms() >= due_ms && keeper_hurries(k)) {
			kill(k->roles[role].pid, SIGNAL_STOP);
			return;
		}
		poll(NULL, 0, STOP_STEP_MS);
	}
}

int keeper_stop_role(struct keeper *k, unsigned role)
{
	struct keeper_child *c = &k->roles[role];
	char name[24];
	int rv;

	if (!c->pid)
		return 0;
	if (keeper_has_served(k) && role == KEEPER_WORKER && k->o->s3)
		summary_collect(&k->summary, k->plan->state_dir, "api");
	if (keeper_has_served(k) && role < KEEPER_FUSE)
		summary_collect(&k->summary, k->plan->state_dir,
				role_name(role));
	else if (k->plan->interrupted_ms && role < KEEPER_FUSE)
		summary_collect(&k->leftovers, k->plan->state_dir,
				role_name(role));
	k->cli.err = (struct err){ 0 };
	kill(c->pid, SIGNAL_STOP);
	keeper_hurry_stop(k, role);
	role_log_name(role, name);
	rv = child_wait(k, c, name);
	return keeper_has_served(k) ? rv : 0;
}

static bool child_has_failed(const struct keeper_child *c)
{
	siginfo_t info = { 0 };

	return c->pid &&
	       !waitid(P_PID, (id_t)c->pid, &info,
		       WEXITED | WNOHANG | WNOWAIT) &&
	       info.si_pid && (info.si_code != CLD_EXITED || info.si_status);
}

bool keeper_has_dead_mountpoint(const struct keeper *k)
{
	for (unsigned i = 0; i < k->o->n_storages; i++)
		if (child_has_failed(&k->roles[KEEPER_FUSE + i]))
			return true;
	return false;
}

int keeper_check_servers(struct keeper *k)
{
	for (unsigned role = 0; role < KEEPER_FUSE; role++)
		if (child_has_failed(&k->roles[role]))
			return err_set(&k->cli.err, -EIO,
				       "cannot continue without the %s process",
				       role_name(role));
	return 0;
}

void keeper_kill_mountpoints(struct keeper *k)
{
	k->has_killed_mountpoints = true;
	for (unsigned i = 0; i < k->o->n_storages; i++) {
		const pid_t pid = k->roles[KEEPER_FUSE + i].pid;

		if (pid && kill(pid, SIGKILL) == 0)
			waitid(P_PID, (id_t)pid, &(siginfo_t){ 0 },
			       WEXITED | WNOWAIT);
	}
}

static int keeper_stop_mountpoint(struct keeper *k, unsigned i)
{
	struct fuse_mount m = { .point = k->o->storages[i].mountpoint,
				.nonempty = true,
				.fd = -1 };
	const bool has_failed = child_has_failed(&k->roles[KEEPER_FUSE + i]);
	const int rv = keeper_stop_role(k, KEEPER_FUSE + i);
	struct err err;

	/* This removes only a dead mountpoint.  A holder removes its own. */
	if (has_failed && !k->o->is_mount && fuse_mount_prepare(&m, &err))
		cli_warn(&k->cli, "%s", err.msg);
	return k->has_killed_mountpoints ? 0 : rv;
}

int keeper_stop_mountpoints(struct keeper *k)
{
	struct err first = { 0 };

	if (k->tasks.counters.mountpoints && k->roles[KEEPER_FUSE].pid)
		k->summary = k->tasks.counters;
	else if (keeper_has_served(k) && k->roles[KEEPER_FUSE].pid)
		summary_collect(&k->summary, k->plan->state_dir, "fuse");
	for (unsigned i = k->o->n_storages; i-- > 0;)
		if (keeper_stop_mountpoint(k, i) && !first.code)
			first = k->cli.err;
	k->cli.err = first;
	return first.code;
}

int keeper_run_command(struct keeper *k, const struct run_words *argv, int fd)
{
	struct keeper_child c = { 0 };
	const int rv = child_start(k, &c, "fs", argv, NULL, fd);

	if (!c.pid)
		return rv;
	if (rv < 0)
		kill(c.pid, SIGKILL);
	return child_wait(k, &c, "fs");
}
