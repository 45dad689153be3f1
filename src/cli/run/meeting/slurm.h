/*
 * Tells which of Slurm's variables describe this process.
 *
 * Slurm never removes a variable.  So a batch script has those of the step that
 * submitted it, and a step those of the interactive shell that started it.
 */
#pragma once

#include <stddef.h>

/* Whether all tasks of the step in SLURM_STEP_ID run this command. */
bool slurm_in_step(void);
/* Writes a name that no other step has. */
void slurm_step_name(char *name, size_t size);

/* The number of nodes of the job, or 0 outside Slurm. */
unsigned slurm_job_nodes(void);
/* Whether this process runs on the only node of a job. */
bool slurm_is_only_node(void);

/* Returns the name of a program such as srun that the command, or a script that
 * it names, may use to start processes on other nodes.  Otherwise NULL.  This
 * is a guess, for a warning. */
const char *slurm_find_launcher(char *const *command);
