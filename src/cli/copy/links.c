/*
 * Follows symbolic links for the file copier (side.h), and finds the copied
 * links that lead nowhere.
 *
 * The master follows no link, so this file resolves a path of the namespace
 * name by name.  An absolute target is a path on the reader's host, and not in
 * the namespace.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "cli/copy/side.h"
#include "cli/text.h"

typedef struct client_operation (*link_stat_fn)(const char *path);

/* A resolution in progress. */
struct link_trail {
	char *done; /* has no link in it; "" is the root */
	char *rest; /* from `at` on, the names that remain */
	size_t at;
	unsigned links;
	bool is_directory; /* `done` is one */
};

/* Handles the stat of t->done.  A link is replaced by its target. */
static int link_on_stat(void *arg, const void *reply)
{
	constexpr unsigned max_links = 40; /* as in Linux */
	const struct attr *a = &((const struct stat_reply *)reply)->attr;
	struct link_trail *t = arg;

	if (!S_ISLNK(a->mode)) {
		t->is_directory = S_ISDIR(a->mode);
		return 0;
	}
	if (++t->links > max_links)
		return -ELOOP;

	char *rest = mem_printf("%.*s%s", (int)a->target.len,
				(const char *)a->target.ptr, t->rest + t->at);

	free(t->rest);
	t->rest = rest;
	t->at = 0;
	*strrchr(t->done, '/') = '\0';
	return rest[0] == '/' ? -EXDEV : 0;
}

static int link_enter(struct cli *cli, link_stat_fn stat_of,
		      struct link_trail *t, const char *name, size_t len)
{
	if (len == 1 && name[0] == '.')
		return 0;
	if (len == 2 && memcmp(name, "..", 2) == 0) {
		if (!*t->done)
			return -EXDEV;
		*strrchr(t->done, '/') = '\0';
		return 0;
	}

	char *path = mem_printf("%s/%.*s", t->done, (int)len, name);

	free(t->done);
	t->done = path;
	return cli_call(cli, stat_of(path), link_on_stat, t);
}

/* Resolves `path`, whose first `known` bytes name a directory without a link in
 * its path.  Returns -EXDEV if a link leaves the namespace.  The caller frees
 * *out, also after a failure. */
static int link_resolve(struct cli *cli, link_stat_fn stat_of, const char *path,
			size_t known, char **out)
{
	struct link_trail t = { .done = mem_strn(path, known),
				.rest = mem_str(path + known),
				.is_directory = true };
	const char *name;
	size_t len;
	int rv = 0;

	while (!rv &&
	       (name = path_component(t.rest, strlen(t.rest), &t.at, &len))) {
		t.at += len;
		rv = link_enter(cli, stat_of, &t, name, len);
		if (!rv && !t.is_directory && t.rest[t.at])
			rv = -ENOTDIR;
	}
	*out = mem_str(*t.done ? t.done : "/");
	free(t.done);
	free(t.rest);
	return rv;
}

static bool link_leads_nowhere(int code)
{
	return code == -ENOENT || code == -ENOTDIR || code == -ELOOP;
}

static struct client_operation link_stat(const char *path)
{
	return client_stat(path, false);
}

int copy_follow_links(struct cli *cli, const char *path, size_t known,
		      char **out)
{
	const int rv = link_resolve(cli, link_stat, path, known, out);
	const struct err why = cli->err;

	if (rv == -EXDEV)
		return err_set(
			&cli->err, rv,
			"%s: a symbolic link leads out of the "
			"namespace; copy it from a mountpoint with cp -L",
			path);
	if (link_leads_nowhere(rv))
		return copy_set_error(&cli->err, rv, path, NULL);
	return rv ? copy_set_error(&cli->err, rv, path, why.msg) : 0;
}

/* Returns the error that opening the copy of the link `item` would give. */
static int link_check_copy(struct cli *cli, const struct copy_item *item)
{
	char *path = copy_to_path(item), *real = NULL;
	struct stat st;
	int rv;

	/* An ordinary stat would wait for a storage that is down. */
	if (item->root->to.side == &copy_cluster)
		rv = link_resolve(cli, client_stat_to_write, path,
				  (size_t)(strrchr(path, '/') - path), &real);
	else
		rv = stat(path, &st) < 0 ? -errno : 0;
	free(real);
	free(path);
	return rv;
}

/* Links with the same fault get one warning. */
struct link_fault {
	const char *what;
	const struct copy_item *first;
	size_t n;
};

static void link_warn(struct cli *cli, const struct link_fault *f)
{
	if (!f->n)
		return;

	char *path = copy_to_path(f->first);
	char *more = f->n > 1 ? mem_printf(" (one of %zu such links)", f->n)
			      : mem_str("");

	cli_warn(cli,
		 "the symbolic link %s -> %s %s%s; with -L, the command copies "
		 "the targets of links instead",
		 TEXT_PATH(path), TEXT_PATH(f->first->target), f->what, more);
	free(more);
	free(path);
}

void copy_warn_of_links(struct copy *c)
{
	struct link_fault missing = { .what = "dangles" };
	struct link_fault outside = {
		.what = "leaves the namespace, so it dangles on any host that "
			"lacks its target"
	};
	int rv = 0;

	for (size_t i = 0; i < c->n_items && !c->stopping && rv != -ETIMEDOUT;
	     i++) {
		const struct copy_item *item = &c->items[i];

		if (!S_ISLNK(item->mode) || item->state != COPY_MADE)
			continue;
		rv = link_check_copy(c->cli, item);

		struct link_fault *f = rv == -EXDEV             ? &outside
				       : link_leads_nowhere(rv) ? &missing
								: NULL;

		if (f && !f->n++)
			f->first = item;
	}
	link_warn(c->cli, &missing);
	link_warn(c->cli, &outside);
}
