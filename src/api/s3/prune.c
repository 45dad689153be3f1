#include "api/s3/prune.h"

#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/visit/users.h"

static struct s3_prune *prune_of(struct visit *v)
{
	return s3_of(v)->state;
}

static void prune_next(struct visit *v, int code);

/* Whether it is as a key or its storage would make it again. */
static bool directory_is_implied(const struct visit *v,
				 const struct files_found *f)
{
	const struct attr *dir = &f->attr;

	return S_ISDIR(dir->mode) && !(dir->flags & ATTR_HAS_XATTRS) &&
	       (dir->uid == v->user->uid || dir->uid == f->parent.uid) &&
	       (dir->gid == v->user->gid || dir->gid == f->parent.gid) &&
	       (dir->mode == (S_IFDIR | S3_DIRECTORY_MODE) ||
		dir->mode == f->parent.mode);
}

/* A rule that holds for a path is of that path, or of a shorter one. */
static void on_rules(struct visit *v, int code, const void *reply)
{
	const struct stat_reply *r = reply;
	struct s3_prune *p = prune_of(v);
	bool stays = code != 0;
	size_t i;

	for (i = 0; !stays && i < r->ruled_by.n; i++)
		stays = r->ruled_by.at[i].len == r->path.len;
	if (stays)
		p->done(v, 0);
	else
		change_remove(v, p->path, REMOVE_DIRECTORY, 0, prune_next);
}

/* Most directories are known not to be empty, which costs no journal record. */
static void on_listed(struct visit *v, int code, const void *reply)
{
	const struct list_reply *r = reply;
	struct s3_prune *p = prune_of(v);

	if (code || r->entries.n > 0)
		p->done(v, 0);
	else
		visit_run(v, client_stat(p->found->path, false), on_rules);
}

static void on_found(struct visit *v, int code, const struct files_found *f)
{
	struct s3_prune *p = prune_of(v);

	p->found = f;
	if (code || !directory_is_implied(v, f))
		p->done(v, 0);
	else
		visit_run(v,
			  client_list(&(struct client_list){
				  .id = f->attr.id,
				  .limit = 1,
				  .entries = CLIENT_ENTRIES_KNOWN,
			  }),
			  on_listed);
}

/* p->path has gone, unless `code` says otherwise: its directory is next. */
static void prune_next(struct visit *v, int code)
{
	struct s3_prune *p = prune_of(v);
	const size_t len = (size_t)(strrchr(p->path, '/') - p->path);

	if (code || len <= strlen(s3_of(v)->at.top)) {
		p->done(v, 0);
		return;
	}
	p->path = visit_own(v, mem_strn(p->path, len));
	files_find(v, &(struct search){ .path = p->path, .link = true },
		   on_found);
}

void s3_prune(struct s3_prune *p, const char *path, visit_fn done)
{
	p->path = path;
	p->done = done;
	prune_next(&p->w.visit->v, 0);
}
