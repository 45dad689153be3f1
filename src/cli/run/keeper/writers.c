/* Implements writers.h. */
#include "cli/run/keeper/writers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/text.h"
#include "launch/node.h"
#include "launch/open_writes.h"
#include "launch/supervisor.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"

/* For a process such as tee(1), which ends just after the command. */
#define GRACE_MS 5000
#define STEP_MS  20
#define PATH_MS  timeout_scaled(2000) /* The master may be dead. */

static bool writers_role_is_scratch(const struct keeper *k, pid_t pid)
{
	for (unsigned i = 0; i < k->o->n_storages; i++)
		if (k->roles[KEEPER_FUSE + i].pid == pid)
			return k->o->storages[i].scratch;
	return false;
}

/* Sets *id to a file that is open for writing on this node, or to 0.  Scratch
 * files do not count. */
static int writers_find(const struct keeper *k, uint64_t *id)
{
	struct open_writes w = { 0 };
	struct local_node node;
	int rv = node_read(&node, k->plan->state_dir, NULL);

	for (size_t i = 0; !rv && !w.id && i < node.n; i++)
		if (node.roles[i].runs &&
		    strcmp(node.roles[i].name, "fuse") == 0 &&
		    !writers_role_is_scratch(k, node.roles[i].pid))
			rv = open_writes_ask(node.roles[i].folder, &w);
	*id = w.id;
	node_close(&node);
	return rv;
}

static int writers_on_paths(void *path, const void *reply)
{
	const struct paths_reply *r = reply;

	if (r->paths.n && r->paths.at[0].len)
		*(char **)path =
			mem_strn(r->paths.at[0].ptr, r->paths.at[0].len);
	return 0;
}

/* Returns the file's path as the job sees it.  The caller frees it. */
static char *writers_path(struct keeper *k, uint64_t id)
{
	char *path = NULL, *shown = NULL;
	int rv;

	if (k->cli.loop) /* Its clock has stood still. */
		cli_wait(&k->cli, 0);
	rv = cli_call_within(&k->cli, PATH_MS, client_paths(&id, 1),
			     writers_on_paths, &path);

	for (unsigned i = 0; !rv && path && !shown && i < k->o->n_storages;
	     i++) {
		const struct run_storage *s = &k->o->storages[i];
		const size_t len = s->path[1] ? strlen(s->path) : 0;

		if (strncmp(path, s->path, len) == 0 && path[len] == '/')
			shown = mem_printf("%s%s", s->mountpoint, path + len);
	}
	free(path);
	return shown ? shown : mem_str("a file in a mountpoint");
}

int writers_await(struct keeper *k)
{
	const uint64_t end_ms = clock_now_ms() + GRACE_MS;
	uint64_t id;
	char *path;
	int rv;

	while (((rv = writers_find(k, &id)) || id) && clock_now_ms() < end_ms)
		tasks_poll(&k->tasks, -1, STEP_MS);
	if (rv)
		cli_warn(&k->cli,
			 "a mountpoint does not answer, so files that the job "
			 "has left open cannot be reported: %s",
			 err_text(rv));
	if (!id)
		return 0;
	path = writers_path(k, id);
	err_set(&k->cli.err, -EBUSY,
		"%s is still open for writing, so it may be incomplete; make "
		"the command wait for its background processes",
		TEXT_PATH(path));
	free(path);
	return -EBUSY;
}
