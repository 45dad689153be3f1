/*
 * The name by which processes recognize that they run on the same host, and
 * under which reports show it: host.name, or else the system's host name.
 *
 * It need not resolve, so it is not for addresses, certificates or Kerberos.
 */
#pragma once

struct config;

#define THIS_HOST_SIZE 256

/* `config` may be NULL. */
void this_host_name(const struct config *config, char out[THIS_HOST_SIZE]);

/* The same for a command or the library.  `config_file` is as for
 * config_load().  A configuration that cannot be loaded is ignored. */
void this_host_load_name(const char *config_file, char out[THIS_HOST_SIZE]);
