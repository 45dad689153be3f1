/* Implements job_choice.h.  Here a mount is a job without a command. */
#include "cli/job_choice.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "base/utf8.h"
#include "cli/node_cluster.h"
#include "cli/own_slots.h"
#include "cli/text.h"
#include "launch/find.h"
#include "launch/fuse_mount.h"

/* How well a path fits a job.  A mountpoint adds its length, so that the inner
 * one of two wins. */
enum { FIT_NONE, FIT_WORKING_DIR, FIT_MOUNTPOINT, FIT_STATE_DIR = INT_MAX };

struct own_job {
	char *dir;
	json_t *about;
	size_t fit;
};

struct own_jobs {
	struct own_job *at;
	size_t n;
};

/* ---- one job ---- */

/* Returns a string to free, or NULL if `value` is none. */
static char *job_text(const json_t *value)
{
	return json_is_string(value)
		       ? utf8_from_json(json_string_value(value), NULL)
		       : NULL;
}

/* Returns mountpoint `i`, to be freed, or NULL. */
static char *job_mountpoint(const struct own_job *j, size_t i)
{
	const json_t *all = json_object_get(j->about, "mountpoints");

	return job_text(json_array_get(all, i));
}

static size_t job_fit_mountpoints(const struct own_job *j, const char *path)
{
	size_t fit = FIT_NONE;
	char *point;

	for (size_t i = 0; (point = job_mountpoint(j, i)); i++) {
		if (path_inside(point, strlen(point), path))
			fit = MAX(fit, FIT_MOUNTPOINT + strlen(point));
		free(point);
	}
	return fit;
}

static size_t job_fit_argument(const struct own_job *j, const char *path)
{
	char *cwd = job_text(json_object_get(j->about, "working_directory"));
	char *state_dir = realpath(j->dir, NULL);
	size_t fit = job_fit_mountpoints(j, path);

	if (state_dir && strcmp(state_dir, path) == 0)
		fit = FIT_STATE_DIR;
	else if (!fit && cwd && strcmp(cwd, path) == 0)
		fit = FIT_WORKING_DIR;
	free(state_dir);
	free(cwd);
	return fit;
}

static void job_print(FILE *out, const char *before, const struct own_job *j)
{
	char *command = job_text(json_object_get(j->about, "command"));
	char *name = job_text(json_object_get(j->about, "job")), *point;

	fputs(before, out);
	for (size_t i = 0; (point = job_mountpoint(j, i)); i++) {
		fprintf(out, "%s, ", TEXT_PATH(point));
		free(point);
	}
	if (command)
		fprintf(out, "a job of %s (process %lld%s%s)",
			TEXT_PATH(command),
			(long long)json_integer_value(
				json_object_get(j->about, "pid")),
			name ? ", job " : "", TEXT_PATH(name ? name : ""));
	else
		fputs("a mount", out);
	fprintf(out, ", state directory %s\n", TEXT_PATH(j->dir));
	free(name);
	free(command);
}

/* Only one node of a job has the master.  The others know its address. */
static void job_select(struct cli *cli, const struct own_job *j)
{
	struct node_cluster c = { 0 };
	struct local_node node;

	cli->state_dir = mem_str(j->dir);
	if (node_read(&node, j->dir, NULL) == 0 &&
	    !node_cluster_has_local_master(&node))
		for (size_t i = 0; i < node.n && !c.masters; i++)
			if (node.roles[i].runs)
				node_cluster_ask(cli, &node.roles[i], &c);
	cli->master = node_cluster_select(cli, &node, &c);
	node_cluster_close(&c);
	node_close(&node);
}

/* ---- all jobs ---- */

static void jobs_on_slot(void *jobs, const char *dir)
{
	json_t *about = own_slot_describe(dir);
	struct own_jobs *all = jobs;

	if (!about)
		return;
	all->at = mem_resize(all->at, all->n + 1, sizeof(*all->at));
	all->at[all->n++] = (struct own_job){ mem_str(dir), about, FIT_NONE };
}

