/* What the processes of a cluster have counted, by now and since last time. */

#pragma once

#include "cli/process.h"
#include "show/counts.h"

/* What one process had counted when it was asked last. */
struct sample_process {
	char *name;
	struct sample_numbers last;
	bool fresh; /* it was asked once */
};

struct sample {
	struct cli *cli;
	struct processes processes;
	struct sample_process *before; /* by name */
	size_t n_before;

	/* Since the last time: of the mountpoints and faces here, and of
	 * masters and workers. */
	struct sample_numbers readers, servers;
	/* Both together.  A job's S3 gateway has traffic with the storage. */
	struct sample_numbers all;
	unsigned n_workers, n_mountpoints; /* that answered */
	unsigned silent;                   /* that did not */
};

void sample_open(struct sample *s, struct cli *cli);
void sample_close(struct sample *s);
/* Asks all; an error only if the master does not answer. */
int sample_take(struct sample *s);
