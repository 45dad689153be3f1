/*
 * Finds the secret with which this process authenticates: the cluster key, a
 * join token or a user's keys.  Every role, command and library handle gets its
 * credential from login_open().
 *
 * Only local files are read.  cluster/agent.c then obtains and renews the
 * certificate, and keeps the trust state current.
 */
#pragma once

#include "runtime/config/config.h"
#include "security/credential.h"

#define LOGIN_TOKEN_ENV      "ACACHED_TOKEN"
#define LOGIN_ACCESS_KEY_ENV "ACACHED_ACCESS_KEY"
#define LOGIN_SECRET_KEY_ENV "ACACHED_SECRET_KEY"

enum login_kind {
	LOGIN_CLUSTER_KEY,
	LOGIN_TOKEN,
	LOGIN_USER,
	LOGIN_MOUNTPOINT, /* see local_login.h */
};

/* What the process is, which decides the secrets that it can use. */
enum login_use {
	LOGIN_FOR_PROGRAM,    /* a command or the library: any */
	LOGIN_FOR_MOUNTPOINT, /* any */
	LOGIN_FOR_WORKER,     /* the cluster key or a token */
	LOGIN_FOR_ADMIN,      /* only the cluster key */
};

/* Secrets that the user has passed to this process.  Each may be NULL. */
struct login_secrets {
	const char *token, *token_file;
	const char *access_key, *secret_key;
};

struct login_options {
	enum login_use use;
	struct login_secrets given;
	const struct config *config; /* NULL: the defaults */
	const char *key_file;        /* of the cluster key; NULL: unknown */
	bool create_key;             /* if it is needed and does not exist */
	/* A role's directory, in which its credential survives a restart. */
	const char *dir;
	const char *mountpoint; /* for LOGIN_FOR_MOUNTPOINT */
};

struct login {
	enum login_kind kind;
	enum login_use use;
	struct credential *credential;
	const uint8_t *key; /* the cluster key, or NULL */
	/* Proves the token or the user's keys.  NULL for the cluster key, and
	 * if the token is gone and only the stored credential is left. */
	struct credential *psk;
	char *masters;       /* from a token or mountpoint; or NULL */
	uint8_t cluster[16]; /* from a token, or zero */
	char *source;        /* for messages, such as "the token in FILE" */
	char *name;          /* of this process, such as "worker on HOST" */
	char *token_file;    /* that has the token, or NULL */
	char *file;          /* where the credential is stored, or NULL */
	/* A role uses its token directly, as a program does, and creates no
	 * identity.  The caller may set it. */
	bool transient;
	/* For LOGIN_MOUNTPOINT: the mountpoint, and local_login_account(). */
	char *point;
	uint64_t account;
	char *host;        /* that mountpoint's host.name, or NULL */
	bool is_read_only; /* that mountpoint, for all programs */

	/* private */
	uint64_t fingerprint; /* of the secret that `file` belongs to */
	uint8_t key_bytes[SECRET_KEY_LEN];
};

/*
 * Uses the secret from the most specific place: o->given or --set, then the
 * environment, then the configuration file.  In one place, a token wins over a
 * user's keys, and those win over the cluster key.  But a program that can read
 * the cluster key ignores the other secrets of the configuration file, which
 * are for the host's roles.
 *
 * A role that has joined with a token no longer needs it.
 *
 * Returns -ENOKEY if there is no secret.  On failure, *kind says which one was
 * tried; `kind` may be NULL.  `err` never contains a secret.
 */
int login_open(struct login **out, const struct login_options *o,
	       enum login_kind *kind, struct err *err) MUST_CHECK;
/* For a command that acts as the role in `dir`, with the certificate that the
 * role has stored.  It never writes there.  Returns NULL if there is none, as
 * for a role with the cluster key. */
struct login *login_borrow(const char *dir);
void login_free(struct login *l); /* accepts NULL */

/* Writes the credential to l->file, durably.  It blocks. */
int login_store(const struct login *l, struct err *err) MUST_CHECK;

struct user_keys {
	char access_key[USER_KEY_MAX + 1], secret[USER_KEY_MAX + 1];
	unsigned comment_line; /* where a key seems to end in a comment, or 0 */
};

/* Reads what `admin user add` prints, or an AWS profile.  A key that the file
 * lacks is empty. */
int login_read_user_keys(struct user_keys *out, const char *file,
			 struct err *err) MUST_CHECK;
