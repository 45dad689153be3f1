/* One child of the supervisor: how it is started, and the limits on starting it
 * again.  Private to supervisor.c. */
#pragma once

#include "launch/supervisor.h"

#define CHILD_LAST_PAUSE_MS 800

struct child {
	const struct supervised *spec;
	enum child_state state;
	pid_t pid; /* 0: none */
	int ctl;   /* -1: none */
	int words; /* standard error of a command; -1 */
	uint64_t start_ms, started_ms, ready_ms;
	uint64_t kill_ms; /* when SIGKILL is due; 0: not */
	bool killed;      /* by that */
	bool slow;        /* its start, and that was told */
	bool asked;       /* to end */
	bool disk_failed; /* It has died of SIGBUS (runtime/memory/region.h). */
	uint64_t down_ms; /* when it ceased to be ready */
	unsigned starts, failures, deaths, retries;
	uint64_t deaths_since_ms;
	char *addresses; /* NULL: was never ready */
	char reason[512];
	bool on_trial;
	char failure[600]; /* of the trial */
};

/* Runs `program`, unless the child has its own.  Returns 0 or -errno. */
int child_spawn(struct child *c, const char *program);
/* The time by which a starting child must be ready. */
uint64_t child_ready_by(const struct child *c);
/* Puts a status of waitpid() into words. */
void child_describe_end(const struct child *c, int status, char *out,
			size_t size);
/* How long to wait before the next start; grows while it does not settle. */
unsigned child_next_pause(struct child *c, bool settled);
/* These count the death of a child that was ready, or was not.  They return
 * whether to give it up. */
bool child_dies_too_often(struct child *c);
bool child_failed_enough(struct child *c, int status);
