/*
 * Recognizes the file that an earlier attempt at a move has brought to the
 * target, after that attempt's reply was lost.
 *
 * In an object store, a copy of the version that the leader knows gets the
 * operation's tag, and a copy of any other version gets a second tag.  So a
 * retry can tell the leader whether the target has the known bytes.  With an
 * explicit condition, every copy gets the first tag, which then proves nothing
 * about the source.  A renamed file is recognized by its version or its time.
 *
 * Known race: on file:// and HDFS, another program's file with the expected
 * length and modification time is mistaken for ours.  That needs a write or
 * rename whose result is unknown, as after a crash of the worker.
 */

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/tags.h"
#include "worker/persist/execution.h"

struct copy_search {
	struct storage_call op;
	struct storage_call *parent;
	storage_call_fn done;
};

/* Gets the version that the leader knows the file to have had before this move
 * or attribute change, or returns false. */
static bool known_version(const struct execution *exec, struct ufs_version *out)
{
	const schema_bytes given = exec->req->source.version;

	if (exec->req->source.id || !given.len ||
	    given.len > sizeof(out->bytes))
		return false;
	*out = (struct ufs_version){ .len = (uint8_t)given.len };
	memcpy(out->bytes, given.ptr, given.len);
	return true;
}

bool own_copy_knows_source(const struct execution *exec,
			   const struct ufs_stat *source)
{
	struct ufs_version known;

	return known_version(exec, &known) &&
	       ufs_version_equal(&known, &source->version);
}

/* The attempt may have dropped its condition, to replace an outdated copy. */
static bool tag_proves_source(const struct execution *exec)
{
	return !exec->req->condition.kind || exec->req->condition.implied;
}

uint64_t own_copy_tag(const struct execution *exec,
		      const struct ufs_stat *source)
{
	return !tag_proves_source(exec) || own_copy_knows_source(exec, source)
		       ? exec->req->tag
		       : tag_of_copy(exec->req->tag, exec->path);
}

bool own_copy_explains(struct execution *exec, const struct ufs_version *found)
{
	const struct ufs_write_ops *ops = exec->ufs->ops->write;
	struct ufs_version known;

	if (!known_version(exec, &known) || !ops->same_content ||
	    !ops->same_content(&known, found))
		return false;
	exec->was = known;
	return true;
}

static void search_end(struct storage_call *op, int code)
{
	struct copy_search *s = container_of(op, struct copy_search, op);
	struct storage_call *parent = s->parent;
	const storage_call_fn done = s->done;

	parent->write.err = *op->err;
	parent->err = &parent->write.err;
	ufs_req_close(&op->query);
	free(s);
	done(parent, code);
}

static void search_tag(struct storage_call *op, uint64_t tag,
		       storage_call_fn done)
{
	op->write = (struct ufs_write){ .path = op->exec->to,
					.tag = tag,
					.stat.size = op->query.stat.size };
	storage_call_write(op, op->exec->ufs->ops->write->recognize, done);
}

static void on_second_tag_read(struct storage_call *op, int code)
{
	if (!code)
		op->exec->version = op->write.version;
	search_end(op, code);
}

static void on_first_tag_read(struct storage_call *op, int code)
{
	struct execution *exec = op->exec;

	if (!code && tag_proves_source(exec) && !op->write.version.len) {
		search_tag(op, tag_of_copy(exec->req->tag, exec->path),
			   on_second_tag_read);
		return;
	}
	if (!code && tag_proves_source(exec) &&
	    op->query.stat.size == exec->req->length)
		(void)known_version(exec, &exec->was);
	on_second_tag_read(op, code);
}

static void on_target_seen(struct storage_call *op, int code)
{
	struct execution *exec = op->exec;
	const struct ufs_stat *found = &op->query.stat;
	const bool is_file = !code && S_ISREG(found->mode);

	if (is_file && exec->ufs->ops->write->recognize) {
		search_tag(op, exec->req->tag, on_first_tag_read);
		return;
	}
	if (is_file && (own_copy_explains(exec, &found->version) ||
			own_copy_knows_source(exec, found) ||
			execution_is_own_file(exec, found, exec->req->length,
					      exec->req->mtime_ns)))
		exec->version = found->version;
	search_end(op, mount_path_is_missing(code) ? 0 : code);
}

void own_copy_seek(struct storage_call *parent, storage_call_fn done)
{
	struct copy_search *s = mem_alloc(sizeof(*s));

	s->parent = parent;
	s->done = done;
	s->op.exec = parent->exec;
	s->op.query.path = parent->exec->to;
	storage_call_query(&s->op, s->op.exec->ufs->ops->stat, on_target_seen);
}
