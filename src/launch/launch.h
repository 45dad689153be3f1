/*
 * The state of one `acached --role=...` command, and the functions that start.c
 * shares with handover/.  Private to launch/.
 */
#pragma once

#include "launch/command.h"
#include "launch/fuse_mount.h"
#include "launch/supervisor.h"
#include "runtime/config/config.h"

/* The descriptors of a child after SUPERVISOR_CTL_FD. */
enum {
	LOCK_FD = SUPERVISOR_CTL_FD + 1,
	FUSE_FD,
	MEMORY_FD,
	OPTIONS_FD = LOCK_FD /* of the command that mounts */
};

/* A binary and a copy of the configuration file that it was started with. */
struct release {
	char *path;     /* of the binary, with symbolic links unresolved */
	int program_fd; /* the file that `path` named; -1: our own binary */
	int config_fd;
	bool wants_api; /* Its configuration has a gateway or the web UI. */
};

/* The numbers are part of the handover state. */
enum handover_step {
	HANDOVER_NONE,
	HANDOVER_RESTART, /* `next` has passed the dry run. */
	HANDOVER_REPORT,  /* A restart is complete, except for its reply. */
	HANDOVER_GIVE,    /* The peer has accepted our state. */
	HANDOVER_TAKE,    /* We have accepted the peer's state. */
	HANDOVER_GIVEN,   /* The peer runs our roles. */
};

struct handover {
	enum handover_step step;
	int listen_fd, peer_fd; /* or -1 */
	struct release current, next;
	bool stays; /* For HANDOVER_GIVEN: wait to get the role back. */
	/* For HANDOVER_REPORT: the release that was replaced. */
	char *old_release;
	unsigned old_version;
};

struct launch {
	const struct command *c;
	struct config config;
	char *state_dir, *key_file;
	config_list masters;
	int locks[COMMAND_MAX_ROLES];
	int api_lock;  /* -1: this command runs no gateway or web UI */
	int home_lock; /* or -1 */
	struct fuse_mount mount;
	bool detached;   /* No later start can take the mountpoint over. */
	bool taken_over; /* The mountpoint came from systemd's store. */
	int memory_fd, options_fd, abort_fd;

	/* The roles in order, then the api process.  The command that mounts
	 * --ufs follows the master, except after a handover. */
	struct supervised children[SUPERVISOR_CHILDREN];
	unsigned n_children;
	struct handover handover;
};

/* Sets state_dir, key_file and masters from the configuration. */
void launch_set_paths(struct launch *l);
/* The caller frees the path. */
char *launch_role_dir(const struct launch *l, const char *role);
char *launch_log_file(const struct launch *l, const char *name);
/* Locks the directories of the roles, or fails with -EBUSY. */
int launch_take_state(struct launch *l, struct err *err) MUST_CHECK;
bool launch_wants_api(const struct launch *l);
/* Leaves l->api_lock at -1 if another command runs the gateways. */
int launch_lock_api(struct launch *l, struct err *err) MUST_CHECK;

/* ---- shared_home.c ---- */

/* Changes the default state directory if another host has it.  Other starts
 * wait until launch_unlock_home(), which must follow launch_take_state(). */
int launch_choose_home(struct launch *l, struct err *err) MUST_CHECK;
void launch_unlock_home(struct launch *l);
/* Names this host in a role's locked folder, if other hosts may see it. */
void launch_mark_folder(const struct launch *l, const char *folder);
/* Puts a new default cache on a local disk, and warns of caches elsewhere. */
int launch_place_cache(const struct launch *l, struct err *err) MUST_CHECK;

/* ---- logins.c ---- */

struct login;

/* Keeps the secret files that can be read only once, such as pipes.  Call it
 * before descriptors are closed. */
void launch_read_secrets(const struct command *c);
/* Checks that each role has a secret that it can use.  Creates the cluster key
 * of a new cluster. */
int launch_check_key(const struct launch *l, struct err *err) MUST_CHECK;
/* Takes the masters' addresses from the token, unless some are configured. */
void launch_find_masters(struct launch *l);
/* Prepares the environment, so that children find the same secrets. */
void launch_export_secrets(const struct launch *l);
/* Opens the login of the role that this process runs. */
int launch_login(struct launch *l, const char *role, struct login **out,
		 struct err *err) MUST_CHECK;

/* ---- plan.c ---- */

/* Fills l->children.  `continues`: the roles have run before a handover. */
void launch_plan(struct launch *l, bool continues);
void launch_free_plan(struct launch *l);

/* Which binary and configuration a child starts with. */
enum launch_variant {
	LAUNCH_USUAL,     /* our binary, and the configuration file */
	LAUNCH_CANDIDATE, /* the binary of handover.next, and that file */
	LAUNCH_FALLBACK,  /* our binary, and the copy in handover.current */
};

/* Sets the program, arguments and descriptors of a role's or the api process's
 * next starts. */
void launch_prepare_child(const struct launch *l, struct supervised *child,
			  enum launch_variant variant);
