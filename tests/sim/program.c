/*
 * Generates and runs programs (program.h).  Each new state is recorded before
 * the call that makes it, because the storage may change before that returns.
 */

#include "sim/program.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* A directory appears whole unless the job pauses for this long in it. */
#define FILL_PAUSE_MS 2000

#define PICK(array) ((array)[random_below(ARRAY_SIZE(array))])

/* ---- generating ---- */

/* Names with different indexes differ. */
static struct text random_name(unsigned index)
{
	static const char *const starts[] = { "", "", "", ".", "_" };
	static const char *const ends[] = { "", "", "7", ".tmp", ".pt" };
	const char *start = PICK(starts), *end = PICK(ends);

	return text_of("%s%c%c%s", start, (char)('a' + random_below(26)),
		       (char)('a' + index), end);
}

/* Returns a path with a slash at its end, or "". */
static struct text random_dirs(uint64_t depth)
{
	struct text path = { "" };

	while (depth--)
		path = text_of("%s%s/", path.s, random_name(TREE_FILES_MAX).s);
	return path;
}

static struct operand random_operand(unsigned oldest)
{
	const unsigned name = (unsigned)random_below(PROGRAM_NAMES);

	return (struct operand){ name, (unsigned)random_below(oldest + 1) };
}

/* Most statements work on the result of one of the `n_earlier` before them,
 * since a random name rarely exists. */
static void statement_generate(struct statement *s, unsigned n_earlier)
{
	static const enum verb verbs[] = {
		VERB_WRITE,   VERB_WRITE,  VERB_RENAME, VERB_RENAME,
		VERB_RENAME,  VERB_REMOVE, VERB_REMOVE, VERB_LINK,
		VERB_SYMLINK, VERB_APPEND,
	};
	static const uint64_t pauses_ms[] = { 0, 0, 0, 20, 400, 3000 };
	static const uint64_t sizes[] = { 0, 4096, LARGE_BYTES };
	const struct text dirs = random_dirs(random_below(4));

	s->verb = n_earlier ? PICK(verbs) : VERB_WRITE;
	s->is_tree = s->verb <= VERB_REMOVE && !random_once_in(3);
	s->a = random_operand(s->verb == VERB_REMOVE ? 2 : 0);
	s->b = random_operand(0);
	if ((s->verb == VERB_RENAME || s->verb == VERB_REMOVE) &&
	    !random_once_in(4)) {
		const struct statement *from = s - 1 - random_below(n_earlier);

		s->is_tree = from->is_tree;
		s->a.name =
			(from->verb == VERB_RENAME ? from->b : from->a).name;
	}
	s->pause_ms = PICK(pauses_ms);
	s->at_once = random_once_in(4);
	s->n_files = 1 + (unsigned)random_below(TREE_FILES_MAX);
	for (unsigned i = 0; i < s->n_files; i++) {
		s->paths[i] = text_of("%s%s", i + 1 < s->n_files ? dirs.s : "",
				      random_name(i).s);
		s->sizes[i] = PICK(sizes);
	}
}

void program_generate(struct program *p)
{
	p->root = random_dirs(random_below(3));
	for (unsigned i = 0; i < PROGRAM_NAMES; i++) {
		p->names[i] = random_name(i);
		p->is_numbered[i] = random_once_in(3);
	}
	p->n_statements = 3 + (unsigned)random_below(STATEMENTS_MAX - 2);
	for (unsigned i = 0; i < p->n_statements; i++)
		statement_generate(&p->statements[i], i);
	p->round = 2;
	states_add(&p->states, &p->now);
}

/* ---- the model ---- */

static bool model_has(const struct program *p, unsigned file, const char *top)
{
	const char *path = p->states.files[file].path;
	const size_t len = strlen(top);

	return set_has(&p->now.files, file) && strncmp(path, top, len) == 0 &&
	       (!path[len] || path[len] == '/');
}

/* Returns a file at or below the path, or NULL. */
static const struct state_file *model_find(const struct program *p,
					   const char *top)
{
	for (unsigned i = 0; i < p->states.n_files; i++)
		if (model_has(p, i, top))
			return &p->states.files[i];
	return NULL;
}

static void model_remove(struct program *p, const char *top)
{
	for (unsigned i = 0; i < p->states.n_files; i++)
		if (model_has(p, i, top))
			set_put(&p->now.files, i, false);
}

/* `unit` is the directory that must appear whole, or NULL.  Without one, a
 * small file may be a marker for its directory. */
static void model_put(struct program *p, const char *path, struct state_file f,
		      const char *unit)
{
	const char *slash = strrchr(path, '/');

	if (unit)
		f.scope = strlen(unit) + 1;
	else if (f.size >= LARGE_BYTES)
		f.scope = strlen(path) + 1;
	else
		f.scope = slash ? (size_t)(slash - path) + 1 : 0;
	snprintf(f.path, sizeof(f.path), "%s", path);
	model_remove(p, path);
	set_put(&p->now.files, states_file(&p->states, &f), true);
}

static void model_record(struct program *p)
{
	p->now.since_ms = loop_now_ms(p->site->near);
	states_add(&p->states, &p->now);
}

/* ---- running ---- */

/* Removes the directories above a removed file that it has left empty. */
static void remove_emptied(struct program *p, struct text path)
{
	char *slash;

	while ((slash = strrchr(path.s + strlen(p->root.s), '/'))) {
		*slash = '\0';
		if (!model_find(p, path.s))
			host_remove(p->site->hosts, path.s, REMOVE_DIRECTORY);
	}
}

