# Shared by the scripts of tools/, which source it in the top directory of the tree.

umask 022 # guests and gantry-httpd do not run as root, and read what is built

# Where tools/setup puts GCC and Node.js if those of the machine are too old.
toolchain=$PWD/build/sysroot/toolchain
PATH=$toolchain:$PATH

die() {
	printf 'tools/%s: %s\n' "${0##*/}" "$*" >&2
	exit 1
}

# Prints the comment at the top of the calling script.
usage() {
	sed -n '1d; /^#/!q; s/^# \?//p' "tools/${0##*/}"
}

# Ends the script unless tools/setup has packages for this system.
require_debian() {
	local system
	system=$(. /etc/os-release 2> /dev/null && echo "${ID:-} ${VERSION_ID:-}") || system=$(uname -s)
	system+=" on $(uname -m)"
	[[ $system = "debian 1"[23]" on x86_64" ]] ||
		die "this is $system, and Gantry needs Debian 12 or 13 on x86_64: run it in such a virtual machine"
}

# Prints 12 or 13.
debian_release() {
	(. /etc/os-release && echo "$VERSION_ID")
}

debian_suites=([12]=bookworm [13]=trixie)
debian_keyring=/usr/share/keyrings/debian-archive-keyring.gpg

# Prints the address of the Debian mirror that this machine uses. apt's lists must have been fetched.
debian_mirror() {
	apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' | sed -n 1p | grep . ||
		die "apt has no list of Debian's packages: add Debian to its sources, and run 'apt-get update'"
}

# bootstrap_debian RELEASE DIRECTORY [OPTION of mmdebstrap...]: makes a minimal system, from this machine's mirror.
bootstrap_debian() {
	local mirror
	apt-get -q update && mirror=$(debian_mirror) || return
	unshare --mount mmdebstrap --variant=minbase --keyring=$debian_keyring --include=ca-certificates \
		--aptopt="$(apt-config dump | grep -iE '^Acquire::https?::Proxy' || echo '// no proxy')" \
		--dpkgopt=force-unsafe-io "${@:3}" "${debian_suites[$1]}" "$2" "$mirror"
}

# require_lab [ARGUMENTS of the script]: ends the script unless a lab can run here.
require_lab() {
	require_debian
	[ "$(id -u)" = 0 ] ||
		die "needs root, to install packages and to create namespaces: run 'sudo tools/${0##*/}${*:+ $*}'"
	unshare --net --mount --pid --fork true 2> /dev/null && [ -c /dev/net/tun ] ||
		die "cannot create namespaces and taps here: run it in a virtual machine or a privileged container"
}

# Reads the output of ninja or apt-get, and appends each completed tenth to the current line.
print_progress() {
	local line percent shown=0
	while IFS= read -r line; do
		if [[ $line =~ ^\[([0-9]+)/([1-9][0-9]+)\] ]]; then
			percent=$((BASH_REMATCH[1] * 100 / BASH_REMATCH[2]))
		elif [[ $line =~ ^dlstatus:[^:]*:([0-9]+)\. ]]; then
			percent=$((BASH_REMATCH[1] * 3 / 10))
		elif [[ $line =~ ^pmstatus:[^:]*:([0-9]+)\. ]]; then
			percent=$((30 + BASH_REMATCH[1] * 7 / 10))
		else
			continue
		fi
		if ((percent >= shown + 10 && percent < 100)); then
			shown=$((percent / 10 * 10))
			printf ' %d%%' $shown
		fi
	done
}

# step TITLE COMMAND...: prints one line with the command's progress, and appends its output to the file $log. If the
# command fails, shows the end of the log and ends the script. `set -e` does not apply within COMMAND.
step() {
	local began=$SECONDS
	printf '%s:' "$1"
	printf '== %s\n' "$1" >> "$log"
	if "${@:2}" 2>&1 < /dev/null | tee -a "$log" | print_progress; then
		printf ' done in %d s\n' $((SECONDS - began))
	else
		printf ' FAILED\n'
		tail -n 40 "$log" >&2
		die "the whole output is in $log"
	fi
}
