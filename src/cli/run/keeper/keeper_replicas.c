/* Finds out whether the job's nodes have a replica of each leftover file. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/keeper/keeper.h"
#include "launch/run_hints.h"
#include "runtime/system/io.h"
#include "wire/leftovers.h"

struct roll_call {
	char own[2 * sizeof(struct run_worker) + 1]; /* in hex, or "" */
	struct run_worker *present;
	unsigned n;
};

static void roll_call_read_own(struct roll_call *c, const char *state_dir)
{
	char *path = mem_printf("%s/worker/uuid", state_dir);
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct run_worker w;

	free(path);
	if (fd < 0)
		return;
	if (io_read_at(fd, w.uuid, sizeof(w.uuid), 0) == sizeof(w.uuid))
		for (size_t i = 0; i < sizeof(w.uuid); i++)
			snprintf(c->own + 2 * i, 3, "%02x", w.uuid[i]);
	close(fd);
}

static void roll_call_add(struct roll_call *c, const char *text)
{
	struct run_worker *w = &c->present[c->n];

	if (strlen(text) != 2 * sizeof(w->uuid))
		return;
	for (size_t i = 0; i < sizeof(w->uuid); i++)
		sscanf(text + 2 * i, "%2hhx", &w->uuid[i]);
	c->n++;
}

static void roll_call_on_answers(void *arg, char **texts, unsigned n)
{
	struct roll_call *c = arg;

	c->present = mem_array(n + 1, sizeof(*c->present));
	roll_call_add(c, c->own);
	c->n = 1; /* The master's node starts a worker in any case. */
	for (unsigned i = 0; i < n; i++)
		roll_call_add(c, texts[i]);
}

int keeper_list_old_workers(struct keeper *k, bool *has_worker)
{
	const char *dir = k->plan->state_dir;
	struct roll_call c = { 0 };
	int rv;

	roll_call_read_own(&c, dir);
	*has_worker = *c.own || k->plan->is_master;
	rv = meeting_gather(k->meeting, c.own, roll_call_on_answers, &c,
			    &k->cli.err);
	if (!rv && k->plan->is_master) {
		rv = run_workers_write(dir, c.present, c.n);
		if (rv)
			err_set(&k->cli.err, rv,
				"%s: %s; choose another --cache-dir", dir,
				err_text(rv));
	}
	free(c.present);
	return rv;
}

int keeper_check_replicas(struct keeper *k)
{
	const int rv = cli_call(&k->cli, client_reset(RESET_CHECK_REPLICAS),
				NULL, NULL);

	meeting_note_needs(k->meeting,
			   rv == REPLICAS_ABSENT ? k->cli.err.msg : "");
	return rv;
}
