/*
 * What a writer keeps in its memory (writer.h): its state, and the edits that
 * not all of its workers may have yet.
 *
 * The process may be killed between any two instructions.  So the writer works
 * on a copy of the state, and writer_memory_save() puts that in the place of
 * the last one in one step; what was added since then is as if it had not been.
 *
 * Edits are numbered from 1 over the writer's life, whatever draft they go to.
 */
#pragma once

#include "client/writer.h"

#define WRITE_BYTES_MAX (UINT64_C(1) << 20) /* of one operation */
#define EDIT_BYTES_MAX  (UINT64_C(512) << 10)

/* A struct staged that has its workers in itself. */
struct draft_place {
	uint64_t draft, mark;
	uint32_t workers[DURABLE_MAX], n_workers;
};

/* A commit that was or will be sent, and is not answered: it is sent again, the
 * same, before any other. */
struct commit_intent {
	struct origin origin; /* a client of 0: there is none */
	uint64_t base, length, mtime_ns;
	struct draft_place place;
	/* The writer's own last edit that it has, and the length after that. */
	uint64_t edit, own_length;
	uint64_t made_ms; /* by the loop's clock, which is the host's */
	bool merged;
	bool background;
	uint8_t flags; /* enum commit_flags */
};

/* After the last two kinds the storage waits for another commit. */
enum last_commit { LAST_EXPLICIT, LAST_BACKGROUND, LAST_PACED, LAST_HELD };

struct writer_state {
	uint64_t ino, session, quota;
	uint32_t type, durable;
	int lost; /* why bytes that were accepted are no more; or 0 */

	/* The version that it began with, or has committed last. */
	uint64_t version;
	struct draft_place version_place;
	/* The last edit of the last commit, and the length after it. */
	uint64_t committed, committed_length;
	bool anew;         /* as in struct writer_options, until the commit */
	bool created;      /* the same */
	bool diverged;     /* `version` is not what these edits have made */
	bool only_appends; /* were made since */
	bool owes_storage; /* the last commit has yet to see it persisted */
	bool extends;      /* No edit since has touched a committed byte. */
	/* It has found the file empty, and made only background commits. */
	bool fresh;
	uint8_t last_commit;   /* enum last_commit */
	uint64_t lock_session; /* under which these edits were made; or 0 */
	struct commit_intent intent;

	/* The edits behind number `released` are here, up to number `last`. */
	uint64_t released, last;
	uint64_t end;    /* bytes that were put into the ring */
	uint64_t length; /* of the file after the last edit */

	/* The draft, whose name is 0 until workers are chosen.  Its first edit
	 * is the one behind number `before_draft`. */
	struct draft_place place;
	uint64_t before_draft;
	uint64_t draft_bytes; /* of all its edits */
	bool hollow; /* its base could not be had: it has only the edits */
};

struct writer_memory;

/* Both take WRITER_MEMORY bytes.  The second is false if no writer of this
 * layout has saved anything there. */
struct writer_memory *writer_memory_init(void *bytes);
bool writer_memory_load(void *bytes, struct writer_state *out);
void writer_memory_save(struct writer_memory *m, const struct writer_state *s);

/* Whether any one operation can be added. */
bool writer_memory_has_room(const struct writer_memory *m,
			    const struct writer_state *s);
/* Adds an operation as some edits, and saves.  A write may become part of the
 * last edit, if that lies behind number `sent`. */
void writer_memory_add(struct writer_memory *m, struct writer_state *s,
		       const struct edit *operation, uint64_t sent);
/* Forgets the edits up to that number, and saves. */
void writer_memory_release(struct writer_memory *m, struct writer_state *s,
			   uint64_t edit);

/* Whether the next write could become part of the last edit, which is here. */
bool writer_memory_last_may_grow(const struct writer_memory *m,
				 const struct writer_state *s);
/* One that is here; its bytes point into the memory. */
struct edit writer_memory_edit(const struct writer_memory *m, uint64_t edit);
/* The bytes of all edits behind that number. */
uint64_t writer_memory_bytes_behind(const struct writer_memory *m,
				    const struct writer_state *s,
				    uint64_t edit);

struct staged place_as_staged(const struct draft_place *p);
struct draft_place place_of_staged(const struct staged *s);
