/* Steps, their changes, and the relations between them (steps.h). */
#pragma once

#include <sys/stat.h>

#include "core/namespace/persist/notes.h"
#include "master/persist/ops/loss.h"
#include "master/persist/steps/steps.h"

#define NO_POSITION UINT64_MAX

/* All other writers are identified by the client in a record's stamp. */
enum { WRITER_UNKNOWN, WRITER_SHARED };

/* Bits of persist_note.flags. */
enum note_flags {
	NOTE_PUBLISHING = 1,
	NOTE_STRANDED = 2,
	NOTE_LOST = 4,
	NOTE_ORPHANED = 8, /* A lost file of its step was removed. */
	NOTE_DESTROYS = 16,
	NOTE_RENAMED = 32,
	NOTE_IN_SERIES = 64,
	NOTE_MARKER = 128,       /* stranded_holds_marker() */
	NOTE_LATER = 256,        /* change_is_after_loss() */
	NOTE_PARTIAL = 512,      /* of its unit */
	NOTE_UNIT_LEN = 1 << 16, /* times step_change.unit_len */
};

#define FOR_EACH_CHANGE(c, step, state) \
	FOR_EACH (struct step_change, c, &(step)->changes[state], link)
#define FOR_EACH_MARK(m, step) \
	FOR_EACH (struct step_mark, m, &(step)->marks, step_link)

struct pointer_list {
	void **at;
	size_t n, capacity;
};

enum change_kind {
	KIND_FILE, /* or a symbolic link */
	KIND_DIRECTORY,
	KIND_MOVE,
	KIND_REMOVAL,
	KIND_TOMBSTONE, /* a lost file that was removed */
};

enum change_state {
	CHANGE_HELD,
	CHANGE_STAGING,
	CHANGE_RELEASED,
	CHANGE_WRITING, /* an uncommitted file in a new directory */
	CHANGE_LOST,    /* or refused; only in a stranded step */
	CHANGE_STATES
};

struct step_change {
	struct list link;       /* in its step */
	struct list sweep_link; /* in steps.changes */
	struct list note_link;  /* until the journal has its note */
	struct step *step;
	struct scheduled_op *op; /* NULL: it is not claimed */
	enum change_kind kind;
	enum change_state state;
	uint64_t ino, length, writer;
	uint64_t dir;         /* the id of its directory */
	uint64_t name, shape; /* hashes that include the directory */
	uint64_t since, at;   /* positions of its first and last modification */
	uint64_t ms;          /* the time of `since` */
	uint64_t changed_ms; /* that of `at`; 0 if it is from an earlier term */
	uint64_t left_at;    /* the cut that left it for its rename, or 0 */
	bool destroys;       /* It may remove or replace something. */
	bool is_small;       /* It may be a marker or a pointer. */
	bool is_temporary;   /* Its name is that of a copy or an upload. */
	bool is_renamed;     /* It has got its name by a rename. */
	bool overwrites;     /* Its name has a stored file, and so no link. */
	bool is_through;     /* Its writer waits, so nothing follows it. */
	bool precedes_move;  /* The move of its directory needs this put. */
	bool is_lost, is_refused;
	bool was_overdue;  /* when this term began, and it has no note */
	bool was_marker;   /* for a lost file, by an earlier leader's note */
	bool removes_lost; /* It removes a lost file, and so ignores losses. */
	/* The length of the part of its path that is a partly stored unit, or
	 * 0.  A put that is given up passes it to the removal or move of its
	 * file. */
	uint16_t unit_len;

	/* step_order.c */
	bool in_series;
	bool replaces;   /* It destroys, or takes a name that its step frees. */
	bool makes_way;  /* It blocks a put or a move of its step. */
	bool is_delayed; /* It follows a lost file that was written again. */
	uint64_t ctime_ms; /* orders the changes of WRITER_UNKNOWN */
	uint64_t rank;
	uint32_t wave, floor; /* `floor`: the first wave for those it blocks */
};

/* An operation's part in its step. */
struct op_part {
	struct step_change *change; /* NULL: no step waits for it */
	bool blocks_cut;            /* A newer version waits to be claimed. */
	bool is_needless;           /* a delete that is to be skipped */
	uint64_t retirement; /* the journal-only delete of the link it puts */

	/* As in struct op_role: */
	bool is_parent, overtakes, overtakes_unseen, spares;
	uint32_t stage_dir;

	/* step_stage.c */
	enum stage_mode declined; /* its staging, if its key was contested */
	bool spares_unseen;       /* It spares without an implied condition. */
	uint64_t spared_by;       /* the operation that has spared its object */

