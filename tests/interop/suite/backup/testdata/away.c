/* Makes a directory behave like a hard NFS mount whose server is away: while the file AWAY_WHILE
 * exists, no call with a path that begins with AWAY_PATH returns. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdarg.h>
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
