// With LD_PRELOAD, makes a server behave as on a machine of its own: it has another boot id, its clock
// is CLOCK_AHEAD_S seconds ahead, and each fdatasync takes FSYNC_MS milliseconds longer.

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long number(const char *variable) {
    const char *text = getenv(variable);
    return text ? atol(text) : 0;
}

int open64(const char *path, int flags, int mode) {
    if (strcmp(path, "/proc/sys/kernel/random/boot_id") == 0)
        path = "/proc/sys/kernel/random/uuid";
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME)
        time->tv_sec += number("CLOCK_AHEAD_S");
    return result;
}

int fdatasync(int file) {
    usleep(number("FSYNC_MS") * 1000);
    return syscall(SYS_fdatasync, file);
}
