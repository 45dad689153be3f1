/*
 * The main function of `acached --role=csi-standby`.
 */
#include "csi/common/process.h"

static int csi_standby_check(struct err *err ATTR_UNUSED)
{
	return 0;
}

int csi_standby_main(const struct role_env *env)
{
	static const struct csi_process_hooks hooks = { csi_standby_check,
							csi_process_exit };

	csi_process_start(env, &hooks);
	csi_process_run("");
}
