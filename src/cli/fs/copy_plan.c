/* Implements copy_plan.h: checks the source and destination of a copy or move,
 * and submits the job. */

#include "cli/fs/copy_plan.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/jobs.h"
#include "cli/text.h"

#define READ_ONLY                                                          \
	"the path is read-only for your credential, or is on a read-only " \
	"mount; `acached fs updateMount --writable` makes a mount writable"

const char *copy_plan_why_unstored(uint32_t flags)
{
	return flags & ATTR_SCRATCH_MOUNT ? "on a mount with --scratch"
					  : "outside all mounts";
}

static int on_from(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct copy_plan *m = arg;

	m->from_stored = r->mount_path.len;
	m->from_writable = r->attr.flags & ATTR_WRITABLE;
	m->from_directory = S_ISDIR(r->attr.mode);
	return 0;
}

/* Handles the stat of the destination or, if that does not exist, of its
 * parent. */
static int on_to(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct copy_plan *m = arg;

	m->to_stored =
		r->mount_path.len && !(r->attr.flags & ATTR_SCRATCH_MOUNT);
	m->to_flags = r->attr.flags;
	m->to_writable = flags_allow_names(r->attr.flags);
	if (m->to_exists && S_ISDIR(r->attr.mode) != m->from_directory)
		return err_set(&m->cli->err, -EEXIST,
			       "%s already exists and is %s directory",
			       m->to.path, m->from_directory ? "not a" : "a");
	return 0;
}

static int stat_destination(struct copy_plan *m)
{
	const char *to = m->to.path;
	char *above;
	int rv;

	m->to_exists = true;
	rv = cli_call(m->cli, client_stat_to_write(to), on_to, m);
	if (rv != -ENOENT)
		return rv;
	m->to_exists = false;
	above = mem_strn(to, (size_t)(strrchr(to, '/') - to) + 1);
	rv = cli_call(m->cli, client_stat(above, false), on_to, m);
	free(above);
	if (rv == -ENOENT)
		err_set(&m->cli->err, rv,
			"%s: the parent directory does not exist", to);
	return rv;
}

static int is_directory(struct cli *cli, const char *path)
{
	return copy_is_directory(
		cli,
		&(struct copy_place){ &copy_cluster, (char *)(uintptr_t)path });
}

int copy_plan_check_slash(struct cli *cli, const char *from, const char *to,
			  const char *word)
{
	int rv;

	if (!*word || word[strlen(word) - 1] != '/')
		return 0;
	rv = is_directory(cli, from);
	if (rv)
		return rv < 0 ? rv : 0;
	rv = is_directory(cli, to);
	if (rv == 0 || rv == -ENOENT)
		return err_set(&cli->err, -ENOTDIR,
			       "cannot move or copy into %s: not a directory",
			       to);
	return rv < 0 ? rv : 0;
}

int copy_plan_open(struct copy_plan *m, struct cli *cli, const char *from,
		   const char *to, bool content)
{
	const struct copy_place into = { &copy_cluster, (char *)(uintptr_t)to };
	int rv;

	*m = (struct copy_plan){ .cli = cli,
				 .from = { &copy_cluster, mem_str(from) } };
	rv = cli_call(cli, client_stat(from, false), on_from, m);
	if (rv)
		return strstr(cli->err.msg, from)
			       ? rv
			       : err_wrap(&cli->err, rv, "%s", from);
	rv = copy_destination(cli, from, content, &into, &m->to);
	if (!rv)
		rv = copy_refuse_itself(cli, from, m->to.path);
	if (!rv)
		rv = stat_destination(m);
	if (!rv && !m->to_writable)
		rv = err_set(&cli->err, -EROFS, "%s: " READ_ONLY, m->to.path);
	m->must_persist = m->from_stored && m->to_stored;
	return rv;
}

static int on_mounts(void *arg, const void *reply)
{
	const schema_mount_info_array *all =
		&((const struct mounts_reply *)reply)->mounts;
	const struct copy_plan *m = arg;
	const size_t len = strlen(m->from.path);
	const struct mount_info *i;

	for (i = all->at; i < all->at + all->n; i++)
		if (i->path.len >= len &&
		    memcmp(i->path.ptr, m->from.path, len) == 0 &&
		    (i->path.len == len || i->path.ptr[len] == '/'))
			return err_set(&m->cli->err, -EBUSY,
				       "%s cannot be moved: a storage is "
				       "mounted at %.*s",
				       m->from.path, (int)i->path.len,
				       i->path.ptr);
	return 0;
}

int copy_plan_check_move(const struct copy_plan *m)
{
	int rv;

	if (!m->from_writable)
		return err_set(&m->cli->err, -EROFS, "%s: " READ_ONLY,
			       m->from.path);
	if (m->to_exists)
		return err_set(&m->cli->err, -EEXIST, "%s already exists",
			       m->to.path);
	rv = cli_call(m->cli, client_mounts(), on_mounts, (void *)(uintptr_t)m);
	if (!rv && m->from_stored && !m->to_stored)
		rv = cli_confirm(m->cli,
				 "%s is %s, so the contents of %s would exist "
				 "only in the cache",
				 m->to.path,
				 copy_plan_why_unstored(m->to_flags),
				 m->from.path);
	return rv;
}

int copy_plan_run_job(const struct copy_plan *m, struct client_copy *how)
{
	struct cli *cli = m->cli;
	struct jobs_seen seen = { 0 };

	if (cli_write_type(cli, &how->type))
		return CLI_USAGE;
	how->from = m->from.path;
	how->to = m->to.path;
	if (jobs_submit(cli, client_copy(how), &seen.id))
		return cli_failed_at(cli, how->from);
	if (!cli_flag(cli, 's'))
		return jobs_watch(cli, &seen)
			       ? cli_failed(cli)
			       : jobs_finish(cli, how->to, &seen);
	if (cli->json)
		return cli_print_json(
			cli, json_pack("{s:I}", "id", (json_int_t)seen.id));
	fprintf(cli->out,
		"Submitted job %" PRIu64
		": run `acached fs getCmdStatus %" PRIu64
		"` to see its progress\n",
		seen.id, seen.id);
	return CLI_DONE;
}

void copy_plan_close(struct copy_plan *m)
{
	free(m->from.path);
	free(m->to.path);
}
