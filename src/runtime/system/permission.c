#include "runtime/system/permission.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/syscalls.h"

enum obstacle {
	OBSTACLE_NONE,
	OBSTACLE_ANCESTOR, /* We may not enter a directory above the path. */
	OBSTACLE_PARENT,   /* The path is missing, and we may not create it. */
	OBSTACLE_ITSELF,
};

/* Returns 0 or an errno. */
static int permission_test(const char *path, int mode)
{
	return sys_access(path, mode) == 0 ? 0 : errno;
}

/* Shortens `path` to its parent.  Returns false if it has none. */
static bool permission_go_up(char *path)
{
	char *slash = strrchr(path, '/');

	if (!slash || !path[1])
		return false;
	slash[slash == path] = '\0';
	return true;
}

/* Finds what denies `mode` on `path`, and shortens `path` to that. */
static enum obstacle permission_find_obstacle(char *path, int mode)
{
	enum obstacle found = OBSTACLE_ITSELF;
	int code;

	while ((code = permission_test(path, F_OK))) {
		if ((code != EACCES && code != ENOENT) ||
		    !permission_go_up(path))
			return OBSTACLE_NONE;
		found = code == EACCES ? OBSTACLE_ANCESTOR : OBSTACLE_PARENT;
	}
	if (found == OBSTACLE_ANCESTOR)
		mode = X_OK;
	else if (found == OBSTACLE_PARENT)
		mode &= W_OK;
	return permission_test(path, mode) == EACCES ? found : OBSTACLE_NONE;
}

static char *permission_user_name(void)
{
	struct passwd entry, *found = NULL;
	char text[4096];

	getpwuid_r(geteuid(), &entry, text, sizeof(text), &found);
	return found ? mem_str(found->pw_name)
		     : mem_printf("%u", (unsigned)geteuid());
}

/* Quotes a path for the shell if it needs that. */
static char *permission_quote(const char *path)
{
	char *word, *at;

	if (!strpbrk(path, " \t\n!\"#$&'()*;<>?[\\]`{|}"))
		return mem_str(path);
	at = word = mem_alloc(4 * strlen(path) + 3);
	*at++ = '\'';
	for (; *path; path++)
		if (*path == '\'')
			at = stpcpy(at, "'\\''");
		else
			*at++ = *path;
	memcpy(at, "'", 2);
	return word;
}

/* What we need of a path, and how to obtain it. */
struct need {
	const char *path;
	int mode;
	const char *verb;   /* for `mode` */
	const char *rights; /* `mode` as setfacl(1) takes it */
	/* The root of a storage, or NULL.  Within it, fixes are recursive. */
	const char *root;
};

static char *permission_advice(const struct need *n, const char *user)
{
	char *at = mem_str(n->path), *word, *advice = NULL;
	const enum obstacle obstacle = permission_find_obstacle(at, n->mode);
	const bool in_storage = n->root && strlen(at) >= strlen(n->root);
	const bool above = obstacle == OBSTACLE_ANCESTOR && !in_storage;
	const bool create = obstacle == OBSTACLE_PARENT && !n->root;

	word = permission_quote(create ? n->path : at);
	if (create)
		advice = mem_printf("write to %s; as root, run: install -d -o "
				    "%s %s",
				    at, user, word);
	else if (obstacle != OBSTACLE_NONE)
		advice = mem_printf("%s %s; as root, run: setfacl %s-m u:%s:%s "
				    "%s",
				    above ? "enter" : n->verb, at,
				    in_storage ? "-R " : "", user,
				    above ? "x" : n->rights, word);
	free(word);
	free(at);
	return advice;
}

static int permission_explain(struct err *err, int code, const struct need *n)
{
	char *user, *advice, *before;

	/* If root is denied, a file server or a security module does that. */
	if (code != -EACCES || !err || geteuid() == 0)
		return code;
	user = permission_user_name();
	advice = permission_advice(n, user);
	if (advice) {
		before = mem_str(err->msg);
		err_set(err, code, "%s; the user %s may not %s", before, user,
			advice);
		free(before);
	}
	free(advice);
	free(user);
	return code;
}

int permission_explain_file(struct err *err, int code, const char *path)
{
	const struct need n = { path, R_OK, "read", "r", NULL };

	return permission_explain(err, code, &n);
}

int permission_explain_dir(struct err *err, int code, const char *path)
{
	const struct need n = { path, R_OK | W_OK | X_OK, "write to", "rwx",
				NULL };

	return permission_explain(err, code, &n);
}

int permission_explain_storage(struct err *err, int code, const char *root,
			       const char *path, bool write)
{
	struct need n = { NULL, R_OK, "read", "rX", root };
	char *full;

	if (code != -EACCES)
		return code;
	full = mem_printf("%s%s%s", root, *path || !*root ? "/" : "", path);
	if (write) {
		n = (struct need){ NULL, R_OK | W_OK | X_OK, "write to", "rwX",
				   root };
		if (*path)
			permission_go_up(full);
	}
	n.path = full;
	permission_explain(err, code, &n);
	free(full);
	return code;
}
