/* Makes a directory behave like a hard NFS mount whose server is away: while the file AWAY_WHILE
 * exists, no call with a path that begins with AWAY_PATH returns. With AWAY_AT, the first write there
 * beyond this offset creates that file, and waits too. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>
#include <time.h>
#include <unistd.h>

static void wait_for(const char *path) {
	const struct timespec pause = {0, 20 * 1000 * 1000};
	const char *away = getenv("AWAY_PATH");
	if (path && away && strncmp(path, away, strlen(away)) == 0)
		while (access(getenv("AWAY_WHILE"), F_OK) == 0)
			nanosleep(&pause, NULL);
}

#define WAITS(type, name, parameters, arguments)                      \
	type name parameters {                                        \
		wait_for(path);                                       \
		return ((type(*) parameters)dlsym(RTLD_NEXT, #name))arguments; \
	}

WAITS(char *, realpath, (const char *path, char *to), (path, to))
WAITS(int, statx, (int at, const char *path, int flags, unsigned mask, void *to), (at, path, flags, mask, to))
WAITS(int, stat64, (const char *path, void *to), (path, to))
WAITS(int, lstat64, (const char *path, void *to), (path, to))
WAITS(void *, opendir, (const char *path), (path))
WAITS(int, mkdir, (const char *path, mode_t mode), (path, mode))
WAITS(int, rmdir, (const char *path), (path))
WAITS(int, unlink, (const char *path), (path))
WAITS(int, rename, (const char *path, const char *to), (path, to))

int open64(const char *path, int flags, ...) {
	va_list rest;
	va_start(rest, flags);
	mode_t mode = va_arg(rest, mode_t);
	va_end(rest);
	wait_for(path);
	return ((int (*)(const char *, int, ...))dlsym(RTLD_NEXT, "open64"))(path, flags, mode);
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
	static atomic_flag has_left = ATOMIC_FLAG_INIT;
	const char *at = getenv("AWAY_AT"), *away = getenv("AWAY_PATH");
	if (at && offset > atol(at)) {
		char link[32], path[PATH_MAX] = "";
		snprintf(link, sizeof link, "/proc/self/fd/%d", file);
		if (readlink(link, path, sizeof path - 1) > 0 && strncmp(path, away, strlen(away)) == 0 && !atomic_flag_test_and_set(&has_left))
			fclose(fopen(getenv("AWAY_WHILE"), "w"));
		wait_for(path);
	}
	return ((ssize_t(*)(int, const void *, size_t, off64_t))dlsym(RTLD_NEXT, "pwrite64"))(file, bytes, count, offset);
}
