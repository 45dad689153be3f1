#include "lib/test.h"

#include "fake_visit.h"

#include <stdlib.h>

void fake_visit_init(struct fake_visit *f, struct api *api,
		     const struct user *user)
{
	*f = (struct fake_visit){
		.visit = { .api = api, .user = user, .head.method = "GET" }
	};
	api->visits++;
}

void fake_visit_close(struct fake_visit *f)
{
	assert_int_equal(f->visit.holds, 0);
	while (f->n_owned)
		free(f->owned[--f->n_owned]);
	free(f->owned);
	f->visit.api->visits--;
}

void *visit_own(struct visit *v, void *memory)
{
	struct fake_visit *f = container_of(v, struct fake_visit, visit);

	f->owned = mem_resize(f->owned, f->n_owned + 1, sizeof(*f->owned));
	return f->owned[f->n_owned++] = memory;
}

void visit_hold(struct visit *v)
{
	v->holds++;
}

void visit_release(struct visit *v)
{
	assert_true(v->holds-- > 0);
}

bool visit_is_abandoned(const struct visit *v)
{
	return v->over;
}

void visit_answer_stream(struct visit *v, unsigned status,
			 const char *type ATTR_UNUSED, uint64_t len,
			 struct visit_source *source)
{
	assert_int_equal(v->status, 0);
	v->status = status;
	v->source = source;
	container_of(v, struct fake_visit, visit)->length = len;
	if (v->over && source)
		source->ended(source);
}

void visit_answer_file(struct visit *v ATTR_UNUSED, unsigned status ATTR_UNUSED,
		       const char *type ATTR_UNUSED, int fd ATTR_UNUSED,
		       uint64_t offset ATTR_UNUSED, uint64_t len ATTR_UNUSED,
		       struct visit_source *source ATTR_UNUSED)
{
	fail_msg("nothing is granted");
}

void visit_give(struct visit *v, ssize_t n)
{
	assert_true(v->filling);
	v->filling = false;
	container_of(v, struct fake_visit, visit)->given = n;
	if (v->over)
		v->source->ended(v->source);
}
