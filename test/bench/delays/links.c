// `links MICROSECONDS PORT RELAY_PORT` passes connections from RELAY_PORT to PORT on loopback, and delays each direction.
// It is written in C because Node's timers cannot keep a delay of one millisecond.
#define _GNU_SOURCE
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { chunksMax = 256, chunkBytes = 65536 };

static struct { long dueAt, size; char bytes[chunkBytes]; } chunks[chunksMax];

static long microseconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static struct sockaddr_in loopback(const char *port) {
  return (struct sockaddr_in){ .sin_family = AF_INET, .sin_port = htons(atoi(port)), .sin_addr = { htonl(INADDR_LOOPBACK) } };
}

// Each direction of a connection is a process that ends with the relay. A chunk without bytes is the end of the stream.
static void carry(int from, int to, long delay) {
  if (fork() != 0) return;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
  for (int first = 0, count = 0, hasEnded = 0;;) {
    long wait = count == 0 ? 1000000 : chunks[first].dueAt - microseconds();
    if (wait <= 0) {
      if (chunks[first].size <= 0 || send(to, chunks[first].bytes, chunks[first].size, MSG_NOSIGNAL) != chunks[first].size) break;
      first = --count == 0 ? 0 : (first + 1) % chunksMax;
      continue;
    }
    struct pollfd readable = { hasEnded || count == chunksMax ? -1 : from, POLLIN, 0 };
    if (ppoll(&readable, 1, &(struct timespec){ wait / 1000000, wait % 1000000 * 1000 }, NULL) <= 0) continue;
    int last = (first + count++) % chunksMax;
    chunks[last].size = read(from, chunks[last].bytes, chunkBytes);
    chunks[last].dueAt = microseconds() + delay;
    hasEnded = chunks[last].size <= 0;
  }
  shutdown(to, SHUT_WR);
  _exit(0);
}

int main(int count, char **words) {
  if (count != 4) return 2;
  struct sockaddr_in target = loopback(words[2]), own = loopback(words[3]);
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (struct sockaddr *)&own, sizeof own) != 0 || listen(listener, 128) != 0) return 1;
  signal(SIGCHLD, SIG_IGN);
  for (int near; (near = accept(listener, NULL, NULL)) >= 0; close(near)) {
    int far = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(far, (struct sockaddr *)&target, sizeof target) == 0) {
      carry(near, far, atol(words[1]));
      carry(far, near, atol(words[1]));
    }
    close(far);
  }
  return 1;
}
