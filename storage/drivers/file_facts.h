/* What `pool check` finds in a pool of files. */
#pragma once

/* Returns the NFS mount option that leases need and the mount lacks, by its line in /proc/self/mountinfo; "": none. */
const char *file_facts_missing_mount_opt(const char *options);
