/*
 * Keeps a process's credential current (security/login.h): obtains and renews
 * its certificate, follows the leader's trust state, and stores both.
 *
 * The agent belongs to a struct cluster, and runs on its loop.  It is private
 * to cluster/.  A process has one agent for each login.
 */
#pragma once

#include "base/err.h"

struct agent;
struct cluster;
struct login;

struct agent *agent_new(struct cluster *c, struct login *login);
/* Call before the cluster's calls are cancelled. */
void agent_stop(struct agent *a);
/* Call once the cluster's owner has been released by all its holders. */
void agent_free(struct agent *a);

/* Whether a call may be sent.  Returns 0, -EAGAIN while it should wait for a
 * certificate, or -EACCES if the masters refuse the credential.  The agent
 * calls cluster_retry_all() when that changes. */
int agent_admit(const struct agent *a, bool to_master,
		struct err *err) MUST_CHECK;
/* Reports that a master has refused a connection.  Returns true if the call
 * should be retried, because the agent will enroll again or explain why not. */
bool agent_note_refusal(struct agent *a, int code);
/* Reports that a leader was found. */
void agent_note_leader(struct agent *a);
