/*
 * `acached __account`: the steps that need root when masters and workers run
 * under the service account.  The systemd units and the package scripts call
 * it; it is not a public command.
 *
 *   prepare master|worker   Gives the account the role's state, cache
 *                           directories and key files.  Does nothing unless
 *                           $USER, which systemd sets, is the account.
 *   state-dir               Prints the state directory of the services.
 *   cache-dirs              Prints their cache directories, one per line.
 */
#pragma once

#define ACCOUNT_NAME "acached"
/* The default state directory of root and of the account. */
#define ACCOUNT_STATE_DIR "/var/lib/acached"

/* `argv` starts after "__account".  Returns the exit status. */
int account_main(int argc, char **argv);
