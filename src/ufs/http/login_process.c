/* Implements login_process.h. */
#include "ufs/http/login_process.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/list.h"
#include "base/mem.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/clock.h"
#include "runtime/threads/lock.h"
#include "ufs/http/login_command.h"

enum { RUN_LIMIT_MS = 60000, FIRST_PAUSE_MS = 1000, MAX_PAUSE_MS = 10000 };

/* Freed once it has no users and is not running. */
struct login_process {
	const struct login_program *kind;
	char *line;
	struct login_command command;

	/* protected by `mutex` */
	struct list link;
	unsigned users;
	bool running;
	uint64_t successes;
	char *output; /* of the last success */
	time_t expires;
	unsigned failures; /* since then */
	uint64_t pause_until_ms;
	struct err err; /* of the last failure */
};

static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
static struct list processes = { &processes, &processes };

/* ---- runs ---- */

static void process_wipe(char *text)
{
	if (text)
		secret_wipe(text, strlen(text));
	free(text);
}

static void process_free_if_unused(struct login_process *p)
{
	if (p->users || p->running)
		return;
	process_wipe(p->output);
	process_wipe(p->line);
	free(p->command.argv);
	free(p);
}

static void process_note_failure(struct login_process *p, const char *cause)
{
	err_set(&p->err, p->successes ? -EAGAIN : -EACCES,
		"cannot get credentials from %s %s: %s", p->kind->name,
		p->command.argv[0], cause);
	p->pause_until_ms =
		clock_now_ms() +
		backoff_ms(p->failures++, FIRST_PAUSE_MS, MAX_PAUSE_MS);
}

static void *process_run(void *arg)
{
	char *output = mem_alloc(LOGIN_COMMAND_OUTPUT_MAX);
	struct login_process *p = arg;
	time_t expires = 0;
	struct err err;
	int rv = login_command_run(&p->command, RUN_LIMIT_MS, output, &err);

	if (!rv)
		rv = p->kind->check(output, &expires, &err);
	mutex_lock(&mutex);
	if (rv) {
		process_note_failure(p, err.msg);
	} else {
		process_wipe(p->output);
		p->output = mem_str(output);
		p->expires = expires;
		p->successes++;
		p->failures = 0;
	}
	p->running = false;
	process_free_if_unused(p);
	mutex_unlock(&mutex);
	secret_wipe(output, LOGIN_COMMAND_OUTPUT_MAX);
	free(output);
	return NULL;
}

static void process_start(struct login_process *p)
{
	pthread_t thread;
	const int error = pthread_create(&thread, NULL, process_run, p);

	assert(!p->running);
	p->running = !error;
	if (error)
		process_note_failure(p, err_text(-error));
	else
		pthread_detach(thread);
}

int login_process_poll(struct login_process *p, uint64_t *seen, char **output,
		       struct err *err)
{
	int rv = -EINPROGRESS;

	mutex_lock(&mutex);
	if (*seen != p->successes && (!p->expires || p->expires > time(NULL))) {
		*seen = p->successes;
		*output = mem_str(p->output);
		rv = 0;
	} else if (clock_now_ms() < p->pause_until_ms) {
		*err = p->err;
		rv = err->code;
	} else if (!p->running) {
		process_start(p);
	}
	mutex_unlock(&mutex);
	return rv;
}

/* ---- sharing ---- */

static struct login_process *process_find_or_add(
	const struct login_program *kind, const char *line)
{
	struct login_process *p;

	for (struct list *l = processes.next; l != &processes; l = l->next) {
		p = list_entry(l, struct login_process, link);
		if (p->kind == kind && strcmp(p->line, line) == 0)
			return p;
	}
	p = mem_alloc(sizeof(*p));
	p->kind = kind;
	p->line = mem_str(line);
	p->command.argv = login_command_split(line);
	p->command.module = kind->module;
	p->command.event = kind->event;
	p->command.missing = kind->missing;
	assert(p->command.argv);
	list_push_back(&processes, &p->link);
	return p;
}

struct login_process *login_process_open(const struct login_program *kind,
					 const char *line)
{
	struct login_process *p;

	mutex_lock(&mutex);
	p = process_find_or_add(kind, line);
	p->users++;
	mutex_unlock(&mutex);
	return p;
}

void login_process_close(struct login_process *p)
{
	mutex_lock(&mutex);
	if (--p->users == 0) {
		list_remove(&p->link);
		login_command_cancel(&p->command);
	}
	process_free_if_unused(p);
	mutex_unlock(&mutex);
}
