/*
 * Lets a configuration, option or key file be a pipe, standard input or a
 * shell's process substitution, <(...).
 *
 * Such a file can be read only once, and only by this process.  So it is read
 * at start-up and kept in memory with its original mode, where child processes
 * can open it too.  If that fails, the process exits with a message.
 *
 * Not thread-safe.
 */
#pragma once

/* Reads `path` into memory if it is such a file.  "-" means standard input, and
 * NULL is ignored.  Call it before service_inherit() closes the descriptor. */
void once_read(const char *path);

/* Returns a path at which the contents can be read while this process lives;
 * for an ordinary file, `path` itself.  The path contains the process ID, so
 * call this again after a fork. */
const char *once_path(const char *path);

/* Carry the files across an execve(2), after which once_path() returns the same
 * paths.  The first returns the path of file `i` as the user gave it, or NULL
 * after the last file.  Adopt them in that order; `fd` is duplicated. */
const char *once_list(unsigned i, int *fd);
void once_adopt(const char *path, int fd);
