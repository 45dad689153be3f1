/* Lists the children of a command for the supervisor, with their arguments,
 * descriptors and time limits. */
#include <stdlib.h>
#include <string.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "launch/launch.h"
#include "launch/process.h"
#include "launch/role.h"
#include "runtime/config/once.h"
#include "runtime/loop/timeout.h"

/* A master reads its journal first, and a worker after a crash looks at all
 * that it has: with many millions of files that takes minutes. */
#define LOADING_MS 3600000

#define UFS_DRAIN_MS timeout_scaled(1000)
/* Covers its wait for the audit log. */
#define API_DRAIN_MS  timeout_scaled(4000)
#define FUSE_DRAIN_MS timeout_scaled(5000)
/* In its place, for what is dirty on a mountpoint. */
#define COMMIT_MS timeout_scaled(15000)

/* Saving the state may be slow, and a container has its own grace period. */
#define CONTAINER_DRAIN_MS timeout_scaled(120000)

/* Limits of a handover; struct supervised explains them.  A master or worker
 * may be idle for 3 s while it waits for a leader.  A mountpoint loses its file
 * locks if no fuse process renews them for 4 s. */
#define STALL_MS          timeout_scaled(6000)
#define SERVER_RESTART_MS timeout_scaled(60000)
#define API_RESTART_MS    timeout_scaled(900)
#define API_TRIAL_MS      timeout_scaled(30000)
#define FUSE_STALL_MS     timeout_scaled(2000)
#define FUSE_TRIAL_MS     timeout_scaled(20000)
#define FUSE_RESTART_MS   timeout_scaled(1500)

static void free_argv(char *const *argv)
{
	command_free_argv((char **)(uintptr_t)argv);
}

/* The command that mounts --ufs, as cli/ has it. */
static char **ufs_argv(const struct launch *l)
{
	const struct command *c = l->c;
	char **argv = mem_array(20, sizeof(*argv));
	unsigned n = 0;

	argv[n++] = mem_str("acached");
	argv[n++] = mem_str("fs");
	argv[n++] = mem_str("mount");
	argv[n++] = mem_str("--keep");
	/* Ours, whatever ACACHED_MASTER says. */
	argv[n++] = mem_str("--master");
	argv[n++] = mem_printf("unix:%s/master/sock", l->state_dir);
	argv[n++] = mem_str("--state");
	argv[n++] = mem_str(l->state_dir);
	if (c->config) {
		argv[n++] = mem_str("--config");
		argv[n++] = mem_str(once_path(c->config));
	}
	argv[n++] = mem_str("--option-file");
	argv[n++] = mem_printf("/proc/self/fd/%d", OPTIONS_FD);
	if (c->option_file) {
		argv[n++] = mem_str("--option-file");
		argv[n++] = mem_str(once_path(c->option_file));
	}
	if (c->replace)
		argv[n++] = mem_str("--replace");
	if (fuse_mount_is_writable(&l->mount))
		argv[n++] = mem_str("--writable");
	argv[n++] = mem_str("/");
	argv[n++] = mem_str(c->ufs);
	return argv;
}

/* The command itself limits its wait for the Hub's rate limit. */
static unsigned ufs_ready_ms(const char *uri)
{
	return hub_has_uri(uri, strlen(uri)) ? LOADING_MS : 0;
}

#define UFS_CHILD "mounting --ufs"

void launch_prepare_child(const struct launch *l, struct supervised *child,
			  enum launch_variant variant)
{
	/* By the number of descriptors that the role itself inherits. */
	static const char *const extra[] = { [1] = "/proc/self/fd/5",
					     [3] = "/proc/self/fd/7" };
	char *log = l->c->background ? launch_log_file(l, child->name) : NULL;
	struct command c = *l->c;
	unsigned i, n = 1;

