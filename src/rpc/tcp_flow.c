/* Implements tcp_flow.h.  It is separate from socket.c because the C library's
 * struct tcp_info lacks the newer fields, and conflicts with the kernel's. */

#include "rpc/tcp_flow.h"

#include <limits.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "runtime/system/kernel.h"

struct tcp_flow_state tcp_flow_state(int fd)
{
	uint32_t memory[SK_MEMINFO_VARS] = { 0 };
	struct tcp_info info = { 0 };
	socklen_t len = sizeof(info);

	getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len);
	len = sizeof(memory);
	if (info.tcpi_unacked)
		getsockopt(fd, SOL_SOCKET, SO_MEMINFO, memory, &len);
	return (struct tcp_flow_state){
		.acked = info.tcpi_bytes_acked,
		.unsent = info.tcpi_notsent_bytes,
		.in_flight = (uint64_t)info.tcpi_unacked * info.tcpi_snd_mss,
		.queued = memory[SK_MEMINFO_WMEM_ALLOC],
		.rtt_us = info.tcpi_rtt,
	};
}

void tcp_flow_limit(int fd, uint64_t rate)
{
	unsigned long value = rate ? rate : ULONG_MAX;

	/* Older kernels would take the low 32 bits for the rate. */
	if (rate > UINT32_MAX && kernel_is_before(5, 1))
		value = ULONG_MAX;
	setsockopt(fd, SOL_SOCKET, SO_MAX_PACING_RATE, &value, sizeof(value));
}
