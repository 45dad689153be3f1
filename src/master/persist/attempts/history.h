/* What the attempts at an operation pass on to the later ones. */
#pragma once

#include "base/mem.h"
#include "master/persist/ops/op.h"

/* The outcome for a symbolic link that meets another one (link_races.h). */
enum link_race : uint8_t {
	LINK_UNCONTESTED,
	LINK_GIVES_WAY, /* A move has only its source left to delete. */
	LINK_IN_CONFLICT,
};

/* Only moves and symbolic links need one. */
struct op_history {
	enum link_race link_race;
	uint64_t moved; /* files that a directory move has copied */
	/* The versions that the copy of a failed move has read and created.
	 * The lengths are 0 if no copy is known. */
	size_t was_len, version_len;
	char was[VERSION_MAX], version[VERSION_MAX];
};

static inline struct op_history *op_history(struct scheduled_op *s)
{
	if (!s->history)
		s->history = mem_alloc(sizeof(*s->history));
	return s->history;
}

static inline enum link_race op_link_race(const struct scheduled_op *s)
{
	return s->history ? s->history->link_race : LINK_UNCONTESTED;
}