	/* For the searches of the steps. */
	enum {
		DEFERRAL_UNKNOWN,
		DEFERRAL_POSSIBLE,
		DEFERRAL_IMPOSSIBLE
	} deferral;
	uint64_t visit;
	uint64_t behind; /* the id of a stranded step that it overlaps */
};

enum step_state {
	STEP_OPEN,
	STEP_STAGING,
	STEP_PUBLISHING,
	STEP_STRANDED,
};

struct step {
	struct steps *all;
	struct list link; /* in a list of struct steps, or in `ready_steps` */
	uint64_t id;      /* unique among all leaders */
	uint32_t mount;
	enum step_state state;
	struct list changes[CHANGE_STATES];
	struct list marks;
	struct list units; /* marks of directories that may still be filling */
	size_t n_changes, n_marks;

	bool destroys;     /* It includes a removal, a move or a replacement. */
	bool is_atomic;    /* It publishes nothing until it can publish all. */
	bool is_inherited; /* An earlier leader has begun to publish it. */
	bool is_needed; /* A step that destroys has been cut, and follows it. */
	bool is_single; /* It was cut with one change. */
	bool awaited, urgent, has_new_priority;
	bool has_loss;  /* One of its files has turned out lost or refused. */
	bool is_spoilt; /* It has lost a put, and must be reopened. */

	/* While it is open: */
	bool is_closed;  /* New changes start another step. */
	bool is_blocked; /* A new change cannot make it ready. */
	bool has_waited; /* It was claimed after the whole step-wait. */
	uint64_t began_ms, last_ms, small_files;
	uint64_t destroyed_ms, filling_ms; /* when the job last did that */
	uint64_t due_ms; /* since when it only waits for a good moment */
	uint64_t cut_at; /* the position up to which it is being claimed */

	bool is_staged;  /* No put of it has been declined: step_stage.c. */
	bool must_stage; /* It has yet to start its staged uploads. */
	uint64_t advanced_ms; /* when one of its operations last advanced */
	uint64_t noted_by;    /* the batch that has the last of its notes */
	/* The newest operation when one of its files last met a conflict. */
	uint64_t dropped_up_to;

	/* While it is stranded: when the loss became known. */
	uint64_t lost_at, lost_ms;
	uint64_t lost_bytes;   /* the length of its largest lost file */
	uint64_t placed;       /* how many changes have left marks */
	uint64_t rewritten_at; /* of the first lost file that was replaced */
	uint64_t buried_at;    /* the position of its last tombstone */
	size_t n_tombstones;
	bool has_lost_data; /* It has more than refusals. */

	uint64_t visit;
	struct step *via; /* the previous step on the path of a search */
};

enum node_kind { NODE_DIRECTORY, NODE_WRITER, NODE_STEP };
enum { MARKS_JOINABLE, MARKS_OTHER, MARKS_STRANDED, MARK_LISTS };

/* Something through which steps are related: a directory, a writer in a mount,
 * or a single step. */
struct step_node {
	uint64_t key;
	enum node_kind kind;
	/* In each list, marks with a `first` precede those without. */
	struct list marks[MARK_LISTS];
	struct list followers; /* marks with `follows_at` or `is_direct` */
	size_t n_marks;
	uint64_t largest; /* length of a file below it */
	bool is_new;      /* No complete step has stored a file below it. */
	bool was_cut;     /* A step with files below it has been cut. */
};

/* What a step has at a node, or below it. */
struct step_mark {
	struct step *step;
	struct step_node *node;
	struct list step_link, node_link, follower_link, unit_link;
	uint64_t first;      /* position of its earliest change there */
	uint64_t follows_at; /* It follows the changes before this position. */
	uint64_t files, small_files, placed;
	bool is_direct;   /* It changes a name in that very directory. */
	bool takes;       /* It renames or removes the directory. */
	bool has_uploads; /* or moves; not only removals */
	bool has_data;    /* more than small files of that very directory */

	/* A new directory that the step fills is a *unit*. */
	bool is_unit;
	bool is_partial; /* It lacks a lost file. */
	uint64_t began_ms, last_ms;

	/* For a stranded step, the positions of its first lost file here, and
	 * of the first similar file that was committed since.  0: none. */
	uint64_t lost_since, saved_at;
	bool lost_data; /* like `has_data` */
};

struct steps {
	struct persister *p;
	struct map nodes, marks;
	struct map by_entry;   /* unclaimed changes, by slot */
	struct map tombstones; /* by name */
	struct map crowded;    /* uint64_t by worker: the end of its hurry */
	struct list changes;
	size_t n_changes;
	uint64_t n_stranded; /* changes that are held behind a loss */

	/* Steps to examine in the next sweep, at once, after the batch that has
	 * their claims, and after the batch that has their notes. */
	struct list waiting, woken, cutting, awaiting_notes;
	uint64_t last_id, visits, next_sweep_ms;

