/* Implements s3_process.h. */
#include "ufs/s3/s3_process.h"

#include <assert.h>
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/list.h"
#include "base/mem.h"
#include "runtime/secrets/secret.h"
#include "runtime/secrets/validity.h"
#include "runtime/threads/lock.h"
#include "ufs/s3/s3_command.h"

enum { RUN_LIMIT_MS = 60000, FIRST_PAUSE_MS = 1000, MAX_PAUSE_MS = 10000 };

/* Freed once it has no users and is not running. */
struct s3_process {
	char *line;
	struct s3_command command;

	/* protected by `mutex` */
	struct list link;
	unsigned users;
	bool running;
	uint64_t successes;
	struct s3_keys keys; /* of the last success */
	unsigned failures;   /* since then */
	uint64_t pause_until_ms;
	struct err err; /* of the last failure */
};

static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
static struct list processes = { &processes, &processes };

/* ---- the output ---- */

static char *process_copy_field(const json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));

	return text && text[0] ? mem_str(text) : NULL;
}

static bool process_has_expired(const struct s3_keys *k)
{
	return k->expires && k->expires <= time(NULL);
}

int s3_process_parse(struct s3_keys *out, const char *output, struct err *err)
{
	json_t *all = json_loads(output, 0, NULL);
	const json_t *expiration = json_object_get(all, "Expiration");
	const char *fault = NULL;
	int rv;

	*out = (struct s3_keys){
		.access_key = process_copy_field(all, "AccessKeyId"),
		.secret_key = process_copy_field(all, "SecretAccessKey"),
		.session_token = process_copy_field(all, "SessionToken"),
		.expires = validity_parse_time(json_string_value(expiration)),
	};
	if (json_integer_value(json_object_get(all, "Version")) != 1)
		fault = "it must print one JSON object whose Version is 1";
	else if (!out->access_key || !out->secret_key)
		fault = "its output lacks AccessKeyId or SecretAccessKey";
	else if (expiration && !json_is_null(expiration) && !out->expires)
		fault = "its Expiration must have the form "
			"2030-01-31T12:00:00Z";
	else if (process_has_expired(out))
		fault = "its credentials have expired: log in again, or check "
			"the clock";
	json_decref(all);
	rv = fault ? err_set(err, -EBADMSG, "%s", fault)
		   : s3_keys_check(out, err);
	if (rv)
		s3_keys_close(out);
	return rv;
}

/* ---- runs ---- */

static void process_free_if_unused(struct s3_process *p)
{
	if (p->users || p->running)
		return;
	s3_keys_close(&p->keys);
	s3_keys_wipe(&p->line);
	free(p->command.argv);
	free(p);
}

static void process_note_failure(struct s3_process *p, const char *cause)
{
	err_set(&p->err, p->successes ? -EAGAIN : -EACCES,
		"cannot get credentials from credential_process %s: %s",
		p->command.argv[0], cause);
	p->pause_until_ms =
		s3_command_now_ms() +
		backoff_ms(p->failures++, FIRST_PAUSE_MS, MAX_PAUSE_MS);
}

static void *process_run(void *arg)
{
	char *output = mem_alloc(S3_COMMAND_OUTPUT_MAX);
	struct s3_process *p = arg;
	struct s3_keys keys;
	struct err err;
	int rv = s3_command_run(&p->command, RUN_LIMIT_MS, output, &err);

	if (!rv)
		rv = s3_process_parse(&keys, output, &err);
	secret_wipe(output, S3_COMMAND_OUTPUT_MAX);
	free(output);
	mutex_lock(&mutex);
	if (rv) {
		process_note_failure(p, err.msg);
	} else {
		s3_keys_close(&p->keys);
		p->keys = keys;
		p->successes++;
		p->failures = 0;
	}
	p->running = false;
	process_free_if_unused(p);
	mutex_unlock(&mutex);
	return NULL;
}

static void process_start(struct s3_process *p)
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

int s3_process_poll(struct s3_process *p, uint64_t *seen, struct s3_keys *out,
		    struct err *err)
{
	int rv = -EINPROGRESS;

	mutex_lock(&mutex);
	if (*seen != p->successes && !process_has_expired(&p->keys)) {
		*seen = p->successes;
		s3_keys_copy(out, &p->keys);
		rv = 0;
	} else if (s3_command_now_ms() < p->pause_until_ms) {
		*err = p->err;
		rv = err->code;
	} else if (!p->running) {
		process_start(p);
	}
	mutex_unlock(&mutex);
	return rv;
}

/* ---- sharing ---- */

static struct s3_process *process_find_or_add(const char *line)
{
	struct s3_process *p;

	for (struct list *l = processes.next; l != &processes; l = l->next) {
		p = list_entry(l, struct s3_process, link);
		if (strcmp(p->line, line) == 0)
			return p;
	}
	p = mem_alloc(sizeof(*p));
	p->line = mem_str(line);
	p->command.argv = s3_command_split(line);
	assert(p->command.argv);
	list_push_back(&processes, &p->link);
	return p;
}

struct s3_process *s3_process_open(const char *line)
{
	struct s3_process *p;

	mutex_lock(&mutex);
	p = process_find_or_add(line);
	p->users++;
	mutex_unlock(&mutex);
	return p;
}

void s3_process_close(struct s3_process *p)
{
	mutex_lock(&mutex);
	if (--p->users == 0) {
		list_remove(&p->link);
		s3_command_cancel(&p->command);
	}
	process_free_if_unused(p);
	mutex_unlock(&mutex);
}
