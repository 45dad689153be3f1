/* The parts of `acached run --s3` outside the gateway (api/job). */
#pragma once

#include "cli/run/keeper/keeper.h"

/* Refuses settings that conflict with the gateway. */
int run_s3_check(const struct run_settings *s, struct err *err) MUST_CHECK;
/* Sets api.s3 to a port that no other account can take, even while the gateway
 * is down. */
int run_s3_reserve_port(struct keeper *k);
/* A hash of the server and the identity that this environment chooses. */
uint64_t run_s3_environment(const struct run_options *o);
/* Completes settings_identify().  All buckets together count as one storage,
 * which is the last one. */
void run_s3_identify(struct run_settings *s, const struct run_options *o);

/* Whether an earlier job's gateway has made this mount, for the same server. */
bool run_s3_keeps_mount(const struct keeper *k, const char *path,
			const char *uri);
/* Resets the options of those mounts.  A new leader compares each object with
 * its bucket when it is first read. */
int run_s3_revalidate(struct keeper *k);

/* Sets k->s3_port and this node's counts in k->summary. */
int run_s3_read_report(struct keeper *k);
/* Gives the gateway some seconds to pass its last responses to the workers. */
void run_s3_await_fills(struct keeper *k);
/* Prints the summary's line and warnings about S3 requests. */
void run_s3_summarize(struct keeper *k);

/* Makes the command's S3 clients use the gateway. */
void run_s3_export(unsigned port);
