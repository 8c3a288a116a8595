// Preloaded into every broker of a benchmark. It adds BENCH_SYNC_US microseconds to each sync.
// BENCH_LINKS lists pairs such as "9092:20001", and a connection to the first port then goes to the second, where `links.c` delays it.
#define _GNU_SOURCE
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long syncMicroseconds;
static unsigned short relayByPort[65536];

__attribute__((constructor)) static void configure(void) {
  const char *delay = getenv("BENCH_SYNC_US"), *links = getenv("BENCH_LINKS");
  if (delay != NULL) syncMicroseconds = atol(delay);
  unsigned short port, relay;
  for (int length; links != NULL && sscanf(links, " %hu:%hu%n", &port, &relay, &length) == 2; links += length) relayByPort[port] = relay;
}

static int delayed(long call, int descriptor) {
  struct timespec rest = { syncMicroseconds / 1000000, syncMicroseconds % 1000000 * 1000 };
  while (syncMicroseconds > 0 && nanosleep(&rest, &rest) != 0) continue;
  return syscall(call, descriptor);
}

int fsync(int descriptor) { return delayed(SYS_fsync, descriptor); }

int fdatasync(int descriptor) { return delayed(SYS_fdatasync, descriptor); }

int connect(int descriptor, const struct sockaddr *address, socklen_t length) {
  struct sockaddr_storage target;
  if (length > sizeof target || (address->sa_family != AF_INET && address->sa_family != AF_INET6))
    return syscall(SYS_connect, descriptor, address, length);
  memcpy(&target, address, length);
  // Both families have their port in the same place.
  in_port_t *port = &((struct sockaddr_in *)&target)->sin_port;
  if (relayByPort[ntohs(*port)] != 0) *port = htons(relayByPort[ntohs(*port)]);
  return syscall(SYS_connect, descriptor, &target, length);
}
