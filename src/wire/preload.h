/* The call by which workers tell the leader what may be worth preloading. */

#pragma once

enum first_read_kind {
	/* A read has missed the cache, and continues no earlier read. */
	FIRST_READ_MISS,
	FIRST_READ_MORE,      /* any other read of a file that has missed */
	FIRST_READ_PRELOADED, /* a read of a preloaded file */
	/* A preloaded file was granted, so its reads are invisible. */
	FIRST_READ_GRANTED,
};

/* `bytes` of a file were read for the first time, beginning at `offset`. */
#define READ_REPORT(F) F(u64, id) F(u64, offset) F(u64, bytes) F(u32, kind)

/* Reports up to FIRST_READS_MAX reads, oldest first.  The worker waits for
 * `pause_ms` before its next call, and never repeats one. */
#define FIRST_READS_MAX        512
#define FIRST_READS_REQUEST(F) F(read_report_array, reads)
#define FIRST_READS_REPLY(F)   F(u32, pause_ms)

#define PRELOAD_CALLS(C) \
	C(150, first_reads, FIRST_READS_REQUEST, FIRST_READS_REPLY)
