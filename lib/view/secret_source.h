/* What stands in place of a password, in the cluster's file and on the command line. Only clients resolve it. */
#pragma once

#define CLUSTER_FILE_KEPT "kept"  /* keep the current password */
#define CLUSTER_FILE_PROMPT "ask" /* ask the user for it */
#define CLUSTER_FILE_FILE "file:" /* read it from this file */
