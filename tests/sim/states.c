/* The states of a job's directory, and the checks against them (states.h). */

#include "sim/states.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

bool set_has(const struct file_set *set, unsigned file)
{
	return set->bits[file / 64] >> file % 64 & 1;
}

void set_put(struct file_set *set, unsigned file, bool present)
{
	if (set_has(set, file) != present)
		set->bits[file / 64] ^= UINT64_C(1) << file % 64;
}

static bool set_includes(const struct file_set *all,
			 const struct file_set *part)
{
	for (size_t i = 0; i < ARRAY_SIZE(all->bits); i++)
		if (part->bits[i] & ~all->bits[i])
			return false;
	return true;
}

void states_close(struct states *s)
{
	free(s->at);
}

unsigned states_file(struct states *s, const struct state_file *f)
{
	for (unsigned i = 0; i < s->n_files; i++)
		if (s->files[i].size == f->size &&
		    strcmp(s->files[i].path, f->path) == 0)
			return i;
	assert(s->n_files < STATE_FILES_MAX);
	s->files[s->n_files] = *f;
	return s->n_files++;
}

void states_add(struct states *s, const struct state *state)
{
	s->at = mem_resize(s->at, s->n + 1, sizeof(*s->at));
	s->at[s->n++] = *state;
}

bool states_advance(struct states *s, const struct file_set *has)
{
	for (size_t i = s->reached; i < s->n; i++) {
		if (set_includes(has, &s->at[i].files)) {
			s->reached = i;
			return true;
		}
	}
	return false;
}

static bool is_early(const struct states *s, unsigned file, struct file_set has)
{
	const struct state_file *f = &s->files[file];

	for (unsigned i = 0; i < s->n_files; i++)
		if (strncmp(s->files[i].path, f->path, f->scope) != 0)
			set_put(&has, i, true);
	for (const struct state *at = s->at; at < s->at + s->n; at++)
		if (!at->is_filling && set_has(&at->files, file) &&
		    set_includes(&has, &at->files))
			return false;
	return true;
}

const struct state_file *states_find_early(const struct states *s,
					   const struct file_set *shown,
					   const struct file_set *has)
{
	for (unsigned i = 0; i < s->n_files; i++)
		if (set_has(shown, i) && is_early(s, i, *has))
			return &s->files[i];
	return NULL;
}

/* Whether two paths differ, and only in the numbers of their last names. */
static bool differ_in_numbers(const char *a, const char *b)
{
	static const char digits[] = "0123456789";

	while (*a && *a == *b) {
		a++;
		b++;
	}
	return *a != *b && !strchr(a, '/') &&
	       strcmp(a + strspn(a, digits), b + strspn(b, digits)) == 0;
}

/* Adds the small files beside `f` to the set, if `f` is in a series. */
static void excuse_series(const struct states *s, const struct state_file *f,
			  uint64_t large_bytes, struct file_set *has)
{
	const char *slash = strrchr(f->path, '/');
	const size_t dir = slash ? (size_t)(slash - f->path) + 1 : 0;
	struct file_set more = *has;
	unsigned members = 1;

	for (unsigned i = 0; i < s->n_files; i++) {
		const struct state_file *other = &s->files[i];

		if (other->size >= large_bytes ||
		    strncmp(other->path, f->path, dir) != 0 ||
		    strchr(other->path + dir, '/'))
			continue;
		set_put(&more, i, true);
		members += differ_in_numbers(f->path, other->path);
	}
	if (members >= STATE_SERIES_MIN)
		*has = more;
}

const struct state_file *states_find_left_early(const struct states *s,
						const struct file_set *has,
						uint64_t large_bytes)
{
	for (unsigned i = 0; i < s->n_files; i++) {
		struct file_set excused = *has;

		if (!set_has(has, i))
			continue;
		excuse_series(s, &s->files[i], large_bytes, &excused);
		if (is_early(s, i, excused))
			return &s->files[i];
	}
	return NULL;
}

uint64_t states_outdated_ms(const struct states *s, const struct file_set *has)
{
	for (size_t i = s->n; i > s->reached; i--)
		if (set_includes(has, &s->at[i - 1].files))
			return i == s->n ? UINT64_MAX : s->at[i].since_ms;
	return 0;
}

bool states_has_version(const struct states *s, const struct file_set *set,
			uint64_t size)
{
	for (unsigned i = 0; i < s->n_files; i++)
		if (set_has(set, i) && s->files[i].size == size)
			return true;
	return false;
}

bool states_has_other_version(const struct states *s, const struct file_set *a,
			      const struct file_set *b)
{
	for (unsigned i = 0; i < s->n_files; i++)
		if (set_has(a, i) && !set_has(b, i) &&
		    !states_has_version(s, b, s->files[i].size))
			return true;
	return false;
}
