/*
 * Parses Hadoop's XML configuration files, and expands ${...} in their values.
 */
#include "ufs/hdfs/hdfs_site.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "codec/xml.h"
#include "runtime/config/textfile.h"

enum {
	MAX_FILE = 4 << 20,
	MAX_INCLUDE_DEPTH = 8,
	MAX_VARIABLES = 20, /* in one value, as in Hadoop */
};

void hdfs_site_init(struct hdfs_site *s)
{
	*s = (struct hdfs_site){ json_object(), json_object(), json_array() };
}

void hdfs_site_close(struct hdfs_site *s)
{
	json_decref(s->values);
	json_decref(s->finals);
	json_decref(s->expanded);
}

void hdfs_site_set(struct hdfs_site *s, const char *name, const char *value)
{
	json_object_set_new_nocheck(s->values, name,
				    json_string_nocheck(value));
}

/* ---- files ---- */

enum { NAME, VALUE, FINAL, N_PARTS };
static const char *const part_names[N_PARTS] = { "name", "value", "final" };

struct site_file {
	struct hdfs_site *site;
	const char *path;
	unsigned depth;
	char *parts[N_PARTS]; /* of the property that is being read */
	bool has_fallback;    /* The include that is being read may fail. */
	int rv;
	struct err *err;
};

static int site_read_file(struct hdfs_site *s, const char *path, unsigned depth,
			  struct err *err);

static void site_forget_parts(struct site_file *f)
{
	size_t i;

	for (i = 0; i < N_PARTS; i++) {
		free(f->parts[i]);
		f->parts[i] = NULL;
	}
}

static void site_take_property(struct site_file *f, const struct xml_element *e)
{
	const char *part[N_PARTS];
	size_t i;

	for (i = 0; i < N_PARTS; i++)
		part[i] = f->parts[i] ? textfile_trim(f->parts[i])
				      : xml_attribute(e, part_names[i]);
	if (part[NAME] && part[VALUE] &&
	    !json_object_get(f->site->finals, part[NAME])) {
		hdfs_site_set(f->site, part[NAME], part[VALUE]);
		if (part[FINAL] && strcmp(part[FINAL], "true") == 0)
			json_object_set_new(f->site->finals, part[NAME],
					    json_true());
	}
	site_forget_parts(f);
}

static void site_include(struct site_file *f, const char *href)
{
	const char *slash = strrchr(f->path, '/');
	char *path;

	if (strncmp(href, "file:", 5) == 0)
		href += 5;
	path = mem_printf("%.*s%s",
			  slash && href[0] != '/' ? (int)(slash + 1 - f->path)
						  : 0,
			  f->path, href);
	if (!f->has_fallback || access(path, R_OK) == 0)
		f->rv = site_read_file(f->site, path, f->depth + 1, f->err);
	f->has_fallback = false;
	free(path);
}

static void site_on_element(void *owner, const struct xml_element *e)
{
	const char *slash = strrchr(e->path, '/');
	const char *name = slash ? slash + 1 : e->path;
	struct site_file *f = owner;
	size_t i;

	if (f->rv)
		return;
	for (i = 0; i < N_PARTS; i++) {
		if (strcmp(name, part_names[i]) != 0)
			continue;
		free(f->parts[i]);
		f->parts[i] = mem_str(e->text);
	}
	if (strcmp(name, "property") == 0)
		site_take_property(f, e);
	else if (strcmp(name, "fallback") == 0)
		f->has_fallback = true;
	else if (strcmp(name, "include") == 0 && xml_attribute(e, "href"))
		site_include(f, xml_attribute(e, "href"));
}

static int site_read_file(struct hdfs_site *s, const char *path, unsigned depth,
			  struct err *err)
{
	struct site_file f = { s, path, depth, .err = err };
	struct textfile file;
	int rv;

	if (depth > MAX_INCLUDE_DEPTH)
		return err_set(err, -ELOOP, "%s includes itself", path);
	rv = textfile_open(&file, path, MAX_FILE, err);
	if (rv)
		return rv;
	rv = xml_read(file.text, file.len, site_on_element, &f, err);
	textfile_close(&file);
	site_forget_parts(&f);
	return rv ? err_wrap(err, rv, "%s", path) : f.rv;
}

