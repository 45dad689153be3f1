/*
 * The transition tables of a file writer's saved states, and their encoding in
 * struct writer_state.
 *
 * Every combination of the saved flags decodes to a valid state, so the memory
 * that a killed process leaves behind cannot trigger an assertion.
 */
#include "client/write/writer_state.h"

#include <stddef.h>

static_assert(offsetof(struct writer_state, lock_session) ==
		      offsetof(struct writer_state, saved_replaces) + 8,
	      "the saved layout must not change");

static const unsigned first_commit_transitions[] = {
	[FIRST_COMMIT_DONE] = TO(FIRST_COMMIT_DONE),
	[FIRST_COMMIT_CREATES] = TO(FIRST_COMMIT_DONE),
	[FIRST_COMMIT_REPLACES] = TO(FIRST_COMMIT_DONE),
};

/* An edit can only move the pattern down this list.  A commit of all edits
 * resets it to EDITS_APPEND. */
static const unsigned edit_pattern_transitions[] = {
	[EDITS_APPEND] =
		TO(EDITS_APPEND) | TO(EDITS_EXTEND) | TO(EDITS_OVERWRITE),
	[EDITS_EXTEND] = TO(EDITS_APPEND) | TO(EDITS_OVERWRITE),
	[EDITS_OVERWRITE] = TO(EDITS_APPEND) | TO(EDITS_OVERWRITE),
};

static void encode_first_commit(struct writer_state *s, enum first_commit state)
{
	s->saved_replaces = state == FIRST_COMMIT_REPLACES;
	s->saved_creates = state == FIRST_COMMIT_CREATES;
}

static void encode_edit_pattern(struct writer_state *s, enum edit_pattern state)
{
	s->saved_appends = state == EDITS_APPEND;
	s->saved_extends = state != EDITS_OVERWRITE;
}

enum first_commit state_first_commit(const struct writer_state *s)
{
	if (s->saved_replaces)
		return FIRST_COMMIT_REPLACES;
	return s->saved_creates ? FIRST_COMMIT_CREATES : FIRST_COMMIT_DONE;
}

enum edit_pattern state_edit_pattern(const struct writer_state *s)
{
	if (s->saved_appends)
		return EDITS_APPEND;
	return s->saved_extends ? EDITS_EXTEND : EDITS_OVERWRITE;
}

void state_init(struct writer_state *s, enum first_commit first)
{
	encode_first_commit(s, first);
	encode_edit_pattern(s, EDITS_APPEND);
}

void state_set_first_commit(struct writer_state *s, enum first_commit to)
{
	ASSERT_TRANSITION(first_commit_transitions, state_first_commit(s), to);
	encode_first_commit(s, to);
}

void state_set_edit_pattern(struct writer_state *s, enum edit_pattern to)
{
	ASSERT_TRANSITION(edit_pattern_transitions, state_edit_pattern(s), to);
	encode_edit_pattern(s, to);
}
