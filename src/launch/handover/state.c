/* Converts between struct launch and the state message, and passes that message
 * to a binary that replaces this process. */
#include "launch/handover/state.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/handover/version.h"
#include "launch/role.h"
#include "launch/service.h"
#include "runtime/config/once.h"
#include "wire/version.h"

#define INHERIT_OPTION "--inherit="

/* ---- releases ---- */

/* Returns a memfd or -errno.  A missing file gives an empty copy. */
static int release_copy_config(const struct command *c)
{
	const int copy = memfd_create("acached-config", MFD_CLOEXEC);
	const char *path =
		c->config ? once_path(c->config) : config_default_file();
	char part[4096];
	ssize_t n;
	int fd;

	if (copy < 0)
		return -errno;
	fchmod(copy, 0600);
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	while (fd >= 0 && (n = read(fd, part, sizeof(part))) > 0)
		if (write(copy, part, (size_t)n) != n)
			break;
	if (fd >= 0)
		close(fd);
	return copy;
}

/* /proc/self/exe has symbolic links resolved, but an upgrade may consist of
 * changing such a link.  So the path given to execve(2) comes first. */
static char *release_own_path(void)
{
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	const char *given = (const char *)getauxval(AT_EXECFN);
	char *cwd, *path;

	if (!given || strncmp(given, "/proc/", 6) == 0 ||
	    strncmp(given, "/dev/fd/", 8) == 0) {
		path = realpath("/proc/self/exe", NULL);
		return path ? path : mem_str("/proc/self/exe");
	}
	cwd = *given == '/' ? NULL : getcwd(NULL, 0);
	path = cwd ? mem_printf("%s/%s", cwd, given) : mem_str(given);
	free(cwd);
	return path;
}

void release_init_own(struct release *r, const struct command *c)
{
	*r = (struct release){ .path = release_own_path(),
			       .program_fd = -1,
			       .config_fd = release_copy_config(c) };
}

int release_open(struct release *r, const char *path, const struct command *c,
		 struct err *err)
{
	struct stat st;

	*r = (struct release){ .path = mem_str(path),
			       .program_fd = -1,
			       .config_fd = release_copy_config(c) };
	if (r->config_fd < 0)
		return err_set(err, r->config_fd, "memfd_create: %s",
			       err_text(r->config_fd));
	r->program_fd = open(path, O_PATH | O_CLOEXEC);
	if (r->program_fd < 0 || fstat(r->program_fd, &st) < 0 ||
	    access(path, X_OK) < 0)
		return err_set(err, -errno, "%s cannot be executed: %m", path);
	if (!S_ISREG(st.st_mode))
		return err_set(err, -EACCES, "%s is not a regular file", path);
	return 0;
}

void release_close(struct release *r)
{
	if (r->program_fd >= 0)
		close(r->program_fd);
	if (r->config_fd >= 0)
		close(r->config_fd);
	free(r->path);
	*r = (struct release){ .program_fd = -1, .config_fd = -1 };
}

/* ---- the roles ---- */

/* A key such as "worker.lock". */
struct role_key {
	char text[48];
};

static struct role_key role_key(const char *role, const char *field)
{
	struct role_key k;

	snprintf(k.text, sizeof(k.text), "%s.%s", role, field);
	return k;
}

/* Describes what both sides must have in common.  The caller frees it. */
static char *state_describe(const struct launch *l)
{
	const struct command *c = l->c;
	char *all = mem_str(c->roles[0]), *more;
	unsigned i;

	for (i = 1; i < c->n_roles; i++) {
		more = mem_printf("%s,%s", all, c->roles[i]);
		free(all);
		all = more;
	}
	if (!c->mountpoint)
		return all;
	more = mem_printf("%s with -o %s%s%s for %s", all,
			  fuse_mount_is_writable(&l->mount) ? "rw" : "ro",
			  *l->mount.words ? "," : "", l->mount.words, c->path);
	free(all);
	return more;
}

