/*
 * The part of a file writer's state that survives a restart of the process, and
 * the state machines within it.
 *
 * struct writer_state is saved byte for byte (writer_memory.h), and the next
 * process may be a newer release.  If that process expects another layout, it
 * cannot resume the writer, and buffered writes are lost.  Therefore do not
 * add, remove or reorder fields.
 *
 * Edits (writes, truncations and hole punches) have sequence numbers.  These
 * count from 1 over the writer's lifetime, across all of its drafts.
 */
#pragma once

#include "base/transition.h"
#include "client/write/writer.h"

/* Where a draft is stored: a struct staged that owns its array of workers. */
struct draft_location {
	uint64_t draft; /* the draft's random id */
	uint64_t seq;   /* the last included edit, counted within the draft */
	uint32_t workers[DURABLE_MAX], n_workers;
};

/* A commit that has been prepared or sent, but has no reply yet.  It is resent
 * unchanged before any other commit, so that the master applies it only once.
 */
struct commit_intent {
	struct origin origin; /* origin.client is 0 if no commit is pending */
	uint64_t base, length, mtime_ns;
	struct draft_location place;
	/* The writer's last edit in the commit, and the length after that edit
	 * without any merged data. */
	uint64_t edit, own_length;
	uint64_t made_ms; /* by the loop's clock, which is host-wide */
	/* Properties of the commit.  They never change. */
	bool merged;
	bool background;
	uint8_t flags; /* enum commit_flags */
};

/* Whether a commit is due even if nothing has been written. */
enum first_commit {
	FIRST_COMMIT_DONE,     /* no: it has been made, or was never needed */
	FIRST_COMMIT_CREATES,  /* yes, unless another host commits first */
	FIRST_COMMIT_REPLACES, /* yes, and it replaces any existing version */
};

/* How the uncommitted edits relate to the committed content. */
enum edit_pattern {
	EDITS_APPEND,    /* all are appends, or there are none */
	EDITS_EXTEND,    /* none changes a committed byte */
	EDITS_OVERWRITE, /* some may change committed bytes */
};

/* The kind of the last commit.  Any kind may follow any other. */
enum last_commit {
	LAST_EXPLICIT,   /* requested by the program, or none so far */
	LAST_BACKGROUND, /* not requested; persisted as usual */
	/* After these two, another commit is needed to lift the limit. */
	LAST_PACED, /* not requested; persisted at a limited rate */
	LAST_HELD,  /* not requested; not persisted */
};

struct writer_state {
	uint64_t ino, session, quota;
	uint32_t type, durable;
	int lost; /* the error that has lost accepted data, or 0; permanent */

	/* The version that the writer last committed, or started from. */
	uint64_t version;
	struct draft_location version_place;
	/* The last edit of the last commit, and the file's length after it. */
	uint64_t committed, committed_length;

	/* The `saved_` fields encode enum first_commit and enum edit_pattern.
	 * Use only the functions below for them.  The other three flags are
	 * facts that can hold in any of those states. */
	bool saved_replaces, saved_creates;
	/* `version` is not the content that the writer's edits have produced,
	 * so the next commit must merge. */
	bool diverged;
	bool saved_appends;
	bool owes_storage; /* the last commit must still wait to be persisted */
	bool saved_extends;
	/* The file was empty when opened, and has had only background commits.
	 */
	bool fresh;
	uint8_t last_commit;   /* enum last_commit */
	uint64_t lock_session; /* under which the edits were made, or 0 */
	struct commit_intent intent;

	/* The memory holds the edits after `released`, up to `last`. */
	uint64_t released, last;
	uint64_t end;    /* the write position in the data ring */
	uint64_t length; /* of the file after the last edit */

	/* The current draft.  Its id is 0 until its workers are chosen.  Its
	 * first edit is number `before_draft` + 1. */
	struct draft_location place;
	uint64_t before_draft;
	uint64_t draft_bytes; /* the total size of its edits */
	/* The draft has only the edits, as its base version was unavailable.
	 * This describes the draft, whereas `diverged` describes the version.
	 */
	bool baseless;
	/* See WRITE_PLAN.  Release 0.3.0 has padding here, so use
	 * state_replicas(). */
	uint8_t wanted;
	/* For draft_id_from().  Release 0.8.0 has padding here. */
	uint8_t is_scratch;
};

enum first_commit state_first_commit(const struct writer_state *s);
enum edit_pattern state_edit_pattern(const struct writer_state *s);

/* Sets the initial states of a new writer. */
void state_init(struct writer_state *s, enum first_commit first);
/* These assert that the transition is allowed.  The caller saves the state. */
void state_set_first_commit(struct writer_state *s, enum first_commit to);
void state_set_edit_pattern(struct writer_state *s, enum edit_pattern to);

/* The number of replicas, including optional ones. */
static inline unsigned state_replicas(const struct writer_state *s)
{
	return s->durable == 1 && s->wanted == AUTO_REPLICAS ? s->wanted
							     : s->durable;
}

static inline bool state_has_intent(const struct writer_state *s)
{
	return s->intent.origin.client != 0;
}

/* Whether the next commit replaces the file, whatever its version. */
static inline bool state_replaces_file(const struct writer_state *s)
{
	return state_first_commit(s) == FIRST_COMMIT_REPLACES;
}

static inline bool state_only_appends(const struct writer_state *s)
{
	return state_edit_pattern(s) == EDITS_APPEND;
}

static inline bool state_keeps_committed_bytes(const struct writer_state *s)
{
	return state_edit_pattern(s) != EDITS_OVERWRITE;
}

static inline bool state_has_edits(const struct writer_state *s)
{
	return state_first_commit(s) != FIRST_COMMIT_DONE ||
	       s->last > s->committed;
}

/* Whether the last commit, a background commit, has limited write-back. */
static inline bool state_owes_commit(const struct writer_state *s)
{
	return s->last_commit == LAST_PACED || s->last_commit == LAST_HELD;
}
