/*
 * Runs the commands whose output goes into the archive of `admin collect`.
 *
 * They are child processes that run side by side and write to memory files.  So
 * one that hangs, even in the kernel, delays nothing beyond the deadline, and
 * its output so far is kept.
 */

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/collect/collect.h"
#include "launch/spawn.h"

#define WORDS_MAX 8

enum command_kind {
	COMMAND_OWN,     /* a command of acached */
	COMMAND_LEADER,  /* likewise, but useless without a leader */
	COMMAND_HOST,    /* another program */
	COMMAND_SYSTEMD, /* likewise, but only if systemd runs the host */
};

static const struct command_row {
	const char *member;
	enum command_kind kind;
	const char *words[WORDS_MAX];
} rows[] = {
	{ "status.txt", COMMAND_OWN, { "admin", "status" } },
	{ "report.txt", COMMAND_OWN, { "admin", "report" } },
	{ "doctor.txt", COMMAND_OWN, { "admin", "doctor" } },
	{ "quorum.txt", COMMAND_OWN, { "admin", "quorum" } },
	{ "config.txt", COMMAND_OWN, { "admin", "config" } },
	{ "report.json", COMMAND_LEADER, { "admin", "report", "--json" } },
	{ "upgrade.txt", COMMAND_LEADER, { "admin", "upgrade", "status" } },
	{ "mounts.json", COMMAND_LEADER, { "fs", "mount", "--json" } },
	{ "host/df.txt",
	  COMMAND_HOST,
	  { "df", "-hlT", "-x", "fuse", "-x", "fuse.acached" } },
	{ "log/journal.txt",
	  COMMAND_SYSTEMD,
	  { "journalctl", "--no-pager", "--output=short-iso-precise",
	    "--lines=20000", "--unit=acached*" } },
};

struct collect_command {
	const struct command_row *row;
	pid_t pid; /* 0 once it has ended */
	int status;
	int out_fd, err_fd;
};

/* Returns the pid, or a negative error code. */
static pid_t command_spawn(const struct cli *cli,
			   const struct collect_command *command)
{
	const struct command_row *row = command->row;
	const bool own =
		row->kind == COMMAND_OWN || row->kind == COMMAND_LEADER;
	const char *const options[][2] = { { "--master", cli->master },
					   { "--state", cli->state_dir },
					   { "--config", cli->config_file } };
	const char *argv[WORDS_MAX + 2 * ARRAY_SIZE(options) + 2] = { 0 };
	size_t n = 0;

	if (own)
		argv[n++] = "acached";
	for (size_t i = 0; i < WORDS_MAX && row->words[i]; i++)
		argv[n++] = row->words[i];
	for (size_t i = 0; own && i < ARRAY_SIZE(options); i++)
		if (options[i][1]) {
			argv[n++] = options[i][0];
			argv[n++] = options[i][1];
		}
	return spawn(&(struct spawn){
		.program = own ? "/proc/self/exe" : argv[0],
		.argv = (char *const *)(uintptr_t)argv,
		.out_fd = command->out_fd,
		.err_fd = command->err_fd,
	});
}

void collect_commands_start(struct collection *c)
{
	struct collect_command *command;

	c->commands = mem_array(ARRAY_SIZE(rows), sizeof(*c->commands));
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		if (rows[i].kind == COMMAND_SYSTEMD &&
		    access("/run/systemd/system", F_OK) != 0)
			continue;
		command = &c->commands[c->n_commands];
		command->row = &rows[i];
		command->out_fd = memfd_create("stdout", MFD_CLOEXEC);
		command->err_fd = memfd_create("stderr", MFD_CLOEXEC);
		command->pid = command->out_fd < 0 || command->err_fd < 0
				       ? -errno
				       : command_spawn(c->cli, command);
		if (command->pid > 0) {
			c->n_commands++;
			continue;
		}
		collection_miss(c, rows[i].member, "cannot run the command: %s",
				err_text(command->pid));
		if (command->out_fd >= 0)
			close(command->out_fd);
		if (command->err_fd >= 0)
			close(command->err_fd);
	}
}

static bool command_is_futile(const struct collection *c,
			      const struct collect_command *command)
{
	return command->row->kind == COMMAND_LEADER && !c->has_leader;
}

size_t collect_commands_poll(struct collection *c)
{
	struct collect_command *command;
	size_t running = 0;

	for (size_t i = 0; i < c->n_commands; i++) {
		command = &c->commands[i];
		if (command->pid &&
		    waitpid(command->pid, &command->status, WNOHANG) != 0)
			command->pid = 0;
		running += command->pid && !command_is_futile(c, command);
	}
	return running;
}

/* A command that has printed something and then fails has found a problem in
 * the cluster, which is no gap in the archive. */
static void command_end(struct collection *c, struct collect_command *command)
{
	const char *member = command->row->member;
	const bool has_output = lseek(command->out_fd, 0, SEEK_END) > 0;
	const bool has_errors = lseek(command->err_fd, 0, SEEK_END) > 0;
	char *errors = mem_printf("%s.stderr", member);

	if (command->pid) {
		kill(command->pid, SIGKILL);
		collection_miss(c, member, "%s",
				command_is_futile(c, command)
					? "no leader has replied"
					: "the command did not end in time");
	} else if (WIFSIGNALED(command->status)) {
		collection_miss(c, member, "the command died from signal %d",
				WTERMSIG(command->status));
	} else if (command->status && !has_output) {
		collection_miss(
			c, member, "the command failed with status %d%s%s",
			WEXITSTATUS(command->status),
			has_errors ? "; see " : "", has_errors ? errors : "");
	}
	if (has_output)
		collection_add_file(c, member, command->out_fd);
	else
		close(command->out_fd);
	if (has_errors)
		collection_add_file(c, errors, command->err_fd);
	else
		close(command->err_fd);
	free(errors);
}

void collect_commands_end(struct collection *c)
{
	collect_commands_poll(c);
	for (size_t i = 0; i < c->n_commands; i++)
		command_end(c, &c->commands[i]);
	free(c->commands);
}
