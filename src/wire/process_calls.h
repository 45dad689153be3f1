/*
 * Calls that every process of ours answers, whatever its role (rpc/process.c).
 * Their numbers are above those of all roles.
 */

#pragma once

/* The Prometheus text. */
#define METRICS_REQUEST(F) F(bool, all)
#define METRICS_REPLY(F)   F(str, text)

/* What is logged; changed first if `level` is not empty: of one module, or of
 * all if `module` is empty.  Until the process ends. */
#define LOG_LEVEL_REQUEST(F) \
	F(str, module)       \
	F(str, level)
#define LOG_LEVEL_REPLY(F) F(named_text_array, levels)

#define PROCESS_CALLS_FROM 200

#define PROCESS_CALLS(C)                                \
	C(200, metrics, METRICS_REQUEST, METRICS_REPLY) \
	C(201, log_level, LOG_LEVEL_REQUEST, LOG_LEVEL_REPLY)
