/*
 * Preloaded into User Mode Linux 6.1, which keeps 2,696 bytes of a process's extended registers. A host with AMX has more, and refuses to
 * set only a part of them. The guests do not use AMX, so zeros fill the rest.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <errno.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

static long (*host_ptrace)(int request, int pid, void *address, void *data);
static char registers[16384];
static int is_padded;

__attribute__((constructor)) static void find_ptrace(void) { host_ptrace = dlsym(RTLD_NEXT, "ptrace"); }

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
