/*
 * Visits without HTTP, in the place of api/visit/visit.c: the test is their
 * face and their connection.
 */
#pragma once

#include "api/visit/users.h"

struct fake_visit {
	struct visit visit;
	void **owned;
	size_t n_owned;
	uint64_t length; /* that the answer has announced */
	ssize_t given;   /* by the last visit_give() */
};

void fake_visit_init(struct fake_visit *f, struct api *api,
		     const struct user *user);
/* Nothing may hold it any more. */
void fake_visit_close(struct fake_visit *f);
