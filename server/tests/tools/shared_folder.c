// With LD_PRELOAD, makes every file system behave like a shared folder of a virtual machine: it has no locks,
// and can't sync a directory.

#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int flock([[maybe_unused]] int file, [[maybe_unused]] int operation) {
    errno = ENOLCK;
    return -1;
}

int fsync(int file) {
    struct stat status;
    if (fstat(file, &status) == 0 && S_ISDIR(status.st_mode)) {
        errno = EINVAL;
        return -1;
    }
    return (int)syscall(SYS_fsync, file);
}
