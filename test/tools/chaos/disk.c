/*
 * Injects disk faults. Preloaded into a node, this library wraps fsync, fdatasync, write, pwrite, statfs and unlink. It
 * also wraps fwrite_unlocked, which LevelDB uses, because calls within the C library cannot be intercepted.
 *
 * It records how much of each file would survive a power cut: a successful sync appends "inode birth-time size" to the
 * file CHAOS_SYNC_NOTES. The size is taken before the call, since concurrent writes may not be covered. The birth time
 * (ns) distinguishes files that reuse an inode. Each line is one write with O_APPEND, so lines from different threads
 * and processes do not interleave. The notes only have to outlive the processes, so they need no fsync.
 *
 * A pwrite to a file opened with O_DSYNC counts as an fdatasync of its own bytes. Its size is taken after the call.
 *
 * CHAOS_DISK_CONTROL names a file that holds a `struct control`, which the rig may change at any time:
 * - sync_delay_us: extra time per fdatasync.
 * - stalled: syncs block.
 * - sync_errno: syncs do nothing and fail with this error.
 * - full: writes fail with ENOSPC.
 * - free_bytes: the free space that statfs reports, or -1 for the real value. Appends reduce it and unlinks restore it.
 *   A write that does not fit fails, so a node that respects statfs never gets ENOSPC. Each control file is then a file
 *   system of its own, and reports a size of its own, by which nodes tell file systems on one device apart.
 * - loop_blocked: the event loop does not return from epoll_pwait.
 * - sync_us_per_kib: extra time per KiB that the file has grown since its last sync, which limits throughput.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

typedef int (*sync_call)(int);
typedef ssize_t (*write_call)(int, const void *, size_t);
typedef ssize_t (*pwrite_call)(int, const void *, size_t, off_t);

typedef size_t (*fwrite_call)(const void *, size_t, size_t, FILE *);
typedef int (*statfs_call)(const char *, struct statfs *);
typedef int (*unlink_call)(const char *);
typedef int (*epoll_call)(int, struct epoll_event *, int, int, const sigset_t *);

struct control {
  volatile unsigned sync_delay_us, stalled, sync_errno, full;
  volatile long long free_bytes;
  volatile unsigned loop_blocked, sync_us_per_kib;
};

static ino_t control_inode;

static struct control *control(void) {
  static struct control nothing = {.free_bytes = -1};
  static struct control *mapped;
  if (mapped != NULL) return mapped;
  const char *path = getenv("CHAOS_DISK_CONTROL");
  int file = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
  void *page =
      file < 0 ? MAP_FAILED : mmap(NULL, sizeof(struct control), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  struct stat opened;
  if (file >= 0 && fstat(file, &opened) == 0) control_inode = opened.st_ino;
  if (file >= 0) close(file);
  return mapped = page == MAP_FAILED ? &nothing : page;
}

static ssize_t written(int fd, const void *bytes, size_t size) {
  static write_call real;
  if (real == NULL) real = (write_call)dlsym(RTLD_NEXT, "write");
  return real(fd, bytes, size);
}

static void note(const struct statx *file) {
  const char *path = getenv("CHAOS_SYNC_NOTES");
  if (path == NULL) return;
  int notes = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
  char line[96];
  int length = snprintf(line, sizeof line, "%llu %lld%09u %llu\n", (unsigned long long)file->stx_ino,
                        (long long)file->stx_btime.tv_sec, file->stx_btime.tv_nsec, (unsigned long long)file->stx_size);
  /* A missing note would look like a lost sync. */
  if (notes < 0 || written(notes, line, (size_t)length) != length) abort();
  close(notes);
}

static struct statx described(int fd) {
  struct statx file;
  if (statx(fd, "", AT_EMPTY_PATH, STATX_INO | STATX_SIZE | STATX_BTIME, &file) != 0) abort();
  return file;
}

/* Call this before syncing. It blocks while the disk is stalled. */
static int failing(void) {
  while (control()->stalled) usleep(1000);
  if (control()->sync_errno == 0) return 0;
  errno = (int)control()->sync_errno;
  return 1;
}

static int synced(const char *name, int fd) {
  sync_call real = (sync_call)dlsym(RTLD_NEXT, name);
  struct statx file = described(fd);
  if (failing()) return -1;
  int result = real(fd);
  int error = errno;
  if (result == 0 && S_ISREG(file.stx_mode)) note(&file);
  errno = error;
  return result;
}

int fsync(int fd) { return synced("fsync", fd); }

/* Sizes are tracked by descriptor. A descriptor is reused after a close, as when LevelDB starts a new, empty log. */
#define FILES_MAX 4096

/* The growth of the file since the last call. */
static long long grown(int fd) {
  static long long sizes[FILES_MAX];
  struct stat file;
  if (fd < 0 || fd >= FILES_MAX || fstat(fd, &file) != 0) return 0;
  long long more = file.st_size - sizes[fd];
  sizes[fd] = file.st_size;
  return more < 0 ? file.st_size : more;
}

