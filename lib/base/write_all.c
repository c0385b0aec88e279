#include "lib/base/write_all.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

/* offset NULL: at the file position */
static int write_fd_until_complete(int fd, const uint8_t *data, size_t len, const uint64_t *offset)
{
	for (size_t done = 0; done < len;) {
		ssize_t n = offset ? pwrite(fd, data + done, len - done, (off_t)(*offset + done))
				   : write(fd, data + done, len - done);

		if (n == 0)
			errno = EIO;
		if (n > 0)
			done += (size_t)n;
		else if (errno == EAGAIN && !offset)
			poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
		else if (errno != EINTR)
			return -errno;
	}
	return 0;
}

int write_all(int fd, const void *data, size_t len)
{
	return write_fd_until_complete(fd, data, len, NULL);
}

int write_all_at(int fd, const void *data, size_t len, uint64_t offset)
{
	return write_fd_until_complete(fd, data, len, &offset);
}
