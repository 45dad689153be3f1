/* `fs persist` waits until under-storage has what was written. */

#include <errno.h>
#include <sys/stat.h>

#include "cli/commands.h"
#include "cli/persisting.h"
#include "cli/text.h"

struct persist {
	struct cli *cli;
	uint64_t limit_ms, end_ms; /* for all paths together; 0: none */
};

/* What lies in no mount has not been waited for. */
static int on_stat(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct cli *cli = arg;
	char files[64];

	if (r->mount_path.len)
		return 0;
	if (!S_ISDIR(r->attr.mode))
		return err_set(&cli->err, -ENODEV,
			       "%.*s lies in no mount, so no storage can have "
			       "it: move it into one",
			       (int)r->path.len, (const char *)r->path.ptr);
	text_files(files, sizeof(files), r->unpersisted_files,
		   r->unpersisted_bytes);
	if (r->unpersisted_files)
		cli_warn(cli,
			 "%s has %s that only the cache has: in no mount, or "
			 "written meanwhile",
			 TEXT_SHOWN(r->path), files);
	return 0;
}

static int persist_one(void *arg, const char *path)
{
	struct persist *p = arg;
	int rv = cli_connect(p->cli);

	if (rv)
		return rv;
	if (p->limit_ms && !p->end_ms)
		p->end_ms = loop_now_ms(p->cli->loop) + p->limit_ms;
	rv = persisting_wait(p->cli, path, true, p->end_ms);
	if (!rv)
		rv = cli_call(p->cli, client_stat(path, false), on_stat,
			      p->cli);
	if (!rv)
		cli_tell_done(p->cli, "%s is persisted", path);
	return rv;
}

int cmd_persist(struct cli *cli, int argc, char **argv)
{
	const char *limit = cli_flag_value(cli, 't');
	struct persist p = { .cli = cli };

	if (limit && text_parse_time(limit, &p.limit_ms))
		return cli_misuse(cli,
				  "--timeout %s: want a time such as 90s, 30m, "
				  "12h, or a number of milliseconds",
				  limit);
	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, persist_one, &p));
}
