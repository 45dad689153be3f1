/*
 * Removes stray characters from the values of environment variables.
 *
 * Such values often come from files.  A Kubernetes secret created with echo
 * ends in a newline, and docker --env-file keeps quotes and carriage returns.
 */
#pragma once

/* Strips surrounding whitespace and quotes from ACACHED_* and from the
 * storages' variables, such as AWS_*.  Call it once, before any thread is
 * started. */
void environment_clean(void);