static void take_time(long long bytes) {
  long long delay_us = control()->sync_delay_us + bytes * control()->sync_us_per_kib / 1024;
  if (delay_us > 0) usleep((useconds_t)delay_us);
}

int fdatasync(int fd) {
  /* Always call `grown`, so that bytes synced while the disk was fast are not charged later. */
  take_time(grown(fd));
  return synced("fdatasync", fd);
}

/* Descriptors 0 to 2 and non-regular files are exempt. `more` is the number of bytes by which the file grows. */
static int refused(int fd, long long more) {
  struct stat file;
  int limited = control()->free_bytes >= 0;
  if ((!control()->full && !limited) || fd <= 2 || fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) return 0;
  if (!control()->full) {
    if (__atomic_sub_fetch(&control()->free_bytes, more, __ATOMIC_SEQ_CST) >= 0) return 0;
    __atomic_add_fetch(&control()->free_bytes, more, __ATOMIC_SEQ_CST);
  }
  errno = ENOSPC;
  return 1;
}

/* Counts only bytes beyond the end of the file, because overwriting needs no space. */
static long long growth(int fd, off_t end) {
  struct stat file;
  return fstat(fd, &file) != 0 || end <= file.st_size ? 0 : end - file.st_size;
}

ssize_t write(int fd, const void *bytes, size_t size) {
  return refused(fd, (long long)size) ? -1 : written(fd, bytes, size);
}

static ssize_t written_at(int fd, const void *bytes, size_t size, off_t at) {
  static pwrite_call real;
  if (real == NULL) real = (pwrite_call)dlsym(RTLD_NEXT, "pwrite");
  return real(fd, bytes, size, at);
}

static int syncs_writes(int fd) {
  struct stat file;
  int flags = fcntl(fd, F_GETFL);
  return flags >= 0 && (flags & O_DSYNC) != 0 && fstat(fd, &file) == 0 && S_ISREG(file.st_mode);
}

static ssize_t written_and_synced(int fd, const void *bytes, size_t size, off_t at) {
  take_time((long long)size);
  if (failing()) return -1;
  ssize_t result = written_at(fd, bytes, size, at);
  if (result <= 0) return result;
  /* The whole file is durable, because its other bytes were also written with O_DSYNC. */
  struct statx file = described(fd);
  note(&file);
  /* Keeps a later fdatasync from being charged for these bytes again. */
  grown(fd);
  return result;
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t at) {
  if (refused(fd, growth(fd, at + (off_t)size))) return -1;
  return syncs_writes(fd) ? written_and_synced(fd, bytes, size, at) : written_at(fd, bytes, size, at);
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t at) { return pwrite(fd, bytes, size, at); }

/* The name is in parentheses because it may also be a macro. */
size_t(fwrite_unlocked)(const void *bytes, size_t size, size_t count, FILE *file) {
  static fwrite_call real;
  if (real == NULL) real = (fwrite_call)dlsym(RTLD_NEXT, "fwrite_unlocked");
  return refused(fileno(file), (long long)(size * count)) ? 0 : real(bytes, size, count, file);
}

int statfs(const char *path, struct statfs *stats) {
  static statfs_call real;
  if (real == NULL) real = (statfs_call)dlsym(RTLD_NEXT, "statfs");
  int result = real(path, stats);
  long long free_bytes = control()->free_bytes;
  if (result != 0 || free_bytes < 0) return result;
  stats->f_bfree = stats->f_bavail = (fsblkcnt_t)(free_bytes / stats->f_bsize);
  stats->f_blocks += control_inode % 65521;
  return 0;
}

int statfs64(const char *path, struct statfs64 *stats) { return statfs(path, (struct statfs *)stats); }

int unlink(const char *path) {
  static unlink_call real;
  struct stat file;
  if (real == NULL) real = (unlink_call)dlsym(RTLD_NEXT, "unlink");
  int known = lstat(path, &file) == 0 && S_ISREG(file.st_mode) && file.st_nlink == 1;
  int result = real(path);
  if (result == 0 && known && control()->free_bytes >= 0)
    __atomic_add_fetch(&control()->free_bytes, file.st_size, __ATOMIC_SEQ_CST);
  return result;
}

/* Simulates a long callback: only the event loop's thread blocks, while the kernel and other threads continue. */
int epoll_pwait(int fd, struct epoll_event *events, int most, int timeout, const sigset_t *signals) {
  static epoll_call real;
  if (real == NULL) real = (epoll_call)dlsym(RTLD_NEXT, "epoll_pwait");
  int result = real(fd, events, most, timeout, signals);
  int error = errno;
  while (control()->loop_blocked) usleep(1000);
  errno = error;
  return result;
}
