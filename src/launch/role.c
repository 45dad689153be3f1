#include "launch/role.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "launch/process.h"
#include "launch/service.h"
#include "launch/signals.h"
#include "runtime/network/this_host.h"
#include "runtime/report/audit.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/proc.h"
#include "security/login.h"

#define LOG_MODULE "role"
#include "runtime/report/log.h"
#include "runtime/report/log_writer.h"

static _Atomic enum role_phase phase;
static void (*exit_hook)(void *owner);
static void *exit_hook_owner;

int role_next_signal(int fd)
{
	const int number = signals_next(fd);

	if (!number || number == SIGHUP)
		return 0;
	if (number != ROLE_RESTART_SIGNAL)
		phase = ROLE_STOPPING;
	else if (phase != ROLE_STOPPING)
		phase = ROLE_RESTARTING;
	return number;
}

enum role_phase role_phase(void)
{
	return phase;
}

void role_set_exit_hook(void (*hook)(void *owner), void *owner)
{
	exit_hook = hook;
	exit_hook_owner = owner;
}

void role_exit(int status)
{
	if (exit_hook)
		exit_hook(exit_hook_owner);
	log_drain();
	_exit(status);
}

/* DIR/address, whole or not at all: a line for each "key=ADDRESS". */
static void keep_addresses(const char *dir, const char *addresses)
{
	char *file = mem_printf("%s/address", dir);
	char *fresh = mem_printf("%s.new", file);
	const int fd =
		open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	FILE *f = fd < 0 ? NULL : fdopen(fd, "w");
	const char *p;

	for (p = addresses; f && *p; p++)
		fputc(*p == ' ' ? '\n' : *p, f);
	if (f)
		fputc('\n', f);
	if (!f || fclose(f) != 0 || rename(fresh, file) < 0)
		log_warn("cannot write the address file", "file=%s why=%s",
			 file, err_text(-errno));
	free(fresh);
	free(file);
}

void role_warn(const struct role_env *env, const char *what)
{
	char *packet;

	if (env->ctl_fd < 0) {
		process_warn(what);
		return;
	}
	packet = mem_printf("W%s", what);
	if (send(env->ctl_fd, packet, strlen(packet), MSG_NOSIGNAL) < 0)
		log_warn("cannot notify the supervisor", "why=%s",
			 err_text(-errno));
	free(packet);
}

void role_warn_no_master(const struct role_env *env, const char *who,
			 const struct err *last)
{
	char *what = mem_printf(
		"no master answers yet, the %s keeps retrying: %s%sif the "
		"master runs, a firewall may block it: open the port of "
		"master.listen",
		who, last->msg, last->msg[0] ? "; " : "");

	role_warn(env, what);
	free(what);
}

void role_delay_stop(const struct role_env *env)
{
	if (env->ctl_fd < 0)
		service_extend_timeout();
	else
		(void)send(env->ctl_fd, "D", 1, MSG_NOSIGNAL | MSG_DONTWAIT);
}

struct audit *role_open_audit(const struct role_env *env, const char *name)
{
	struct err warning = { 0 };
	struct audit *a =
		audit_open(env->config, env->state_dir, name, &warning);

	if (warning.code)
		role_warn(env, warning.msg);
	return a;
}

bool role_is_refused(const struct role_env *env, int code, struct err *err)
{
	char *why;

	if (code != -EACCES && code != -EPROTO)
		return false;
	if (code == -EACCES && env->login->key) {
		why = mem_str(err->msg);
		err_set(err, code,
			"%s; %s must be a copy of the master's cluster.key",
			why, env->key_file);
		free(why);
	}
	return true;
}

void role_ready(const struct role_env *env, const char *addresses)
{
	char *packet;

	if (phase == ROLE_STARTING)
		phase = ROLE_SERVING;
	keep_addresses(env->dir, addresses);
	log_info("serving", "addresses=\"%s\"", addresses);
	if (env->ctl_fd < 0) {
		process_ready(addresses);
		return;
	}
	packet = mem_printf("R%s", addresses);
	if (send(env->ctl_fd, packet, strlen(packet), MSG_NOSIGNAL) < 0)
		log_warn("cannot notify the supervisor", "why=%s",
			 err_text(-errno));
	free(packet);
}

uint64_t role_lease_session(const struct role_env *env)
{
	struct {
		char boot[PROC_BOOT_ID_SIZE];
		/* Machines that were cloned while they ran share a boot ID. */
		char host[THIS_HOST_SIZE];
		uint64_t device, inode;
	} of = { 0 };
	struct stat st;

	this_host_name(env->config, of.host);
	if (proc_boot_id(of.boot) && stat(env->dir, &st) == 0) {
		/* Earlier releases hash the newline too. */
		of.boot[strlen(of.boot)] = '\n';
		of.device = st.st_dev;
		of.inode = st.st_ino;
	} else {
		secret_random(&of, sizeof(of));
	}
	return XXH3_64bits(&of, sizeof(of)) | 1;
}
