/* Queries about the format of a namespace.  wire/format.h has the rules. */

#pragma once

#include "core/namespace/namespace.h"
#include "wire/format.h"

/* Returns -EPROTONOSUPPORT if these bytes begin an image of a newer release,
 * and otherwise 0. */
int namespace_check_format(const void *image, size_t len,
			   struct err *err) MUST_CHECK;

uint32_t namespace_format(const struct namespace *ns);

/* Returns true if the namespace has that format or a later one. */
bool namespace_has_format(const struct namespace *ns, uint32_t format);

/* Returns true if the namespace has had at least FORMAT_0_3 since it was empty.
 */
bool namespace_began_upgraded(const struct namespace *ns);

/* Returns true if the cluster was created with FORMAT_0_4 or a later one. */
bool namespace_began_with_0_4(const struct namespace *ns);
