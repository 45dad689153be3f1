/*
 * The calls behind `acached admin waitIdle`, which ask the leader and a worker
 * for their background work.
 *
 * `busy` names each kind of unfinished work, with its amount, or with 0 if it
 * has no measure.  A process that hands work to another stays busy until the
 * other has it.  `version` changes whenever a process starts work.  So if two
 * rounds of calls find every process idle and at the same version, they were
 * all idle at one moment between the rounds.
 *
 * With `heartbeat`, a worker is busy until the leader has a new heartbeat from
 * it.  That does not change its version.
 */

#pragma once

#define LEADER_WORK_REQUEST(F) F(bool, all)
#define LEADER_WORK_REPLY(F) \
	F(named_number_array, busy) F(u64, version) F(u32_array, live_workers)

#define WORKER_WORK_REQUEST(F) F(bool, heartbeat)
#define WORKER_WORK_REPLY(F)   F(named_number_array, busy) F(u64, version)

#define BACKGROUND_LEADER_CALLS(C) \
	C(152, leader_work, LEADER_WORK_REQUEST, LEADER_WORK_REPLY)
#define BACKGROUND_WORKER_CALLS(C) \
	C(152, worker_work, WORKER_WORK_REQUEST, WORKER_WORK_REPLY)
