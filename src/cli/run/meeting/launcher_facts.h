/* What the launcher that has started this task says about the job. */
#pragma once

/* The texts are not validated.  Each is empty if the launcher lacks it. */
struct launcher_facts {
	const char *name; /* for messages; NULL if there is no launcher */
	bool is_slurm;
	/* It is the job's command, and starts ranks on other hosts. */
	bool starts_remotely;
	char rank[32];
	char size[32]; /* MIN:MAX for an elastic job */
	char job[512]; /* unique among the jobs that have this `host` */
	/* That of rank 0.  The tasks may spell it differently. */
	char host[256];
	bool job_is_global; /* `job` is unique even without the host. */
	/* The launcher does not use `rank`.  So several tasks may have the
	 * same, and `host` may have any. */
	bool ignores_rank;
	/* With both --meet and --size, `rank` and `job` do not count.  Such
	 * jobs ran with a release that did not know this launcher. */
	bool yields_to_options;
	const char *size_advice; /* NULL unless `size` may be too large */
};

/* Launchers can be nested, so this takes the innermost one.  `command` may be
 * NULL. */
void facts_find(struct launcher_facts *f, char *const *command);

/* Whether the command has DeepSpeed start ranks on other hosts, through ssh or
 * the like. */
bool facts_show_ssh_mode(char *const *command);

enum ranks_outside {
	OUTSIDE_NONE,
	OUTSIDE_GUESSED,
	OUTSIDE_SHOWN, /* by the variables or options of a known launcher */
};

/* Looks for a launcher, at any level of nesting, whose job does not fit into a
 * cluster of so many `tasks`.  If there is one, *f describes it. */
enum ranks_outside facts_find_outside(struct launcher_facts *f,
				      char *const *command, unsigned tasks);
