#include "launch/signals.h"

#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "base/defs.h"
#include "runtime/report/log.h"
#include "runtime/system/proc.h"

static const int warnings[] = { SIGHUP,  SIGUSR1, SIGUSR2,   SIGPIPE,
				SIGALRM, SIGXCPU, SIGXFSZ,   SIGVTALRM,
				SIGPROF, SIGIO,   SIGSTKFLT, SIGPWR };
/* abort() works even if SIGABRT is ignored. */
static const int endings[] = { SIGTERM, SIGINT,  SIGQUIT, SIGABRT,
			       SIGTSTP, SIGTTIN, SIGTTOU };

static bool owned;
static pid_t parent = -1; /* if it is obeyed */

/* Ignoring a signal again would discard a pending one. */
static void signals_ignore(int number)
{
	struct sigaction now;

	if (sigaction(number, NULL, &now) == 0 && now.sa_handler != SIG_IGN)
		signal(number, SIG_IGN);
}

void signals_init(enum signals_ignored which)
{
	sigset_t stop;

	sigemptyset(&stop);
	sigaddset(&stop, SIGNAL_STOP);
	sigprocmask(SIG_BLOCK, &stop, NULL);
	owned = which == SIGNALS_OF_JOB;
	for (size_t i = 0; i < ARRAY_SIZE(warnings); i++)
		signals_ignore(warnings[i]);
	for (size_t i = 0; owned && i < ARRAY_SIZE(endings); i++)
		signals_ignore(endings[i]);
	for (int number = SIGRTMIN; number <= SIGRTMAX; number++)
		signals_ignore(number);
	signal(SIGCHLD, SIG_DFL); /* Otherwise waitpid() fails. */
}

/* The kernel names the dead parent as the sender. */
void signals_obey_parent(bool outlive)
{
	parent = getppid();
	if (outlive)
		prctl(PR_SET_PDEATHSIG, SIGNAL_STOP);
}

/* The signal comes when the parent's first thread exits, but getppid() changes
 * only with its last. */
bool signals_parent_has_died(void)
{
	struct proc_stat s;

	return parent > 0 && ((proc_stat(parent, &s) == 0 && s.is_exiting) ||
			      getppid() != parent);
}

/* Unlike SIGNAL_STOP, SIGTERM also ends a child that is still starting. */
int signals_for_stop(void)
{
	return owned ? SIGNAL_STOP : SIGTERM;
}

int signals_open(int also)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGHUP);
	sigaddset(&set, SIGNAL_STOP);
	if (also)
		sigaddset(&set, also);
	sigprocmask(SIG_BLOCK, &set, NULL);
	return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

static bool signals_accept(int number, pid_t sender)
{
	if (number == SIGHUP || number == SIGCHLD)
		return true;
	if (!owned && (number == SIGTERM || number == SIGINT))
		return true;
	return sender == parent || sender == getpid();
}

int signals_next(int fd)
{
	static bool stopping;
	struct signalfd_siginfo info;

	while (read(fd, &info, sizeof(info)) == sizeof(info)) {
		const int number = (int)info.ssi_signo;

		if (!signals_accept(number, (pid_t)info.ssi_pid))
			continue;
		if (number == SIGHUP)
			log_reopen();
		if (number != SIGNAL_STOP)
			return number;
		/* A second SIGTERM would skip the draining. */
		if (!stopping) {
			stopping = true;
			return SIGTERM;
		}
	}
	return 0;
}