static int jobs_compare(const void *a, const void *b)
{
	const struct own_job *x = a, *y = b;

	if (x->fit != y->fit)
		return x->fit > y->fit ? -1 : 1;
	return strcmp(x->dir, y->dir);
}

/* Sorts the jobs that fit best to the front, and returns their number.  That is
 * all if none fits. */
static size_t jobs_rank(struct own_jobs *all, const char *folder)
{
	struct fuse_mount given = { .fd = -1 };
	char cwd[PATH_MAX];
	size_t n = 0;

	if (folder && fuse_mount_resolve(&given, folder, NULL) == 0)
		for (size_t i = 0; i < all->n; i++)
			all->at[i].fit =
				job_fit_argument(&all->at[i], given.point);
	else if (!folder && getcwd(cwd, sizeof(cwd)))
		for (size_t i = 0; i < all->n; i++)
			all->at[i].fit = job_fit_mountpoints(&all->at[i], cwd);
	fuse_mount_close(&given);
	if (all->n)
		qsort(all->at, all->n, sizeof(*all->at), jobs_compare);
	while (n < all->n && all->at[n].fit == all->at->fit)
		n++;
	return n;
}

static void jobs_list(struct cli *cli, const struct own_jobs *all, size_t n)
{
	for (size_t i = 0; i < n; i++)
		job_print(cli->errors, "  ", &all->at[i]);
}

static void jobs_close(struct own_jobs *all)
{
	for (size_t i = 0; i < all->n; i++) {
		free(all->at[i].dir);
		json_decref(all->at[i].about);
	}
	free(all->at);
}

/* ---- the choice ---- */

/* Such a cluster wins even if it is down.  Jobs ignore these settings. */
static bool cli_names_cluster(const struct cli *cli)
{
	const char *file = config_default_file();
	struct config config;
	bool names;

	if (cli->master || cli->state_dir || cli->config_file ||
	    cli->token_file ||
	    (strcmp(file, CONFIG_FILE) != 0 && strcmp(file, "/dev/null") != 0))
		return true;
	if (config_load(&config, NULL, NULL, NULL))
		return false;
	names = config.state_dir[0] != '\0';
	config_close(&config);
	return names;
}

static bool cli_finds_cluster(struct cli *cli)
{
	struct found_cluster found;
	struct local_node node;
	struct login *login;
	char *dir = cli_state_dir(cli);
	const int rv = find_login(&(struct find_hints){ 0 }, &found, &login,
				  &(struct err){ 0 });
	bool finds = found.masters || (rv != -ENOENT && rv != -EACCES);

	found_cluster_close(&found);
	login_free(login);
	finds |= node_read(&node, dir, NULL) == 0 && node.n;
	node_close(&node);
	free(dir);
	return finds;
}

int job_choose(struct cli *cli, const char *folder)
{
	struct own_jobs all = { 0 };
	int status = CLI_DONE;
	size_t n;

	if (folder && (cli->master || cli->state_dir))
		return cli_misuse(cli, "give either FOLDER, or --master and "
				       "--state");
	if (!folder && (cli_names_cluster(cli) || cli_finds_cluster(cli)))
		return CLI_DONE;
	own_slots_each(jobs_on_slot, &all);
	n = jobs_rank(&all, folder);
	if (folder && (!n || all.at->fit == FIT_NONE)) {
		status = cli_fail(cli,
				  "%s: no `acached mount` or `acached run` of "
				  "this account runs there; %s",
				  folder,
				  n ? "choose one of these"
				    : "it has none on this node");
		jobs_list(cli, &all, n);
	} else if (n > 1) {
		status = cli_fail(cli,
				  "you have several mounts or jobs; choose one "
				  "with `acached admin %s FOLDER`, by its "
				  "mountpoint or state directory",
				  cli->command->name);
		jobs_list(cli, &all, n);
	} else if (n) {
		if (!folder && !cli->json)
			job_print(cli->errors, "acached: examining ", all.at);
		job_select(cli, all.at);
	}
	jobs_close(&all);
	return status;
}
