/* Answers the probes on worker.http while another process runs the worker
 * (launch/handover/stay.c).  Its parent kills it. */

#include <errno.h>
#include <stdlib.h>

#include "http/admin.h"
#include "launch/role.h"
#include "runtime/loop/loop_uv.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

static int idle_health(void *, struct err *err)
{
	return err_set(err, -EBUSY, "another process runs the worker");
}

int worker_idle_main(const struct role_env *env)
{
	struct http_admin admin = {
		.health = idle_health,
		.tls = { env->config, "worker.http", true },
	};
	struct loop *loop = loop_uv_new();
	struct err err;

	if (http_admin_start(&admin, loop, env->config->worker_http, &err))
		log_warn("cannot serve health probes on worker.http",
			 "error=\"%s\"", err.msg);
	else
		loop_uv_run(loop);
	return EXIT_FAILURE;
}
