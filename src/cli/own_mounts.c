/* Implements own_mounts.h. */
#include "cli/own_mounts.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "cli/text.h"
#include "launch/find.h"
#include "launch/fuse_mount.h"
#include "launch/node.h"
#include "launch/run_hints.h"

#define SCHEME "unix:"
#define SOCKET "/master/sock"

/* ---- one mount ---- */

/* Only a mount has no command. */
bool own_mount_read(struct own_mount *m, const char *dir)
{
	char *path = mem_printf("%s/" SLOT_DESCRIPTION, dir);
	json_t *job = json_load_file(path, 0, NULL);
	const char *storage, *folder;

	*m = (struct own_mount){ 0 };
	if (job &&
	    !json_unpack(job, "{s:n, s:[s], s:s}", "command", "storages",
			 &storage, "folder", &folder) &&
	    run_has_task(dir)) {
		m->dir = mem_str(dir);
		m->folder = mem_str(folder);
		m->storage = mem_str(storage);
		m->writable = json_array_size(json_object_get(job, "writable"));
		m->persist_ms = (uint64_t)json_integer_value(
			json_object_get(job, "persist_timeout_ms"));
	}
	json_decref(job);
	free(path);
	return m->dir != NULL;
}

/* Returns the state directory of a local master, to be freed, or NULL. */
static char *own_mount_dir_of(const char *masters)
{
	const char *end = strstr(masters, SOCKET);

	if (!end || strncmp(masters, SCHEME, strlen(SCHEME)) != 0)
		return NULL;
	masters += strlen(SCHEME);
	return mem_strn(masters, (size_t)(end - masters));
}

bool own_mount_of_cluster(struct own_mount *m, const struct cli *cli)
{
	char *dir = cli->cluster ? own_mount_dir_of(cli->cluster) : NULL;
	const bool is = dir && own_mount_read(m, dir);

	free(dir);
	return is;
}

void own_mount_close(struct own_mount *m)
{
	free(m->dir);
	free(m->folder);
	free(m->storage);
}

/* ---- all mounts ---- */

static int own_mount_compare(const void *a, const void *b)
{
	const struct own_mount *x = a, *y = b;

	return strcmp(x->folder, y->folder);
}

void own_mounts_add(struct own_mounts *all, const char *dir)
{
	struct stat st, known;
	struct own_mount m;

	if (stat(dir, &st) < 0 || st.st_uid != geteuid())
		return;
	for (size_t i = 0; i < all->n; i++)
		if (stat(all->at[i].dir, &known) == 0 &&
		    known.st_dev == st.st_dev && known.st_ino == st.st_ino)
			return;
	if (!own_mount_read(&m, dir))
		return;
	all->at = mem_resize(all->at, all->n + 1, sizeof(m));
	all->at[all->n++] = m;
	qsort(all->at, all->n, sizeof(m), own_mount_compare);
}

/* The mount table lacks a mount that still persists after its unmount, and
 * /proc lacks one of another container. */
void own_mounts_find(struct own_mounts *all)
{
	struct mountpoints *table = mountpoints_read(NULL);
	char **dirs = node_find("/", true);
	const struct mountpoint *m;

	for (size_t at = 0; (m = mountpoints_next(table, &at));) {
		char *dir = own_mount_dir_of(m->masters);

		if (dir)
			own_mounts_add(all, dir);
		free(dir);
	}
	mountpoints_free(table);
	for (char **dir = dirs; *dir; dir++) {
		own_mounts_add(all, *dir);
		free(*dir);
	}
	free(dirs);
}

void own_mounts_close(struct own_mounts *all)
{
	while (all->n)
		own_mount_close(&all->at[--all->n]);
	free(all->at);
}

/* ---- choosing one ---- */

/* Of nested folders, the inner one is the later. */
static const struct own_mount *own_mounts_at(const struct own_mounts *all,
					     const char *path)
{
	for (size_t i = all->n; i-- > 0;)
		if (path_inside(all->at[i].folder, strlen(all->at[i].folder),
				path))
			return &all->at[i];
	return NULL;
}

static bool cli_has_cluster(struct cli *cli)
{
	const struct find_hints hints = { .config_file = cli->config_file };
	struct found_cluster found;
	struct local_node node;
	struct login *login;
	char *dir;
	bool has;
	int rv;

	if (cli->master || cli->state_dir || cli->config_file ||
	    cli->token_file)
		return true;
	rv = find_login(&hints, &found, &login, &(struct err){ 0 });
	has = found.masters || (rv != -ENOENT && rv != -EACCES);
	found_cluster_close(&found);
	login_free(login);
	dir = cli_state_dir(cli);
	has |= node_read(&node, dir, NULL) == 0 && node.n;
	node_close(&node);
	free(dir);
	return has;
}

static int own_mounts_refuse(struct cli *cli, const struct own_mounts *all)
{
	char *list = mem_str(all->at->folder);
	int status;

	for (size_t i = 1; i < all->n; i++) {
		char *longer = mem_printf("%s, %s", list, all->at[i].folder);

		free(list);
		list = longer;
	}
	status = cli_fail(cli,
			  "you have several mounts; choose one with `acached "
			  "admin %s FOLDER`: %s",
			  cli->command->name, list);
	free(list);
	return status;
}

int own_mounts_select(struct cli *cli, const char *folder)
{
	struct fuse_mount given = { .fd = -1 };
	struct own_mounts all = { 0 };
	const struct own_mount *m = NULL;
	int status = CLI_DONE;
	char cwd[PATH_MAX];

	if (folder && (cli->master || cli->state_dir))
		return cli_misuse(cli, "give either FOLDER, or --master and "
				       "--state");
	if (!folder && cli_has_cluster(cli))
		return CLI_DONE;
	own_mounts_find(&all);
	if (folder && fuse_mount_resolve(&given, folder, NULL) == 0)
		m = own_mounts_at(&all, given.point);
	else if (!folder && all.n == 1)
		m = all.at;
	else if (!folder && getcwd(cwd, sizeof(cwd)))
		m = own_mounts_at(&all, cwd);
	if (m) {
		cli->state_dir = mem_str(m->dir);
		cli->master = mem_printf(SCHEME "%s" SOCKET, m->dir);
	} else if (folder) {
		status = cli_fail(cli,
				  "%s: no `acached mount` of this account runs "
				  "there; `acached cache` lists those that do",
				  folder);
	} else if (all.n) {
		status = own_mounts_refuse(cli, &all);
	}
	fuse_mount_close(&given);
	own_mounts_close(&all);
	return status;
}
