/* Checks the namespace and the checkpoints in a forked child, for `admin fsck`,
 * and collects the findings. */
#include "master/inspect/fsck.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"

/* In the child: nothing that allocates or locks. */

static void say(char kind, const char *text)
{
	char line[1024];
	int n = snprintf(line, sizeof(line), "%c%.1000s\n", kind, text);

	/* Nobody to tell if that fails. */
	(void)!write(STDIN_FILENO, line, (size_t)n);
}

static void say_found(void *owner, const char *what, uint64_t id)
{
	const struct fsck *f = owner;
	char path[600], text[800];

	if (!id || namespace_path(f->tree, id, path, sizeof(path)) < 0)
		path[0] = '\0';
	if (id)
		snprintf(text, sizeof(text),
			 "namespace: %s: %s (id %" PRIu64 ")", what, path, id);
	else
		snprintf(text, sizeof(text), "namespace: %s", what);
	say('T', text);
}

static void check_checkpoints(struct fsck *f)
{
	struct checkpoints *c = f->checkpoints;
	struct err err;
	ssize_t n;
	char count[32];
	unsigned i;

	for (i = 0; i < f->n_checkpoints; i++) {
		n = c->ops->verify(c, f->indexes[i], &err);
		if (n == -ENOENT)
			continue; /* another is newer */
		if (n < 0) {
			say('C', err.msg);
			continue;
		}
		snprintf(count, sizeof(count), "%zd", n);
		say('B', count);
	}
}

static void look(struct forked_task *copy)
{
	struct fsck *f = container_of(copy, struct fsck, copy);

	namespace_fsck(f->tree, say_found, f);
	check_checkpoints(f);
}

/* In the master again. */

static void add(struct fsck *f, char *finding)
{
	f->found++;
	if (f->n_findings < FSCK_FINDINGS)
		f->findings[f->n_findings++] = finding;
	else
		free(finding);
}

static void take_line(struct fsck *f, const char *line, size_t len)
{
	switch (line[0]) {
	case 'B':
		f->bytes += strtoull(line + 1, NULL, 10);
		return;
	case 'C':
		f->damaged_checkpoint = true;
		add(f, mem_printf("a checkpoint is damaged, writing a new one: "
				  "%.*s",
				  (int)len - 1, line + 1));
		return;
	default:
		add(f, mem_strn(line + 1, len - 1));
	}
}

static void on_looked(struct forked_task *copy)
{
	struct fsck *f = container_of(copy, struct fsck, copy);
	char *line = copy->text, *end;

	for (; (end = strchr(line, '\n')); line = end + 1)
		take_line(f, line, (size_t)(end - line));
	if (WIFSIGNALED(copy->status))
		add(f,
		    mem_printf(
			    "namespace: so damaged that its check was killed "
			    "by signal %d",
			    WTERMSIG(copy->status)));
	else if (copy->status)
		add(f, mem_str("the check could not be started"));
	f->done(f);
}

static bool knows_checkpoints(const struct fsck *f)
{
	return f->checkpoints && f->checkpoints->ops->verify;
}

int fsck_start(struct fsck *f, void (*done)(struct fsck *f), struct err *err)
{
	const void *image;

	if (knows_checkpoints(f))
		f->n_checkpoints = f->checkpoints->ops->list(
			f->checkpoints, f->indexes, FSCK_CHECKPOINTS);
	f->bytes = namespace_image(f->tree, &image);
	f->done = done;
	f->copy = (struct forked_task){
		.loop = f->loop, .pool = f->pool, .run = look, .done = on_looked
	};
	return forked_task_start(&f->copy, err);
}

void fsck_clear(struct fsck *f)
{
	unsigned i;

	for (i = 0; i < f->n_findings; i++)
		free(f->findings[i]);
	free(f->copy.text);
}
