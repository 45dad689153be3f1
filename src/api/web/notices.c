/* Implements notices.h.  Runs on the event loop thread. */

#include "api/web/notices.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/web/page.h"
#include "runtime/secrets/secret.h"

#define NOTICES_MAX 256 /* A new one replaces the oldest. */

struct web_notice {
	char id[17];
	char *user; /* NULL: the slot is free */
	struct text html;
	bool warns;
};

struct web_notices {
	struct web_notice at[NOTICES_MAX];
	size_t next;
};

struct web_notices *web_notices_new(void)
{
	return mem_alloc(sizeof(struct web_notices));
}

static void web_notice_clear(struct web_notice *n)
{
	free(n->user);
	free(n->html.at);
	*n = (struct web_notice){ 0 };
}

const char *web_notices_add(struct web_request *r)
{
	struct web_notices *all = r->web->notices;
	struct web_notice *n = &all->at[all->next++ % NOTICES_MAX];
	uint64_t id;

	web_notice_clear(n);
	secret_random(&id, sizeof(id));
	snprintf(n->id, sizeof(n->id), "%016" PRIx64, id);
	n->user = mem_str(r->base.user->name);
	n->warns = !r->route->confirm(&n->html, r->doc);
	return n->id;
}

void web_notices_take(struct web_request *r, struct web_page *p)
{
	const char *id = api_request_argument(&r->base, "done");
	struct web_notice *n;

	for (size_t i = 0; id && r->base.user && i < NOTICES_MAX; i++) {
		n = &r->web->notices->at[i];
		if (!n->user || strcmp(n->id, id) != 0 ||
		    strcmp(n->user, r->base.user->name) != 0)
			continue;
		p->notice = api_request_own(&r->base, mem_str(n->html.at));
		p->notice_warns = n->warns;
		web_notice_clear(n);
		return;
	}
}