void state_save_roles(const struct launch *l, struct message *m)
{
	char *roles = state_describe(l);
	unsigned i;

	message_add(m, "type", "state");
	message_add_number(m, "version", handover_version());
	message_add(m, "release", PACKAGE_VERSION);
	message_add(m, "roles", roles);
	free(roles);
	for (i = 0; i < l->c->n_roles; i++)
		message_add_fd(m, role_key(l->c->roles[i], "lock").text, "",
			       l->locks[i]);
	message_add_fd(m, ROLE_API ".lock", "", l->api_lock);
	if (l->c->mountpoint) {
		message_add_fd(m, "mountpoint", l->mount.point, l->mount.fd);
		message_add(m, "source", l->mount.source);
		message_add_fd(m, "memory", "", l->memory_fd);
		message_add_fd(m, "abort", "", l->abort_fd);
		message_add_number(m, "detached", l->detached);
	}
}

int state_check(const struct message *m, struct err *err)
{
	const char *release = message_get(m, "release");

	if (!message_is(m, "state"))
		return err_set(err, -EPROTO, "no handover state was received");
	if (strverscmp(release, OLDEST_RELEASE) < 0)
		return err_set(
			err, -EPROTO,
			"acached " PACKAGE_VERSION " cannot take over from "
			"release " REFUSED_RELEASE " or older, and found %s: "
			"upgrade to " OLDEST_RELEASE " first, or stop the "
			"node and start it again with this release",
			release);
	return handover_version_check(message_number(m, "version"), err);
}

int state_load_roles(struct launch *l, struct message *m, struct err *err)
{
	char *roles = state_describe(l);
	int rv = 0;
	unsigned i;

	if (strcmp(roles, message_get(m, "roles")) != 0)
		rv = err_set(err, -EINVAL,
			     "the running process has %s, and this command "
			     "has %s; give the same roles, options and path",
			     message_get(m, "roles"), roles);
	free(roles);
	if (rv)
		return rv;
	for (i = 0; i < l->c->n_roles; i++)
		l->locks[i] = message_take_fd(
			m, role_key(l->c->roles[i], "lock").text);
	l->api_lock = message_take_fd(m, ROLE_API ".lock");
	if (!l->c->mountpoint)
		return 0;
	free(l->mount.point);
	free(l->mount.source);
	l->mount.point = mem_str(message_get(m, "mountpoint"));
	l->mount.source = mem_str(message_get(m, "source"));
	l->mount.fd = message_take_fd(m, "mountpoint");
	l->memory_fd = message_take_fd(m, "memory");
	l->abort_fd = message_take_fd(m, "abort");
	l->detached = message_number(m, "detached");
	if (l->mount.fd < 0 || l->memory_fd < 0)
		return err_set(err, -EPROTO,
			       "%s: the handover state lacks its descriptors",
			       l->mount.point);
	return 0;
}

/* ---- the process ---- */

static void state_save_children(const struct launch *l,
				const struct supervisor *s, struct message *m)
{
	struct child_status child;
	const char *name;
	unsigned i;

	for (i = 0; i < l->n_children; i++) {
		child = supervisor_child(s, i);
		name = l->children[i].name;
		if (child.state != CHILD_READY)
			continue;
		message_add_number(m, role_key(name, "pid").text,
				   (unsigned)child.pid);
		message_add_fd(m, role_key(name, "ctl").text, "", child.ctl);
	}
}

void state_save_process(const struct launch *l, const struct supervisor *s,
			const struct release *current, enum handover_step step,
			struct message *m)
{
	const struct handover *h = &l->handover;
	const char *name;
	unsigned i;
	int fd;

