/*
 * Calls to the master of master_fixture.h by principals that the test makes.
 *
 * The program is linked with --wrap=rpc_call_principal.  So each call passes
 * wire/call_access.h as an administrator's, and only the guard checks it.  The
 * bucket is mounted writable at /m.
 */
#pragma once

#include "master_fixture.h"

#include <errno.h>
#include <sys/stat.h>

/* A request may give its first fields in order, and leave the others 0. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

struct actor {
	struct principal principal;
	schema_bytes paths[4];
	uint32_t group;
	struct rpc_identity identity;
	struct rpc_client *client;
};

/* A call, and a deep copy of its answer. */
struct answer {
	struct rpc_pending pending;
	bool done;
	int code;
	char bytes[1 << 16]; /* the encoded reply, or the error's text */
	size_t len;
	union {
#define ANSWER_REPLY(number, name, req, rep) struct name##_reply name;
		LEADER_CALLS(ANSWER_REPLY)
#undef ANSWER_REPLY
	} reply;
};

extern struct actor *admin;
extern struct answer last; /* of CALL() */

int access_setup(void **state);
int access_teardown(void **state);
#define TEST_ACCESS(fn) \
	cmocka_unit_test_setup_teardown(fn, access_setup, access_teardown)

/* A client with its own token.  `second` may be NULL. */
struct actor *scoped(const char *first, const char *second);
/* A program on a host that may access everything.  Its gid is its uid. */
struct actor *local(uint32_t uid);
/* Adds an account. */
struct actor *user(const char *name, uint32_t uid, uint32_t rights);

void call_start(struct actor *a, struct answer *out,
		const struct rpc_method *method, const void *request);
int call_wait(struct answer *answer);

#define START(actor, answer, name, ...)                    \
	call_start(actor, answer, RPC_MASTER_METHOD(name), \
		   &(struct name##_request){ __VA_ARGS__ })
#define CALL(actor, name, ...) \
	(START(actor, &last, name, __VA_ARGS__), call_wait(&last))
#define ORIGIN_NEXT .origin = { 9, ++f.sequence }

#define assert_ok(call)                                            \
	do {                                                       \
		const int code_ = (call);                          \
		if (code_)                                         \
			fail_msg("%s; the last answer was \"%s\"", \
				 err_text(code_), last.bytes);     \
	} while (0)

struct path_at at(const char *path);
/* These are done by the administrator. */
uint64_t id_of(const char *path); /* 0: it does not exist */
struct attr attr_at(const char *path);
uint64_t make(const char *path, uint32_t mode, uint32_t uid);
/* Commits 10 bytes, and returns the version. */
uint64_t write_file(uint64_t ino);

int create_as(struct actor *a, const char *path, uint32_t mode);
int rename_as(struct actor *a, const char *from, const char *to);
int remove_as(struct actor *a, const char *path, enum remove_what what);
int chmod_as(struct actor *a, const char *path, uint32_t mode);
int stat_as(struct actor *a, const char *path);
/* The names, separated by spaces; or the text of the error. */
const char *list_as(struct actor *a, const char *path);
/* 0 with a valid ticket, -EACCES if it is denied, else -ESTALE. */
int ticket_as(struct actor *a, enum ticket_right right, uint64_t id);
/* The ticket that a worker would accept. */
uint64_t ticket_for(struct actor *a, enum ticket_right right, uint64_t id);

/* Whether the last answer has these bytes anywhere. */
bool last_has(const char *text);
void restart_master(void);
