/*
 * The table of configuration keys.  The parser, --help, the sample file and
 * acached.conf(5) are all generated from it.
 *
 * Columns: name, kind of value, field of struct config, default, accepted
 * values, help text.  Values are shown to users, so a key never holds a secret;
 * it names a file that does.
 */
#pragma once

#define CONFIG_KEYS(K)                                                         \
	K("state.dir", path, state_dir, "", "an absolute path",                \
	  "Directory for all state that must survive a restart. If empty, "    \
	  "/var/lib/acached for root and $XDG_STATE_HOME/acached for other "   \
	  "users.")                                                            \
	K("host.name", name, host_name, "",                                    \
	  "a name of letters, digits and ._-",                                 \
	  "Name by which workers and clients recognize that they run on "      \
	  "the same host. In containers, set it to the name of the node. "     \
	  "If empty, the system's host name.")                                 \
	K("cluster.key-file", path, cluster_key_file, "", "an absolute path",  \
	  "File with the secret key that all processes of a cluster use to "   \
	  "authenticate each other. If empty, cluster.key in the state "       \
	  "directory, which the first start creates.")                         \
	K("cluster.token-file", path, cluster_token_file, "",                  \
	  "an absolute path",                                                  \
	  "File with a join token, which a worker or client uses instead "     \
	  "of the cluster key. See acached admin token.")                      \
	K("cluster.user-key-file", path, cluster_user_key_file, "",            \
	  "an absolute path",                                                  \
	  "File with a user's access key and secret key, which a client "      \
	  "uses instead of the cluster key. See acached admin user.")          \
	K("cluster.ca-cert-file", path, cluster_ca_cert_file, "",              \
	  "an absolute path",                                                  \
	  "PEM file with the certificate of your own CA, for hosts that "      \
	  "have the cluster key. If empty, the CA is derived from the "        \
	  "cluster key.")                                                      \
	K("cluster.ca-key-file", path, cluster_ca_key_file, "",                \
	  "an absolute path",                                                  \
	  "PEM file with the private key for cluster.ca-cert-file.")           \
	K("cluster.credential-life", duration, cluster_credential_life, "24h", \
	  "a duration such as 30m or 24h",                                     \
	  "How long the certificates of token holders and users are "          \
	  "valid. They are renewed automatically. Set this key on the "        \
	  "masters.")                                                          \
	K("cluster.credential-grace", duration, cluster_credential_grace,      \
	  "72h", "a duration such as 30m or 24h",                              \
	  "How long an expired certificate is still accepted while no "        \
	  "master can renew it. Set this key on the masters.")                 \
	K("cluster.timeout-scale", scale, cluster_timeout_scale, "1",          \
	  "a whole number from 1 to 10",                                       \
	  "Multiplies the timeouts after which a silent master, worker, "      \
	  "client or child process counts as failed. Raise it on all hosts "   \
	  "if busy hosts cause needless elections or lost workers. Real "      \
	  "failures then take longer to detect. The environment variable "     \
	  "ACACHED_TIMEOUT_SCALE sets it too, and older releases ignore "      \
	  "that.")                                                             \
	K("master.listen", endpoints, master_listen, "", "HOST:PORT, ...",     \
	  "TCP addresses on which the master listens, in addition to its "     \
	  "Unix socket. The port defaults to 7000. 0.0.0.0 means all IPv4 "    \
	  "addresses of the host, and [::] all addresses. If empty, a free "   \
	  "port on the loopback address.")                                     \
	K("master.advertise", advertised, master_advertise, "",                \
	  "HOST or HOST:PORT, ...",                                            \
	  "Addresses at which other hosts reach this master, if they differ "  \
	  "from master.listen, as behind NAT. The port defaults to the "       \
	  "listen "                                                            \
	  "port. The quorum records the first address. If empty, the "         \
	  "addresses in master.listen; for 0.0.0.0 or [::], the host's name "  \
	  "and IP addresses.")                                                 \
	K("master.addresses", addresses, master_addresses, "",                 \
	  "HOST:PORT or unix:/PATH, ...",                                      \
	  "Addresses of the masters to connect to. One reachable master is "   \
	  "enough. The port defaults to 7000. If empty, the Unix socket of "   \
	  "the master in the state directory.")                                \
	K("master.join", addresses, master_join, "",                           \
	  "HOST:PORT or unix:/PATH, ...",                                      \
	  "Addresses of the masters of an existing cluster that a new "        \
	  "master should join. One reachable master is enough. If empty, a "   \
	  "new master creates a new cluster; it needs --bootstrap for that "   \
	  "if master.addresses names several hosts.")                          \
	K("master.http", endpoint, master_http, "", "HOST:PORT",               \
	  "Address on which the master serves /metrics, /healthz, /livez "     \
	  "and /readyz over HTTP. Disabled if empty.")                         \
	K("master.http-mount-paths", choice, master_http_mount_paths, "off",   \
	  "on, off",                                                           \
	  "Whether /metrics names each mount by its path instead of its id. "  \
	  "The page needs no login, so this reveals the paths to everyone "    \
	  "who can reach master.http.")                                        \
	K("master.events-key-file", path, master_events_key_file, "",          \
	  "an absolute path",                                                  \
	  "File with a secret of at least 16 characters. S3 event "            \
	  "notifications that are posted to master.http must present this "    \
	  "secret; see doc/storage/s3.md. If empty, notifications are not "    \
	  "accepted.")                                                         \
	K("master.memory-limit", namespace_memory, master_memory_limit,        \
	  "auto", "auto, or a size of 8M or more",                             \
	  "Memory for the namespace. Near the limit, the leader forgets "      \
	  "files that it can list again. A master can need three times as "    \
	  "much in all. auto means a third of the memory of the machine or "   \
	  "cgroup.")                                                           \
	K("master.negative-ttl", duration, master_negative_ttl, "5s",          \
	  "a duration such as 500ms, 5s, 2m or 1h",                            \
	  "How long the master remembers that a name does not exist in the "   \
	  "storage before it looks the name up again.")                        \
	K("master.forget-workers-after", duration,                             \
	  master_forget_workers_after, "10m",                                  \
	  "a duration such as 5s, 2m, 1h or 7d",                               \
	  "How long a worker that has vanished is reported as lost. A worker " \
	  "that stopped cleanly is forgotten after its worker.restart-grace. " \
	  "No worker is forgotten while unpersisted data depends on it, or "   \
	  "if this is 0.")                                                     \
	K("worker.listen", worker_endpoints, worker_listen, "",                \
	  "HOST:PORT, ...",                                                    \
	  "TCP addresses on which the worker listens, in addition to its "     \
	  "Unix socket. The port defaults to 7001. 0.0.0.0 means all IPv4 "    \
	  "addresses of the host, and [::] all addresses. If empty, a free "   \
	  "port on the loopback address, which other hosts cannot reach.")     \
	K("worker.advertise", advertised, worker_advertise, "",                \
	  "HOST or HOST:PORT, ...",                                            \
	  "Addresses at which other hosts reach this worker, if they differ "  \
	  "from worker.listen, as behind NAT. The port defaults to the "       \
	  "listen "                                                            \
	  "port. If empty, the addresses in worker.listen; for 0.0.0.0 or "    \
	  "[::], the host's name and IP addresses.")                           \
	K("worker.encrypt-contents", choice, worker_encrypt_contents, "on",    \
	  "on, off",                                                           \
	  "Whether the worker encrypts the file contents that it sends to "    \
	  "readers. off saves CPU time on a trusted network. Metadata, "       \
	  "credentials and written data are always encrypted.")                \
	K("worker.dirs", dirs, worker_dirs, "",                                \
	  "/PATH=SIZE[:TIER], ... (SIZE in K, M, G, T or % of the disk; "      \
	  "TIER memory, ssd or hdd)",                                          \
	  "Cache directories, each with its capacity and an optional tier. "   \
	  "In a file, each may also be a map with the keys path, capacity "    \
	  "and tier. The default tier is memory for a tmpfs, hdd for a "       \
	  "rotating disk, and ssd otherwise. Frequently read data is "         \
	  "promoted to the fastest tier, and rarely read data is demoted. "    \
	  "If empty, the worker uses one directory inside the state "          \
	  "directory.")                                                        \
	K("worker.capacity", size, worker_capacity, "50%",                     \
	  "a size in K, M, G, T, or % of the disk",                            \
	  "Capacity of the default cache directory. Cannot be combined with "  \
	  "worker.dirs.")                                                      \
	K("worker.min-free", size_or_zero, worker_min_free, "16%",             \
	  "a size in K, M, G, T, or % of the disk; or 0",                      \
	  "Space that cached files leave free on each disk. The cache "        \
	  "shrinks "                                                           \
	  "when other programs fill the disk, but may always use a sixteenth " \
	  "of the space that they leave. Lower it for dedicated disks.")       \
	K("worker.evictor", choice, worker_evictor, "retain", "retain, lru",   \
	  "Eviction policy. retain keeps a useful part of the cache during "   \
	  "large scans and shuffled training epochs. lru evicts the least "    \
	  "recently used data.")                                               \
	K("worker.idle-time", duration, worker_idle_time, "1h",                \
	  "a duration such as 5s, 2m, 1h or 7d",                               \
	  "Cached data is idle when nothing in its directory tree has been "   \
	  "read for this long. Any other data may replace idle data. Set it "  \
	  "above the longest pause of your jobs.")                             \
	K("worker.move-rate", rate, worker_move_rate, "200M",                  \
	  "bytes per second, in K, M or G",                                    \
	  "Maximum rate at which blocks move between tiers. The limit "        \
	  "applies to each cache directory that is not in the slowest tier.")  \
	K("worker.local-replicas", choice, worker_local_replicas, "on",        \
	  "on, off",                                                           \
	  "Whether the worker uses spare cache space for replicas of files "   \
	  "that programs on its host read repeatedly from other workers.")     \
	K("worker.scan-rate", rate, worker_scan_rate, "unlimited",             \
	  "bytes per second, in K, M or G, or unlimited",                      \
	  "Maximum rate at which the worker fetches files of directories "     \
	  "that have used up their quota (acached fs setQuota). The limit "    \
	  "applies only while a directory that fits its quota is being "       \
	  "read.")                                                             \
	K("worker.scrub-rate", rate, worker_scrub_rate, "16M",                 \
	  "bytes per second, in K, M or G",                                    \
	  "Maximum rate at which the scrubber reads each cache directory. "    \
	  "The scrubber verifies checksums to find corrupt cached data.")      \
	K("worker.scrub-interval", duration, worker_scrub_interval, "7d",      \
	  "a duration such as 500ms, 5s, 2m, 1h or 7d",                        \
	  "How often a scrub starts. If 0, the scrubber runs only when you "   \
	  "start it with acached admin scrub.")                                \
	K("worker.stop-timeout", duration, worker_stop_timeout, "1m",          \
	  "a duration such as 500ms, 5s, 2m or 1h",                            \
	  "Maximum time that a stopping worker spends persisting files that "  \
	  "no other worker holds. If 0, the worker stops immediately.")        \
	K("worker.stop-evacuate", choice, worker_stop_evacuate, "off",         \
	  "on, off",                                                           \
	  "Whether a stopping worker also moves its unpersisted files, and "   \
	  "the files that are being written, to other workers.")               \
	K("worker.zone", name, worker_zone, "",                                \
	  "a name of letters, digits and ._-",                                 \
	  "Zone or rack of this worker. Replicas of unpersisted files, and "   \
	  "those that fs setReplication --min requires, go to different "      \
	  "zones where possible.")                                             \
	K("worker.restart-grace", duration, worker_restart_grace, "2m",        \
	  "a duration such as 500ms, 5s, 2m or 1h",                            \
	  "How long a stopped worker remains the home of its blocks. If it "   \
	  "starts again within this time, no cached data moves. If 0, its "    \
	  "blocks get new homes as soon as it stops.")                         \
	K("worker.loops", count, worker_loops, "auto", "auto, or 1 to 1024",   \
	  "Number of event loops (threads) that serve busy connections, "      \
	  "fetch from HTTP storages and upload to them. "                      \
	  "auto adds loops as the load requires, "                             \
	  "up to one for each CPU core that the worker's affinity and "        \
	  "cgroup quota allow. A number above 1 applies at any load.")         \
	K("worker.http", endpoint, worker_http, "", "HOST:PORT",               \
	  "Address on which the worker serves /metrics, /healthz, /livez "     \
	  "and /readyz over HTTP. Disabled if empty.")                         \
	K("fuse.http", endpoint, fuse_http, "", "HOST:PORT",                   \
	  "Address on which the fuse process serves /metrics, /healthz, "      \
	  "/livez and /readyz over HTTP. Disabled if empty.")                  \
	K("fuse.attr-ttl", duration, fuse_attr_ttl, "1s",                      \
	  "a duration such as 500ms, 5s, 2m or 1h",                            \
	  "How long the kernel may cache names and attributes. Up to 5s, "     \
	  "the length of a lease, a change is visible on all mountpoints "     \
	  "when its call returns. With a larger value, it can stay "           \
	  "invisible for that long.")                                          \
	K("fuse.commit-interval", duration, fuse_commit_interval, "20s",       \
	  "a duration such as 500ms, 5s, 2m or 1h",                            \
	  "How soon new files and appended data are committed, and so "        \
	  "become visible to other hosts, while the file stays open. If 0, "   \
	  "only close and fsync commit.")                                      \
	K("fuse.leader-wait", duration, fuse_leader_wait, "15m",               \
	  "a duration such as 500ms, 5s, 2m or 1h",                            \
	  "How long a call on a mountpoint waits while the masters have no "   \
	  "leader, before it fails with ETIMEDOUT. It waits at least 1s. "     \
	  "Under `acached run` and `acached mount`, it always waits 30s.")     \
	K("fuse.loops", count, fuse_loops, "auto", "auto, or 1 to 1024",       \
	  "Number of event loops (threads) with which the fuse process "       \
	  "reads from workers and writes to them. "                            \
	  "One thread fewer, and at most 8, serve the "                        \
	  "kernel's requests. auto adds both as the load "                     \
	  "requires, up to one per CPU core. A number applies at any load.")   \
	K("fuse.passthrough", least, fuse_passthrough, "64K",                  \
	  "a size in K, M or G, or off",                                       \
	  "Minimum file size for FUSE passthrough, with which the kernel "     \
	  "reads a locally cached file directly and bypasses the fuse "        \
	  "process.")                                                          \
	K("api.s3", door, api_s3, "", "PORT, or HOST:PORT",                    \
	  "Address of the S3 gateway, which runs alongside a master or a "     \
	  "worker. A port without a host listens on the loopback address. "    \
	  "Disabled if empty.")                                                \
	K("api.upload-expiry", duration, api_upload_expiry, "24h",             \
	  "a duration such as 500ms, 5s, 2m, 1h or 7d",                        \
	  "The S3 gateway aborts a multipart upload that has received no "     \
	  "part for this long. If 0, uploads never expire.")                   \
	K("api.s3-domain", domain, api_s3_domain, "",                          \
	  "a name such as s3.example.org",                                     \
	  "Domain for virtual-hosted-style S3 requests: a request to "         \
	  "BUCKET.DOMAIN addresses that bucket. If empty, only path-style "    \
	  "requests are supported.")                                           \
	K("api.webhdfs", door, api_webhdfs, "", "PORT, or HOST:PORT",          \
	  "Address of the WebHDFS and HttpFS gateway, which runs alongside "   \
	  "a master or a worker. A port without a host listens on the "        \
	  "loopback address. Other hosts need http.cert-file or http.plain. "  \
	  "Disabled if empty.")                                                \
	K("api.webhdfs-redirect", choice, api_webhdfs_redirect, "on",          \
	  "on, off",                                                           \
	  "Whether the WebHDFS gateway redirects clients to the workers' "     \
	  "hosts for file data. Set it to off if the gateway is behind a "     \
	  "proxy.")                                                            \
	K("api.webhdfs-auth", choice, api_webhdfs_auth, "local",               \
	  "local, simple, secret, kerberos",                                   \
	  "How WebHDFS clients authenticate. Every mode accepts a user "       \
	  "name with its secret key, or a delegation token. secret accepts "   \
	  "nothing else, and kerberos adds SPNEGO. local adds a user name "    \
	  "alone from that user's account on the gateway's host, from root "   \
	  "and from the gateway's account. simple adds it from anyone.")       \
	K("api.webhdfs-keytab", path, api_webhdfs_keytab, "",                  \
	  "an absolute path",                                                  \
	  "Kerberos keytab with the keys of the principal HTTP/HOST. Used "    \
	  "if api.webhdfs-auth is kerberos.")                                  \
	K("api.webhdfs-token-life", duration, api_webhdfs_token_life, "24h",   \
	  "a duration such as 500ms, 5s, 2m, 1h or 7d",                        \
	  "How long a WebHDFS delegation token is valid unless it is "         \
	  "renewed. Renewals extend its life to at most seven times this "     \
	  "value.")                                                            \
	K("api.web", door, api_web, "", "PORT, or HOST:PORT",                  \
	  "Address of the web UI and its JSON API, which run alongside a "     \
	  "master or a worker. A port without a host listens on the "          \
	  "loopback address. Other hosts need http.cert-file or http.plain. "  \
	  "Disabled if empty.")                                                \
	K("api.http", door, api_http, "", "PORT, or HOST:PORT",                \
	  "Address on which the process that runs the gateways and the web "   \
	  "UI serves /metrics, /healthz, /livez and /readyz over HTTP. "       \
	  "Disabled if empty.")                                                \
	K("api.loops", count, api_loops, "auto", "auto, or 1 to 1024",         \
	  "Maximum number of event loops (threads) over which the gateways "   \
	  "spread their connections. auto means one for each CPU core, up "    \
	  "to 8.")                                                             \
	K("api.price-read", price, api_price_read, "0.0004",                   \
	  "a price in dollars, such as 0.0004",                                \
	  "Price of 1,000 GET or HEAD requests to a storage, for the cost "    \
	  "estimate in the web UI.")                                           \
	K("api.price-write", price, api_price_write, "0.005",                  \
	  "a price in dollars, such as 0.005",                                 \
	  "Price of 1,000 PUT, POST, copy or list requests to a storage, "     \
	  "for the cost estimate in the web UI. Deletes count as free.")       \
	K("api.price-transfer", price, api_price_transfer, "0",                \
	  "a price in dollars, such as 0.09",                                  \
	  "Price of reading one GB from a storage, for the cost estimate in "  \
	  "the web UI. S3 does not charge for transfers within a region.")     \
	K("csi.socket", path, csi_socket, "", "an absolute path",              \
	  "Unix socket on which the CSI driver listens. If empty, csi.sock "   \
	  "in the state directory.")                                           \
	K("csi.registration-dir", path, csi_registration_dir, "",              \
	  "an absolute path",                                                  \
	  "The kubelet's plugins_registry directory, in which the CSI "        \
	  "driver registers itself. If empty, it does not register.")          \
	K("csi.driver-name", name, csi_driver_name, "acached",                 \
	  "a name of letters, digits and ._-",                                 \
	  "Name of the CSI driver, by which volumes and storage classes "      \
	  "refer to it.")                                                      \
	K("csi.max-mountpoints", count, csi_max_mountpoints, "32",             \
	  "auto, or 1 to 1024",                                                \
	  "Maximum number of mountpoints that the CSI driver runs on a "       \
	  "node. Pods that use the same volume share one. auto means 32.")     \
	K("csi.http", endpoint, csi_http, "", "HOST:PORT",                     \
	  "Address on which the CSI driver or its standby serves /metrics "    \
	  "and the health probes over HTTP. Disabled if empty.")               \
	K("http.cert-file", path, http_cert_file, "", "an absolute path",      \
	  "PEM file with the certificate chain for HTTPS. If set, the "        \
	  "gateways, the web UI and the metrics listeners use HTTPS. It "      \
	  "is reloaded when it changes.")                                      \
	K("http.key-file", path, http_key_file, "", "an absolute path",        \
	  "PEM file with the private key for http.cert-file.")                 \
	K("http.plain", choices, http_plain, "",                               \
	  "api.s3, api.webhdfs, api.web, api.http, master.http, worker.http, " \
	  "fuse.http, csi.http",                                               \
	  "A list of the listeners that keep using plain HTTP although "       \
	  "http.cert-file is set. Without that key, api.webhdfs and api.web "  \
	  "listen only on loopback unless they are listed here, because "      \
	  "their clients send secret keys.")                                   \
	K("storage.proxy", proxy, storage_proxy, "",                           \
	  "[http[s]://]HOST[:PORT], environment or none",                      \
	  "HTTP proxy for storages and their token services, unless a "        \
	  "mount has an option such as s3.proxy. environment uses the "        \
	  "variables https_proxy, http_proxy, all_proxy and no_proxy. If "     \
	  "empty, environment for acached run, and otherwise none.")           \
	K("storage.no-proxy", text, storage_no_proxy, "",                      \
	  "a list of hosts, domains and networks",                             \
	  "Servers that are reached without storage.proxy, written as in "     \
	  "the variable no_proxy.")                                            \
	K("storage.proxy-user", text, storage_proxy_user, "", "a user name",   \
	  "User name for storage.proxy.")                                      \
	K("storage.proxy-password-file", path, storage_proxy_password_file,    \
	  "", "an absolute path",                                              \
	  "File whose first line is the password of storage.proxy-user.")      \
	K("audit.level", choice, audit_level, "changes", "none, changes, all", \
	  "Which events the audit logs record. changes records "               \
	  "administrative operations, deletions, permission changes, and "     \
	  "HTTP requests that change something or are refused. all also "      \
	  "records reads over HTTP and every change of the namespace.")        \
	K("audit.opens", choice, audit_opens, "off", "on, off",                \
	  "Whether a mountpoint records each open of a file in its audit "     \
	  "log. This slows down -o dataset, which otherwise sees no opens.")   \
	K("audit.dir", path, audit_dir, "", "an absolute path",                \
	  "Directory for the audit logs of this node. If empty, the "          \
	  "subdirectory audit of the state directory.")                        \
	K("audit.file-size", block, audit_file_size, "64M",                    \
	  "1M to 4G, a power of two",                                          \
	  "An audit log is rotated before it exceeds this size.")              \
	K("audit.files", count, audit_files, "8", "auto, or 1 to 1024",        \
	  "Number of rotated files to keep for each audit log. auto means "    \
	  "8.")                                                                \
	K("replication.durable", choice, replication_durable, "auto",          \
	  "auto, 1, 2, 3, 4, 5",                                               \
	  "Number of workers that have a written file on disk when close "     \
	  "returns. auto means two on different hosts; if no second host "     \
	  "can take the file, it gets one replica at once and the other "      \
	  "later. With a number and too few workers, close waits until the "   \
	  "file is persisted, unless its write type is must_cache. A "         \
	  "cluster that was created before release 0.4.0 uses 1 unless "       \
	  "this key is set. Set it on the masters.")                           \
	K("memory.limit", memory, memory_limit, "auto",                        \
	  "auto, or a size of 64M or more",                                    \
	  "Memory for buffers of file data in transit. Each worker gets "      \
	  "7/8 of it and each fuse process 1/8, whatever else runs on the "    \
	  "host. auto means a quarter of the memory of the machine or "        \
	  "cgroup, at least 64M and at most 2G. With more than 32G it means "  \
	  "a sixteenth, and at most 16G.")                                     \
	K("metadata.cache-disk", least, metadata_cache_disk, "8G",             \
	  "a size in K, M or G, or off",                                       \
	  "Disk space that each fuse process, gateway and worker may take in " \
	  "the state directory, for cached names and file locations that do "  \
	  "not fit into its memory. A file needs about 130 bytes. The space "  \
	  "is taken on demand, and at most 32G is used.")                      \
	K("block.size", block, block_size, "256M", "1M to 4G, a power of two", \
	  "Block size of a new cluster. It is recorded in the journal and "    \
	  "cannot be changed later.")                                          \
	K("debug.core-dumps", choice, debug_core_dumps, "off", "on, off",      \
	  "Whether a crash may write the process's memory to a core dump. "    \
	  "That memory contains secrets.")                                     \
	K("log.level", choice, log_level, "info", "error, warn, info, debug",  \
	  "Lowest severity of the messages that are logged.")                  \
	K("log.format", choice, log_format, "logfmt", "logfmt, json",          \
	  "Format of log lines.")
