/* Closes Gantry's state and logs to the host's other users, whoever has created or restored them. */
#pragma once

/* Takes all permissions of "others" from both directories, and from the files directly in them. Logs failures. */
void private_files_repair(void);
