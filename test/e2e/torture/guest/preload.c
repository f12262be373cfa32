/* Preloaded into User Mode Linux 6.1, to correct two of its calls to the host. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <errno.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>

static long (*host_ptrace)(int request, int pid, void *address, void *data);
static int (*host_timer_settime)(timer_t timer, int flags, const struct itimerspec *given, struct itimerspec *old);
static char registers[16384];
static int is_padded;

__attribute__((constructor)) static void find_host_calls(void) {
  host_ptrace = dlsym(RTLD_NEXT, "ptrace");
  host_timer_settime = dlsym(RTLD_NEXT, "timer_settime");
}

/* The kernel sets its next timer when the last one fires. One lost signal would stop all its timers for good, so the signal repeats. */
int timer_settime(timer_t timer, int flags, const struct itimerspec *given, struct itimerspec *old) {
  struct itimerspec repeating = *given;
  if (given->it_interval.tv_sec == 0 && given->it_interval.tv_nsec == 0) repeating.it_interval.tv_nsec = 50 * 1000 * 1000;
  return host_timer_settime(timer, flags, &repeating, old);
}

/*
 * The kernel keeps 2,696 bytes of a process's extended registers. A host with AMX has more, and refuses to set only a part of them. The
 * guests do not use AMX, so zeros fill the rest.
 */
long ptrace(int request, int pid, void *address, void *data) {
  if (request != PTRACE_SETREGSET || (long)address != NT_X86_XSTATE) return host_ptrace(request, pid, address, data);
  if (!is_padded) {
    long result = host_ptrace(request, pid, address, data);
    if (result == 0 || errno != EFAULT) return result;
    is_padded = 1;
  }
  const struct iovec *given = data;
  struct iovec padded = {memcpy(registers, given->iov_base, given->iov_len), sizeof registers};
  return host_ptrace(request, pid, address, &padded);
}
