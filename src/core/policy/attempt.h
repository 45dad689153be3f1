/*
 * Decides whether a persist operation may run now, for which purpose, and under
 * which condition.  An *attempt* is one request to a worker for that operation.
 *
 * An operation is *blocked* while an earlier one on an overlapping path has not
 * ended, and while its step holds it (master/persist/steps/steps.h).  The
 * question is not asked then, unless its step wants an upload to be staged or
 * abandoned.  That makes nothing visible.
 *
 * master/persist/attempts/start.c gathers the facts and acts on the result.
 */
#pragma once

#include <stdint.h>

/* After so many failures, an upload that blocks others may be abandoned. */
constexpr unsigned ATTEMPT_YIELD_FAILURES = 5;

/* The reasons for an operation to wait, in the order in which they are checked.
 * An operation runs only if none of them applies. */
enum attempt_wait : uint8_t {
	/* These apply whatever its purpose is: */
	WAIT_RECOVERY,  /* A recovery is about to undo it. */
	WAIT_ACL_RETRY, /* The ACL of its file could not be read. */
	WAIT_RECHECK,   /* The version that it replaces is being looked up. */
	WAIT_GUARD,     /* It may yet need CONDITION_NO_LOSS. */
	WAIT_ACL,       /* The ACL of its file or directory is being read. */
	WAIT_OWN_CALL,  /* A delete with that condition cannot be batched. */
	WAIT_KEY,       /* It is to be staged, and its path is being changed. */
	WAIT_LISTING,   /* It removes a tree that is still being listed. */
	/* These apply only if a request is to be sent: */
	WAIT_WORKER, /* No live worker has the data that it uploads. */
	WAIT_SLOT,   /* The worker that has the data has too many calls. */
	/* These apply only if that request changes what the storage shows: */
	WAIT_READERS,   /* A client still reads a version that it destroys. */
	WAIT_ADMISSION, /* It is left from a killed job or a backup, and the
			   storage is being checked for other writers. */
	WAIT_REASONS
};

/* What the operation's step has asked for. */
enum attempt_command : uint8_t {
	COMMAND_EXECUTE,
	COMMAND_STAGE,
	COMMAND_ABANDON,
	COMMAND_ABANDON_RELEASED, /* the same, after it had released it */
};

/* What the attempts so far may have done to the storage, in ascending order. */
enum attempt_effect : uint8_t {
	EFFECT_NONE,
	EFFECT_STAGED,  /* An invisible upload may exist. */
	EFFECT_TRIED,   /* It was executed, and each outcome is known. */
	EFFECT_UNKNOWN, /* It may have succeeded without a reply. */
};

/* What has become of the entry of an upload or of an attribute change. */
enum attempt_entry : uint8_t {
	ENTRY_IRRELEVANT, /* The operation is a move or a removal. */
	ENTRY_UNCHANGED,
	ENTRY_RENAMED,   /* It matters only after a failure. */
	ENTRY_REWRITTEN, /* It has a newer version. */
	ENTRY_REMOVED,
};

struct attempt_facts {
	/* A bit for each enum attempt_wait that the caller has ruled out. */
	unsigned ruled_out;

	/* The operation: */
	bool is_upload;
	bool is_journal_only;  /* The storage has nothing to change. */
	bool completes_rename; /* It uploads a file in place of moving it. */
	bool blocks_others;
	enum attempt_entry entry;
	bool draft_is_lost;  /* No live worker has the draft of its entry. */
	bool data_is_lost;   /* The same, or for a hard link that of its source.
			      */
	bool source_is_gone; /* It is a hard link with nothing left to copy. */

	/* Its step: */
	enum attempt_command command;
	bool in_step;
	bool step_has_others;
	bool is_parent; /* It is a directory whose files a step is publishing.
			 */
	bool overtakes; /* It runs ahead of the removal of its path. */
	bool overtakes_unseen; /* The object that this removal had is unknown.
				*/

	/* Its earlier attempts: */
	enum attempt_effect effect;
	bool was_always_blocked; /* even under earlier leaders */
	bool has_receipt;        /* for a staged upload */
	unsigned failures;
	uint32_t error; /* the errno of the last failure */
	bool error_is_transient;

	/* The conditions that exist for it (enum attempt_condition): */
	bool link_gives_way, has_explicit, is_guarded, has_admitted,
		has_implied;
};

enum attempt_verdict : uint8_t {
	/* It waits for `reason`, unless the caller rules that out and asks
	 * again.  The checks start lookups, so they are made only on demand. */
	ATTEMPT_WAIT,
	ATTEMPT_END, /* without a request: it is done, or PURPOSE_ABANDON */
	ATTEMPT_SEND,
};

enum attempt_purpose : uint8_t {
	PURPOSE_EXECUTE,
	PURPOSE_STAGE,   /* Upload the data, but make nothing visible. */
	PURPOSE_PUBLISH, /* Make a staged upload visible. */
	PURPOSE_ABANDON, /* Only discard what earlier attempts have left. */
};

/* What the storage must have at the target.  The first that exists is used. */
enum attempt_condition : uint8_t {
	/* Another program's symbolic link stays in place of the one that is
	 * being moved.  So only the source is deleted, if it is still ours. */
	CONDITION_OWN_LINK,
	/* A caller has asked for a free name, as with O_EXCL, or for a version,
	 * as with an append. */
	CONDITION_EXPLICIT,
	/* The operation is *guarded*: the storage has refused an earlier change
	 * at this path, so it must not replace or delete any object. */
	CONDITION_NO_LOSS,
	/* The state that the check of a restored backup has just found. */
	CONDITION_ADMITTED,
	/* The usual one: the version that acached has last seen at the target,
	 * or no object if it has seen none.  It protects the objects of other
	 * writers, and also holds if nothing would be lost (wire/persist.h). */
	CONDITION_IMPLIED,
	/* There is none for write-through files, for new directories, for
	 * attribute changes, and if acached cannot know what the target has
	 * (core/namespace/conditions/seen.h). */
	CONDITION_NONE,
};

struct attempt {
	enum attempt_verdict verdict;
	enum attempt_wait reason; /* for ATTEMPT_WAIT */
	enum attempt_purpose purpose;
	enum attempt_condition condition;
	/* It is being abandoned, and has made nothing visible. */
	bool never_ran;
};

struct attempt attempt_decide(const struct attempt_facts *f);