	message_add(m, "state-dir", l->state_dir);
	message_add_number(m, "step", step);
	message_add_fd(m, "listener", "", h->listen_fd);
	message_add_fd(m, "peer", "", h->peer_fd);
	message_add(m, "binary", current->path);
	message_add_fd(m, "config", "", current->config_fd);
	if (step == HANDOVER_RESTART) {
		message_add_fd(m, "next.binary", h->next.path,
			       h->next.program_fd);
		message_add_fd(m, "next.config", "", h->next.config_fd);
		message_add_number(m, "next.api", h->next.wants_api);
	}
	for (i = 0; (name = once_list(i, &fd)); i++)
		message_add_fd(m, "once", name, fd);
	for (i = 0; (name = service_stored_name(i)); i++)
		message_add(m, "stored", name);
	if (s)
		state_save_children(l, s, m);
}

void state_load_files(struct message *m)
{
	const struct message_field *f;

	for (f = m->fields; f < m->fields + m->n; f++)
		if (strcmp(f->key, "once") == 0 && f->fd >= 0)
			once_adopt(f->value, f->fd);
}

void state_load_process(struct launch *l, struct message *m)
{
	struct handover *h = &l->handover;
	const struct message_field *f;
	struct supervised *child;

	h->step = (enum handover_step)message_number(m, "step");
	h->listen_fd = message_take_fd(m, "listener");
	h->peer_fd = message_take_fd(m, "peer");
	h->old_release = mem_str(message_get(m, "release"));
	h->old_version = message_number(m, "version");
	h->current.path = mem_str(message_get(m, "binary"));
	h->next = (struct release){
		.path = mem_str(message_get(m, "next.binary")),
		.program_fd = message_take_fd(m, "next.binary"),
		.config_fd = message_take_fd(m, "next.config"),
		.wants_api = message_number(m, "next.api"),
	};
	for (f = m->fields; f < m->fields + m->n; f++)
		if (strcmp(f->key, "stored") == 0)
			service_note_stored(f->value);
	for (child = l->children; child < l->children + l->n_children;
	     child++) {
		child->pid = (pid_t)message_number(
			m, role_key(child->name, "pid").text);
		child->ctl =
			message_take_fd(m, role_key(child->name, "ctl").text);
		if (child->pid)
			child->initial = CHILD_READY;
	}
}

/* ---- executing a binary ---- */

/* The kernel's copy of our arguments no longer has the secrets of --option,
 * which only the first start needs (command_take_argv()). */
char **state_argv(int fd)
{
	FILE *f = fopen("/proc/self/cmdline", "re");
	char **argv = mem_array(3, sizeof(*argv)), *word = NULL;
	size_t n = 2, size = 0, i;

	argv[1] = mem_printf(INHERIT_OPTION "%d", fd);
	for (i = 0; f && getdelim(&word, &size, '\0', f) > 0; i++) {
		if (i == 0) {
			argv[0] = mem_str(word);
		} else if (i > 1 || strncmp(word, INHERIT_OPTION,
					    strlen(INHERIT_OPTION)) != 0) {
			argv = mem_resize(argv, n + 2, sizeof(*argv));
			argv[n++] = mem_str(word);
			argv[n] = NULL;
		}
	}
	if (!argv[0])
		argv[0] = mem_str("acached");
	if (f)
		fclose(f);
	free(word);
	return argv;
}

/* The message waits in a socket, which keeps its descriptors open.  The binary
 * is named by a descriptor that stays open, because it may be a script. */
int state_exec(const struct message *m, int program_fd, struct err *err)
{
	char program[32] = "/proc/self/exe", **argv;
	int pair[2], rv;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair) < 0)
		return err_set(err, -errno, "socketpair: %m");
	rv = message_send(pair[0], m);
	close(pair[0]);
	if (program_fd >= 0) {
		snprintf(program, sizeof(program), "/proc/self/fd/%d",
			 program_fd);
		fcntl(program_fd, F_SETFD, 0);
	}
	if (!rv) {
		argv = state_argv(pair[1]);
		execv(program, argv);
		rv = -errno;
		command_free_argv(argv);
	}
	close(pair[1]);
	return err_set(err, rv, "cannot execute the binary: %s", err_text(rv));
}
