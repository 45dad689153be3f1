/* Checks the URI and the options of a mount before its storage is opened. */
#pragma once

#include "base/err.h"
#include "wire/messages.h"

/* `is_job`: the cluster is that of `acached run` or `acached mount`. */
int mount_check_options(const struct mount_request *req, bool is_job,
			struct err *err) MUST_CHECK;
