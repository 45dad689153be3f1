#include "csi/common/process.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "http/admin.h"
#include "launch/signals.h"
#include "rpc/server.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/watch.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

static struct {
	const struct role_env *env;
	const struct csi_process_hooks *hooks;
	struct loop *loop;
	struct watch *signals;
	struct http_admin admin;
	struct rpc_server *commands;
} process;

void csi_process_exit(void)
{
	log_info("stopped", "pid=%d", (int)getpid());
	_exit(EXIT_SUCCESS);
}

void csi_process_fail(const struct err *err)
{
	log_error("cannot start", "why=%s", err->msg);
	_exit(EXIT_FAILURE);
}

/* Further signals stay blocked: an early exit could break the mountpoints. */
static void csi_process_on_signal(void *, int fd, unsigned)
{
	const int number = role_next_signal(fd);

	if (!number)
		return;
	watch_set(process.signals, 0);
	log_info("stopping", "signal=%d", number);
	process.hooks->stop();
}

static int csi_process_watch_signals(struct err *err)
{
	const int fd = signals_open(0);

	if (fd < 0)
		return err_set(err, -errno, "signalfd: %m");
	process.signals =
		watch_new(process.loop, fd, csi_process_on_signal, NULL);
	watch_set(process.signals, WATCH_READ);
	return 0;
}

static int csi_process_health(void *, struct err *err)
{
	if (role_phase() == ROLE_STOPPING)
		return err_set(err, -ESHUTDOWN, "the process is stopping");
	return process.hooks->check(err);
}

static enum http_state csi_process_state(void *, struct err *why)
{
	if (role_phase() == ROLE_STOPPING)
		return HTTP_DRAINING;
	return process.hooks->check(why) ? HTTP_UNREADY : HTTP_READY;
}

/* For `acached status`, `admin doctor` and `admin collect`. */
static void csi_process_listen_for_commands(void)
{
	static const struct rpc_service service = { .name = "CSI driver" };
	static const struct rpc_identity identity = { .role = RPC_FUSE };
	char *address = mem_printf("unix:%s/sock", process.env->dir);
	struct err err = { 0 };

	process.commands = rpc_server_new(process.loop, &service, &identity);
	if (rpc_server_listen(process.commands, address, NULL, &err))
		log_warn("cannot listen for commands", "why=\"%s\"", err.msg);
	free(address);
}

struct loop *csi_process_start(const struct role_env *env,
			       const struct csi_process_hooks *hooks)
{
	struct err err = { 0 };

	process.env = env;
	process.hooks = hooks;
	process.loop = loop_uv_new();
	if (csi_process_watch_signals(&err))
		csi_process_fail(&err);
	transport_real_init(process.loop);
	csi_process_listen_for_commands();
	if (hooks->list_volumes)
		volume_metrics_init(&process.admin, process.loop,
				    hooks->list_volumes);
	process.admin.health = csi_process_health;
	process.admin.state = csi_process_state;
	process.admin.tls =
		(struct http_tls_options){ env->config, "csi.http", false };
	if (http_admin_start(&process.admin, process.loop,
			     env->config->csi_http, &err))
		csi_process_fail(&err);
	return process.loop;
}

void csi_process_run(const char *addresses)
{
	const struct http *http = process.admin.http;
	char *all = http ? mem_printf("%s%scsi.http=%s", addresses,
				      *addresses ? " " : "", http_address(http))
			 : mem_str(addresses);

	role_ready(process.env, all);
	free(all);
	loop_uv_run(process.loop);
	_exit(EXIT_FAILURE);
}
