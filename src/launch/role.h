/*
 * A role: one child of the supervisor, or a process by itself.
 *
 * main.c gives each role its configuration and what the supervisor holds for
 * it; the role says `ready` once when it serves, and returns its exit status
 * after SIGTERM has drained it.
 */
#pragma once

#include <signal.h>

#include "runtime/config/config.h"

/* Exit statuses of a role besides 0 (drained) and 1 (failed: it is started
 * again, if it had been ready before). */
enum {
	/* fuse: reading /dev/fuse said ENODEV; nothing is mounted any more. */
	ROLE_EXIT_UNMOUNTED = 4
};

/* Makes a master, worker or fuse process exit quickly, because a successor will
 * continue its work: nothing is committed, persisted or unregistered. */
#define ROLE_RESTART_SIGNAL SIGUSR2

struct login;

struct role_env {
	const struct config *config;
	const char *state_dir; /* of all roles: DIR; a role's own is below it */
	const char *dir;       /* this role's own, locked: DIR/master, ... */
	const char *key_file;  /* cluster.key-file or DIR/cluster.key */
	/* Of a master or the api process, it has the cluster key. */
	struct login *login;
	/* master.addresses, else the token's, else the socket in DIR/master. */
	const char *const *masters;
	int ctl_fd;     /* to the supervisor; -1: none */
	bool bootstrap; /* master: a cluster is to begin, --bootstrap */
	bool alone;     /* master: all others are gone for good, --alone */
	/* master: a backup with which its cluster begins, or has begun,
	 * --restore; or NULL. */
	const char *restore;
	const char
		*ufs; /* master: the URI that the start mounts at /; or NULL */
	/* fuse: */
	int fuse_fd;     /* /dev/fuse, mounted by the supervisor */
	int memory_fd;   /* memfd that outlives the role */
	unsigned starts; /* how many children came before this one */
	const char *mountpoint;
	const char *path;    /* the subtree to show; "/" */
	const char *options; /* -o that mount(2) does not know: "xattr"; "" */
	bool writable;       /* the kernel has mounted it so */
	unsigned write_type; /* an enum write_type, by -o write_type */
	bool is_volume;      /* --volume; see managed.h */
	bool owned;          /* --owned; see private_mount.h */
};

/* The role serves.  `addresses`: "key=ADDRESS ..." for the `ready` line; they
 * are also kept in env->dir/address, a line each, for who looks for them. */
void role_ready(const struct role_env *env, const char *addresses);

/* Reads from signals_open().  Returns a signal that ends the role, or 0.  For
 * the phase, a stop outweighs a restart, in either order. */
int role_next_signal(int fd);

enum role_phase { ROLE_STARTING, ROLE_SERVING, ROLE_RESTARTING, ROLE_STOPPING };
/* Of the role in this process.  Any thread. */
enum role_phase role_phase(void);

/* _exit() for a role that has been signalled.  Calls the hook first, with which
 * a role without a supervisor executes its successor. */
[[noreturn]] void role_exit(int status);
void role_set_exit_hook(void (*hook)(void *owner), void *owner);

/* Before role_ready(): a sentence for who starts us, of what is missing and may
 * yet come. */
void role_warn(const struct role_env *env, const char *what);
/* Such a warning.  `last` is the last error of calling a master, if any. */
void role_warn_no_master(const struct role_env *env, const char *who,
			 const struct err *last);

/* After SIGTERM: the role is still persisting.  Whoever would kill it, the
 * supervisor or systemd, waits anew.  Call it every second or so. */
void role_delay_stop(const struct role_env *env);

/* Before role_ready(): audit_open() of runtime/report/audit.h, with its
 * warning. */
struct audit *role_open_audit(const struct role_env *env, const char *name);

/* Whether a call that no master answered failed for a reason that stays: our
 * key, cluster or version is not theirs.  Then err says what to do. */
bool role_is_refused(const struct role_env *env, int code, struct err *err);

/* The session of its leases (client/leases/leases.h).  The role's directory is
 * locked, so no other process under this kernel gets the same number.  Its
 * successor does, and no change waits for the lease of a process that was
 * killed. */
uint64_t role_lease_session(const struct role_env *env);

int master_main(const struct role_env *env);
int worker_main(const struct role_env *env);
int fuse_main(const struct role_env *env);

/* The CSI driver and its standby.  Each runs alone, and has no login. */
#define ROLE_CSI         "csi"
#define ROLE_CSI_STANDBY "csi-standby"
int csi_main(const struct role_env *env);
int csi_standby_main(const struct role_env *env);

/* No role of the command line: the child that a master or a worker gets beside
 * it if a gateway or the web UI is configured. */
#define ROLE_API "api"
int api_main(const struct role_env *env);

/* Nor is this: the child of a command with --stay that waits for its role. */
#define ROLE_IDLE "idle"
int worker_idle_main(const struct role_env *env);
