/* The sockets of gantry-xenstored: one thread, and three system calls for a request. */
#pragma once

/* Serves the clients of a listening socket until the descriptor of the signals is readable. Returns 0 or a negative
 * errno. */
int xenstored_serve(int listener, int signals);
