/* The sockets of gantry-xenstored: one thread, and three system calls for a request. */
#pragma once

/* Serves the clients of a listening socket until the descriptor of the signals is readable. Fails with the errno of
 * epoll_create1(2) or epoll_wait(2). */
int xenstored_serve(int listener, int signals);
