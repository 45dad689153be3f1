/*
 * Checks a state machine against its transition table.  The table has one
 * element per state: the set of states that may follow it, written as
 * TO(A) | TO(B).
 */
#pragma once

#include <assert.h>

#define TO(state)                          (1u << (state))
#define ASSERT_TRANSITION(table, from, to) assert((table)[from] & TO(to))
