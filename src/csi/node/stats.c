/*
 * Serves NodeGetVolumeStats, with what statfs(2) says of the volume.
 *
 * A volume that fails or does not answer has an abnormal condition and no
 * usage.  Zeros would look like a full volume.  The kubelet ignores the
 * condition unless an alpha feature is on, so the cause also goes to the log,
 * and to the program that the chart names, which creates an event of the pod.
 */
#include <errno.h>
#include <stdckdint.h>
#include <stdlib.h>

#include "base/mem.h"
#include "csi/node/service.h"
#include "csi/node/target.h"
#include "launch/spawn.h"
#include "runtime/loop/timeout.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

#define PROBE_MS timeout_scaled(5000)

struct stats {
	struct node_service *service;
	struct grpc_call *call;
	char *path;
	struct target found;
	struct task task;
	struct probe probe;
	struct err err;
};

static void stats_free(struct stats *s)
{
	free(s->path);
	free(s);
}

static void stats_fail_not_found(struct stats *s)
{
	grpc_fail(s->call, GRPC_NOT_FOUND, "no volume is published at %s",
		  s->path);
	stats_free(s);
}

static int64_t stats_amount(uint64_t count, uint64_t unit)
{
	int64_t amount;

	return ckd_mul(&amount, count, unit) ? INT64_MAX : amount;
}

static Csi__VolumeUsage stats_usage(Csi__VolumeUsage__Unit unit, uint64_t size,
				    uint64_t total, uint64_t unused,
				    uint64_t available)
{
	Csi__VolumeUsage usage = CSI__VOLUME_USAGE__INIT;

	usage.unit = unit;
	usage.total = stats_amount(total, size);
	usage.used = stats_amount(total > unused ? total - unused : 0, size);
	usage.available = stats_amount(available, size);
	return usage;
}

static void stats_explain(int code, struct err *err)
{
	if (probe_is_disconnected(code))
		err_set(err, code,
			"the volume has lost its FUSE connection, because the "
			"driver and its standby were down together: recreate "
			"the pod");
	else if (code == -ETIMEDOUT)
		err_set(err, code,
			"the volume did not answer within %d s: check that the "
			"masters are up, and that this node reaches them",
			PROBE_MS / 1000);
	else if (code == -EACCES)
		err_set(err, code,
			"the cluster refuses the volume's credential: put a "
			"new token into its Secret, and recreate the pod");
	else
		err_set(err, code,
			"the volume fails with \"%s\": see the log of the "
			"driver's pod",
			err_text(code));
}

static ssize_t stats_report(struct task *t)
{
	struct stats *s = container_of(t, struct stats, task);
	char *const argv[] = { getenv("VOLUME_FAULT_PROGRAM"),
			       (char[]){ "report" }, s->path, s->err.msg,
			       NULL };
	const struct spawn how = {
		.program = argv[0], .argv = argv, .out_fd = -1, .err_fd = -1
	};
	const pid_t pid = how.program ? spawn(&how) : 0;

	return pid > 0 ? spawn_wait(pid) : pid;
}

static void stats_on_reported(struct task *t)
{
	stats_free(container_of(t, struct stats, task));
}

static void stats_on_probed(struct probe *probe, int code,
			    const struct statfs *st)
{
	struct stats *s = container_of(probe, struct stats, probe);
	Csi__NodeGetVolumeStatsResponse response =
		CSI__NODE_GET_VOLUME_STATS_RESPONSE__INIT;
	Csi__VolumeCondition condition = CSI__VOLUME_CONDITION__INIT;
	Csi__VolumeUsage bytes, inodes, *usage[] = { &bytes, &inodes };

	if (code == -EXDEV) {
		stats_fail_not_found(s);
		return;
	}
	if (code) {
		stats_explain(code, &s->err);
	} else {
		err_set(&s->err, 0, "the volume works");
		bytes = stats_usage(CSI__VOLUME_USAGE__UNIT__BYTES,
				    (uint64_t)st->f_frsize, st->f_blocks,
				    st->f_bfree, st->f_bavail);
		inodes = stats_usage(CSI__VOLUME_USAGE__UNIT__INODES, 1,
				     st->f_files, st->f_ffree, st->f_ffree);
		response.usage = usage;
		response.n_usage = ARRAY_SIZE(usage);
	}
	condition.abnormal = code != 0;
	condition.message = s->err.msg;
	response.volume_condition = &condition;
	grpc_reply(s->call, &response.base);
	if (!code) {
		stats_free(s);
		return;
	}
	log_warn("a volume is broken", "target=%s why=\"%s\"", s->path,
		 s->err.msg);
	workpool_submit(s->service->pool, s->service->driver->loop, &s->task,
			stats_report, stats_on_reported);
}

static ssize_t stats_inspect(struct task *t)
{
	struct stats *s = container_of(t, struct stats, task);

	return target_inspect(s->path, &s->found, &s->err);
}

static void stats_on_inspected(struct task *t)
{
	struct stats *s = container_of(t, struct stats, task);

	if (t->status && t->status != -EAGAIN) {
		grpc_fail(s->call, GRPC_INTERNAL, "%s", s->err.msg);
		stats_free(s);
	} else if (s->found.state != TARGET_VOLUME) {
		stats_fail_not_found(s);
	} else {
		s->probe = (struct probe){ .path = s->path,
					   .device = s->found.device,
					   .timeout_ms = PROBE_MS };
		probe_start(&s->service->prober, &s->probe, stats_on_probed);
	}
}

void node_serve_stats(void *service, struct grpc_call *call,
		      const void *request)
{
	const Csi__NodeGetVolumeStatsRequest *req = request;
	char *path = node_check_request(call, req->volume_id, req->volume_path,
					GRPC_NOT_FOUND);
	struct stats *s;

	if (!path)
		return;
	s = mem_alloc(sizeof(*s));
	s->service = service;
	s->call = call;
	s->path = path;
	workpool_submit(s->service->pool, s->service->driver->loop, &s->task,
			stats_inspect, stats_on_inspected);
}