static void run_remove(struct program *p, const struct statement *s,
		       const char *top)
{
	const struct state_file *f;

	while ((f = model_find(p, top))) {
		const char *path = s->at_once ? top : f->path;

		p->has_removed_tree |= s->at_once && s->is_tree;
		model_remove(p, path);
		model_record(p);
		host_remove(p->site->hosts, path,
			    s->at_once ? REMOVE_ALL : REMOVE_FILE);
		remove_emptied(p, text_of("%s", path));
		p->pause(p->owner, s->pause_ms);
	}
}

/* Writes the statement's file number `i`.  An overwrite changes all hard links.
 * Different writers that overwrite files in different directories do not wait
 * for each other, so one writer makes all overwrites. */
static void write_file(struct program *p, const struct statement *s, unsigned i,
		       const char *path, const char *unit)
{
	const struct state_file f = { .size = s->sizes[i] + ++p->versions };
	const struct state_file *old = model_find(p, path);
	const unsigned host = s->is_tree && (!old || p->site->one_writer)
				      ? (s->n_files - 1 - i) % p->site->n_hosts
				      : 0;
	void *bytes = mem_alloc(f.size);

	if (old && old->is_link)
		run_remove(p, s, path);
	for (unsigned k = 0; old && !old->is_link && k < p->states.n_files; k++)
		if (set_has(&p->now.files, k) &&
		    p->states.files[k].size == old->size)
			model_put(p, p->states.files[k].path, f, NULL);
	model_put(p, path, f, unit);
	model_record(p);
	fake_ufs_bytes(f.size, 0, bytes, f.size);
	host_save(&p->site->hosts[host], path, bytes, f.size);
	free(bytes);
	p->pause(p->owner, s->pause_ms);
}

static void write_tree(struct program *p, const struct statement *s,
		       const char *top)
{
	const bool is_unit = !model_find(p, top) && !p->has_slow_calls &&
			     s->pause_ms < FILL_PAUSE_MS;

	for (unsigned i = 0; i < s->n_files; i++) {
		p->now.is_filling = is_unit && i + 1 < s->n_files;
		write_file(p, s, i, text_of("%s/%s", top, s->paths[i].s).s,
			   is_unit ? top : NULL);
	}
}

/* Runs a rename or a link.  Only the rename of a file can replace its target.
 */
static void run_new_name(struct program *p, const struct statement *s,
			 const char *from, const char *to)
{
	const struct state_file *f = model_find(p, from);
	const struct state_file *target = model_find(p, to);

	if (!f || (target && target->size == f->size) ||
	    (s->verb == VERB_LINK && f->is_link))
		return;
	if (s->is_tree || s->verb == VERB_LINK)
		run_remove(p, s, to);
	for (unsigned i = 0; i < p->states.n_files; i++) {
		f = &p->states.files[i];
		if (model_has(p, i, from))
			model_put(p,
				  text_of("%s%s", to, f->path + strlen(from)).s,
				  *f, s->is_tree ? to : NULL);
	}
	if (s->verb == VERB_RENAME)
		model_remove(p, from);
	model_record(p);
	(s->verb == VERB_LINK ? host_link : host_rename)(p->site->hosts, from,
							 to);
	p->pause(p->owner, s->pause_ms);
}

static void run_symlink(struct program *p, const struct statement *s,
			const char *path)
{
	const struct state_file f = { .size = ++p->versions, .is_link = true };
	char *target = memset(mem_alloc(f.size + 1), 'x', f.size);

	run_remove(p, s, path);
	model_put(p, path, f, NULL);
	model_record(p);
	host_symlink(p->site->hosts, target, path);
	free(target);
	p->pause(p->owner, s->pause_ms);
}

static void run_append(struct program *p)
{
	char line[] = "a line\n";

	if (!p->log)
		p->log = host_open(p->site->hosts,
				   text_of("%s" LOG_NAME, p->root.s).s,
				   WRITE_ASYNC_THROUGH);
	host_append(p->site->hosts, p->log, line, strlen(line), true);
	p->log_bytes += strlen(line);
}

/* A file never gets the name of a directory. */
static struct text path_of(const struct program *p, const struct statement *s,
			   struct operand o)
{
	const struct text path = text_of(
		"%s%s%s", p->root.s, p->names[o.name].s, s->is_tree ? "D" : "");

	return p->is_numbered[o.name]
		       ? text_of("%s-%u", path.s, p->round - o.age)
		       : path;
}

static void statement_run(struct program *p, const struct statement *s)
{
	const struct text a = path_of(p, s, s->a), b = path_of(p, s, s->b);

	switch (s->verb) {
	case VERB_WRITE:
		if (s->is_tree)
			write_tree(p, s, a.s);
		else
			write_file(p, s, 0, a.s, NULL);
		break;
	case VERB_RENAME:
	case VERB_LINK:
		run_new_name(p, s, a.s, b.s);
		break;
	case VERB_REMOVE:
		run_remove(p, s, a.s);
		break;
	case VERB_SYMLINK:
		run_symlink(p, s, a.s);
		break;
	case VERB_APPEND:
		run_append(p);
		break;
	}
}

void program_run_round(struct program *p)
{
	for (unsigned i = 0; i < p->n_statements; i++)
		statement_run(p, &p->statements[i]);
	p->round++;
}

void program_end(struct program *p)
{
	if (p->log)
		writer_close(p->log);
	p->log = NULL;
}
