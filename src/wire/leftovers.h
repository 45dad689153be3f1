/* How `acached run` has the writes of an interrupted run checked. */
#pragma once

/*
 * A step of the `reset` call that is never journalled.  It compares the
 * unpersisted changes with the storages (master/leftovers/leftovers.h).  Repeat
 * it until the reply is `done`, and start no worker before that.
 *
 * -ESTALE: changes were set aside, and the master must be restarted.  After any
 * other error, the next call begins again.
 */
#define RESET_COMPARE_LEFTOVERS 100

/* Another such step, which must come first.  It makes the master read which
 * mounts are adopted (launch/run_hints.h).  It fails with REPLICAS_ABSENT if an
 * unpersisted file has no replica on the nodes of this run.  The message then
 * names the hosts. */
#define RESET_CHECK_REPLICAS 110
#define REPLICAS_ABSENT      (-ENOMEDIUM)

/* Another one.  The reply is `done` if write-back has nothing to do until a
 * lost worker returns. */
#define RESET_CHECK_STUCK 111

/* Another one.  The reply is `done` if no mount has an unpersisted change. */
#define RESET_CHECK_PERSISTED 112

/* Another one, for a job that has ended and is persisted.  No draft is retained
 * for readers any more, so that all can become cached files at once. */
#define RESET_RELEASE_DRAFTS 120

/* As `next` of a job's `file` call, this asks for no following files.  Each of
 * `others` then has a version only if the storage has confirmed it for the
 * bytes that the job has saved (master/leftovers/confirmed.h).  A file's
 * further hard links follow it, with the same id. */
#define FILE_ONLY_CONFIRMED (UINT32_C(1) << 31)
