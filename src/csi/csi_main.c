/*
 * The main function of `acached --role=csi`.
 *
 * As root it serves the Identity, Node and Controller services.  As another
 * user it is only a controller.  It has no credential for the cluster: each
 * call brings the token that it acts with.  schema/csi.proto is our own subset
 * of CSI 1.11, and other methods are answered with `Unimplemented`.
 *
 * A volume is a bind mount of STATE/mountpoints/KEY/mnt.  KEY is a hash of the
 * token's secret, the path, its inode number and the mount options, so pods
 * with the same volume share a FUSE connection.  An ordinary supervisor and
 * fuse process, its *server*, serve each mountpoint (launch/managed.h).  The
 * driver and the standby both hold its /dev/fuse descriptor and memory file
 * (mountpoints/mirror.c), and mountpoints/plan.c says what each failure causes.
 *
 * On SIGTERM it deregisters, refuses new calls, waits briefly for those in
 * progress, and leaves the mountpoints to the standby.  Clients repeat the
 * calls that were cut off.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "csi/common/process.h"
#include "csi/controller/controller.h"
#include "csi/grpc/listener.h"
#include "csi/identity.h"
#include "csi/node/node.h"
#include "csi/registration.h"
#include "launch/process.h"
#include "runtime/network/this_host.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

enum { DRAIN_MS = 2000, DRAIN_POLL_MS = 10 };

static struct {
	struct csi_driver driver;
	char node_id[THIS_HOST_SIZE];
	bool serves_node;
	char *socket;
	struct grpc_listener *listener;
	struct csi_registration *registration; /* or NULL */
	struct timer drain;
	uint64_t drain_until_ms;
} csi;

static enum metric csi_call_metric(const char *method, bool ok)
{
#define ROW(name)                                                         \
	{                                                                 \
		#name, METRIC_csi_##name##_ok, METRIC_csi_##name##_failed \
	}
	static const struct {
		const char *method;
		enum metric ok, failed;
	} rows[] = {
		ROW(NodePublishVolume),
		ROW(NodeUnpublishVolume),
		ROW(NodeGetVolumeStats),
		ROW(CreateVolume),
		ROW(DeleteVolume),
		ROW(ControllerExpandVolume),
		ROW(other),
	};
#undef ROW
	size_t i = 0;

	while (i < ARRAY_SIZE(rows) - 1 && strcmp(rows[i].method, method) != 0)
		i++;
	return ok ? rows[i].ok : rows[i].failed;
}

static void csi_on_result(const char *path, enum grpc_code code,
			  const char *message)
{
	const char *slash = strrchr(path, '/');
	const char *method = slash ? slash + 1 : "unknown";

	metric_add(csi_call_metric(method, code == GRPC_OK), 1);
	if (code == GRPC_OK)
		log_debug("call answered", "method=%s", method);
	else
		log_warn("call failed", "method=%s code=%s why=%s", method,
			 grpc_code_name(code), message);
}

static int csi_check(struct err *err)
{
	const int rv = csi.serves_node ? csi_node_check(err) : 0;

	if (rv || !csi.registration)
		return rv;
	return csi_registration_check(csi.registration, err);
}

static void csi_list_volumes(struct volume_metrics *v)
{
	if (csi.serves_node)
		csi_node_list_volumes(v);
}

static void csi_on_drain_poll(struct timer *t)
{
	struct loop *loop = csi.driver.loop;

	if (!grpc_server_is_idle(csi.driver.grpc) &&
	    loop_now_ms(loop) < csi.drain_until_ms)
		loop_timer_start(loop, t, DRAIN_POLL_MS, csi_on_drain_poll);
	else if (csi.serves_node)
		csi_node_stop(csi_process_exit);
	else
		csi_process_exit();
}

static void csi_stop(void)
{
	if (csi.registration)
		csi_registration_stop(csi.registration);
	grpc_listener_close(csi.listener);
	grpc_server_drain(csi.driver.grpc);
	csi.drain_until_ms = loop_now_ms(csi.driver.loop) + DRAIN_MS;
	csi_on_drain_poll(&csi.drain);
}

static int csi_check_config(const struct config *c, struct err *err)
{
	if (!c->master_addresses[0])
		return err_set(err, -EINVAL,
			       "the csi role needs the masters' addresses; "
			       "pass --master, or set master.addresses");
	if (c->csi_registration_dir[0] && !csi.serves_node)
		return err_set(err, -EPERM,
			       "a driver that registers with the kubelet "
			       "mounts volumes, and must run as root; for a "
			       "controller, unset csi.registration-dir");
	return 0;
}

static int csi_listen(const struct role_env *env, struct err *err)
{
	const struct config *c = env->config;
	char *dir;
	int rv;

	csi.socket = c->csi_socket[0]
			     ? mem_str(c->csi_socket)
			     : mem_printf("%s/csi.sock", env->state_dir);
	dir = mem_strn(csi.socket,
		       (size_t)(strrchr(csi.socket, '/') - csi.socket) + 1);
	rv = process_make_dir(dir, 0750, err);
	free(dir);
	if (rv == 0)
		rv = grpc_listener_open(&csi.listener, csi.driver.grpc,
					csi.socket, NULL, NULL, err);
	if (rv)
		return err_wrap(err, rv, "csi.socket");
	if (!c->csi_registration_dir[0])
		return 0;
	return csi_registration_start(&csi.registration, &csi.driver,
				      c->csi_registration_dir, csi.socket, err);
}

int csi_main(const struct role_env *env)
{
	static const struct csi_process_hooks hooks = { csi_check, csi_stop,
							csi_list_volumes };
	struct csi_driver *d = &csi.driver;
	struct err err = { 0 };

	csi.serves_node = geteuid() == 0;
	if (csi_check_config(env->config, &err))
		csi_process_fail(&err);
	d->env = env;
	d->name = env->config->csi_driver_name;
	this_host_name(env->config, csi.node_id);
	d->node_id = csi.node_id;
	d->loop = csi_process_start(env, &hooks);
	d->grpc = grpc_server_new(d->loop, csi_on_result);
	/* The Node service is last, because it takes the mountpoints back from
	 * the standby, and a failure after that would interrupt them again. */
	if (csi_identity_start(d, &err) || csi_controller_start(d, &err) ||
	    csi_listen(env, &err) ||
	    (csi.serves_node && csi_node_start(d, &err)))
		csi_process_fail(&err);
	csi_process_run(mem_printf("csi.socket=%s", csi.socket));
}
