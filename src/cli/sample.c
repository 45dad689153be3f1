#include "cli/sample.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

void sample_open(struct sample *s, struct cli *cli)
{
	*s = (struct sample){ .cli = cli };
}

void sample_close(struct sample *s)
{
	size_t i;

	processes_free(&s->processes);
	for (i = 0; i < s->n_before; i++)
		free(s->before[i].name);
	free(s->before);
}

static int on_metrics(void *arg, const void *reply)
{
	counts_read(arg, reply);
	return 0;
}

static struct sample_process *before_of(struct sample *s, const char *name)
{
	size_t i;

	for (i = 0; i < s->n_before; i++)
		if (strcmp(s->before[i].name, name) == 0)
			return &s->before[i];
	s->before = mem_resize(s->before, s->n_before + 1, sizeof(*s->before));
	s->before[s->n_before] =
		(struct sample_process){ mem_str(name), { { 0 } }, false };
	return &s->before[s->n_before++];
}

static void add(struct sample_numbers *to, struct sample_process *before,
		const struct sample_numbers *now)
{
	counts_add(to, before->fresh ? &before->last : NULL, now);
	before->last = *now;
	before->fresh = true;
}

int sample_take(struct sample *s)
{
	struct process *p;
	struct sample_numbers now;
	bool reads;
	size_t i;
	int rv;

	processes_free(&s->processes);
	rv = processes_find(s->cli, NULL, &s->processes);
	if (rv)
		return rv;
	s->all = s->readers = s->servers = (struct sample_numbers){ { 0 } };
	s->n_workers = s->n_mountpoints = s->silent = 0;
	for (i = 0; i < s->processes.n; i++) {
		p = &s->processes.at[i];
		now = (struct sample_numbers){ { 0 } };
		reads = p->kind == PROCESS_FUSE || p->kind == PROCESS_API;
		if (process_call(s->cli, p, client_metrics(), on_metrics,
				 &now)) {
			s->silent += !reads;
			continue;
		}
		if (reads) /* The workers count these bytes. */
			now.at[SERVED_OTHERS] = 0;
		s->n_workers += p->kind == PROCESS_WORKER;
		s->n_mountpoints += p->kind == PROCESS_FUSE;
		add(reads ? &s->readers : &s->servers, before_of(s, p->name),
		    &now);
	}
	for (i = 0; i < SAMPLE_NUMBERS; i++)
		s->all.at[i] = s->servers.at[i] + s->readers.at[i];
	return 0;
}
