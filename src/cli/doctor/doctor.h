/*
 * The checks of `acached admin doctor`: what would make acached slow, or keep
 * it from working, and the fix.  A check looks and changes nothing; one that
 * has nothing to look at says nothing.
 */
#pragma once

#include "cli/cli.h"

enum level { GOOD, WARN, BAD };

struct finding {
	enum level level;
	char what[4000]; /* It holds the sentences of several mounts. */
	const char *fix; /* constant; NULL where there is nothing to fix */
	/* Only from doctor_cluster(): the verdict (show/health.h), which the
	 * caller releases, and the level of its being down. */
	json_t *health;
	enum level down_level;
	bool leader_answered;
};

/* A check that says more than once is to be known by the worst: later words
 * replace earlier ones. */
#define FOUND(f, l, m, ...)                                          \
	do {                                                         \
		(f)->level = (l);                                    \
		(f)->fix = (m);                                      \
		snprintf((f)->what, sizeof((f)->what), __VA_ARGS__); \
	} while (0)

/* This machine. */
void doctor_kernel(struct cli *cli, struct finding *f);
void doctor_fuse(struct cli *cli, struct finding *f);
void doctor_fusermount(struct cli *cli, struct finding *f);
void doctor_descriptors(struct cli *cli, struct finding *f);
void doctor_clock(struct cli *cli, struct finding *f);
void doctor_memory(struct cli *cli, struct finding *f);
void doctor_mountpoints(struct cli *cli, struct finding *f);
void doctor_csi(struct cli *cli, struct finding *f);
void doctor_passthrough(struct cli *cli, struct finding *f);

/* What is configured on it. */
void doctor_config(struct cli *cli, struct finding *f);
void doctor_key(struct cli *cli, struct finding *f);
void doctor_token(struct cli *cli, struct finding *f);
void doctor_ports(struct cli *cli, struct finding *f);
void doctor_state(struct cli *cli, struct finding *f);
void doctor_cache(struct cli *cli, struct finding *f);

/* The cluster. */
void doctor_cluster(struct cli *cli, struct finding *f);
/* Words reason `i` of the verdict that doctor_cluster() has put into `cluster`.
 * A healthy cluster has one such finding.  Returns false after the last. */
bool doctor_health(const struct finding *cluster, size_t i, struct finding *f);
/* Only if the leader has answered doctor_cluster(). */
void doctor_upgrade(struct cli *cli, struct finding *f);
void doctor_replicas(struct cli *cli, struct finding *f);
void doctor_misses(struct cli *cli, struct finding *f);
/* The same for a reply to client_mount_reads(); `arg` is the finding. */
int doctor_misses_on_reply(void *arg, const void *reply);
void doctor_unmounted(struct cli *cli, struct finding *f);
void doctor_api(struct cli *cli, struct finding *f);
void doctor_storage(struct cli *cli, struct finding *f);
