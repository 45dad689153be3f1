/* Asks for the verdict on a cluster's health and prints it, for `status`,
 * `doctor` and `report`. */

#pragma once

#include "cli/cli.h"

struct cli_health {
	/* As in show/health.h.  NULL if this user may not ask the cluster. */
	json_t *health;
	json_t *masters; /* as in masters_json(); empty if none answers */
	json_t *report;  /* as in report_json(); NULL if no leader answers */
};

/*
 * Runs `report`, which is client_report() or client_health(), and passes the
 * reply to `fn` unless that is NULL.  Returns the result of that call, with the
 * message in cli->err.  Waits a few seconds longer than cli->wait_ms at most.
 *
 * Fills *out in any case.  Release it with cli_health_close().
 */
int cli_health_ask(struct cli *cli, struct client_operation report,
		   cli_reply_fn fn, void *arg, struct cli_health *out);
void cli_health_close(struct cli_health *h);

/* Returns "healthy", "degraded" or "down". */
const char *cli_health_verdict(const json_t *health);
bool cli_health_is_down(const json_t *health);
/* Returns the text of the reason for `fault`, such as "no_leader", or NULL. */
const char *cli_health_reason(const json_t *health, const char *fault);

/* Prints a line with `label` and the verdict, then a line with `reason_label`
 * for each reason. */
void cli_health_print(struct cli *cli, const json_t *health, const char *label,
		      const char *reason_label);
