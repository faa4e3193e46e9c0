/* Preloaded into a process, this adds FIXTURE_CLOCK_SHIFT_S seconds to its wall clock. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

static int (*real_clock_gettime)(clockid_t, struct timespec *);
static long long shift_s;

__attribute__((constructor)) static void load(void) {
    const char *shift = getenv("FIXTURE_CLOCK_SHIFT_S");
    shift_s = shift ? atoll(shift) : 0;
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    /* The constructor of another library may run before ours. */
    if (!real_clock_gettime) {
        load();
    }
    int result = real_clock_gettime(clock, time);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        time->tv_sec += shift_s;
    }
    return result;
}
