/*
 * The wire format of the Raft messages that masters exchange.
 *
 * A message is encoded as [type, version, term, fields]. Types, versions and
 * fields are those of libraft 0.22 (enum raft_message_type in raft.h), and
 * master/quorum/ converts between the two forms.  Add new fields only at the
 * end of a table.
 */

#pragma once

#include "wire/schema.h"

/* `type` is an enum raft_entry_type. */
#define LOG_ENTRY(F) \
	F(u64, term) \
	F(u32, type) \
	F(bytes, data)

SCHEMA_STRUCT(log_entry, LOG_ENTRY)
SCHEMA_ARRAY(log_entry)

#define APPEND_ENTRIES(F)      \
	F(u64, prev_log_index) \
	F(u64, prev_log_term)  \
	F(u64, leader_commit)  \
	F(log_entry_array, entries)

#define APPEND_ENTRIES_RESULT(F) \
	F(u64, rejected)         \
	F(u64, last_log_index)   \
	F(u32, features)         \
	F(u32, capacity)

#define REQUEST_VOTE(F)         \
	F(u64, candidate_id)    \
	F(u64, last_log_index)  \
	F(u64, last_log_term)   \
	F(bool, disrupt_leader) \
	F(bool, pre_vote)

#define REQUEST_VOTE_RESULT(F) \
	F(bool, vote_granted)  \
	F(bool, pre_vote)      \
	F(u32, features)       \
	F(u32, capacity)

/* `data` only identifies a checkpoint, which is transferred separately. */
#define INSTALL_SNAPSHOT(F)     \
	F(u64, last_index)      \
	F(u64, last_term)       \
	F(bytes, configuration) \
	F(u64, conf_index)      \
	F(bytes, data)

#define TIMEOUT_NOW(F)         \
	F(u64, last_log_index) \
	F(u64, last_log_term)

/* number, name, fields */
#define QUORUM_MESSAGES(M)                                 \
	M(1, append_entries, APPEND_ENTRIES)               \
	M(2, append_entries_result, APPEND_ENTRIES_RESULT) \
	M(3, request_vote, REQUEST_VOTE)                   \
	M(4, request_vote_result, REQUEST_VOTE_RESULT)     \
	M(5, install_snapshot, INSTALL_SNAPSHOT)           \
	M(6, timeout_now, TIMEOUT_NOW)

#define QUORUM_DECLARE(number, name, FIELDS) SCHEMA_STRUCT(name, FIELDS)
QUORUM_MESSAGES(QUORUM_DECLARE)
#undef QUORUM_DECLARE

enum quorum_type {
#define QUORUM_NUMBER(number, name, FIELDS) QUORUM_##name = (number),
	QUORUM_MESSAGES(QUORUM_NUMBER)
#undef QUORUM_NUMBER
};

struct quorum_message {
	enum quorum_type type; /* selects the member of the union */
	uint32_t version;
	uint64_t term;
	union {
#define QUORUM_MEMBER(number, name, FIELDS) struct name name;
		QUORUM_MESSAGES(QUORUM_MEMBER)
#undef QUORUM_MEMBER
	};
};

typedef struct quorum_message schema_quorum_message;
SCHEMA_KIND(quorum_message)
SCHEMA_MESSAGE(quorum_message)
