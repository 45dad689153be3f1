/*
 * The users of the faces over HTTP, and their delegation tokens: tables of
 * wire/messages.h.  All of these calls are for who holds the cluster key, and
 * -EACCES for others.
 */

#pragma once

#include "wire/schema.h"

#define USERS_MAX       1000
#define USER_NAME_MAX   64  /* bytes */
#define USER_KEY_MAX    128 /* bytes of an access key, and of a secret */
#define USER_GROUPS_MAX 32
#define USER_TOKENS_MAX 10000 /* that one user has at a time */
/* The numbers that the cluster gives out begin here: above those of accounts,
 * and below those that containers get. */
#define USER_FIRST_UID 70000

/* What secrets are sealed for (runtime/secret.h); the context is the name. */
#define USER_SEAL_PURPOSE "users"

/* What a user may do at all.  The permissions of files hold besides. */
enum user_rights {
	USER_READ = 1,  /* files, and what the web UI shows of the cluster */
	USER_WRITE = 2, /* make, change and remove files */
	USER_ADMIN = 4, /* load, free and pin; see logs and configuration */
	USER_ALL_RIGHTS = 7,
};

/* `groups`: further ones.  `sealed`: the secret of the access key.  `keyed_ms`:
 * when it got these two, in ms since 1970. */
#define USER_INFO(F)         \
	F(str, name)         \
	F(u32, uid)          \
	F(u32, gid)          \
	F(u32_array, groups) \
	F(u32, rights)       \
	F(str, access_key)   \
	F(bytes, sealed)     \
	F(u64, keyed_ms)

enum user_deed { USER_ADD = 1, USER_CHANGE, USER_REMOVE };

enum user_given {
	USER_GIVEN_UID = 1,
	USER_GIVEN_GID = 2,
	USER_GIVEN_GROUPS = 4,
	USER_GIVEN_RIGHTS = 8,
	USER_GIVEN_KEYS = 16, /* access_key, sealed */
};

/* All users in the order of their making, unless `change` is the `known` one;
 * it is another number after each change of them, and 0 before the first. */
#define USERS_REQUEST(F) F(u64, known)
#define USERS_REPLY(F)   F(u64, change) F(user_info_array, users)

/*
 * Does an enum user_deed.  `given`, by enum user_given, says what of `user`
 * counts besides its name.  A new user needs keys; without a uid it gets one
 * that no user has, and without a gid that number again.  New keys end the
 * user's tokens.  -EEXIST: the name is taken; -EADDRINUSE: the access key is;
 * -ENOENT: there is no such user; -EUSERS: there are USERS_MAX.  The reply has
 * the user as it is then, if it is there.
 */
#define SET_USER_REQUEST(F) \
	F(origin, origin)   \
	F(u32, deed)        \
	F(u32, given)       \
	F(user_info, user)
#define SET_USER_REPLY(F) F(user_info, user)

enum token_deed { TOKEN_ISSUE = 1, TOKEN_RENEW, TOKEN_CANCEL };

/*
 * Does an enum token_deed to the token `number` of a user; a new one gets a
 * number that none has had.  It lasts for `life_ms` from now on, by the clock
 * of the master, which is until `expires_ms`.  -ENOENT: there is no such user;
 * -EKEYEXPIRED: no such token, or no more; -EDQUOT: the user has
 * USER_TOKENS_MAX.
 */
#define SET_TOKEN_REQUEST(F) \
	F(origin, origin)    \
	F(u32, deed)         \
	F(str, user)         \
	F(u64, number)       \
	F(u64, life_ms)
#define SET_TOKEN_REPLY(F) F(u64, number) F(u64, expires_ms)

/* How long a token still lasts; 0: it is cancelled, has expired or never was.
 */
#define TOKEN_REQUEST(F) F(str, user) F(u64, number)
#define TOKEN_REPLY(F)   F(u64, left_ms)

/* Numbers 64 to 69. */
#define USER_CALLS(C)                                        \
	C(64, users, USERS_REQUEST, USERS_REPLY)             \
	C(65, set_user, SET_USER_REQUEST, SET_USER_REPLY)    \
	C(66, set_token, SET_TOKEN_REQUEST, SET_TOKEN_REPLY) \
	C(67, token, TOKEN_REQUEST, TOKEN_REPLY)

struct user_info;

/* What is wrong with the parts of a user that are `given`, as a sentence; NULL:
 * nothing. */
const char *user_fault(const struct user_info *u, uint32_t given);
