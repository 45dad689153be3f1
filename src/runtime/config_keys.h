/*
 * name, kind, field of struct config, default, what is accepted, help.
 * Everything that tells of keys is made from this table.  Values are shown to
 * people, so none is a secret: a key names the file that has it.
 */
#pragma once

#define CONFIG_KEYS(K)                                                         \
	K("state.dir", path, state_dir, "", "a path that starts with /",       \
	  "where all that must survive a restart lies; empty: "                \
	  "/var/lib/acached, without root $XDG_STATE_HOME/acached")            \
	K("cluster.key-file", path, cluster_key_file, "",                      \
	  "a path that starts with /",                                         \
	  "the key that all processes of a cluster share; empty: cluster.key " \
	  "in the state directory, made by the first start")                   \
	K("master.listen", endpoints, master_listen, "", "HOST:PORT, ...",     \
	  "where a master serves, besides its socket; empty: a port of the "   \
	  "loopback address that the kernel chooses")                          \
	K("master.addresses", addresses, master_addresses, "",                 \
	  "HOST:PORT or unix:/PATH, ...",                                      \
	  "addresses of masters, any of them will do; empty: the socket of "   \
	  "the master in the state directory")                                 \
	K("master.join", addresses, master_join, "",                           \
	  "HOST:PORT or unix:/PATH, ...",                                      \
	  "addresses of masters whose cluster a new master joins, any of "     \
	  "them "                                                              \
	  "will do; empty: a new master begins a cluster")                     \
	K("master.http", endpoint, master_http, "", "HOST:PORT",               \
	  "metrics and health of the master over HTTP; empty: none")           \
	K("master.events-key-file", path, master_events_key_file, "",          \
	  "a path that starts with /",                                         \
	  "a file with a word of 16 characters or more, which who tells "      \
	  "master.http of changed objects has to know; empty: nobody can")     \
	K("master.negative-ttl", duration, master_negative_ttl, "5s",          \
	  "a time such as 500ms, 5s, 2m or 1h",                                \
	  "how long an unknown name is not asked of under-storage again")      \
	K("worker.listen", endpoints, worker_listen, "", "HOST:PORT, ...",     \
	  "where a worker serves, besides its socket; empty: a port of the "   \
	  "loopback address that the kernel chooses")                          \
	K("worker.dirs", dirs, worker_dirs, "",                                \
	  "/PATH=SIZE[:TIER], ... (SIZE in K, M, G, T or % of the disk; TIER " \
	  "memory, ssd or hdd)",                                               \
	  "directories for cached blocks, each with its room and its tier: "   \
	  "by default memory for a tmpfs, hdd for a disk that turns, else "    \
	  "ssd; what is wanted often comes up to the fastest, what is not "    \
	  "goes down; empty: one in the state directory")                      \
	K("worker.capacity", size, worker_capacity, "50%",                     \
	  "a size in K, M, G, T, or % of the disk",                            \
	  "room for cached blocks in the default directory")                   \
	K("worker.evictor", choice, worker_evictor, "retain", "retain, lru",   \
	  "which blocks to keep: retain withstands scans and shuffled epochs") \
	K("worker.move-rate", rate, worker_move_rate, "200M",                  \
	  "bytes a second, in K, M or G",                                      \
	  "how fast blocks may move between tiers, for each directory that "   \
	  "is not of the slowest tier")                                        \
	K("worker.scan-rate", rate, worker_scan_rate, "unlimited",             \
	  "bytes a second, in K, M or G, or unlimited",                        \
	  "how fast data sets that have used up their quota are fetched "      \
	  "while one within its quota is being read")                          \
	K("worker.scrub-rate", rate, worker_scrub_rate, "16M",                 \
	  "bytes a second, in K, M or G",                                      \
	  "how fast each directory is read by the scrubber, which looks for "  \
	  "cached bytes that are not what they were")                          \
	K("worker.scrub-interval", duration, worker_scrub_interval, "7d",      \
	  "a time such as 500ms, 5s, 2m, 1h or 7d",                            \
	  "how often the scrubber begins; 0: only by acached admin scrub")     \
	K("worker.stop-timeout", duration, worker_stop_timeout, "1m",          \
	  "a time such as 500ms, 5s, 2m or 1h",                                \
	  "how long a stopping worker persists the files that no other "       \
	  "worker has; 0: it stops at once")                                   \
	K("worker.loops", count, worker_loops, "auto", "auto, or 1 to 1024",   \
	  "how many loops may check and send cached bytes; auto: one for "     \
	  "each core that affinity and control group leave to the worker")     \
	K("worker.http", endpoint, worker_http, "", "HOST:PORT",               \
	  "metrics and health of the worker over HTTP; empty: none")           \
	K("fuse.http", endpoint, fuse_http, "", "HOST:PORT",                   \
	  "metrics and health of the mountpoint over HTTP; empty: none")       \
	K("fuse.attr-ttl", duration, fuse_attr_ttl, "1s",                      \
	  "a time such as 500ms, 5s, 2m or 1h",                                \
	  "how long the kernel keeps names; over 5s they may be that old")     \
	K("fuse.commit-interval", duration, fuse_commit_interval, "20s",       \
	  "a time such as 500ms, 5s, 2m or 1h",                                \
	  "how soon appends and new files that stay open are committed; "      \
	  "0: only by close and fsync")                                        \
	K("fuse.loops", count, fuse_loops, "auto", "auto, or 1 to 1024",       \
	  "how many loops bring bytes from workers; auto: as many as the "     \
	  "load needs, up to one a core")                                      \
	K("fuse.passthrough", least, fuse_passthrough, "64K",                  \
	  "a size in K, M or G, or off",                                       \
	  "from this size on the kernel reads cached files by itself")         \
	K("api.s3", door, api_s3, "", "PORT, or HOST:PORT",                    \
	  "where the namespace is served as S3, beside a master or a worker; " \
	  "a port alone is one of the loopback address; empty: nowhere")       \
	K("api.upload-expiry", duration, api_upload_expiry, "24h",             \
	  "a time such as 500ms, 5s, 2m, 1h or 7d",                            \
	  "a multipart upload of S3 that has got no part for so long is "      \
	  "aborted; 0: never")                                                 \
	K("api.s3-domain", domain, api_s3_domain, "",                          \
	  "a name such as s3.example.org",                                     \
	  "requests to BUCKET.DOMAIN mean that bucket; empty: buckets are "    \
	  "named in the path only")                                            \
	K("api.webhdfs", door, api_webhdfs, "", "PORT, or HOST:PORT",          \
	  "the same for WebHDFS and HttpFS")                                   \
	K("api.webhdfs-redirect", choice, api_webhdfs_redirect, "on",          \
	  "on, off",                                                           \
	  "whether clients of WebHDFS are sent to the hosts of workers for "   \
	  "their bytes; off: they stay, as they must behind a proxy")          \
	K("api.webhdfs-auth", choice, api_webhdfs_auth, "simple",              \
	  "simple, secret, kerberos",                                          \
	  "who is admitted there; secret: a user's name and secret, or a "     \
	  "delegation token; kerberos: also SPNEGO; simple: also a bare name") \
	K("api.webhdfs-keytab", path, api_webhdfs_keytab, "",                  \
	  "a path that starts with /",                                         \
	  "for kerberos: the keys of the principal HTTP/HOST")                 \
	K("api.webhdfs-token-life", duration, api_webhdfs_token_life, "24h",   \
	  "a time such as 500ms, 5s, 2m, 1h or 7d",                            \
	  "how long a delegation token lasts unless it is renewed; renewals "  \
	  "lead to seven times that")                                          \
	K("api.web", door, api_web, "", "PORT, or HOST:PORT",                  \
	  "where the web UI and its JSON are served, as api.s3")               \
	K("api.http", door, api_http, "", "PORT, or HOST:PORT",                \
	  "metrics and health of these three over HTTP; empty: none")          \
	K("api.price-read", price, api_price_read, "0.0004",                   \
	  "dollars, such as 0.0004",                                           \
	  "what the web UI takes 1,000 GETs or HEADs to a storage to cost")    \
	K("api.price-write", price, api_price_write, "0.005",                  \
	  "dollars, such as 0.005",                                            \
	  "the same for PUTs, POSTs, copies and listings; deletes are free")   \
	K("api.price-transfer", price, api_price_transfer, "0",                \
	  "dollars, such as 0.09",                                             \
	  "the same for a GB that is read from a storage; S3 takes nothing "   \
	  "within its region")                                                 \
	K("audit.level", choice, audit_level, "changes", "none, changes, all", \
	  "what goes into the audit logs; changes: what is changed or "        \
	  "refused "                                                           \
	  "over HTTP, and what administers the cluster; all: also what is "    \
	  "read "                                                              \
	  "over HTTP, and each change of the namespace")                       \
	K("audit.dir", path, audit_dir, "", "a path that starts with /",       \
	  "where the audit logs of this command lie; empty: audit in the "     \
	  "state directory")                                                   \
	K("audit.file-size", block, audit_file_size, "64M",                    \
	  "1M to 4G, a power of two",                                          \
	  "an audit log is begun anew before it is larger")                    \
	K("audit.files", count, audit_files, "8", "auto, or 1 to 1024",        \
	  "how many full files of each audit log are kept; auto: 8")           \
	K("replication.durable", choice, replication_durable, "1",             \
	  "1, 2, 3, 4, 5",                                                     \
	  "of masters: on the disks of how many workers a written file lies "  \
	  "before close returns; with fewer workers it waits for the storage") \
	K("memory.limit", memory, memory_limit, "auto",                        \
	  "auto, or a size of 64M or more",                                    \
	  "memory for the bytes of files on their way, 7/8 of it for the "     \
	  "worker and 1/8 for the mountpoint; auto: a quarter of what the "    \
	  "machine or the control group has, from 64M to 2G")                  \
	K("block.size", block, block_size, "256M", "1M to 4G, a power of two", \
	  "of a new cluster; fixed in its journal from then on")               \
	K("log.level", choice, log_level, "info", "error, warn, info, debug",  \
	  "what is logged")                                                    \
	K("log.format", choice, log_format, "logfmt", "logfmt, json",          \
	  "how it is logged")
