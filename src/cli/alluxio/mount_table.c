/* Implements mount_table.h.  Alluxio quotes nothing, so the parser relies on
 * the fixed words around the URI, the path and the options. */

#include "cli/alluxio/mount_table.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define CAPACITY   ", capacity="
#define PROPERTIES "properties={"

bool mount_table_recognize(const char *text)
{
	char *copy = mem_str(text), *rest = copy, *line;
	bool found = false;

	while (!found && (line = strsep(&rest, "\n")))
		found = !strchr("#!", line[strspn(line, " \t")]) &&
			strstr(line, CAPACITY) && strstr(line, ", used=");
	free(copy);
	return found;
}

struct listed_mount *mount_table_add(struct mount_table *t, char *uri,
				     char *path)
{
	t->at = mem_resize(t->at, t->n + 1, sizeof(*t->at));
	t->at[t->n] = (struct listed_mount){ .uri = uri, .path = path };
	return &t->at[t->n++];
}

/* Returns the word "on" between the URI and the path, or NULL.  Copying from a
 * terminal or a web page may have changed the two spaces around it. */
static char *mount_table_find_on(char *line)
{
	char *at = strstr(line, "  on  /");

	if (at)
		return at + 2;
	for (at = line; (at = strstr(at, "on")); at++)
		if (at > line && strchr(" \t", at[-1]) &&
		    strspn(at + 2, " \t") &&
		    at[2 + strspn(at + 2, " \t")] == '/')
			return at;
	return NULL;
}

/* Returns the ", " before the next KEY=, or NULL.  Values may contain commas.
 */
static char *mount_table_next_option(char *at)
{
	size_t len;

	for (; (at = strstr(at, ", ")); at++) {
		len = strcspn(at + 2, "=, ");
		if (len && at[2 + len] == '=')
			return at;
	}
	return NULL;
}

static bool mount_table_take_options(struct listed_mount *m, char *text)
{
	struct properties *all = &m->options;
	char *end, *equals;

	for (; *text; text = end ? end + 2 : strchr(text, 0)) {
		end = mount_table_next_option(text);
		if (end)
			*end = '\0';
		equals = strchr(text, '=');
		if (!equals)
			return false;
		all->at = mem_resize(all->at, all->n + 1, sizeof(*all->at));
		all->at[all->n++] = (struct property){
			.key = mem_strn(text, (size_t)(equals - text)),
			.value = mem_str(equals + 1),
			.line = m->line,
		};
	}
	return true;
}

/* Returns false if the line is not a complete mount. */
static bool mount_table_take_line(struct mount_table *t, char *line,
				  unsigned number)
{
	char *on = mount_table_find_on(line);
	char *flags = on ? strstr(on, CAPACITY) : NULL;
	char *options = flags ? strstr(flags, PROPERTIES) : NULL;
	char *type = options ? memrchr(on, '(', (size_t)(flags - on)) : NULL;
	char *end = line + strlen(line);
	struct listed_mount *m;

	if (!type || strcmp(end - 2, "})") != 0)
		return false;
	*on = *type = *options = end[-2] = '\0';
	if (!strstr(flags, "read-only"))
		return false;
	m = mount_table_add(t, textfile_trimmed(line),
			    textfile_trimmed(on + 2));
	m->line = number;
	m->readonly = !strstr(flags, "not read-only");
	m->shared = !strstr(flags, "not shared");
	return mount_table_take_options(m, options + strlen(PROPERTIES));
}

int mount_table_read(struct mount_table *t, struct textfile *file,
		     struct err *err)
{
	char *line;

	while ((line = textfile_line(file))) {
		line = textfile_trim(line);
		if (line[0] == '#' ||
		    !(strstr(line, "  on  /") || strstr(line, CAPACITY) ||
		      strstr(line, PROPERTIES)))
			continue;
		if (!mount_table_take_line(t, line, file->line))
			return err_set(err, -EINVAL,
				       "this mount is incomplete; save the "
				       "output of `alluxio fs mount` again, "
				       "without wrapping or cutting its lines");
	}
	return 0;
}

void mount_table_close(struct mount_table *t)
{
	for (size_t i = 0; i < t->n; i++) {
		free(t->at[i].uri);
		free(t->at[i].path);
		properties_close(&t->at[i].options);
	}
	free(t->at);
	*t = (struct mount_table){ 0 };
}
