// Runs programs and block I/O in a guest on behalf of the host. It is C because a guest starts Node in seconds, and forks it as slowly.
//
//   remote serve                     in the guest
//   remote ADDRESS PROGRAM [ARG...]  on the host: behaves like PROGRAM
//
// A request is a list of words. Each ends with a zero byte, and an empty word ends the list. The answer is the program's output, a zero
// byte, its exit code and its error output. After the request "disk DEVICE", the connection carries lines instead:
//
//   write BLOCK STAMP  ->  ok            fills the block with the 64-bit stamp
//   read BLOCK COUNT   ->  ok STAMP...   -1 for a block with mixed content
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { PORT = 2323, BLOCK = 4096, STAMPS = BLOCK / 8, MAX_BLOCKS = 32, MAX_WORDS = 64, NOT_RUN = 20 };

static void serve_disk(FILE *requests, int peer, const char *path) {
  int disk = open(path, O_RDWR | O_DIRECT | O_CLOEXEC);
  dprintf(peer, disk < 0 ? "%m\n" : "ok\n");
  if (disk < 0) return;
  int64_t *data = aligned_alloc(BLOCK, MAX_BLOCKS * BLOCK);
  char verb[8], answer[MAX_BLOCKS * 24];
  long block, value;
  while (fscanf(requests, "%7s %ld %ld", verb, &block, &value) == 3) {
    int is_write = verb[0] == 'w', length = sprintf(answer, "ok");
    long count = is_write ? 1 : value;
    if (count > MAX_BLOCKS) break;
    for (int i = 0; is_write && i < STAMPS; i++) data[i] = value;
    if ((is_write ? pwrite(disk, data, BLOCK, block * BLOCK) : pread(disk, data, count * BLOCK, block * BLOCK)) != count * BLOCK) {
      // A paused VM has not seen the error yet, and keeps its disk open.
      dprintf(peer, "%m\n");
      continue;
    }
    for (int64_t *one = data; !is_write && one < data + count * STAMPS; one += STAMPS)
      length += sprintf(answer + length, " %ld", memcmp(one, one + 1, BLOCK - 8) ? -1 : *one);
    dprintf(peer, "%s\n", answer);
  }
  free(data);
  close(disk);
}

static void serve_program(int peer, char **words) {
  int errors = memfd_create("errors", MFD_CLOEXEC), status = NOT_RUN << 8;
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, peer, 1);
  posix_spawn_file_actions_adddup2(&actions, errors, 2);
  pid_t child;
  if (posix_spawnp(&child, words[0], &actions, NULL, words, environ) == 0) {
    // A caller that was killed takes its program with it.
    struct pollfd ends[] = {{syscall(SYS_pidfd_open, child, 0), POLLIN}, {peer, POLLRDHUP}};
    poll(ends, 2, -1);
    if (!ends[0].revents) kill(child, SIGKILL);
    waitpid(child, &status, 0);
    close(ends[0].fd);
  }
  char end[4096] = {0, WIFEXITED(status) ? WEXITSTATUS(status) : NOT_RUN};
  write(peer, end, 2 + pread(errors, end + 2, sizeof end - 2, 0));
  posix_spawn_file_actions_destroy(&actions);
  close(errors);
}

static void *serve_connection(void *argument) {
  int peer = (intptr_t)argument, count = 0;
  FILE *requests = fdopen(peer, "r");
  char *words[MAX_WORDS + 1] = {0};
  ssize_t length;
  for (size_t size = 0; (length = getdelim(&words[count], &size, 0, requests)) > 1 && count < MAX_WORDS; size = 0) count++;
  free(words[count]);
  words[count] = NULL;
  if (length == 1 && count == 2 && strcmp(words[0], "disk") == 0) serve_disk(requests, peer, words[1]);
  else if (length == 1 && count > 0) serve_program(peer, words);
  while (count > 0) free(words[--count]);
  fclose(requests);
  return NULL;
}

static void ignore(int signal) {}

static int serve(int listener, struct sockaddr_in *address) {
  // Unlike SIG_IGN, a handler is not inherited by the programs.
  signal(SIGPIPE, ignore);
  if (bind(listener, (void *)address, sizeof *address) || listen(listener, 128)) return perror("listen"), 1;
  // This line relates the times in the kernel's log to those of the host.
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  char line[32];
  write(open("/dev/kmsg", O_WRONLY | O_CLOEXEC), line, sprintf(line, "clock: %ld\n", now.tv_sec * 1000 + now.tv_nsec / 1000000));
  for (pthread_t thread;;) {
    intptr_t peer = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    if (peer >= 0 && pthread_create(&thread, NULL, serve_connection, (void *)peer) == 0) pthread_detach(thread);
  }
}

static int call(int guest, struct sockaddr_in *address, char **words) {
  if (connect(guest, (void *)address, sizeof *address)) return perror("the guest does not answer"), NOT_RUN;
  FILE *request = fdopen(dup(guest), "w");
  for (; *words; words++) fwrite(*words, 1, strlen(*words) + 1, request);
  fputc(0, request);
  fclose(request);
  enum { OUTPUT, CODE, ERRORS } part = OUTPUT;
  int code = NOT_RUN;
  static char buffer[65536];
  for (ssize_t length; (length = read(guest, buffer, sizeof buffer)) > 0; fflush(stdout))
    for (char *byte = buffer; byte < buffer + length; byte++) {
      if (part == CODE) code = *byte, part = ERRORS;
      else if (*byte == 0) part = CODE;
      else putc_unlocked(*byte, part == OUTPUT ? stdout : stderr);
    }
  return code;
}

int main(int count, char **words) {
  int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), yes = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  struct sockaddr_in address = {AF_INET, htons(PORT)};
  if (count < 3) return serve(fd, &address);
  address.sin_addr.s_addr = inet_addr(words[1]);
  return call(fd, &address, words + 2);
}
