/* The longest time-out of a fence device. A longer one in the model counts as this. */
#pragma once

#define FENCE_TIMEOUT_MAX_S 3600
