/*
 * Records the states that a job's directory has had, and judges the content of
 * a storage by them.  It knows no layout, and nothing about how the master
 * orders its work.  It has no clock and does no I/O.
 *
 * A *file* here is one version under one path.  Each version has a size of its
 * own, so the size identifies it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define STATE_FILES_MAX  2048
#define STATE_SERIES_MIN 8

struct state_file {
	char path[128];
	uint64_t size;
	bool is_link; /* a symbolic one */
	/* The file must not appear without the others whose paths share this
	 * many bytes with its own. */
	size_t scope;
};

/* A set of indexes into states.files. */
struct file_set {
	uint64_t bits[STATE_FILES_MAX / 64];
};

struct state {
	struct file_set files;
	uint64_t since_ms;
	bool is_filling; /* a new directory, which must not be seen like this */
};

/* Initially zeroed. */
struct states {
	struct state_file files[STATE_FILES_MAX];
	unsigned n_files;
	struct state *at;
	size_t n;
	/* The storage has reached this state, and must not go back. */
	size_t reached;
};

bool set_has(const struct file_set *set, unsigned file);
void set_put(struct file_set *set, unsigned file, bool present);

void states_close(struct states *s);
/* Returns the file's index, which is new unless it has existed before. */
unsigned states_file(struct states *s, const struct state_file *f);
void states_add(struct states *s, const struct state *state);

/* Whether `has` includes all files of the reached state or a later one.  The
 * earliest such state is then the reached one. */
bool states_advance(struct states *s, const struct file_set *has);
/* Returns a file of `shown` for which `has` lacks a part of its scope, in every
 * state of that file.  Returns NULL if there is none. */
const struct state_file *states_find_early(const struct states *s,
					   const struct file_set *shown,
					   const struct file_set *has);
/* The same for the files that a recovery leaves.  A series of small files is
 * stored in parallel, so its members are no markers for the other small files
 * of their directory. */
const struct state_file *states_find_left_early(const struct states *s,
						const struct file_set *has,
						uint64_t large_bytes);
/* Returns when the job left the latest state that `has` includes.  That is
 * UINT64_MAX for the current state, and 0 for none. */
uint64_t states_outdated_ms(const struct states *s, const struct file_set *has);
bool states_has_version(const struct states *s, const struct file_set *set,
			uint64_t size);
/* Whether `a` has a version that `b` has under no name. */
bool states_has_other_version(const struct states *s, const struct file_set *a,
			      const struct file_set *b);
