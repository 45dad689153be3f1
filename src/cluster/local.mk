noinst_LIBRARIES += libcluster.a
libcluster_a_SOURCES = \
	%D%/activity_counters.h \
	%D%/agent.c %D%/agent.h \
	%D%/call.c %D%/call.h \
	%D%/cluster.c %D%/cluster.h \
	%D%/leader_wait.c %D%/leader_wait.h \
	%D%/local_files.c %D%/local_files.h \
	%D%/replicas.c %D%/replicas.h \
	%D%/masters.c %D%/masters.h \
	%D%/peer.c %D%/peer.h \
	%D%/set.c %D%/set.h \
	%D%/set_update.c \
	%D%/ticket_table.c %D%/ticket_table.h \
	%D%/tickets.c %D%/tickets.h \
	%D%/worker_table.c %D%/worker_table.h
libcluster_a_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
