/*
 * The main function of `acached --role=csi-standby`, which holds the CSI
 * driver's mountpoints, and serves them while no driver does.
 */
#include "csi/common/process.h"
#include "csi/mountpoints/mountpoints.h"

static struct csi_mountpoints *mountpoints;

static int csi_standby_check(struct err *err)
{
	return csi_mountpoints_check(mountpoints, err);
}

static void csi_standby_on_left(void *)
{
	csi_process_exit();
}

static void csi_standby_stop(void)
{
	csi_mountpoints_leave(mountpoints, csi_standby_on_left, NULL);
}

int csi_standby_main(const struct role_env *env)
{
	static const struct csi_process_hooks hooks = {
		.check = csi_standby_check, .stop = csi_standby_stop
	};
	struct loop *loop = csi_process_start(env, &hooks);
	struct err err = { 0 };

	if (csi_mountpoints_new(&mountpoints, loop, CSI_STANDBY, env->config,
				env->state_dir, &err))
		csi_process_fail(&err);
	csi_process_run("");
}