static int site_read_place(struct hdfs_site *s, const char *place,
			   struct err *err)
{
	static const char *const names[] = { "core-site.xml", "hdfs-site.xml" };
	bool found = false;
	struct stat st;
	char *path;
	int rv = 0;
	size_t i;

	if (stat(place, &st))
		return err_set(
			err, -ENOENT,
			"%s: %m; every master and worker needs this path",
			place);
	if (!S_ISDIR(st.st_mode))
		return site_read_file(s, place, 0, err);
	for (i = 0; !rv && i < ARRAY_SIZE(names); i++) {
		path = mem_printf("%s/%s", place, names[i]);
		if (access(path, F_OK) == 0 || errno != ENOENT) {
			found = true;
			rv = site_read_file(s, path, 0, err);
		}
		free(path);
	}
	return found ? rv
		     : err_set(err, -ENOENT, "%s has neither %s nor %s", place,
			       names[0], names[1]);
}

int hdfs_site_read(struct hdfs_site *s, const char *places, struct err *err)
{
	char *copy = mem_str(places), *rest = copy, *place;
	int rv = 0;

	while (!rv && (place = strsep(&rest, ":,")))
		if (place[0])
			rv = site_read_place(s, textfile_trim(place), err);
	free(copy);
	return rv;
}

/* ---- values ---- */

/* `name` is a property, env.NAME, env.NAME-DEFAULT or env.NAME:-DEFAULT. */
static const char *site_variable(const struct hdfs_site *s, char *name)
{
	char *dash = strchr(name, '-');
	const char *value;
	bool colon;

	if (strncmp(name, "env.", 4) != 0)
		return json_string_value(json_object_get(s->values, name));
	if (!dash)
		return getenv(name + 4);
	colon = dash[-1] == ':';
	dash[colon ? -1 : 0] = '\0';
	value = getenv(name + 4);
	return value && (value[0] || !colon) ? value : dash + 1;
}

/* Expands the last ${...} in *text, which cannot contain a nested one.  Returns
 * false if there is none, or if it is undefined. */
static bool site_expand_one(const struct hdfs_site *s, char **text)
{
	char *old = *text, *begin = NULL, *at, *end, *name;
	const char *value;

	for (at = old; (at = strstr(at, "${")); at++)
		begin = at;
	end = begin ? strchr(begin, '}') : NULL;
	if (!end)
		return false;
	name = mem_strn(begin + 2, (size_t)(end - begin - 2));
	value = site_variable(s, name);
	if (!value) {
		free(name);
		return false;
	}
	*text = mem_printf("%.*s%s%s", (int)(begin - old), old, value, end + 1);
	free(old);
	free(name);
	return true;
}

const char *hdfs_site_get(struct hdfs_site *s, const char *name_fmt, ...)
{
	char name[512], *text;
	json_t *value;
	unsigned n = 0;
	va_list ap;

	va_start(ap, name_fmt);
	vsnprintf(name, sizeof(name), name_fmt, ap);
	va_end(ap);
	value = json_object_get(s->values, name);
	if (!value)
		return NULL;
	text = mem_str(json_string_value(value));
	while (n < MAX_VARIABLES && site_expand_one(s, &text))
		n++;
	value = json_string_nocheck(text);
	json_array_append_new(s->expanded, value);
	free(text);
	return json_string_length(value) ? json_string_value(value) : NULL;
}

const char *hdfs_site_find(struct hdfs_site *s, const char *prefix,
			   const char *value)
{
	const char *name, *its;
	void *i;

	for (i = json_object_iter(s->values); i;
	     i = json_object_iter_next(s->values, i)) {
		name = json_object_iter_key(i);
		if (strncmp(name, prefix, strlen(prefix)) != 0)
			continue;
		its = hdfs_site_get(s, "%s", name);
		if (its && strcasecmp(its, value) == 0)
			return name + strlen(prefix);
	}
	return NULL;
}
