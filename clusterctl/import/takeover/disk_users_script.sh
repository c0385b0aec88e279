# Runs at a takeover's source, and prints who uses the file or device $1, by whatever name. Its input has a path on each
# line. The lines of its output, with tabs:
#   path PATH         a path that leads to the disk; without the disk's own the search has failed
#   user KEY TEXT     KEY is a pid or a device
[ "$(id -u)" = 0 ] || { echo "only root sees all open files" >&2; exit 1; }
paths=$(cat)

user() {
	printf 'user\t%s\t%s\n' "$1" "$(printf %s "$2" | tr -c ' -~' '?')"
}

name_and_size() {
	basename -- "$(readlink -f -- "$1")"
	stat -L -c %s -- "$1" 2> /dev/null
}

# For two paths with the same inode number. An export that is mounted twice has two device numbers.
is_same() {
	[ -b "$1" ] || [ "$1" -ef "$2" ] || [ "$(name_and_size "$1")" = "$(name_and_size "$2")" ]
}

list_paths_and_processes() {
	[ -b "$1" ] && format='%F %t:%T' || format='%F %i'
	key=$(stat -L -c "$format" -- "$1") || exit
	printf '%s\n' "$paths" /proc/[0-9]*/fd/* "$1" | xargs -d '\n' stat -L -c "$format|%n" -- 2> /dev/null |
		grep -a "^$key|" | while IFS='|' read -r _ path; do
		is_same "$1" "$path" || continue
		pid=${path#/proc/} && pid=${pid%%/*}
		case $path in
		/proc/*) user "$pid" "process $pid ($(head -c 80 "/proc/$pid/cmdline" | tr '\0' ' '))" ;;
		*) printf 'path\t%s\n' "$path" ;;
		esac
	done
}

list_users_of_device() {
	number=$(printf %d:%d $(stat -L -c '0x%t 0x%T' -- "$1"))
	node=$(readlink -f -- "$1")
	for holder in /sys/dev/block/"$number"/holders/*; do
		[ ! -e "$holder" ] || user - "the device ${holder##*/}"
	done
	# Btrfs shows a device number of its own.
	mapped=/dev/mapper/$(cat "/sys/dev/block/$number/dm/name" 2> /dev/null)
	mount=$(cat /proc/[0-9]*/mountinfo 2> /dev/null |
		grep -a -m 1 -E "^[0-9]+ [0-9]+ $number | - btrfs ($node|$mapped) ")
	[ -z "$mount" ] || user - "the mount $(printf %s "$mount" | cut -d ' ' -f 5)"
}

list_loop_devices() {
	losetup -l -n -O NAME -j "$1" || exit
	[ -b "$1" ] || losetup -l -n -O BACK-INO,NAME,BACK-FILE | grep -a "^ *$(stat -L -c %i -- "$1") " |
		while read -r _ loop file; do
			[ "$1" -ef "$file" ] || ! is_same "$1" "$file" || echo "$loop"
		done
}

list_users() {
	list_paths_and_processes "$1"
	[ ! -b "$1" ] || list_users_of_device "$1"
	! grep -sqF "$(readlink -f -- "$1") " /proc/swaps || user - "the host's swap"
	loops=$(list_loop_devices "$1") || exit
	for loop in $loops; do
		user "$loop" "the loop device $loop"
		list_users "$loop"
	done
}

# A logical volume that is not active has no users.
if [ ! -e "$1" ] && [ "${1#/dev/}" != "$1" ]; then
	printf 'path\t%s\n' "$1"
else
	list_users "$1"
fi
