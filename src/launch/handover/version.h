/*
 * The version of the state that one build of acached hands to another.
 *
 * It covers everything that both builds must agree on: the messages of
 * message.h, the arguments, descriptors, signals and packets of a supervisor's
 * children, and the layout of a mountpoint's memory file.  Increase it when one
 * of these changes so that the previous build would misread it.
 *
 * A build that accepts an older version must leave the inherited state readable
 * for that version until the handover is complete, because the old build
 * resumes from that state if any role fails.
 */
#pragma once

#include "base/err.h"

/* The version that this build writes. */
unsigned handover_version(void);

/* Returns -EPROTO if this build cannot take over state of that version. */
int handover_version_check(unsigned version, struct err *err) MUST_CHECK;
