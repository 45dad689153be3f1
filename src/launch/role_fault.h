/*
 * A fault that keeps a running role from its cluster, so that the leader cannot
 * report it.  The role keeps its text in a file in its own directory, and
 * `acached status` shows it.  The functions block.
 */
#pragma once

/* Sets the fault, or clears it if `text` is NULL.  A failure is ignored, so log
 * the fault too. */
void role_fault_set(const char *dir, const char *text);
/* Returns NULL if there is none.  The caller frees the result. */
char *role_fault_get(const char *dir);
