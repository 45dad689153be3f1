/* Whether somebody is at an address, before there is a loop to ask on. */
#pragma once

#include <stdbool.h>

/* "HOST:PORT"; blocks for two seconds at most, and the resolver. */
bool address_is_reachable(const char *address);
