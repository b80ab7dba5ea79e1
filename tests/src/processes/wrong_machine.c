/* Preloaded into a node's process: its wall clock is ahead by as much as it is told, and its disk refuses to flush while
   it is told so. What it is told are two 64-bit numbers in a file: nanoseconds ahead, and whether flushes are refused. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL

static const volatile int64_t *told;

__attribute__((constructor)) static void hear(void) {
    const char *path = getenv("RECKONER_TESTS_TOLD");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return;
    void *at = mmap(NULL, 2 * sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0);
    if (at != MAP_FAILED) told = at;
    close(file);
}

int clock_gettime(clockid_t clock, struct timespec *at) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, at);
    if (result == 0 && told && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        int64_t now = at->tv_sec * SECOND + at->tv_nsec + told[0];
        at->tv_sec = now / SECOND;
        at->tv_nsec = now % SECOND;
    }
    return result;
}

/* Node.js, Chromium and OpenSSL read the clock through these two, which do not call clock_gettime. */
int gettimeofday(struct timeval *restrict at, void *restrict zone) {
    (void)zone;
    struct timespec now;
    if (clock_gettime(CLOCK_REALTIME, &now) != 0) return -1;
    at->tv_sec = now.tv_sec;
    at->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *at) {
    struct timespec now;
    if (clock_gettime(CLOCK_REALTIME, &now) != 0) return -1;
    if (at) *at = now.tv_sec;
    return now.tv_sec;
}

/* The kernel compares this deadline with the real clock. Without the correction, Chromium's crash handler spins. */
int sem_timedwait(sem_t *restrict semaphore, const struct timespec *restrict deadline) {
    int64_t ahead = told ? told[0] : 0;
    struct timespec at = {deadline->tv_sec - ahead / SECOND, deadline->tv_nsec - ahead % SECOND};
    if (at.tv_nsec < 0) at.tv_sec--, at.tv_nsec += SECOND;
    if (at.tv_nsec >= SECOND) at.tv_sec++, at.tv_nsec -= SECOND;
    return sem_clockwait(semaphore, CLOCK_REALTIME, &at);
}

static int flush(const char *name, int file) {
    if (told && told[1]) {
        errno = EIO;
        return -1;
    }
    return ((int (*)(int))dlsym(RTLD_NEXT, name))(file);
}

int fsync(int file) { return flush("fsync", file); }

int fdatasync(int file) { return flush("fdatasync", file); }
