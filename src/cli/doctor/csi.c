/* The `csi` check of `admin doctor`, for the state directory of a CSI driver.
 */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "launch/node.h"
#include "launch/role.h"
#include "runtime/loop/timeout.h"

#define TIMEOUT_MS timeout_scaled(3000)

static bool doctor_csi_responds(struct cli *cli, const struct node_role *r)
{
	char *address = mem_printf("unix:%s/sock", r->folder);
	const int rv = cli_call_at(cli, address, TIMEOUT_MS, client_metrics(),
				   NULL, NULL);

	free(address);
	return rv == 0;
}

void doctor_csi(struct cli *cli, struct finding *f)
{
	static const char fix[] = "check the events and the log of its pod";
	char *dir = cli_state_dir(cli);
	bool driver = false, standby = false;
	struct local_node n;
	const int rv = node_read_all(&n, dir, NULL);
	unsigned volumes = 0;

	for (size_t i = 0; i < n.n && !rv; i++) {
		const struct node_role *r = &n.roles[i];

		if (strcmp(r->name, ROLE_CSI) == 0)
			driver = doctor_csi_responds(cli, r);
		else if (strcmp(r->name, ROLE_CSI_STANDBY) == 0)
			standby = doctor_csi_responds(cli, r);
		else
			volumes += r->csi;
	}
	if (!rv && node_has_csi(&n) && !driver)
		FOUND(f, BAD, fix,
		      "no CSI driver responds, so pods with volumes cannot "
		      "start or be deleted");
	else if (volumes && !standby)
		FOUND(f, WARN, fix,
		      "no standby responds, so %u mountpoints break if the CSI "
		      "driver exits",
		      volumes);
	else if (driver)
		FOUND(f, GOOD, NULL,
		      "the CSI driver %s, and has %u mountpoints",
		      standby ? "responds, as does its standby" : "responds",
		      volumes);
	node_close(&n);
	free(dir);
}
