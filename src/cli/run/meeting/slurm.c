/* Implements slurm.h. */
#include "cli/run/meeting/slurm.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/meeting/launcher.h"
#include "cli/run/processes.h"

/* Higher IDs are those of a batch script, or of the shell of salloc. */
#define STEP_MAX    0xffffffefLL
#define SCRIPT_MAX  65536
#define SCRIPTS_MAX 16

/* Returns -1 unless the variable begins with a number. */
static long long slurm_number(const char *name)
{
	const char *value = getenv(name);

	return value && isdigit((unsigned char)*value)
		       ? strtoll(value, NULL, 10)
		       : -1;
}

/* ---- the step ---- */

/* Finds the name of the job's step that contains this process, such as "3" or
 * "batch", in the title of its slurmstepd, or else in its cgroup. */
static bool slurm_find_step(long long job, char step[32])
{
	char path[32], text[4096], start[48];
	const char *at = NULL;

	snprintf(start, sizeof(start), "slurmstepd: [%lld.", job);
	for (pid_t pid = getppid(); pid > 0; pid = processes_parent(pid)) {
		snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
		launcher_read_proc(path, text, sizeof(text));
		if (strncmp(text, start, strlen(start)) == 0)
			return sscanf(text + strlen(start), "%31[a-z0-9]",
				      step) == 1;
	}
	snprintf(start, sizeof(start), "/job_%lld/step_", job);
	launcher_read_proc("/proc/self/cgroup", text, sizeof(text));
	at = strstr(text, start);
	return at && sscanf(at + strlen(start), "%31[a-z0-9]", step) == 1;
}

/* Slurm sets SLURM_JOB_NUM_NODES and SLURM_GTIDS for a batch script too. */
static bool slurm_step_is_plausible(void)
{
	const long long job_nodes = slurm_job_nodes();
	const char *tasks = getenv("SLURM_GTIDS");

	if (job_nodes && slurm_number("SLURM_STEP_NUM_NODES") > job_nodes &&
	    !getenv("SLURM_HET_SIZE"))
		return false;
	return !tasks || strcmp(tasks, "0") != 0 ||
	       slurm_number("SLURM_NODEID") != 0 ||
	       slurm_number("SLURM_STEP_TASKS_PER_NODE") <= 1;
}

/* `srun --pty` gives task 0 a terminal.  A shell on it runs each command that
 * the user types in a new process group.  A container may hide the task. */
static bool slurm_is_typed(void)
{
	const pid_t task = (pid_t)slurm_number("SLURM_TASK_PID");

	if (!getenv("SLURM_PTY_PORT") || slurm_number("SLURM_PROCID") > 0 ||
	    getpgrp() == task)
		return false;
	return processes_parent(task) ? processes_has_terminal(task)
				      : isatty(STDIN_FILENO);
}

bool slurm_in_step(void)
{
	const long long id = slurm_number("SLURM_STEP_ID");
	char step[32];

	if (id < 0 || id > STEP_MAX || !getenv("SLURM_STEP_NUM_NODES") ||
	    slurm_is_typed())
		return false;
	if (!slurm_find_step(slurm_number("SLURM_JOB_ID"), step))
		return slurm_step_is_plausible();
	return isdigit((unsigned char)*step) && strtoll(step, NULL, 10) == id;
}

void slurm_step_name(char *name, size_t size)
{
	snprintf(name, size, "%s.%s.%s.%s", launcher_variable("SLURM_JOB_ID"),
		 launcher_variable("SLURM_STEP_ID"),
		 launcher_variable("SLURM_RESTART_COUNT"),
		 launcher_variable("SLURM_CLUSTER_NAME"));
}

unsigned slurm_job_nodes(void)
{
	const long long nodes = slurm_number("SLURM_JOB_NUM_NODES");

	return nodes > 0 ? (unsigned)nodes : 0;
}

bool slurm_is_only_node(void)
{
	return getenv("SLURM_NODEID") && slurm_job_nodes() == 1;
}

/* ---- launchers within the command ---- */

/* The scripts to search, each once. */
struct scripts {
	char *paths[SCRIPTS_MAX];
	unsigned n;
};

static void scripts_add(struct scripts *s, const char *path)
{
	for (unsigned i = 0; i < s->n; i++)
		if (strcmp(s->paths[i], path) == 0)
			return;
	if (s->n < SCRIPTS_MAX && access(path, R_OK) == 0)
		s->paths[s->n++] = mem_str(path);
}

/* Returns the first file of that name in $PATH, or NULL.  Free it. */
static char *slurm_which(const char *name)
{
	const char *dirs = strchr(name, '/') ? NULL : getenv("PATH");

	while (dirs && *dirs) {
		const int len = (int)strcspn(dirs, ":");
		char *file = mem_printf("%.*s/%s", len, dirs, name);

		if (access(file, X_OK) == 0)
			return file;
		free(file);
		dirs += len + (dirs[len] == ':');
	}
	return NULL;
}

/* Looks at each word outside comments, and notes further scripts.  Modifies the
 * text. */
static const char *slurm_launcher_in(char *text, const char *const *names,
				     struct scripts *scripts)
{
	char *line, *word;

	while ((line = strsep(&text, "\n"))) {
		if (line[strspn(line, " \t")] == '#')
			continue;
		while ((word = strsep(&line, " \t;&|()[]`'\",="))) {
			for (const char *const *name = names; *name; name++)
				if (strcmp(basename(word), *name) == 0)
					return *name;
			if (!fnmatch("@(./*|*.sh|*.py)", word, FNM_EXTMATCH))
				scripts_add(scripts, word);
		}
	}
	return NULL;
}

static const char *slurm_search(char *const *command, const char *const *names)
{
	char *text = mem_alloc(SCRIPT_MAX), *program = slurm_which(*command);
	struct scripts scripts = { 0 };
	const char *name = NULL;

	if (program)
		scripts_add(&scripts, program);
	for (; *command && !name; command++) {
		scripts_add(&scripts, *command);
		snprintf(text, SCRIPT_MAX, "%s", *command);
		name = slurm_launcher_in(text, names, &scripts);
	}
	for (unsigned i = 0; i < scripts.n && !name; i++) {
		launcher_read(scripts.paths[i], text, SCRIPT_MAX);
		name = slurm_launcher_in(text, names, &scripts);
	}
	while (scripts.n)
		free(scripts.paths[--scripts.n]);
	free(program);
	free(text);
	return name;
}

/* Within a job, sbatch submits the next one.  On a login node, even a step or a
 * job of one node runs elsewhere. */
const char *slurm_find_launcher(char *const *command)
{
	static const char *const in_job[] = { "srun", "mpirun", "mpiexec",
					      NULL };
	static const char *const outside[] = { "srun", "sbatch", "salloc",
					       NULL };
	char *srun;

	if (slurm_job_nodes())
		return slurm_is_only_node() ? NULL
					    : slurm_search(command, in_job);
	srun = slurm_which("srun");
	if (!srun)
		return NULL;
	free(srun);
	return slurm_search(command, outside);
}
