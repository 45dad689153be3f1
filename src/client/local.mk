noinst_LIBRARIES += libclient.a
libclient_a_SOURCES = \
	%D%/fetch_ahead.c \
	%D%/fill.c %D%/fill.h \
	%D%/mount_secrets.h \
	%D%/client.c %D%/client.h \
	%D%/draft.c %D%/draft.h %D%/draft_private.h \
	%D%/draft_move.c \
	%D%/draft_send.c \
	%D%/draft_workers.c \
	%D%/granted.c %D%/granted.h \
	%D%/grants.c \
	%D%/local_replicas.c %D%/local_replicas.h \
	%D%/in_use.c \
	%D%/keep_entries.c \
	%D%/internal.h \
	%D%/census.c %D%/census.h \
	%D%/held_leases.c %D%/held_leases.h \
	%D%/referrals.c %D%/referrals.h \
	%D%/shared_dirs.c %D%/shared_dirs.h \
	%D%/shared_names.c %D%/shared_names.h \
	%D%/leases.c %D%/leases.h \
	%D%/merge.c %D%/merge.h \
	%D%/name_prefetch.c %D%/name_prefetch.h \
	%D%/names.c %D%/names.h \
	%D%/open_drafts.c \
	%D%/locks.c %D%/locks.h \
	%D%/operations.h %D%/operations_private.h \
	%D%/operations_admin.c \
	%D%/operations_cache.c \
	%D%/operations_namespace.c \
	%D%/piece.c %D%/piece.h \
	%D%/read.c \
	%D%/certify.c %D%/certify.h \
	%D%/run.c \
	%D%/checksums.c %D%/checksums.h \
	%D%/walk.c %D%/walk.h \
	%D%/walk_check.c %D%/walk_check.h \
	%D%/writer.c %D%/writer.h %D%/writer_private.h \
	%D%/writer_commit.c \
	%D%/writer_join.c %D%/writer_join.h \
	%D%/writer_state.c %D%/writer_state.h \
	%D%/writer_memory.c %D%/writer_memory.h
libclient_a_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
libclient_a_SOURCES += %D%/storage_wait.c %D%/storage_wait.h