	/* The record that is being applied, and the step of its changes. */
	uint64_t client;
	bool by_client;
	struct step *current;

	/* The changes of earlier terms. */
	struct backlog_walk walk;
	bool indexed;
	struct map inherited; /* struct step, by its id in the notes */
	struct step *last_inherited;

	/* step_journal.c */
	struct number_list claims;
	struct list unnoted, noting;
	uint64_t batches, applied_batch; /* counts of submitted and applied */
	uint64_t next_batch_ms;
	unsigned in_batch; /* records in flight */
	int batch_error;
	bool notes_failed;
	bool has_notes; /* A step may wait for the next batch. */

	char *explanation;
};

static inline uint64_t steps_now_ms(const struct steps *all)
{
	return persister_now_ms(all->p);
}

static inline const struct namespace *steps_tree(const struct steps *all)
{
	return persister_tree(all->p);
}

static inline bool op_is_stranded(const struct scheduled_op *op)
{
	return op->part->change &&
	       op->part->change->step->state == STEP_STRANDED;
}

/* Whether the job made the change after the step's loss had become known. */
static inline bool change_is_after_loss(const struct step_change *c,
					const struct step *stranded)
{
	return c->at > stranded->lost_at || c->changed_ms > stranded->lost_ms;
}

static inline bool name_is_hidden(schema_bytes name)
{
	const char *bytes = name.ptr;

	return name.len && (bytes[0] == '.' || bytes[0] == '_');
}

void pointer_add(struct pointer_list *l, void *pointer);
uint64_t steps_position(const struct steps *all);
struct step *step_new(struct steps *all, uint32_t mount);
void step_free(struct step *s); /* It must have no changes. */
void step_set_state(struct step *s, enum step_state state, bool is_closed);
/* Both must be open, or one NULL.  Frees one, and returns the other. */
struct step *step_merge(struct step *a, struct step *b);
/* The same for a list of others, which it frees. */
struct step *step_merge_list(struct step *s, struct pointer_list *others);
void step_queue(struct step *s, struct list *list);
void step_wake(struct step *s); /* Has it examined soon. */
/* Moves the change to a list of a step. */
void change_move(struct step_change *c, struct step *s,
		 enum change_state state);

/* These return NULL if there is none. */
struct step_node *node_of_dir(const struct steps *all, uint64_t dir);
struct step_node *node_of_writer(const struct step *s, uint64_t writer);
struct step_mark *mark_find(const struct step *s, const struct step_node *n);
struct step_mark *mark_of_dir(const struct step *s, uint64_t dir);
struct step_mark *mark_get(struct step *s, struct step_node *n);
/* Returns 0 for the root of a mount, or a directory that was removed. */
uint64_t dir_parent(const struct steps *all, uint64_t dir);
/* Skips hidden directories, whose files may be markers for their parent. */
uint64_t dir_scope(const struct steps *all, uint64_t dir);
/* Returns the highest unit of the step at or above `dir`, or 0. */
uint64_t step_unit_above(const struct step *s, uint64_t dir);

/* Calls order_each_once() for the paths of the change. */
void change_each_overlap(const struct step_change *c, uint64_t key,
			 order_fn each, void *owner);

/* Adds the step to the list, once in the search `visits`. */
void step_collect(struct step *s, struct pointer_list *out);

/* Marks the change's writer and directories.  It need not be in the step. */
void step_mark(struct step *s, const struct step_change *c);
/* Merges an open step with those that its change belongs to. */
struct step *step_join(struct step *s, const struct step_change *c);
/* The same for the renaming or removal of a directory. */
struct step *step_take_dir(struct step *s, uint64_t dir);
void step_follow(struct step *later, struct step *earlier);

/* Says whether a step counts that has the mark `earlier`, which `later`
 * follows.  NULL accepts all. */
typedef bool (*relation_fn)(const struct step_mark *earlier,
			    const struct step_mark *later);
/* Whether the two have changed the same names, or have the same writer. */
bool marks_are_peers(const struct step_mark *earlier,
		     const struct step_mark *later);
/* These return a step that `s` follows, or one that follows `s`, or NULL.  They
 * also add all such steps to `out`, unless it is NULL.  They ignore stranded
 * steps. */
struct step *step_earlier(struct step *s, relation_fn counts,
			  struct pointer_list *out);
struct step *step_later(struct step *s, relation_fn counts,
			struct pointer_list *out);
/* Lists `s` and the steps that follow it, directly or not.  Returns one of them
 * that `s` follows in turn, from which `via` leads back to `s`; or NULL. */
struct step *step_closure(struct step *s, struct pointer_list *out);