	if (child->starts) /* A handover does not mount it again. */
		c.ufs = NULL;
	child->fds[0] = l->api_lock;
	for (i = 0; i < c.n_roles; i++)
		if (strcmp(c.roles[i], child->name) == 0)
			child->fds[0] = l->locks[i];
	if (strcmp(child->name, "fuse") == 0) {
		child->fds[n++] = l->mount.fd;
		child->fds[n++] = l->memory_fd;
	}
	child->program = NULL;
	if (variant == LAUNCH_CANDIDATE) {
		child->program = extra[n];
		child->fds[n++] = l->handover.next.program_fd;
	} else if (variant == LAUNCH_FALLBACK &&
		   l->handover.current.config_fd >= 0) {
		c.config = extra[n];
		child->fds[n++] = l->handover.current.config_fd;
	}
	child->n_fds = n;
	if (child->argv)
		free_argv(child->argv);
	child->argv = command_child_argv(&c, child->name, log, l->mount.point);
	free(log);
}

/* `continues`: the role has run before, under another supervisor or none. */
static struct supervised *plan_child(struct launch *l, const char *name,
				     bool continues)
{
	struct supervised *child = &l->children[l->n_children++];

	*child = (struct supervised){
		.name = name,
		.after = continues || name == l->c->roles[0] ? NULL
							     : l->c->roles[0],
		.starts = continues,
		.initial = continues ? CHILD_SUSPENDED : CHILD_WAITING,
		.ready_ms = LOADING_MS,
		.drain_ms = process_is_init() ? CONTAINER_DRAIN_MS : 0,
		.trial_ms = LOADING_MS,
		.stall_ms = STALL_MS,
		.restart_signal = ROLE_RESTART_SIGNAL,
		.restart_ms = SERVER_RESTART_MS,
	};
	launch_prepare_child(l, child, LAUNCH_USUAL);
	return child;
}

static void plan_fuse(struct launch *l, struct supervised *child)
{
	child->ready_ms = 0;
	child->drain_ms = FUSE_DRAIN_MS;
	if (fuse_mount_is_writable(&l->mount))
		child->drain_ms = child->over_ms = COMMIT_MS;
	child->can_be_over = true;
	child->starts |= l->taken_over;
	child->trial_ms = FUSE_TRIAL_MS;
	child->stall_ms = FUSE_STALL_MS;
	child->restart_ms = FUSE_RESTART_MS;
	if (l->detached)
		child->initial = CHILD_OVER;
	/* A snapshot would keep the root empty for good. */
	if (l->c->ufs && !child->starts && strstr(l->mount.words, "dataset"))
		child->after = UFS_CHILD;
}

/* The api process always has an entry, because a restart may turn it on. */
static void plan_api(struct launch *l, struct supervised *child)
{
	child->ready_ms = 0;
	child->trial_ms = API_TRIAL_MS;
	child->drain_ms = API_DRAIN_MS;
	child->restart_ms = API_RESTART_MS;
	child->restart_signal = SIGTERM;
	if (l->api_lock < 0)
		child->initial = CHILD_OVER;
}

void launch_plan(struct launch *l, bool continues)
{
	const struct command *c = l->c;
	struct supervised *child;
	unsigned i;

	for (i = 0; i < c->n_roles; i++) {
		child = plan_child(l, c->roles[i], continues);
		if (strcmp(c->roles[i], "fuse") == 0)
			plan_fuse(l, child);
		if (c->ufs && !continues && strcmp(c->roles[i], "master") == 0)
			l->children[l->n_children++] = (struct supervised){
				.name = UFS_CHILD,
				.argv = ufs_argv(l),
				.fds = { l->options_fd },
				.n_fds = 1,
				.ready_ms = ufs_ready_ms(c->ufs),
				.drain_ms = UFS_DRAIN_MS,
				.after = "master",
				.command = true,
			};
	}
	plan_api(l, plan_child(l, ROLE_API, continues));
}

void launch_free_plan(struct launch *l)
{
	while (l->n_children)
		free_argv(l->children[--l->n_children].argv);
}
