noinst_LIBRARIES += librpc.a
librpc_a_SOURCES = \
	%D%/advertise.c \
	%D%/answer.c \
	%D%/auth.h \
	%D%/borrowed.c %D%/borrowed.h \
	%D%/bundle.c %D%/bundle.h \
	%D%/call_slots.c %D%/call_slots.h \
	%D%/client.c %D%/client.h \
	%D%/client_keepalive.c %D%/client_private.h \
	%D%/conn.c %D%/conn.h \
	%D%/dial.c %D%/dial.h \
	%D%/handshake.c %D%/handshake.h \
	%D%/handshake_throttle.c \
	%D%/handshake_tls.c \
	%D%/lanes.c %D%/lanes.h \
	%D%/link_share.c %D%/link_share.h \
	%D%/listener.c %D%/listener.h \
	%D%/method.c %D%/method.h \
	%D%/pacer.c %D%/pacer.h \
	%D%/process.c \
	%D%/out.c %D%/out.h \
	%D%/send_queue.c %D%/send_queue.h \
	%D%/spread.c %D%/connection.h \
	%D%/server.c %D%/server.h \
	%D%/serving.h \
	%D%/socket.c %D%/socket.h \
	%D%/tcp_flow.c %D%/tcp_flow.h \
	%D%/tls_stream.c %D%/tls_stream.h \
	%D%/transport.h \
	%D%/transport_real.c \
	%D%/unreachable.c %D%/unreachable.h
librpc_a_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS) $(CRYPTO_CFLAGS)
